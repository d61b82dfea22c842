#!/usr/bin/env bash
# etcd 3.7.4: every server start and every leader change resets all leases to their full TTL, including the leases of
# dead clients. While the leader changes more often than the TTL (a rolling restart, an unstable network), the locks and
# service discovery entries of dead clients never expire. The LeaseCheckpoint feature gates do not help a short lease,
# because a checkpoint is written only every five minutes. This script enables both.
#
# Observed, with a 10 s lease that is never renewed: after 24 s with three restarts: present; after 15 s without restarts: expired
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
start() {
  ./server --data-dir data --listen-client-urls "$client" --advertise-client-urls "$client" --listen-peer-urls "$peer" \
    --initial-advertise-peer-urls "$peer" --initial-cluster "default=$peer" \
    --feature-gates LeaseCheckpoint=true,LeaseCheckpointPersist=true >>etcd.log 2>&1 &
  server=$!
  curl -s --retry 100 --retry-connrefused --retry-delay 1 "$client/version" >/dev/null
}
key() { if curl -s "$client/v3/kv/range" -d '{"key":"YQ=="}' | grep -q '"kvs"'; then echo present; else echo expired; fi; }

start
curl -s "$client/v3/lease/grant" -d '{"TTL":"10","ID":"7"}' >/dev/null
curl -s "$client/v3/kv/put" -d '{"key":"YQ==","value":"MQ==","lease":"7"}' >/dev/null
for _ in 1 2 3; do
  sleep 8
  kill "$server"
  wait "$server" || true
  start
done
observed="after 24 s with three restarts: $(key)"
sleep 15
observed="$observed; after 15 s without restarts: $(key)"
expected="after 24 s with three restarts: present; after 15 s without restarts: expired"
echo "observed: $observed"
[ "$observed" = "$expected" ] || { echo "behavior has changed; expected: $expected"; exit 1; }
