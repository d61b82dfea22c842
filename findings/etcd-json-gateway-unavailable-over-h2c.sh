#!/usr/bin/env bash
# etcd 3.7.4: the JSON gateway and /health are served over HTTP/1.1, and over HTTP/2 on an https port. On an http port,
# every HTTP/2 connection goes to gRPC. A client that uses HTTP/2 without TLS (h2c: a service mesh, an ingress
# configured for h2c, curl --http2-prior-knowledge) therefore gets status 415, even for /health.
#
# Observed: HTTP/1.1 -> 200, HTTP/2 without TLS -> 415, HTTP/2 with TLS -> 200
set -euo pipefail
dir=$(mktemp -d)
trap 'kill $(jobs -p) 2>/dev/null || true; wait; rm -rf "$dir"' EXIT
cd "$dir"
cat >go.mod <<'MOD'
module finding
go 1.26
require (
  go.etcd.io/etcd/server/v3 v3.7.4
)
MOD
go build -mod=mod -o etcd go.etcd.io/etcd/server/v3 2>build.log || { cat build.log; exit 1; }

port=$((20000 + RANDOM % 10000 * 2))
export ETCDCTL_ENDPOINTS=127.0.0.1:$port
serve() { # DATA_DIR FLAGS...: starts a single member and waits until it responds
  ./etcd --data-dir "$1" --listen-client-urls "http://127.0.0.1:$port" --advertise-client-urls "http://127.0.0.1:$port" \
    --listen-peer-urls "http://127.0.0.1:$((port + 1))" --initial-advertise-peer-urls "http://127.0.0.1:$((port + 1))" \
    --initial-cluster "default=http://127.0.0.1:$((port + 1))" "${@:2}" >>etcd.log 2>&1 &
  curl -s --retry 100 --retry-connrefused --retry-delay 1 "http://127.0.0.1:$port/version" >/dev/null
}
serve data --auto-tls --listen-client-urls "http://127.0.0.1:$port,https://127.0.0.1:$((port + 20001))"

status() { curl -sk -o /dev/null -w '%{http_version}: %{http_code}' "$@"; }
observed="http $(status "http://127.0.0.1:$port/health"), http $(status --http2-prior-knowledge "http://127.0.0.1:$port/health"), https $(status --http2 "https://127.0.0.1:$((port + 20001))/health")"
expected="http 1.1: 200, http 2: 415, https 2: 200"
echo "observed: $observed"
[ "$observed" = "$expected" ] || { echo "behavior has changed; expected: $expected"; exit 1; }
