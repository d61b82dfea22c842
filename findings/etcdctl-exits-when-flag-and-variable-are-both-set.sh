#!/usr/bin/env bash
# etcdctl 3.7.4: --endpoints does not override ETCDCTL_ENDPOINTS. If both are set, etcdctl exits with an error, even if
# the values are equal. A script that passes --endpoints therefore fails for any user whose profile sets the variable,
# unless it unsets the variable first: `env -u ETCDCTL_ENDPOINTS etcdctl --endpoints ...`. The server is equally strict
# about its own variables.
#
# Observed: flag only: status 0; flag and variable: status 1, "conflicting environment variable is shadowed by corresponding
# command-line flag"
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
for module in server etcdctl; do
  go build -mod=mod -o "$module" "go.etcd.io/etcd/$module/v3" 2>build.log || { cat build.log; exit 1; }
done

port=$((20000 + RANDOM % 10000 * 2))
client=http://127.0.0.1:$port
peer=http://127.0.0.1:$((port + 1))
./server --data-dir data --listen-client-urls "$client" --advertise-client-urls "$client" --listen-peer-urls "$peer" \
  --initial-advertise-peer-urls "$peer" --initial-cluster "default=$peer" >etcd.log 2>&1 &
curl -s --retry 100 --retry-connrefused --retry-delay 1 "$client/version" >/dev/null
ctl() { ./etcdctl --endpoints "$client" "$@"; }

status=0
ctl put a b >/dev/null || status=$?
observed="flag only: status $status"
status=0
ETCDCTL_ENDPOINTS=$client ctl put a b >/dev/null 2>both.log || status=$?
observed="$observed; flag and variable: status $status, $(grep -o "conflicting environment variable is shadowed" both.log)"
expected="flag only: status 0; flag and variable: status 1, conflicting environment variable is shadowed"
echo "observed: $observed"
[ "$observed" = "$expected" ] || { echo "behavior has changed; expected: $expected"; exit 1; }
