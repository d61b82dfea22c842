#!/usr/bin/env bash
# etcd 3.7.4: after a compaction at revision R, a watch can still start at R, but the event for R has no previous value
# even if prev_kv was requested, and nothing indicates the omission. The update looks as if the key had no history.
# Events from R+1 onward include previous values. A client that computes diffs must start above the compacted revision.
#
# Observed: two puts of one key, compacted at the second: version 2, no previous value; the next put has one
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

ctl put key one >/dev/null
revision=$(ctl put key two -w json | sed -E 's/.*"revision":([0-9]+).*/\1/')
ctl compact "$revision" >/dev/null
ctl put key three >/dev/null
ctl watch key --rev "$revision" --prev-kv -w json >events &
for _ in $(seq 100); do
  [ "$(grep -o mod_revision events | wc -l)" -ge 2 ] && break
  sleep 0.1
done
observed=$(python3 - <<'PY'
import base64, json
text = lambda kv: base64.b64decode(kv["value"]).decode()
events = [event for line in open("events") for event in json.loads(line)["Events"]]
print("; ".join(f"version {e['kv']['version']}, previous value {text(e['prev_kv']) if 'prev_kv' in e else None}" for e in events))
PY
)
expected="version 2, previous value None; version 3, previous value two"
echo "observed: $observed"
[ "$observed" = "$expected" ] || { echo "behavior has changed; expected: $expected"; exit 1; }
