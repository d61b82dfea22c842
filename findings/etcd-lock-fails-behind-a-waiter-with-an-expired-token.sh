#!/usr/bin/env bash
# etcd 3.7.5: with authentication, a Lock call that has to wait fails with "invalid auth token" although its own token
# is new, as long as an earlier Lock call, for any lock, still waits with a token that has expired. Simple tokens expire
# after five minutes without use, so one long wait breaks all later ones, and authenticating again does not help.
#
# Observed: before the other wait: waits; during it: rpc error: code = Unauthenticated desc = etcdserver: invalid auth token; after it: waits
set -euo pipefail
dir=$(mktemp -d)
trap 'kill $(jobs -p) 2>/dev/null || true; wait; rm -rf "$dir"' EXIT
cd "$dir"
cat >go.mod <<'MOD'
module finding
go 1.26
require go.etcd.io/etcd/server/v3 v3.7.5
MOD
go build -mod=mod -o server go.etcd.io/etcd/server/v3 2>build.log || { cat build.log; exit 1; }

port=$((20000 + RANDOM % 10000 * 2))
client=http://127.0.0.1:$port
peer=http://127.0.0.1:$((port + 1))
./server --data-dir data --listen-client-urls "$client" --advertise-client-urls "$client" --listen-peer-urls "$peer" \
  --initial-advertise-peer-urls "$peer" --initial-cluster "default=$peer" --auth-token-ttl 5 >etcd.log 2>&1 &
curl -s --retry 100 --retry-connrefused --retry-delay 1 "$client/version" >/dev/null

post() { curl -sf "$client/v3/$1" -d "$2"; }
for id in 1 2 3; do post lease/grant "{\"ID\":$id,\"TTL\":600}" >/dev/null; done
post auth/user/add '{"name":"root","password":"example"}' >/dev/null
post auth/user/grant '{"user":"root","role":"root"}' >/dev/null
post auth/enable '{}' >/dev/null

lock() { # NAME LEASE SECONDS: calls Lock with a new token, and prints "acquired", "waits" or the error
  local token response
  token=$(post auth/authenticate '{"name":"root","password":"example"}' | sed -E 's/.*"token":"([^"]+)".*/\1/')
  response=$(curl -s --max-time "$3" -H "Authorization: $token" "$client/v3/lock/lock" \
    -d "{\"name\":\"$(printf %s "$1" | base64)\",\"lease\":$2}") || { echo waits; return; }
  if [[ $response == *'"key"'* ]]; then echo acquired; else sed -E 's/.*"message": ?"([^"]+)".*/\1/' <<<"$response"; fi
}
lock backup 1 5 >/dev/null
lock report 1 5 >/dev/null

before=$(lock report 3 2)
lock backup 2 15 >/dev/null &
long_wait=$!
sleep 9
during=$(lock report 3 2)
wait $long_wait
sleep 1
after=$(lock report 3 2)

observed="before the other wait: $before; during it: $during; after it: $after"
expected="before the other wait: waits; during it: rpc error: code = Unauthenticated desc = etcdserver: invalid auth token; after it: waits"
echo "observed: $observed"
[ "$observed" = "$expected" ] || { echo "behavior has changed; expected: $expected"; exit 1; }
