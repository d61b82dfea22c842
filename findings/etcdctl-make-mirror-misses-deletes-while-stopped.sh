#!/usr/bin/env bash
# etcdctl 3.7.4: `etcdctl make-mirror` copies all keys when it starts, but deletes none. A key that was deleted while it
# was not running (a restart, an upgrade, a lost connection) stays in the mirror permanently, and nothing is logged.
# Leases are not copied either, so the same applies to a key whose lease expired in that time. Passing `--rev` with the
# revision after the last mirrored one resumes correctly, but etcdctl does not report that revision.
#
# Observed: source: c; mirror: a c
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

port=$((20000 + RANDOM % 3000 * 4))
serve() { # NAME PORT: starts a single-member cluster
  local client=http://127.0.0.1:$2 peer=http://127.0.0.1:$(($2 + 1))
  ./server --name "$1" --data-dir "$1" --listen-client-urls "$client" --advertise-client-urls "$client" \
    --listen-peer-urls "$peer" --initial-advertise-peer-urls "$peer" --initial-cluster "$1=$peer" >"$1.log" 2>&1 &
  curl -s --retry 100 --retry-connrefused --retry-delay 1 "$client/version" >/dev/null
}
serve source "$port"
serve mirror $((port + 2))
source=127.0.0.1:$port
mirror=127.0.0.1:$((port + 2))
ctl() { ./etcdctl --endpoints "$@"; }
names() { ctl "$1" get '' --from-key --keys-only | xargs; }
# Runs make-mirror until the mirror has the key.
mirror_until() {
  ./etcdctl --endpoints "$source" make-mirror "$mirror" >>make-mirror.log 2>&1 &
  for _ in $(seq 300); do
    if [ -n "$(ctl "$mirror" get "$1")" ]; then break; fi
    sleep 0.1
  done
  kill $!
  wait $! || true
}

ctl "$source" put a 1 >put.log
mirror_until a
ctl "$source" del a >del.log
ctl "$source" put c 1 >put.log
mirror_until c
observed="source: $(names "$source"); mirror: $(names "$mirror")"
expected="source: c; mirror: a c"
echo "observed: $observed"
[ "$observed" = "$expected" ] || { echo "behavior has changed; expected: $expected"; exit 1; }
