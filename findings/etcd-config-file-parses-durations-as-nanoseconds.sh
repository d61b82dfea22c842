#!/usr/bin/env bash
# etcd 3.7.4: a duration such as 1m, which is valid as a flag and appears in --help, is rejected in the --config-file
# file. There, the value must be a number of nanoseconds, so 60 is accepted but is effectively zero. In the same file,
# heartbeat-interval and election-timeout are in milliseconds, and auto-compaction-retention must be a string, so 1
# needs quotes.
#
# Observed: compact-hash-check-time: 1m rejected, 60 parsed as 60ns; auto-compaction-retention: 1 rejected, "1" parsed as 1h0m0s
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

try() { # SETTING LOG_FIELD: prints how etcd parses a config line; the log may use a different name for the setting
  rm -rf data
  cat >etcd.yml <<YAML
data-dir: data
listen-client-urls: $client
advertise-client-urls: $client
listen-peer-urls: $peer
initial-advertise-peer-urls: $peer
initial-cluster: default=$peer
$1
YAML
  ./etcd --config-file etcd.yml >etcd.log 2>&1 &
  until grep -q "\"$2\"\|cannot unmarshal" etcd.log; do sleep 0.1; done
  kill $! 2>/dev/null || true
  wait
  grep -q "cannot unmarshal" etcd.log && echo rejected && return
  grep -o "\"$2\":\"[^\"]*" etcd.log | head -n 1 | sed 's/.*"/parsed as /'
}
check="compact-hash-check-time"
retention="auto-compaction-retention"
observed="$check: 1m $(try "$check: 1m" compact-check-time-interval), 60 $(try "$check: 60" compact-check-time-interval); "
observed+="$retention: 1 $(try "$retention: 1" $retention), \"1\" $(try "$retention: \"1\"" $retention)"
expected='compact-hash-check-time: 1m rejected, 60 parsed as 60ns; auto-compaction-retention: 1 rejected, "1" parsed as 1h0m0s'
echo "observed: $observed"
[ "$observed" = "$expected" ] || { echo "behavior has changed; expected: $expected"; exit 1; }
