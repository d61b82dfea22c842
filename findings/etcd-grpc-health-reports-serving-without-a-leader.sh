#!/usr/bin/env bash
# etcd 3.7.4: the gRPC health service (grpc.health.v1), which Kubernetes `grpc` probes and load balancers query, returns
# SERVING on a member that has no leader and rejects every write. /health and /readyz on the same port report the member
# as unhealthy.
#
# Observed, on the only surviving member of three (1 is SERVING): gRPC health 1; /health 503; /readyz 503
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

port=$((20000 + RANDOM % 2000 * 6))
client() { echo "http://127.0.0.1:$((port + 2 * $1))"; }
peer() { echo "http://127.0.0.1:$((port + 2 * $1 + 1))"; }
for i in 0 1 2; do
  ./server --name "n$i" --data-dir "data$i" --listen-client-urls "$(client $i)" --advertise-client-urls "$(client $i)" \
    --listen-peer-urls "$(peer $i)" --initial-advertise-peer-urls "$(peer $i)" \
    --initial-cluster "n0=$(peer 0),n1=$(peer 1),n2=$(peer 2)" >"etcd$i.log" 2>&1 &
  pids[i]=$!
done
status() { curl -s -o /dev/null -m 20 -w '%{http_code}' "$(client 0)/$1" || true; }
until [ "$(status health)" = 200 ]; do sleep 0.2; done
kill "${pids[1]}" "${pids[2]}"
until [ "$(status health)" = 503 ]; do sleep 0.2; done

# A raw gRPC call: the five-byte prefix of an empty HealthCheckRequest. The last byte of the response is the status.
printf '\0\0\0\0\0' | curl -s -m 20 --http2-prior-knowledge -H 'content-type: application/grpc' -H 'te: trailers' --data-binary @- \
  "$(client 0)/grpc.health.v1.Health/Check" >response
serving=$(tail -c 1 response | od -An -tu1 | tr -d ' ')
observed="gRPC health $serving; /health $(status health); /readyz $(status readyz)"
expected="gRPC health 1; /health 503; /readyz 503"
echo "observed: $observed"
[ "$observed" = "$expected" ] || { echo "behavior has changed; expected: $expected"; exit 1; }
