#!/usr/bin/env bash
# The Python package etcd3gw 2.8.0 with etcd 3.7.4: watch_prefix_once() watches the wrong range, because it encodes the
# range end twice. With "/jobs/" it returns when "/other" changes. With "jobs/" it receives no events, whatever is
# written under that prefix. watch_prefix() is correct: take its first event and then cancel.
#
# Observed, after writing /other, /jobs/1 and jobs/1: "/jobs/" receives /other; "jobs/" receives nothing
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
cat >watch.py <<'PY'
import sys, etcd3gw
client = etcd3gw.client(port=int(sys.argv[1]))
for key in "/other", "/jobs/1", "jobs/1":
    client.put(key, "")
def first_event_key(prefix, seconds):
    try:
        return client.watch_prefix_once(prefix, seconds, start_revision=2)["kv"]["key"].decode()
    except etcd3gw.exceptions.WatchTimedOut:
        return "nothing"
print(f'"/jobs/" receives {first_event_key("/jobs/", 60)}; "jobs/" receives {first_event_key("jobs/", 5)}')
PY
observed=$(timeout 100 venv/bin/python watch.py "$port")
expected='"/jobs/" receives /other; "jobs/" receives nothing'
echo "observed: $observed"
[ "$observed" = "$expected" ] || { echo "behavior has changed; expected: $expected"; exit 1; }
