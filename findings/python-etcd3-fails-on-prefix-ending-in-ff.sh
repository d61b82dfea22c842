#!/usr/bin/env bash
# python-etcd3 0.12.0 with etcd 3.7.4: the range end of a prefix is computed by incrementing its last byte, without a
# carry. A prefix that ends in 0xff (as binary numbers and hashes can) and the empty prefix both raise a low-level error
# that names neither the key nor the prefix. Other clients treat them as "all keys from here on" and "all keys".
#
# Observed: get_prefix(b"\x01\xff") -> ValueError, get_prefix("") -> IndexError, get_prefix(b"\x01") -> 1 key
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
serve data

python3 -m venv venv
venv/bin/pip install -q --disable-pip-version-check etcd3==0.12.0 protobuf==3.20.3 tenacity==6.3.1 grpcio==1.86.1
cat >read.py <<'PY'
import etcd3, os
host, port = os.environ["ETCDCTL_ENDPOINTS"].split(":")
client = etcd3.client(host, int(port))
client.put(b"\x01\xff\x01", "x")
def read(prefix):
    try:
        return len(list(client.get_prefix(prefix)))
    except Exception as error:
        return type(error).__name__
print("01ff:", read(b"\x01\xff"), "empty:", read(""), "01:", read(b"\x01"))
PY
observed=$(venv/bin/python read.py)
expected="01ff: ValueError empty: IndexError 01: 1"
echo "observed: $observed"
[ "$observed" = "$expected" ] || { echo "behavior has changed; expected: $expected"; exit 1; }
