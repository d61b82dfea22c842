#!/usr/bin/env bash
# etcd 3.7.4, `etcd grpc-proxy`: serializable reads are served from the proxy's cache, which has no TTL and no watch, so
# writes that bypass the proxy never invalidate it. An entry stays stale until a client writes the key, or reads it
# linearizably, through the same proxy. A serializable read on a member itself lags only briefly.
#
# Observed: after "two" overwrites "one" on the member, the proxy still returns "one" 5 s later; after a linearizable read it returns "two"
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

proxy=http://127.0.0.1:$((port + 20000))
./server grpc-proxy start --endpoints "127.0.0.1:$port" --listen-addr "127.0.0.1:$((port + 20000))" >proxy.log 2>&1 &
curl -s --retry 100 --retry-connrefused --retry-delay 1 "$proxy/health" >/dev/null
read_proxy() { ./etcdctl --endpoints "$proxy" get key --print-value-only "$@"; }
ctl put key one >/dev/null
observed="$(read_proxy --consistency=s)"
ctl put key two >/dev/null
sleep 5
observed="$observed; 5 s later: $(read_proxy --consistency=s)"
read_proxy >/dev/null
observed="$observed; after one linearizable read: $(read_proxy --consistency=s)"
expected="one; 5 s later: one; after one linearizable read: two"
echo "observed: $observed"
[ "$observed" = "$expected" ] || { echo "behavior has changed; expected: $expected"; exit 1; }
