#!/usr/bin/env bash
# etcd 3.7.4: the minimum lease TTL is 1.5 election timeouts. A shorter TTL is raised without an error; only the TTL in
# the response shows the change. Raising --election-timeout for slow links or disks therefore also makes the locks and
# service registrations of dead clients last longer.
#
# Observed: a request for a 5 s lease gets 5 s with the default timeout and 15 s with --election-timeout=10000
set -euo pipefail
dir=$(mktemp -d)
trap 'kill $(jobs -p) 2>/dev/null || true; wait; rm -rf "$dir"' EXIT
cd "$dir"
cat >go.mod <<'MOD'
module finding
go 1.26
require (
  go.etcd.io/etcd/server/v3 v3.7.4
  go.etcd.io/etcd/etcdctl/v3 v3.7.4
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
grant() { ./etcdctl lease grant 5 | grep -o 'TTL([0-9]*s)'; }
serve data
observed="default: $(grant)"
kill %1 && wait %1 || true
serve data --election-timeout=10000 --heartbeat-interval=1000
# The member can take up to 20 s to elect itself.
observed="$observed, 10 s: $(./etcdctl lease grant 5 --command-timeout=60s | grep -o 'TTL([0-9]*s)')"
expected="default: TTL(5s), 10 s: TTL(15s)"
echo "observed: $observed"
[ "$observed" = "$expected" ] || { echo "behavior has changed; expected: $expected"; exit 1; }
