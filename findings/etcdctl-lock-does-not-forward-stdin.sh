#!/usr/bin/env bash
# etcdctl 3.7.4: `etcdctl lock NAME COMMAND` runs the command with empty standard input, regardless of what is piped or
# redirected into etcdctl. `etcdctl lock db psql <migration.sql` therefore migrates nothing and exits with status 0.
# Unlike with `flock`, which forwards its input, the command must open the file itself: `etcdctl lock db -- psql -f
# migration.sql`.
#
# Observed, with `etcdctl lock deploy -- wc -c`: 12 bytes piped in, 0 read, status 0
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
export ETCDCTL_ENDPOINTS=$client

status=0
read=$(printf 'drop table a' | timeout 60 ./etcdctl lock deploy -- wc -c) || status=$?
observed="12 bytes piped in, $read read, status $status"
expected="12 bytes piped in, 0 read, status 0"
echo "observed: $observed"
[ "$observed" = "$expected" ] || { echo "behavior has changed; expected: $expected"; exit 1; }
