#!/usr/bin/env bash
# Building go.etcd.io/etcd/server/v3 at v3.8.0-alpha.0 by its module path produces an etcd that reports version
# 3.7.0-beta.0 and therefore bootstraps 3.7 clusters. The version is defined in the api/v3 module, and the server's
# go.mod requires an older release of that module. Only requiring api/v3 v3.8.0-alpha.0 as well produces a 3.8 server,
# and a cluster that older members cannot join.
#
# Requires Go and curl. Observed on 2026-12-18 with Go 1.26:
#   server/v3 only: etcd Version: 3.7.0-beta.0, cluster 3.7.0
#   with api/v3: etcd Version: 3.8.0-alpha.0, cluster 3.8.0
set -euo pipefail
version=v3.8.0-alpha.0
scratch=$(mktemp -d)
server=
trap '[ -z "$server" ] || kill "$server" 2>/dev/null || true; wait; chmod -R u+w "$scratch"; rm -rf "$scratch"' EXIT
cd "$scratch"

# build NAME MODULE...: builds etcd with these modules required explicitly.
build() {
  mkdir "$1"
  (
    cd "$1"
    go mod init example.com/anchor 2>/dev/null
    for module in "${@:2}"; do go get "go.etcd.io/etcd/$module@$version" 2>/dev/null; done
    go build -mod=mod -o etcd go.etcd.io/etcd/server/v3
  )
}

# versions NAME PORT: prints the binary's version and the version of the cluster that it bootstraps.
versions() {
  local client=http://127.0.0.1:$2 peer=http://127.0.0.1:$(($2 + 1)) cluster=
  "$1/etcd" --data-dir "$1/data" --listen-client-urls "$client" --advertise-client-urls "$client" \
    --listen-peer-urls "$peer" --initial-advertise-peer-urls "$peer" --initial-cluster "default=$peer" 2>"$1/log" &
  server=$!
  for _ in $(seq 300); do
    cluster=$(curl -s "$client/version" | sed -nE 's/.*"etcdcluster":"([0-9.]+)".*/\1/p' || true)
    [ -n "$cluster" ] && [ "$cluster" != 3.0.0 ] && break
    sleep 0.1
  done
  kill "$server"
  wait "$server" || true
  server=
  echo "$("$1/etcd" --version | head -n 1), cluster $cluster"
}

build server_only server/v3
build with_api server/v3 api/v3
server_only=$(versions server_only 23790)
with_api=$(versions with_api 23890)
echo "server/v3 only: $server_only"
echo "with api/v3: $with_api"
[ "$server_only" = "etcd Version: 3.7.0-beta.0, cluster 3.7.0" ]
[ "$with_api" = "etcd Version: 3.8.0-alpha.0, cluster 3.8.0" ]
