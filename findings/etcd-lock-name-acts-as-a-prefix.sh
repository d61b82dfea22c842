#!/usr/bin/env bash
# etcd Go client 3.7.4, package concurrency: a lock name acts as a prefix. Acquiring "jobs" also waits for "jobs/import"
# to be released, but not vice versa, so path-like names make services wait for unrelated locks. Elections have the same
# problem: a query for the leader of "vote" may return the leader of "vote/import". Avoid names that consist of another
# name, a slash and a suffix.
#
# Observed: jobs while jobs/import is held: blocked; mail/sort while mail is held: acquired; leader of vote: the importer
set -euo pipefail
dir=$(mktemp -d)
trap 'kill $(jobs -p) 2>/dev/null || true; wait; rm -rf "$dir"' EXIT
cd "$dir"
cat >go.mod <<'MOD'
module finding
go 1.26
require go.etcd.io/etcd/server/v3 v3.7.4
MOD
cat >locks.go <<'GO'
package main

import (
	"context"
	"fmt"
	"os"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func main() {
	ctx := context.Background()
	client := must(clientv3.New(clientv3.Config{Endpoints: os.Args[1:]}))
	session := func() *concurrency.Session { return must(concurrency.NewSession(client)) }
	tryLock := func(name string) string {
		if concurrency.NewMutex(session(), name).TryLock(ctx) != nil {
			return "blocked"
		}
		return "acquired"
	}
	tryLock("jobs/import")
	tryLock("mail")
	fmt.Printf("jobs while jobs/import is held: %s; mail/sort while mail is held: %s; ", tryLock("jobs"), tryLock("mail/sort"))

	concurrency.NewElection(session(), "vote/import").Campaign(ctx, "the importer")
	fmt.Printf("leader of vote: %s\n", must(concurrency.NewElection(session(), "vote").Leader(ctx)).Kvs[0].Value)
}
GO
go build -mod=mod -o etcd go.etcd.io/etcd/server/v3 2>build.log || { cat build.log; exit 1; }
go build -mod=mod -o locks locks.go 2>build.log || { cat build.log; exit 1; }

port=$((20000 + RANDOM % 10000 * 2))
client=http://127.0.0.1:$port
peer=http://127.0.0.1:$((port + 1))
./etcd --data-dir data --listen-client-urls "$client" --advertise-client-urls "$client" --listen-peer-urls "$peer" \
  --initial-advertise-peer-urls "$peer" --initial-cluster "default=$peer" >etcd.log 2>&1 &
curl -s --retry 100 --retry-connrefused --retry-delay 1 "$client/version" >/dev/null

observed=$(timeout 60 ./locks "$client")
expected="jobs while jobs/import is held: blocked; mail/sort while mail is held: acquired; leader of vote: the importer"
echo "observed: $observed"
[ "$observed" = "$expected" ] || { echo "behavior has changed; expected: $expected"; exit 1; }
