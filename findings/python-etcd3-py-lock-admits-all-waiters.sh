#!/usr/bin/env bash
# The Python package etcd3-py 0.1.6 with etcd 3.7.4: a waiter that is woken by the release of a lock writes its own name
# to the lock key without checking whether another waiter got there first. One holder and one waiter work correctly.
# With two waiters, both enter the critical section, and the first one's lock then reports that it is not acquired.
# etcd's own lock (`/v3/lock/lock`) queues its callers.
#
# Observed: maximum concurrent holders, with one waiter: 1, with two: 2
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
venv/bin/pip install -q --disable-pip-version-check etcd3-py==0.1.6
cat >waiters.py <<'PY'
import sys, threading, time, etcd3

def max_holders(name, waiters):
    holders, peak, guard = 0, 0, threading.Lock()
    def use(lock):
        nonlocal holders, peak
        lock.acquire()
        with guard:
            holders += 1
            peak = max(peak, holders)
        time.sleep(2)
        with guard:
            holders -= 1
        lock.release()
    new_lock = lambda: etcd3.Client(host="127.0.0.1", port=int(sys.argv[1])).Lock(name, lock_ttl=30)
    threads = [threading.Thread(target=use, args=[new_lock()]) for _ in range(1 + waiters)]
    for thread in threads:
        thread.start()
        time.sleep(0.5)
    for thread in threads:
        thread.join()
    return peak

print(f"maximum concurrent holders, with one waiter: {max_holders('a', 1)}, with two: {max_holders('b', 2)}")
PY
observed=$(timeout 60 venv/bin/python -W ignore waiters.py "$port")
expected="maximum concurrent holders, with one waiter: 1, with two: 2"
echo "observed: $observed"
[ "$observed" = "$expected" ] || { echo "behavior has changed; expected: $expected"; exit 1; }
