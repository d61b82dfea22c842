#!/usr/bin/env bash
# etcd 3.7.4: a value compare on a key that does not exist fails for every operator, including "not equal". `value("k")
# != "x"` therefore does not mean "unless k is x". The missing-key case needs its own compare (version = 0) in a
# separate transaction, because compares can only be combined with AND.
#
# Observed: value(missing) != "x" -> FAILURE, version(missing) = "0" -> SUCCESS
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

# Prints the result of a compare; both branches are empty.
compare() { printf '%s\n\n\n\n' "$1" | ./etcdctl txn | head -n 1; }
observed="value != x: $(compare 'value("missing") != "x"'), value = x: $(compare 'value("missing") = "x"'), version = 0: $(compare 'version("missing") = "0"')"
expected="value != x: FAILURE, value = x: FAILURE, version = 0: SUCCESS"
echo "observed: $observed"
[ "$observed" = "$expected" ] || { echo "behavior has changed; expected: $expected"; exit 1; }
