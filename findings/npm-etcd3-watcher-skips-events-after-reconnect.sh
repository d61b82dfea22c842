#!/usr/bin/env bash
# The npm package etcd3 1.1.2 with etcd 3.7.4: if a watcher loses its connection while catching up on many events, it
# resumes at the current revision and skips the rest, although it is documented to replay missed events. etcd sends
# historical events in batches of 1,000, each with the store's current revision in its header. The package resumes from
# that revision instead of from the last event it received. A client that must not miss changes has to re-read the keys
# whenever the watcher emits "connected".
#
# Observed: 20001 changes, connection dropped after the first: not all arrived (1001 of them did)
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
cat >watch.cjs <<'JS'
const net = require("net");
const { Etcd3 } = require("etcd3");
const port = Number(process.argv[2]);
const sockets = new Set();
const proxy = net.createServer(downstream => {
  const upstream = net.connect(port, "127.0.0.1");
  downstream.pipe(upstream).pipe(downstream);
  for (const socket of [downstream, upstream]) sockets.add(socket.on("error", () => {}));
});
proxy.listen(0, "127.0.0.1", async () => {
  const direct = new Etcd3({ hosts: `127.0.0.1:${port}` });
  const { header } = await direct.get("key").exec();
  for (let i = 0; i < 100; i++) await Promise.all(Array.from({ length: 200 }, () => direct.put("key").value(i)));

  const client = new Etcd3({ hosts: `127.0.0.1:${proxy.address().port}` });
  const watcher = await client.watch().key("key").startRevision(Number(header.revision) + 1).create();
  let arrived = 0;
  watcher.once("put", () => sockets.forEach(socket => socket.destroy()));
  watcher.on("connected", () => direct.put("key").value("last").exec());
  watcher.on("put", change => {
    arrived++;
    if (change.value.toString() !== "last") return;
    console.log(`20001 changes, connection dropped after the first: ${arrived < 20001 ? "not " : ""}all arrived`);
    process.exit();
  });
});
JS
observed=$(timeout 100 node watch.cjs "$port")
expected="20001 changes, connection dropped after the first: not all arrived"
echo "observed: $observed"
[ "$observed" = "$expected" ] || { echo "behavior has changed; expected: $expected"; exit 1; }
