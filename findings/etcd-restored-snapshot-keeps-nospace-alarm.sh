#!/usr/bin/env bash
# etcd 3.7.4: a snapshot includes the NOSPACE alarm of its source cluster. The restored cluster rejects writes from the
# start, regardless of its quota and disk size, until `etcdctl alarm disarm` is run. If the names or peer addresses have
# changed, the alarm belongs to a member ID that does not exist in the new cluster.
#
# Observed: a put after the restore, quota 1 GB, 3 MB used: "etcdserver: mvcc: database space exceeded"; after disarm: OK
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
go build -mod=mod -o etcd go.etcd.io/etcd/server/v3 2>build.log || { cat build.log; exit 1; }
go build -mod=mod -o etcdctl go.etcd.io/etcd/etcdctl/v3 2>build.log || { cat build.log; exit 1; }
go build -mod=mod -o etcdutl go.etcd.io/etcd/etcdutl/v3 2>build.log || { cat build.log; exit 1; }

port=$((20000 + RANDOM % 10000 * 2))
export ETCDCTL_ENDPOINTS=127.0.0.1:$port
serve() { # DATA_DIR FLAGS...: starts a single member and waits until it responds
  ./etcd --data-dir "$1" --listen-client-urls "http://127.0.0.1:$port" --advertise-client-urls "http://127.0.0.1:$port" \
    --listen-peer-urls "http://127.0.0.1:$((port + 1))" --initial-advertise-peer-urls "http://127.0.0.1:$((port + 1))" \
    --initial-cluster "default=http://127.0.0.1:$((port + 1))" "${@:2}" >>etcd.log 2>&1 &
  curl -s --retry 100 --retry-connrefused --retry-delay 1 "http://127.0.0.1:$port/version" >/dev/null
}
serve data --quota-backend-bytes=2000000

head -c 700000 /dev/urandom >value
for i in 1 2 3 4 5; do ./etcdctl put "k$i" <value >/dev/null 2>&1 || break; done
./etcdctl snapshot save backup.db >/dev/null 2>&1
kill %1 && wait %1 || true
./etcdutl snapshot restore backup.db --data-dir restored --initial-cluster "default=http://127.0.0.1:$((port + 1))" \
  --initial-advertise-peer-urls "http://127.0.0.1:$((port + 1))" >/dev/null 2>&1
serve restored --quota-backend-bytes=1000000000
put() { ./etcdctl put a b 2>&1 | tail -n 1 || true; }
observed="restored: $(put)"
./etcdctl alarm disarm >/dev/null
observed="$observed; disarmed: $(put)"
expected="restored: Error: etcdserver: mvcc: database space exceeded; disarmed: OK"
echo "observed: $observed"
[ "$observed" = "$expected" ] || { echo "behavior has changed; expected: $expected"; exit 1; }
