#!/usr/bin/env bash
# The npm package etcd3 1.1.2 with etcd 3.7.4: `getAll().sort(...).strings()` (and json(), numbers(), buffers()) returns
# an object with one property per key. JavaScript enumerates integer-like properties first and in ascending order, so
# the sort order is lost when the keys are numbers (IDs, timestamps). keys() returns an array and preserves the order.
#
# Observed: three keys in descending order, 30 20 10, come back from strings() as 10 20 30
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
cat >read.cjs <<'JS'
const { Etcd3 } = require("etcd3");
const client = new Etcd3({ hosts: `http://${process.env.ETCDCTL_ENDPOINTS}` });
(async () => {
  for (const key of ["10", "20", "30"]) await client.put(key).value("x");
  const sorted = () => client.getAll().sort("Key", "Descend");
  console.log(`keys() ${(await sorted().keys()).join(" ")}, strings() ${Object.keys(await sorted().strings()).join(" ")}`);
  client.close();
})();
JS
observed=$(node read.cjs)
expected="keys() 30 20 10, strings() 10 20 30"
echo "observed: $observed"
[ "$observed" = "$expected" ] || { echo "behavior has changed; expected: $expected"; exit 1; }
