package main

import (
	"context"
	"flag"
	"fmt"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"
)

type createsResult struct {
	CreatesPerSec float64 `json:"createsPerSecond"`
}

// creates creates keys the way Kubernetes creates objects: with a transaction that puts the key if it does not exist.
func creates(args []string) (*createsResult, error) {
	set := flag.NewFlagSet("creates", flag.ExitOnError)
	endpoint := set.String("endpoint", "127.0.0.1:2379", "host:port")
	callers := set.Int("callers", 100, "number of concurrent creates")
	connections := set.Int("connections", 10, "number of connections shared by the callers")
	valueBytes := set.Int("value-bytes", 1000, "value size in bytes")
	duration := set.Duration("for", 5*time.Second, "duration of the run")
	prefix := set.String("prefix", "/registry/pods/", "key prefix")
	set.Parse(args)
	data := dataSet{valueBytes: *valueBytes}
	ctx := context.Background()

	clients, closeAll, err := dialAll(*endpoint, *connections)
	if err != nil {
		return nil, err
	}
	defer closeAll()
	perSecond, err := callAll(*callers, *duration, func(caller, n int) (int, error) {
		key := fmt.Appendf(nil, "%snamespace-%02d/pod-%07d", *prefix, caller, n)
		_, err := putIfUnchanged(ctx, clients[caller%len(clients)], &mvccpb.KeyValue{Key: key, Value: data.value(n)})
		return 1, err
	})
	return &createsResult{perSecond}, err
}
