#!/usr/bin/env bash
# etcd 3.7.4: a misspelled setting in the --config-file file is ignored without an error or log message, and the default
# applies. A misspelled flag is rejected. A quota or address in a config file can therefore have no effect for years
# without being noticed.
#
# Observed: "quota-backend-byte: 1000000" -> starts, quota 2147483648; the same typo in a flag -> fails to start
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
cat >etcd.yml <<YAML
data-dir: data
listen-client-urls: http://127.0.0.1:$port
advertise-client-urls: http://127.0.0.1:$port
listen-peer-urls: http://127.0.0.1:$((port + 1))
initial-advertise-peer-urls: http://127.0.0.1:$((port + 1))
initial-cluster: default=http://127.0.0.1:$((port + 1))
quota-backend-byte: 1000000
YAML
./etcd --config-file etcd.yml >etcd.log 2>&1 &
curl -s --retry 100 --retry-connrefused --retry-delay 1 "http://127.0.0.1:$port/version" >/dev/null
observed="file: $(grep -o '"quota-backend-bytes":[0-9]*' etcd.log), mentioned $(grep -c 'quota-backend-byte[^s]' etcd.log || true) times"
flag=$(./etcd --quota-backend-byte=1000000 2>&1 | grep -o 'flag provided but not defined' | head -n 1 || true)
observed="$observed; flag: $flag"
expected='file: "quota-backend-bytes":2147483648, mentioned 0 times; flag: flag provided but not defined'
echo "observed: $observed"
[ "$observed" = "$expected" ] || { echo "behavior has changed; expected: $expected"; exit 1; }
