#!/usr/bin/env bash
# The Python package aetcd 1.0.0 with etcd 3.7.4 and authentication: watching a key without read permission raises no
# error. etcd rejects the watch in the same response that reports it as created, and aetcd checks only the latter. The
# application waits forever for events, whereas get() on the same key fails immediately with permission denied. A
# rejected watch can be recognized by its watch_id of -1.
#
# Observed: get: permission denied, watch: ID -1, no error and no event
set -euo pipefail
dir=$(mktemp -d)
trap 'kill $(jobs -p) 2>/dev/null || true; wait; rm -rf "$dir"' EXIT
cd "$dir"
cat >go.mod <<'MOD'
module finding
go 1.26
require go.etcd.io/etcd/server/v3 v3.7.4
MOD
go build -mod=mod -o etcd go.etcd.io/etcd/server/v3 2>build.log || { cat build.log; exit 1; }

port=$((20000 + RANDOM % 10000 * 2))
client=http://127.0.0.1:$port
peer=http://127.0.0.1:$((port + 1))
./etcd --data-dir data --listen-client-urls "$client" --advertise-client-urls "$client" --listen-peer-urls "$peer" \
  --initial-advertise-peer-urls "$peer" --initial-cluster "default=$peer" >etcd.log 2>&1 &
curl -s --retry 100 --retry-connrefused --retry-delay 1 "$client/version" >/dev/null

curl -s "$client/v3/auth/user/add" -d '{"name": "root", "password": "r"}' >/dev/null
curl -s "$client/v3/auth/user/grant" -d '{"user": "root", "role": "root"}' >/dev/null
curl -s "$client/v3/auth/user/add" -d '{"name": "bob", "password": "b"}' >/dev/null
curl -s "$client/v3/auth/enable" -d '{}' >/dev/null

python3 -m venv venv
venv/bin/pip install -q --disable-pip-version-check aetcd==1.0.0
cat >watch.py <<'PY'
import asyncio, sys, aetcd

async def main():
    port = int(sys.argv[1])
    root = aetcd.Client(port=port, username="root", password="r")
    bob = aetcd.Client(port=port, username="bob", password="b")
    try:
        read = await bob.get(b"plan")
    except Exception as error:
        read = "permission denied" if "permission denied" in str(error) else error
    watch = await bob.watch(b"plan")
    await root.put(b"plan", b"x")
    try:
        event = await asyncio.wait_for(anext(aiter(watch)), 3)
    except asyncio.TimeoutError:
        event = "no error and no event"
    print(f"get: {read}, watch: ID {watch.watch_id}, {event}")

asyncio.run(main())
PY
observed=$(timeout 60 venv/bin/python watch.py "$port")
expected="get: permission denied, watch: ID -1, no error and no event"
echo "observed: $observed"
[ "$observed" = "$expected" ] || { echo "behavior has changed; expected: $expected"; exit 1; }
