#!/usr/bin/env bash
# etcdctl 3.7.4: `etcdctl watch KEY -- COMMAND` passes the event to the command in ETCD_WATCH_KEY and ETCD_WATCH_VALUE
# as Go string literals, including the quotes and escapes. `[ "$ETCD_WATCH_KEY" = foo ]` is never true, and a newline in
# a value arrives as a backslash followed by n.
#
# Observed: key "foo" (5 characters), value "two\nlines" (12 characters)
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

./etcdctl put foo $'two\nlines' >/dev/null
# Start the watch at the revision of the put, so that there is no need to wait for the watch to be established.
./etcdctl watch foo --rev=2 -- sh -c 'printf "key %s, value %s\n" "$ETCD_WATCH_KEY" "$ETCD_WATCH_VALUE" >out.part; mv out.part out' >/dev/null &
for _ in $(seq 300); do [ -f out ] && break; sleep 0.1; done
observed=$(cat out)
expected='key "foo", value "two\nlines"'
echo "observed: $observed"
[ "$observed" = "$expected" ] || { echo "behavior has changed; expected: $expected"; exit 1; }
