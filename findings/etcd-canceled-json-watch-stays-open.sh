#!/usr/bin/env bash
# etcd 3.7.4: when the server cancels a JSON gateway watch (here because it starts at a compacted revision), it reports
# the cancellation in one line but leaves the response open. A client that reads event lines and reconnects at the end
# of the stream waits forever. Clients must check each line for "canceled".
#
# Observed: "canceled":true; 10 s later the response is open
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

for value in MQ== Mg== Mw==; do curl -s "$client/v3/kv/put" -d "{\"key\":\"YQ==\",\"value\":\"$value\"}" >/dev/null; done
curl -s "$client/v3/kv/compaction" -d '{"revision":"4"}' >/dev/null
curl -sN "$client/v3/watch" -d '{"create_request":{"key":"YQ==","start_revision":"2"}}' >watch.log &
watch=$!
for _ in $(seq 100); do
  if grep -q canceled watch.log; then break; fi
  sleep 0.1
done
sleep 10
state=closed
if kill -0 "$watch" 2>/dev/null; then state=open; fi
observed="$(grep -o '"canceled":true' watch.log); 10 s later the response is $state"
expected='"canceled":true; 10 s later the response is open'
echo "observed: $observed"
[ "$observed" = "$expected" ] || { echo "behavior has changed; expected: $expected"; exit 1; }
