#!/usr/bin/env bash
# etcd 3.7.4: a compare in a JSON transaction that has a value but no "target" does not compare the value. The target
# defaults to VERSION and the version to 0, so the compare tests whether the key is absent. It fails when the value
# matches and succeeds when the key does not exist.
#
# Observed: {"key": present, "value": its value} -> false, with "target": "VALUE" -> true; {"key": absent, "value": any} -> true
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

./etcdctl put a x >/dev/null
compare() { curl -s -d "{\"compare\":[{$1}]}" "http://127.0.0.1:$port/v3/kv/txn" | grep -q '"succeeded":true' && echo true || echo false; }
matching='"key":"YQ==","value":"eA=="'
observed="matching value: $(compare "$matching"), with target: $(compare "$matching,\"target\":\"VALUE\""), absent key: $(compare '"key":"Yg==","value":"eA=="')"
expected="matching value: false, with target: true, absent key: true"
echo "observed: $observed"
[ "$observed" = "$expected" ] || { echo "behavior has changed; expected: $expected"; exit 1; }
