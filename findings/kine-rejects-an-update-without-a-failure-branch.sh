#!/usr/bin/env bash
# kine 0.17.8 recognizes an update only if its transaction reads the key on failure. It rejects the same compare-and-put
# without that read, although it accepts a create of that form. The API server of Kubernetes 1.38 omits the read by default
# (the feature gate ConsistentGetFromCache), so it can create objects on this kine, but not change them. 0.17.10 accepts both.
#
# Requires Go and a C compiler. Observed on 2027-01-04 with kine 0.17.8, and the Kubernetes client of etcd that it pins:
#   create: true <nil>
#   update with a read: true <nil>
#   update without a read: false rpc error: code = InvalidArgument desc = etcdserver: unsupported operations in txn request
set -euo pipefail
scratch=$(mktemp -d)
trap 'kill $(jobs -p) 2>/dev/null || true; wait; rm -rf "$scratch"' EXIT
cd "$scratch"

cat >main.go <<'GO'
package main

import (
	"context"
	"fmt"
	"os"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/kubernetes"
)

func main() {
	client, err := kubernetes.New(clientv3.Config{Endpoints: os.Args[1:]})
	if err != nil {
		panic(err)
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()

	var revision int64
	put := func(name string, readsOnFailure bool) {
		options := kubernetes.PutOptions{GetOnFailure: readsOnFailure}
		response, err := client.Kubernetes.OptimisticPut(ctx, "/registry/a", []byte(name), revision, options)
		fmt.Println(name+":", response.Succeeded, err)
		revision = response.Revision
	}
	put("create", false)
	put("update with a read", true)
	put("update without a read", false)
}
GO
export GOTOOLCHAIN=auto
{
  go mod init finding
  go get -tool github.com/k3s-io/kine@v0.17.8
  go build -trimpath -o kine github.com/k3s-io/kine
  go build -trimpath -mod=mod -o client .
} 2>build.log || { cat build.log; exit 1; }

./kine --listen-address "unix://$scratch/kine.sock" --metrics-bind-address 0 >kine.log 2>&1 &
observed=$(./client "unix://$scratch/kine.sock" 2>client.log)
echo "$observed"

expected='create: true <nil>
update with a read: true <nil>
update without a read: false rpc error: code = InvalidArgument desc = etcdserver: unsupported operations in txn request'
[ "$observed" = "$expected" ] || { echo "the behaviour has changed"; exit 1; }
