package main

import (
	"context"
	"flag"
	"math/rand/v2"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

type overwriteResult struct {
	PutsPerSec float64     `json:"putsPerSecond"`
	Puts       percentiles `json:"puts"`
}

// overwrite puts keys chosen at random from the first `among` keys written by `fill` or `database`.
func overwrite(args []string) (*overwriteResult, error) {
	var data dataSet
	set := flag.NewFlagSet("overwrite", flag.ExitOnError)
	data.flags(set)
	endpoint := set.String("endpoint", "127.0.0.1:2379", "host:port")
	among := set.Int("among", 0, "overwrite only the first N keys; 0 means all")
	connections := set.Int("connections", 10, "connections")
	streams := set.Int("streams", 100, "concurrent puts per connection")
	duration := set.Duration("for", 10*time.Second, "duration of the run")
	seed := set.Uint64("seed", 1, "seed for key selection")
	set.Parse(args)
	if *among == 0 {
		*among = data.keys
	}
	clients, closeAll, err := dialAll(*endpoint, *connections)
	if err != nil {
		return nil, err
	}
	defer closeAll()
	callers := *connections * *streams
	generators := make([]*rand.Rand, callers)
	times := make([][]time.Duration, callers)
	for caller := range generators {
		generators[caller] = rand.New(rand.NewPCG(*seed, uint64(caller)))
	}
	perSecond, err := callAll(callers, *duration, func(caller, _ int) (int, error) {
		index := generators[caller].IntN(*among)
		put := &pb.PutRequest{Key: data.key(index), Value: data.value(index)}
		started := time.Now()
		_, err := clients[caller%len(clients)].Put(context.Background(), put)
		times[caller] = append(times[caller], time.Since(started))
		return 1, err
	})
	return &overwriteResult{perSecond, percentilesOf(slices.Concat(times...))}, err
}
