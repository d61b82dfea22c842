#!/usr/bin/env bash
# The Python package etcd3gw 2.8.0 with etcd 3.7.4: `with client.lock(name):` neither waits nor raises an error when
# another client holds the lock. The block runs anyway, so there is no mutual exclusion. acquire() tries once and
# returns False, and `with` ignores the result. Call acquire() directly until it returns True.
#
# Observed: both entered the block, is_acquired: True False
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
venv/bin/pip install -q --disable-pip-version-check etcd3gw==2.8.0
cat >locks.py <<'PY'
import sys, etcd3gw
client = etcd3gw.client(port=int(sys.argv[1]))
with client.lock("report") as first:
    with client.lock("report") as second:
        print("both entered the block, is_acquired:", first.is_acquired(), second.is_acquired())
PY
observed=$(timeout 60 venv/bin/python locks.py "$port")
expected="both entered the block, is_acquired: True False"
echo "observed: $observed"
[ "$observed" = "$expected" ] || { echo "behavior has changed; expected: $expected"; exit 1; }
