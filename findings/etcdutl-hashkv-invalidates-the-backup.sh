#!/usr/bin/env bash
# etcdutl 3.7.4: `hashkv` looks like a read-only command, but it modifies the backup, because it opens the file the way
# a server opens its database. The SHA-256 that the server appended is not updated, so `snapshot restore` then rejects
# the backup as corrupt. `snapshot status` does not modify the file. To compare backups by hash, run `hashkv` on a copy.
#
# Observed: after status: unchanged, restored; after hashkv: modified, "expected sha256"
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
./etcdctl --endpoints "$client" put key value >/dev/null
./etcdctl --endpoints "$client" snapshot save backup.db >/dev/null 2>&1

cp backup.db copy.db
./etcdutl snapshot status copy.db >/dev/null
inspect() { # NAME: prints whether the copy still matches the backup, and the result of restoring it
  cmp -s backup.db copy.db && echo "unchanged" || echo "modified"
  ./etcdutl snapshot restore copy.db --data-dir "$1" >"$1.log" 2>&1 || true
  grep -o -e "restored snapshot" -e "expected sha256" "$1.log"
}
observed="after status: $(inspect one | paste -sd,)"
./etcdutl hashkv copy.db >/dev/null
observed="$observed; after hashkv: $(inspect two | paste -sd,)"
expected="after status: unchanged,restored snapshot; after hashkv: modified,expected sha256"
echo "observed: $observed"
[ "$observed" = "$expected" ] || { echo "behavior has changed; expected: $expected"; exit 1; }
