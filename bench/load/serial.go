package main

import (
	"context"
	"flag"
	"fmt"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
)

type serialResult struct {
	Updates percentiles `json:"updates"`
	Gets    percentiles `json:"gets"`
}

// serial measures the latency of Kubernetes-style updates and linearizable gets of one new key, one request at a time.
func serial(args []string) (*serialResult, error) {
	set := flag.NewFlagSet("serial", flag.ExitOnError)
	endpoint := set.String("endpoint", "127.0.0.1:2379", "host:port")
	valueBytes := set.Int("value-bytes", 1000, "value size in bytes")
	duration := set.Duration("for", 5*time.Second, "duration of each phase (updates, gets)")
	set.Parse(args)
	ctx := context.Background()
	connection, err := dial(*endpoint)
	if err != nil {
		return nil, err
	}
	defer connection.Close()
	kv := pb.NewKVClient(connection)
	data := dataSet{valueBytes: *valueBytes}
	object := &mvccpb.KeyValue{Key: fmt.Appendf(nil, "/registry/leases/%d", time.Now().UnixNano()), Value: data.value(0)}

	result := &serialResult{}
	result.Updates, err = timeEach(*duration, func() (err error) {
		object.ModRevision, err = putIfUnchanged(ctx, kv, object)
		return err
	})
	if err != nil {
		return nil, err
	}
	result.Gets, err = timeEach(*duration, func() error {
		response, err := kv.Range(ctx, &pb.RangeRequest{Key: object.Key})
		if err == nil && (len(response.Kvs) != 1 || response.Kvs[0].ModRevision != object.ModRevision) {
			err = fmt.Errorf("%s was not found at revision %d", object.Key, object.ModRevision)
		}
		return err
	})
	return result, err
}

// timeEach repeats call for the duration and returns the percentiles of its latency.
func timeEach(duration time.Duration, call func() error) (percentiles, error) {
	var times []time.Duration
	for end := time.Now().Add(duration); time.Now().Before(end); {
		started := time.Now()
		if err := call(); err != nil {
			return percentiles{}, err
		}
		times = append(times, time.Since(started))
	}
	return percentilesOf(times), nil
}
