#!/usr/bin/env bash
# kube-apiserver 1.37.3 (k8s.io/apiserver 0.37.3) on etcd 3.7.4 with authentication: a user with permissions on all of
# the API server's keys can read and write objects, but cannot compact. Compaction requires the root role, although
# etcd's documentation on roles mentions only keys. Nothing is ever compacted, the API server only logs the failure, and
# the database grows until it reaches its quota.
#
# Observed: key permissions only -> objects yes, compacted no; with the root role -> objects yes, compacted yes
set -euo pipefail
dir=$(mktemp -d)
trap 'kill $(jobs -p) 2>/dev/null || true; wait; rm -rf "$dir"' EXIT
mkdir "$dir/etcd" "$dir/kube"
cd "$dir/etcd"
cat >go.mod <<'MOD'
module finding
go 1.26
require (
  go.etcd.io/etcd/server/v3 v3.7.4
  go.etcd.io/etcd/etcdctl/v3 v3.7.4
)
MOD
go build -mod=mod -o etcd go.etcd.io/etcd/server/v3 2>build.log || { cat build.log; exit 1; }
go build -mod=mod -o etcdctl go.etcd.io/etcd/etcdctl/v3 2>build.log || { cat build.log; exit 1; }

cd "$dir/kube"
cat >go.mod <<'MOD'
module finding
go 1.26
require k8s.io/apiserver v0.37.3
MOD
cat >main.go <<'GO'
// Runs the API server's compactor as a given user and reports whether that user's keys get compacted.
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"k8s.io/apiserver/pkg/storage/etcd3"
	"k8s.io/utils/clock"
)

func main() {
	ctx := context.Background()
	client, err := clientv3.New(clientv3.Config{
		Endpoints: []string{os.Args[1]}, Username: "kube", Password: "p", DialTimeout: 10 * time.Second,
	})
	if err != nil {
		panic(err)
	}
	first, err := client.Put(ctx, "/registry/pods/a", "1")
	if err != nil {
		panic(err)
	}
	compactor := etcd3.NewCompactor(client, 500*time.Millisecond, clock.RealClock{}, func() {})
	defer compactor.Stop()
	compacted := "no"
	for i := 0; i < 20 && compacted == "no"; i++ {
		if _, err := client.Put(ctx, "/registry/pods/a", "2"); err != nil {
			panic(err)
		}
		time.Sleep(250 * time.Millisecond)
		if _, err := client.Get(ctx, "/registry/pods/a", clientv3.WithRev(first.Header.Revision)); errors.Is(err, rpctypes.ErrCompacted) {
			compacted = "yes"
		}
	}
	fmt.Println("objects yes, compacted", compacted)
}
GO
go build -mod=mod -o compactor . 2>build.log || { cat build.log; exit 1; }

cd "$dir/etcd"
port=$((20000 + RANDOM % 10000 * 2))
export ETCDCTL_ENDPOINTS=127.0.0.1:$port
./etcd --data-dir data --listen-client-urls "http://127.0.0.1:$port" --advertise-client-urls "http://127.0.0.1:$port" \
  --listen-peer-urls "http://127.0.0.1:$((port + 1))" --initial-advertise-peer-urls "http://127.0.0.1:$((port + 1))" \
  --initial-cluster "default=http://127.0.0.1:$((port + 1))" >>etcd.log 2>&1 &
curl -s --retry 100 --retry-connrefused --retry-delay 1 "http://127.0.0.1:$port/version" >/dev/null
{
  ./etcdctl user add root:r && ./etcdctl user grant-role root root
  ./etcdctl role add kube && ./etcdctl role grant-permission --prefix kube readwrite /registry/
  ./etcdctl role grant-permission kube readwrite compact_rev_key
  ./etcdctl user add kube:p && ./etcdctl user grant-role kube kube
  ./etcdctl auth enable
} >/dev/null
keys=$("$dir/kube/compactor" "127.0.0.1:$port" 2>>kube.log)
./etcdctl --user root:r user grant-role kube root >/dev/null
root=$("$dir/kube/compactor" "127.0.0.1:$port" 2>>kube.log)
observed="key permissions only -> $keys; with the root role -> $root"
expected="key permissions only -> objects yes, compacted no; with the root role -> objects yes, compacted yes"
echo "observed: $observed"
[ "$observed" = "$expected" ] || { echo "behavior has changed; expected: $expected"; exit 1; }
