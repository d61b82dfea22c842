#!/usr/bin/env bash
# The npm package etcd3 1.1.2 with etcd 3.7.5: if the connection breaks between a commit and its response, stm() applies
# the transaction twice and reports success. The client resends the commit, whose compare now fails on its own write.
# stm() takes that for a conflict, and runs the function again. Without the retry policy, the caller gets the error.
#
# Observed: one increment: success, counter 2; without retries: GRPCUnavailableError, counter 1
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
const net = require("node:net");
const { Etcd3 } = require("etcd3");
const direct = new Etcd3({ hosts: process.argv[2] });

async function increment(key, options) {
  await direct.put(key).value(0);
  let dropsResponse = false;
  const relay = net.createServer((near) => {
    const far = net.connect(new URL(process.argv[2]).port, "127.0.0.1");
    for (const socket of [near, far]) socket.on("error", () => {});
    near.pipe(far);
    far.on("data", async (bytes) => {
      if (!dropsResponse) return near.write(bytes);
      dropsResponse = false;
      far.pause();
      while ((await direct.get(key).number()) === 0);
      near.destroy();
    });
  });
  await once(relay.listen(0, "127.0.0.1"), "listening");

  let runs = 0;
  const client = new Etcd3({ hosts: `127.0.0.1:${relay.address().port}`, ...options });
  const transaction = client.stm().transact(async (tx) => {
    await tx.put(key).value((await tx.get(key).number()) + 1);
    dropsResponse = ++runs === 1;
  });
  const outcome = await transaction.then(() => "success", (error) => error.constructor.name);
  return `${outcome}, counter ${await direct.get(key).number()}`;
}

(async () => {
  const withoutRetries = { faultHandling: { global: require("cockatiel").noop } };
  console.log(`one increment: ${await increment("a")}; without retries: ${await increment("b", withoutRetries)}`);
  process.exit();
})();
JS
observed=$(timeout 60 node main.cjs "$client")
expected="one increment: success, counter 2; without retries: GRPCUnavailableError, counter 1"
echo "observed: $observed"
[ "$observed" = "$expected" ] || { echo "behavior has changed; expected: $expected"; exit 1; }
