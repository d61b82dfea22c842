#!/usr/bin/env bash
# The npm package etcd3 1.1.2 with etcd 3.7.5: given a user name and a password, the client replaces an expired token
# only when a unary call is rejected. A watch keeps presenting the old token, and fails until some other call has
# renewed it. A server restart also invalidates a simple token, and then ends the existing watches in the same way.
#
# Observed: watch after the token expired: invalid auth token; with a get before it: created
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
  --initial-advertise-peer-urls "$peer" --initial-cluster "default=$peer" --auth-token-ttl 3 >etcd.log 2>&1 &
curl -s --retry 100 --retry-connrefused --retry-delay 1 "$client/version" >/dev/null

npm install --silent --no-audit --no-fund --prefix . etcd3@1.1.2 >/dev/null
cat >main.cjs <<'JS'
const { setTimeout: sleep } = require("node:timers/promises");
const { Etcd3 } = require("etcd3");
const hosts = process.argv[2];
const tryWatch = (client) =>
  client.watch().key("a").create().then(() => "created", (error) => error.message.split(": ").at(-1));

(async () => {
  const admin = new Etcd3({ hosts });
  await (await admin.user("root").create("example")).addRole("root");
  await admin.auth.authEnable();

  const [quiet, active] = [1, 2].map(() => new Etcd3({ hosts, auth: { username: "root", password: "example" } }));
  await Promise.all([quiet.get("a"), active.get("a")]);
  await sleep(8000);

  await active.get("a");
  console.log(`watch after the token expired: ${await tryWatch(quiet)}; with a get before it: ${await tryWatch(active)}`);
  process.exit();
})();
JS
observed=$(timeout 60 node main.cjs "$client")
expected="watch after the token expired: invalid auth token; with a get before it: created"
echo "observed: $observed"
[ "$observed" = "$expected" ] || { echo "behavior has changed; expected: $expected"; exit 1; }
