#!/usr/bin/env bash
# etcd 3.7.5: a store that was never compacted accepts a compaction at revision 0, and caches a hash for that revision. In a HashKV
# request, 0 means the latest revision, but the cache is searched first. `etcdctl endpoint hashkv` then returns the same hash
# whatever is written.
#
# Observed: a put changes the hash before the compaction, and does not change it afterwards
set -euo pipefail
dir=$(mktemp -d)
trap 'kill $(jobs -p) 2>/dev/null || true; wait; rm -rf "$dir"' EXIT
cd "$dir"
cat >go.mod <<'MOD'
module finding
go 1.26
require (
  go.etcd.io/etcd/server/v3 v3.7.5
  go.etcd.io/etcd/etcdctl/v3 v3.7.5
)
MOD
go build -mod=mod -o etcd go.etcd.io/etcd/server/v3 2>build.log || { cat build.log; exit 1; }
go build -mod=mod -o etcdctl go.etcd.io/etcd/etcdctl/v3 2>build.log || { cat build.log; exit 1; }

port=$((20000 + RANDOM % 10000 * 2))
export ETCDCTL_ENDPOINTS=127.0.0.1:$port
serve() { # DATA_DIR FLAGS...: starts a single member and waits until it responds
  ./etcd --data-dir "$1" --listen-client-urls "http://127.0.0.1:$port" --advertise-client-urls "http://127.0.0.1:$port" \
    --listen-peer-urls "http://127.0.0.1:$((port + 1))" --initial-advertise-peer-urls "http://127.0.0.1:$((port + 1))" \
    --initial-cluster "default=http://127.0.0.1:$((port + 1))" "${@:2}" >>etcd.log 2>&1 &
  curl -s --retry 100 --retry-connrefused --retry-delay 1 "http://127.0.0.1:$port/version" >/dev/null
}
serve data

effect_of_put() {
  before=$(./etcdctl endpoint hashkv)
  ./etcdctl put "$1" x >/dev/null
  if [ "$(./etcdctl endpoint hashkv)" = "$before" ]; then echo same; else echo changed; fi
}
first=$(effect_of_put a)
./etcdctl compact --physical 0 >/dev/null
observed="before: $first, after: $(effect_of_put b)"
expected="before: changed, after: same"
echo "observed: $observed"
[ "$observed" = "$expected" ] || { echo "behavior has changed; expected: $expected"; exit 1; }
