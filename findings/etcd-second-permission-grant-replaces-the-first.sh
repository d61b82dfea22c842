#!/usr/bin/env bash
# etcd 3.7.4: granting write permission on a key to a role that can read it removes the read permission. A grant for the
# same key or range replaces the previous one, and etcdctl prints "updated" both times. A role that needs both must be
# granted `readwrite`.
#
# Observed: after granting read: Read x; after granting write: Write x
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

ctl role add worker >/dev/null
permissions() { ctl role get worker | awk '/^KV/ { kind = $2; sub(":", "", kind) } /^\t/ { print kind, $1 }' | paste -sd,; }
ctl role grant-permission worker read x >/dev/null
observed="after granting read: $(permissions)"
ctl role grant-permission worker write x >/dev/null
observed="$observed; after granting write: $(permissions)"
expected="after granting read: Read x; after granting write: Write x"
echo "observed: $observed"
[ "$observed" = "$expected" ] || { echo "behavior has changed; expected: $expected"; exit 1; }
