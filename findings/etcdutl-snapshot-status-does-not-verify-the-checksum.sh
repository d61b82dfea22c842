#!/usr/bin/env bash
# etcdutl 3.7.4: `snapshot status` prints a hash but does not verify that a backup is intact. The hash is computed from
# the file's contents, corrupt or not, and the SHA-256 that the server appended is ignored. `snapshot restore` does
# verify it, so corruption goes unnoticed until the backup is needed. A test restore of every backup detects it
# immediately.
#
# Observed, with one letter of one value changed: status 0 and a different hash; restore: status 1, "expected sha256"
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
  go.etcd.io/etcd/etcdutl/v3 v3.7.4
)
MOD
for module in server etcdctl etcdutl; do
  go build -mod=mod -o "$module" "go.etcd.io/etcd/$module/v3" 2>build.log || { cat build.log; exit 1; }
done

port=$((20000 + RANDOM % 10000 * 2))
client=http://127.0.0.1:$port
peer=http://127.0.0.1:$((port + 1))
./server --data-dir data --listen-client-urls "$client" --advertise-client-urls "$client" --listen-peer-urls "$peer" \
  --initial-advertise-peer-urls "$peer" --initial-cluster "default=$peer" >etcd.log 2>&1 &
curl -s --retry 100 --retry-connrefused --retry-delay 1 "$client/version" >/dev/null
./etcdctl --endpoints "$client" put key a-value-that-is-easy-to-find >/dev/null
./etcdctl --endpoints "$client" snapshot save backup.db >/dev/null 2>&1

sed 's/a-value-that-is-easy-to-find/a-value-that-is-easy-to-fint/' backup.db >corrupt.db
hash() { ./etcdutl snapshot status "$1" | cut -d, -f1; }
before=$(hash backup.db)
status=0
after=$(hash corrupt.db) || status=$?
observed="status $status and $([ "$before" = "$after" ] && echo "the same" || echo "a different") hash"
status=0
./etcdutl snapshot restore corrupt.db --data-dir restored >restore.log 2>&1 || status=$?
observed="$observed; restore: status $status, $(grep -o "expected sha256" restore.log | head -n 1)"
expected="status 0 and a different hash; restore: status 1, expected sha256"
echo "observed: $observed"
[ "$observed" = "$expected" ] || { echo "behavior has changed; expected: $expected"; exit 1; }
