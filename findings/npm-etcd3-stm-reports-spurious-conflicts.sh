#!/usr/bin/env bash
# The npm package etcd3 1.1.2 with etcd 3.7.4: stm() fails with STMConflictError, without any concurrent client, if it
# writes a key that was last modified after a key that it reads. At the default isolation level it mistakes this for a
# concurrent change, and retrying does not help. A transfer between two accounts therefore fails unless both were last
# written together. `stm({ isolation: 1 })` (Serializable) is not affected.
#
# Observed: single client, from alice to bob: STMConflictError; with Serializable: moved
set -euo pipefail
dir=$(mktemp -d)
trap 'kill $(jobs -p) 2>/dev/null || true; wait; rm -rf "$dir"' EXIT
cd "$dir"
cat >go.mod <<'MOD'
module finding
go 1.26
require go.etcd.io/etcd/server/v3 v3.7.4
MOD
go build -mod=mod -o etcd go.etcd.io/etcd/server/v3 2>build.log || { cat build.log; exit 1; }

port=$((20000 + RANDOM % 10000 * 2))
client=http://127.0.0.1:$port
peer=http://127.0.0.1:$((port + 1))
./etcd --data-dir data --listen-client-urls "$client" --advertise-client-urls "$client" --listen-peer-urls "$peer" \
  --initial-advertise-peer-urls "$peer" --initial-cluster "default=$peer" >etcd.log 2>&1 &
curl -s --retry 100 --retry-connrefused --retry-delay 1 "$client/version" >/dev/null

npm install --silent --no-audit --no-fund --prefix . etcd3@1.1.2 >/dev/null
cat >move.cjs <<'JS'
const { Etcd3 } = require("etcd3");
const client = new Etcd3({ hosts: process.argv[2] });
const move = options => client.stm(options).transact(async tx => {
  const [alice, bob] = [await tx.get("alice").number(), await tx.get("bob").number()];
  await tx.put("alice").value(alice - 1);
  await tx.put("bob").value(bob + 1);
}).then(() => "moved", error => error.constructor.name);
(async () => {
  await client.put("alice").value(10);
  await client.put("bob").value(10);
  console.log(`single client, from alice to bob: ${await move()}; with Serializable: ${await move({ isolation: 1 })}`);
  client.close();
})();
JS
observed=$(timeout 60 node move.cjs "$client")
expected="single client, from alice to bob: STMConflictError; with Serializable: moved"
echo "observed: $observed"
[ "$observed" = "$expected" ] || { echo "behavior has changed; expected: $expected"; exit 1; }
