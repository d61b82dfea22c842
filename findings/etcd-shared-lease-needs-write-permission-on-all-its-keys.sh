#!/usr/bin/env bash
# etcd 3.7.4: to attach a key to a lease, a user needs write permission on every key already attached to that lease, not
# only on the key being put. An application whose components share a lease but have separate users works until the
# second component writes. The error names neither the lease nor the other key.
#
# Observed: put a/x -> OK; put a/x with a lease that also holds b/y -> "etcdserver: permission denied"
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
serve data

lease=$(./etcdctl lease grant 600 | cut -d ' ' -f 2)
{
  ./etcdctl put b/y 1 --lease="$lease"
  ./etcdctl user add root:r && ./etcdctl user grant-role root root
  ./etcdctl role add a && ./etcdctl role grant-permission --prefix a readwrite a/
  ./etcdctl user add alice:p && ./etcdctl user grant-role alice a
  ./etcdctl auth enable
} >/dev/null
put() { ./etcdctl --user alice:p put a/x 1 "$@" 2>&1 | tail -n 1 || true; }
observed="without a lease: $(put); with the shared lease: $(put --lease="$lease")"
expected="without a lease: OK; with the shared lease: Error: etcdserver: permission denied"
echo "observed: $observed"
[ "$observed" = "$expected" ] || { echo "behavior has changed; expected: $expected"; exit 1; }
