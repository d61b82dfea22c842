#!/usr/bin/env bash
# OpenStack tooz 9.2.0 with etcd 3.7.4 (etcd3gw 2.8.0): get_groups() treats every key under tooz/groups/ as a group,
# including member keys, and strips its last character. As soon as a member joins a group, a phantom group appears, and
# get_members() on it raises an error. Filter out names that contain a slash.
#
# Observed: groups: web, and after worker-1 has joined: web web/worker-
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
venv/bin/pip install -q --disable-pip-version-check tooz==9.2.0 etcd3gw==2.8.0
cat >groups.py <<'PY'
import sys
from tooz import coordination
worker = coordination.get_coordinator("etcd3+http://127.0.0.1:" + sys.argv[1], b"worker-1")
worker.start()
names = lambda: " ".join(group.decode() for group in worker.get_groups().get())
worker.create_group(b"web").get()
before = names()
worker.join_group(b"web").get()
print(f"groups: {before}, and after worker-1 has joined: {names()}")
worker.stop()
PY
observed=$(timeout 60 venv/bin/python groups.py "$port")
expected="groups: web, and after worker-1 has joined: web web/worker-"
echo "observed: $observed"
[ "$observed" = "$expected" ] || { echo "behavior has changed; expected: $expected"; exit 1; }
