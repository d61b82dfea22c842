#!/usr/bin/env bash
# etcdutl 3.7.4: `snapshot restore` writes the new cluster's voters to the WAL and a .snap file, but leaves the source
# cluster's "confState" row in the database. etcd rewrites that row only on a membership change, so until then a tool
# that reads the voters from it gets the wrong set.
#
# Observed: a single-member snapshot restored as three members: confState lists 1 voter, the "members" bucket has 3 entries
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
  go.etcd.io/etcd/etcdutl/v3 v3.7.4
)
MOD
go build -mod=mod -o etcd go.etcd.io/etcd/server/v3 2>build.log || { cat build.log; exit 1; }
go build -mod=mod -o etcdutl go.etcd.io/etcd/etcdutl/v3 2>build.log || { cat build.log; exit 1; }
go build -mod=mod -o etcdctl go.etcd.io/etcd/etcdctl/v3 2>build.log || { cat build.log; exit 1; }

port=$((20000 + RANDOM % 10000 * 2))
export ETCDCTL_ENDPOINTS=127.0.0.1:$port
serve() { # DATA_DIR FLAGS...: starts a single member and waits until it responds
  ./etcd --data-dir "$1" --listen-client-urls "http://127.0.0.1:$port" --advertise-client-urls "http://127.0.0.1:$port" \
    --listen-peer-urls "http://127.0.0.1:$((port + 1))" --initial-advertise-peer-urls "http://127.0.0.1:$((port + 1))" \
    --initial-cluster "default=http://127.0.0.1:$((port + 1))" "${@:2}" >>etcd.log 2>&1 &
  curl -s --retry 100 --retry-connrefused --retry-delay 1 "http://127.0.0.1:$port/version" >/dev/null
}
serve data

./etcdctl snapshot save backup.db >/dev/null 2>&1
peers=$(for i in 0 1 2; do printf ',m%s=http://127.0.0.1:%s' $i $((port + 10 + i)); done)
./etcdutl snapshot restore backup.db --data-dir restored --name m0 --initial-cluster "${peers#,}" \
  --initial-advertise-peer-urls "http://127.0.0.1:$((port + 10))" >/dev/null 2>&1
cat >rows.go <<'GO'
package main

import (
	"encoding/json"
	"fmt"

	"go.etcd.io/bbolt"
)

func main() {
	db, err := bbolt.Open("restored/member/snap/db", 0o400, &bbolt.Options{ReadOnly: true})
	if err != nil {
		panic(err)
	}
	db.View(func(tx *bbolt.Tx) error {
		var state struct{ Voters []uint64 }
		json.Unmarshal(tx.Bucket([]byte("meta")).Get([]byte("confState")), &state)
		fmt.Printf("confState: %d voters, members: %d\n", len(state.Voters), tx.Bucket([]byte("members")).Stats().KeyN)
		return nil
	})
}
GO
observed=$(go run -mod=mod rows.go)
expected="confState: 1 voters, members: 3"
echo "observed: $observed"
[ "$observed" = "$expected" ] || { echo "behavior has changed; expected: $expected"; exit 1; }
