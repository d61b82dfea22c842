#!/usr/bin/env bash
# etcd 3.7.4 in a systemd unit with Type=notify: a member of a new cluster signals readiness only once a quorum has
# started. `systemctl start etcd` on the first of three hosts blocks until the second member starts. If the hosts are
# started one at a time (a playbook with `serial: 1`), systemd kills the first member after its 90-second timeout.
#
# Observed: one of three for 15 s: not ready; with two of three: ready
set -euo pipefail
dir=$(mktemp -d)
trap 'kill $(jobs -p) 2>/dev/null || true; wait; rm -rf "$dir"' EXIT
cd "$dir"
cat >go.mod <<'MOD'
module finding
go 1.26
require go.etcd.io/etcd/server/v3 v3.7.4
MOD
go build -mod=mod -o server go.etcd.io/etcd/server/v3 2>build.log || { cat build.log; exit 1; }

# Emulates systemd, which reads notifications from the socket named by NOTIFY_SOCKET.
cat >systemd.py <<'PY'
import socket
sock = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
sock.bind("notify")
open("listening", "w").close()
while "READY=1" not in sock.recv(4096).decode():
    pass
open("ready", "w").close()
PY
python3 systemd.py &
until [ -e listening ]; do sleep 0.1; done

port=$((20000 + RANDOM % 2000 * 6))
peer() { echo "http://127.0.0.1:$((port + 2 * $1 + 1))"; }
start() { # NUMBER
  local client=http://127.0.0.1:$((port + 2 * $1))
  ./server --name "n$1" --data-dir "data$1" --listen-client-urls "$client" --advertise-client-urls "$client" \
    --listen-peer-urls "$(peer "$1")" --initial-advertise-peer-urls "$(peer "$1")" \
    --initial-cluster "n0=$(peer 0),n1=$(peer 1),n2=$(peer 2)" >"etcd$1.log" 2>&1 &
}
is_ready() { # SECONDS
  for _ in $(seq $((10 * $1))); do
    if [ -e ready ]; then break; fi
    sleep 0.1
  done
  if [ -e ready ]; then echo ready; else echo "not ready"; fi
}
NOTIFY_SOCKET=$dir/notify start 0
observed="one of three for 15 s: $(is_ready 15)"
start 1
observed="$observed; with two of three: $(is_ready 60)"
expected="one of three for 15 s: not ready; with two of three: ready"
echo "observed: $observed"
[ "$observed" = "$expected" ] || { echo "behavior has changed; expected: $expected"; exit 1; }
