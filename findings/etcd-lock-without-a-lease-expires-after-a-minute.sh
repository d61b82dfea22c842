#!/usr/bin/env bash
# etcd 3.7.4: calling Lock (or Campaign) without a lease acquires the lock for only 60 seconds. The server grants a
# lease that is never renewed, and the response includes neither the lease nor its TTL. A longer job silently loses its
# lock, and the next job starts concurrently. To avoid this, grant a lease and keep it alive.
#
# Observed: first caller: acquired, lease TTL 60 s; second caller after 5 s: blocked; after 70 s: acquired
set -euo pipefail
dir=$(mktemp -d)
trap 'kill $(jobs -p) 2>/dev/null || true; wait; rm -rf "$dir"' EXIT
cd "$dir"
cat >go.mod <<'MOD'
module finding
go 1.26
require go.etcd.io/etcd/server/v3 v3.7.4
MOD
go build -mod=mod -o server go.etcd.io/etcd/server/v3 2>build.log || { cat build.log; exit 1; }

port=$((20000 + RANDOM % 10000 * 2))
client=http://127.0.0.1:$port
peer=http://127.0.0.1:$((port + 1))
./server --data-dir data --listen-client-urls "$client" --advertise-client-urls "$client" --listen-peer-urls "$peer" \
  --initial-advertise-peer-urls "$peer" --initial-cluster "default=$peer" >etcd.log 2>&1 &
curl -s --retry 100 --retry-connrefused --retry-delay 1 "$client/version" >/dev/null

lock() { # SECONDS: waits that long for the lock and prints "acquired" or "blocked"
  if curl -sf --max-time "$1" "$client/v3/lock/lock" -d '{"name":"am9icw=="}' >lock.json; then echo acquired; else echo blocked; fi
}
first=$(lock 10)
lease=$(curl -s "$client/v3/lease/leases" -d '{}' | sed -E 's/.*"ID":"([0-9]+)".*/\1/')
ttl=$(curl -s "$client/v3/lease/timetolive" -d "{\"ID\":\"$lease\"}" | sed -E 's/.*"grantedTTL":"([0-9]+)".*/\1/')
soon=$(lock 5)
late=$(lock 65)
observed="first caller: $first, lease TTL $ttl s; second caller after 5 s: $soon; after 70 s: $late"
expected="first caller: acquired, lease TTL 60 s; second caller after 5 s: blocked; after 70 s: acquired"
echo "observed: $observed"
[ "$observed" = "$expected" ] || { echo "behavior has changed; expected: $expected"; exit 1; }
