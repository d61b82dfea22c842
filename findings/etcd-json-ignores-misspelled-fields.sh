#!/usr/bin/env bash
# etcd 3.7.4: the JSON gateway silently ignores unknown fields and enum values. A put with a misspelled "value"
# overwrites the old value with an empty one, and a lower-case sort order falls back to the default order.
#
# Observed: put {"key","vlaue"} -> accepted, the value is now empty; sort_order "descend" -> a b, "DESCEND" -> b a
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

api() { curl -s -d "$2" "http://127.0.0.1:$port/v3/kv/$1"; }
./etcdctl put a old >/dev/null
./etcdctl put b x >/dev/null
api put '{"key":"YQ==","vlaue":"bmV3"}' >/dev/null
keys() { api range "{\"key\":\"YQ==\",\"range_end\":\"Yw==\",\"sort_order\":\"$1\"}" | grep -o '"key":"[^"]*"' | cut -d '"' -f 4 | xargs -n 1 sh -c 'echo "$0" | base64 -d; echo' | xargs; }
observed="a is \"$(./etcdctl get a --print-value-only)\", descend: $(keys descend), DESCEND: $(keys DESCEND)"
expected='a is "", descend: a b, DESCEND: b a'
echo "observed: $observed"
[ "$observed" = "$expected" ] || { echo "behavior has changed; expected: $expected"; exit 1; }
