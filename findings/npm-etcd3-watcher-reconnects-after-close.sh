#!/usr/bin/env bash
# The npm package etcd3 1.1.2 with etcd 3.7.4: `client.close()` does not end the client's watchers. A watcher takes the
# closed connection for an outage, opens a new one, and continues to deliver events to its listeners. Only
# `watcher.cancel()` ends it.
#
# Observed, for a put by another client after close(): without cancel() the event arrives, with cancel() it does not
set -euo pipefail
dir=$(mktemp -d)
trap 'kill $(jobs -p) 2>/dev/null || true; wait; rm -rf "$dir"' EXIT
cd "$dir"
cat >go.mod <<'MOD'
module finding
go 1.26
require (
  go.etcd.io/etcd/server/v3 v3.7.4
)
MOD
go build -mod=mod -o etcd go.etcd.io/etcd/server/v3 2>build.log || { cat build.log; exit 1; }

port=$((20000 + RANDOM % 10000 * 2))
export ETCDCTL_ENDPOINTS=127.0.0.1:$port
serve() { # DATA_DIR FLAGS...: starts a single member and waits until it responds
  ./etcd --data-dir "$1" --listen-client-urls "http://127.0.0.1:$port" --advertise-client-urls "http://127.0.0.1:$port" \
    --listen-peer-urls "http://127.0.0.1:$((port + 1))" --initial-advertise-peer-urls "http://127.0.0.1:$((port + 1))" \
    --initial-cluster "default=http://127.0.0.1:$((port + 1))" "${@:2}" >>etcd.log 2>&1 &
  curl -s --retry 100 --retry-connrefused --retry-delay 1 "http://127.0.0.1:$port/version" >/dev/null
}
serve data

npm install --silent --no-audit --no-fund --prefix . etcd3@1.1.2 >/dev/null
cat >watch.cjs <<'JS'
const { setTimeout: sleep } = require("node:timers/promises");
const { Etcd3 } = require("etcd3");
const connect = () => new Etcd3({ hosts: `http://${process.env.ETCDCTL_ENDPOINTS}` });

async function afterClose(key, cancels) {
  const client = connect();
  const watcher = await client.watch().key(key).create();
  const event = new Promise((resolve) => watcher.on("put", () => resolve("event")));
  if (cancels) await watcher.cancel();
  client.close();

  await connect().put(key).value("x");
  return Promise.race([event, sleep(10_000, "nothing")]);
}

(async () => {
  console.log(`without cancel(): ${await afterClose("a", false)}, with cancel(): ${await afterClose("b", true)}`);
  process.exit();
})();
JS
observed=$(node watch.cjs)
expected="without cancel(): event, with cancel(): nothing"
echo "observed: $observed"
[ "$observed" = "$expected" ] || { echo "behavior has changed; expected: $expected"; exit 1; }
