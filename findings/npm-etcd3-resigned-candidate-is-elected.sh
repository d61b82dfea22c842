#!/usr/bin/env bash
# The npm package etcd3 1.1.2 with etcd 3.7.5: a candidate that resigns while it waits still emits `elected` when the
# candidate before it leaves. Its key is gone, so the next candidate is elected too, and two processes act as the leader.
#
# Observed: after second and first resigned, elected: second and third; leader: third
set -euo pipefail
dir=$(mktemp -d)
trap 'kill $(jobs -p) 2>/dev/null || true; wait; rm -rf "$dir"' EXIT
cd "$dir"
cat >go.mod <<'MOD'
module finding
go 1.26
require go.etcd.io/etcd/server/v3 v3.7.5
MOD
go build -mod=mod -o etcd go.etcd.io/etcd/server/v3 2>build.log || { cat build.log; exit 1; }

port=$((20000 + RANDOM % 5000 * 2))
client=http://127.0.0.1:$port
peer=http://127.0.0.1:$((port + 1))
./etcd --data-dir data --listen-client-urls "$client" --advertise-client-urls "$client" --listen-peer-urls "$peer" \
  --initial-advertise-peer-urls "$peer" --initial-cluster "default=$peer" >etcd.log 2>&1 &
curl -s --retry 100 --retry-connrefused --retry-delay 1 "$client/version" >/dev/null

npm install --silent --no-audit --no-fund --prefix . etcd3@1.1.2 >/dev/null
cat >main.cjs <<'JS'
const { once } = require("node:events");
const { setTimeout: sleep } = require("node:timers/promises");
const { Etcd3 } = require("etcd3");
const election = new Etcd3({ hosts: process.argv[2] }).election("job");
const elected = [];

async function enqueue(name) {
  const campaign = election.campaign(name).on("elected", () => elected.push(name));
  await sleep(2000);
  return campaign;
}

(async () => {
  const first = await election.campaign("first").wait();
  const second = await enqueue("second");
  const third = await enqueue("third");
  await second.resign();

  await Promise.all([once(third, "elected"), first.resign()]);
  await sleep(2000);
  console.log(`after second and first resigned, elected: ${elected.sort().join(" and ")}; leader: ${await election.leader()}`);
  process.exit();
})();
JS
observed=$(timeout 60 node main.cjs "$client")
expected="after second and first resigned, elected: second and third; leader: third"
echo "observed: $observed"
[ "$observed" = "$expected" ] || { echo "behavior has changed; expected: $expected"; exit 1; }
