#!/usr/bin/env bash
# etcd 3.7.4: `count` in a range response is the number of keys in [key, range_end) before min_mod_revision and the
# other three revision filters are applied. With count_only, the filters are silently ignored. To count the keys changed
# since revision N, a client must read the keys.
#
# Observed: 1 of 3 keys matches the filter; kvs has 1 key, but count is 3, also with count_only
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

for key in a b c; do ./etcdctl put "$key" x >/dev/null; done # revisions 2, 3 and 4
range() { curl -s -d "{\"key\":\"YQ==\",\"range_end\":\"eg==\",\"min_mod_revision\":4$1}" "http://127.0.0.1:$port/v3/kv/range"; }
count() { grep -o '"count":"[0-9]*"' | tr -dc 0-9; }
observed="keys $(range '' | grep -o '"key"' | wc -l | tr -d ' '), count $(range '' | count), count_only $(range ',"count_only":true' | count)"
expected="keys 1, count 3, count_only 3"
echo "observed: $observed"
[ "$observed" = "$expected" ] || { echo "behavior has changed; expected: $expected"; exit 1; }
