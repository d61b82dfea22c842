package main

import (
	"encoding/binary"
	"flag"

	"go.etcd.io/bbolt"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/protobuf/proto"
)

// rowsPerCommit limits the size of a transaction, because bbolt keeps dirty pages in memory until the commit.
const rowsPerCommit = 100_000

type databaseResult struct {
	Keys int `json:"keys"`
}

// database writes an etcd database file in which each key has been put once. Restoring from it takes minutes, whereas filling
// a server through the API would take hours.
func database(args []string) (*databaseResult, error) {
	var data dataSet
	set := flag.NewFlagSet("database", flag.ExitOnError)
	data.flags(set)
	file := set.String("file", "snapshot.db", "the file to write")
	set.Parse(args)
	db, err := bbolt.Open(*file, 0o600, &bbolt.Options{NoSync: true, NoFreelistSync: true})
	if err != nil {
		return nil, err
	}
	for n := 0; n < data.keys; n += rowsPerCommit {
		if err := db.Update(func(tx *bbolt.Tx) error {
			return addRows(tx, &data, n, min(n+rowsPerCommit, data.keys))
		}); err != nil {
			return nil, err
		}
	}
	if err := db.Sync(); err != nil {
		return nil, err
	}
	return &databaseResult{data.keys}, db.Close()
}

func addRows(tx *bbolt.Tx, data *dataSet, from, to int) error {
	for _, name := range []string{"alarm", "auth", "authRoles", "authUsers", "cluster", "lease", "members", "members_removed", "meta"} {
		if _, err := tx.CreateBucketIfNotExists([]byte(name)); err != nil {
			return err
		}
	}
	rows, err := tx.CreateBucketIfNotExists([]byte("key"))
	if err != nil {
		return err
	}
	rows.FillPercent = 0.9 // etcd's setting for sequential inserts
	for n := from; n < to; n++ {
		index := data.at(n)
		revision := int64(n) + 2 // the first revision of a new store is 1
		row := &mvccpb.KeyValue{
			Key: data.key(index), Value: data.value(index),
			CreateRevision: revision, ModRevision: revision, Version: 1,
		}
		value, err := proto.Marshal(row)
		if err != nil {
			return err
		}
		if err := rows.Put(revisionKey(revision), value); err != nil {
			return err
		}
	}
	return nil
}

// revisionKey returns the bbolt key of the first change (sub-revision 0) in a revision.
func revisionKey(revision int64) []byte {
	key := make([]byte, 17)
	binary.BigEndian.PutUint64(key, uint64(revision))
	key[8] = '_'
	return key
}
