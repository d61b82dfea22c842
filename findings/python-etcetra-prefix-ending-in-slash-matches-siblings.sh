#!/usr/bin/env bash
# The Python package etcetra 0.1.19 with etcd 3.7.4: for a prefix that ends in a slash, the range end is computed by
# incrementing the byte before the slash. The prefix /users/1/ therefore extends to /users/2/, and
# delete_prefix("/users/1/") also deletes the keys of user 10 and the key /users/2. get_prefix() and watches cover the
# same range. Instead, call get_range() and delete_range() with "/users/1/" and "/users/10".
#
# Observed: deleted with /users/1/: /users/1/name /users/10/name /users/2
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

python3 -m venv venv
venv/bin/pip install -q --disable-pip-version-check etcetra==0.1.19
cat >users.py <<'PY'
import asyncio, sys
from etcetra import EtcdClient, HostPortPair

async def main():
    async with EtcdClient(HostPortPair("127.0.0.1", int(sys.argv[1]))).connect() as etcd:
        keys = ["/users/1/name", "/users/10/name", "/users/2", "/users/2/name"]
        for key in keys:
            await etcd.put(key, "x")
        await etcd.delete_prefix("/users/1/")
        remaining = await etcd.get_range("/", "0")
        print("deleted with /users/1/:", *(key for key in keys if key not in remaining))

asyncio.run(main())
PY
observed=$(timeout 60 venv/bin/python users.py "$port")
expected="deleted with /users/1/: /users/1/name /users/10/name /users/2"
echo "observed: $observed"
[ "$observed" = "$expected" ] || { echo "behavior has changed; expected: $expected"; exit 1; }
