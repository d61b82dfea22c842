#!/usr/bin/env bash
# etcdctl 3.7.4: `etcdctl lease keep-alive ID` exits with status 0 when the lease is lost, so `etcdctl lease keep-alive
# $id || stop_working` never runs stop_working. With `--once`, a lost lease is an error, so a loop around that form
# detects it.
#
# Observed, after the lease was revoked: keep-alive: status 0; keep-alive --once: status 2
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

status_of() {
  local status=0
  timeout 60 ./etcdctl "$@" >>etcdctl.log 2>&1 || status=$?
  echo "$status"
}
id=$(./etcdctl lease grant 3 | cut -d' ' -f2)
status_of lease keep-alive "$id" >status &
keepalive_pid=$!
until grep -q keepalived etcdctl.log 2>/dev/null; do sleep 0.1; done
./etcdctl lease revoke "$id" >revoke.log
wait "$keepalive_pid"
observed="keep-alive: status $(cat status); keep-alive --once: status $(status_of lease keep-alive --once "$id")"
expected="keep-alive: status 0; keep-alive --once: status 2"
echo "observed: $observed"
[ "$observed" = "$expected" ] || { echo "behavior has changed; expected: $expected"; exit 1; }
