#!/usr/bin/env bash
# etcd 3.7.4: --grpc-keepalive-interval, -timeout and -min-time have no effect on an https port, because Go's HTTP
# server handles those connections in front of gRPC and ignores the flags. Dead clients behind a firewall that silently
# drops packets are detected only on http ports, unless --listen-client-http-urls moves HTTP to a separate port.
#
# Observed: with a 1 s interval, a connection idle for 4 s is pinged on http, and on https only if HTTP has a separate port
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
serve() { # DATA_DIR FLAGS...: starts a single member and waits until it responds
  ./etcd --data-dir "$1" --listen-client-urls "http://127.0.0.1:$port" --advertise-client-urls "http://127.0.0.1:$port" \
    --listen-peer-urls "http://127.0.0.1:$((port + 1))" --initial-advertise-peer-urls "http://127.0.0.1:$((port + 1))" \
    --initial-cluster "default=http://127.0.0.1:$((port + 1))" "${@:2}" >>etcd.log 2>&1 &
  curl -s --retry 100 --retry-connrefused --retry-delay 1 "http://127.0.0.1:$port/version" >/dev/null
}

cat >idle.py <<'PY'
import socket, ssl, sys, time
port, secure = int(sys.argv[1]), sys.argv[2] == "https"
s = socket.create_connection(("127.0.0.1", port))
if secure:
    context = ssl.create_default_context()
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    context.set_alpn_protocols(["h2"])
    s = context.wrap_socket(s)
s.sendall(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + bytes([0, 0, 0, 4, 0, 0, 0, 0, 0]))
s.settimeout(0.5)
data, end = b"", time.time() + 4
while time.time() < end:
    try: data += s.recv(4096)
    except TimeoutError: pass
pings = 0
while len(data) >= 9:
    pings += data[3] == 6
    data = data[9 + int.from_bytes(data[:3], "big"):]
print("pinged" if pings else "not pinged")
PY
secure=$((port + 20001))
flags=(--auto-tls --grpc-keepalive-interval=1s --listen-client-urls "http://127.0.0.1:$port,https://127.0.0.1:$secure")
serve keepalive "${flags[@]}"
observed="http: $(python3 idle.py $port http), https: $(python3 idle.py $secure https)"
kill %1 && wait %1 || true
# The first port now serves only gRPC, so curl fails, but it still waits until the port accepts connections.
serve keepalive "${flags[@]}" --listen-client-http-urls "http://127.0.0.1:$((port + 20000))" || true
observed="$observed, https without HTTP: $(python3 idle.py $secure https)"
expected="http: pinged, https: not pinged, https without HTTP: pinged"
echo "observed: $observed"
[ "$observed" = "$expected" ] || { echo "behavior has changed; expected: $expected"; exit 1; }
