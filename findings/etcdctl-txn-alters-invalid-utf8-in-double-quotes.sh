#!/usr/bin/env bash
# etcdctl 3.7.4: a value in a `txn` line can be double-quoted, single-quoted or bare. In double quotes only, a byte that
# is not valid UTF-8 is stored as the three bytes of U+FFFD, and the transaction succeeds. A script that quotes its
# values for safety therefore stores a different value than `etcdctl put` does. A byte written as an escape (\xff) is
# preserved.
#
# Observed: put 76ff, bare 76ff, single quotes 76ff, escape 76ff, double quotes 76efbfbd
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

value=$(printf 'v\xff')
ctl put put "$value" >/dev/null
# No compares, four puts in the success branch, and an empty failure branch.
printf '\nput bare %s\nput single '"'%s'"'\nput escape "v\\xff"\nput double "%s"\n\n\n' "$value" "$value" "$value" |
  ctl txn >/dev/null
stored() { ctl get "$1" --print-value-only | head -c -1 | od -An -tx1 | tr -d ' \n'; }
observed="put $(stored put), bare $(stored bare), single quotes $(stored single), escape $(stored escape), double quotes $(stored double)"
expected="put 76ff, bare 76ff, single quotes 76ff, escape 76ff, double quotes 76efbfbd"
echo "observed: $observed"
[ "$observed" = "$expected" ] || { echo "behavior has changed; expected: $expected"; exit 1; }
