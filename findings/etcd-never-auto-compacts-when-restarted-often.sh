#!/usr/bin/env bash
# etcd 3.7.4: `--auto-compaction-retention` is measured from each server start, not from the creation of a revision. A
# server that restarts more often than the retention period (for example, a host that is shut down every night, with a
# retention of one day) never compacts, and its database grows until the quota blocks all writes.
#
# Observed, with a retention of 10 s: after 24 s with two restarts: retained; after 24 s without restarts: compacted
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
serve() { # SECONDS: runs the server for that long
  ./server --data-dir data --auto-compaction-retention=10s --listen-client-urls "$client" --advertise-client-urls "$client" \
    --listen-peer-urls "$peer" --initial-advertise-peer-urls "$peer" --initial-cluster "default=$peer" >>etcd.log 2>&1 &
  curl -s --retry 100 --retry-connrefused --retry-delay 1 "$client/version" >/dev/null
  # Write two versions of a key, so that the older one can be compacted.
  for value in MQ== Mg==; do curl -s "$client/v3/kv/put" -d "{\"key\":\"YQ==\",\"value\":\"$value\"}" >/dev/null; done
  sleep "$1"
  history=retained
  if curl -s "$client/v3/kv/range" -d '{"key":"YQ==","revision":"2"}' | grep -q compacted; then history=compacted; fi
  kill $!
  wait $! || true
}
for _ in 1 2 3; do serve 8; done
observed="after 24 s with two restarts: $history"
serve 24
observed="$observed; after 24 s without restarts: $history"
expected="after 24 s with two restarts: retained; after 24 s without restarts: compacted"
echo "observed: $observed"
[ "$observed" = "$expected" ] || { echo "behavior has changed; expected: $expected"; exit 1; }
