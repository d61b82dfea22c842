package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

type readsResult struct {
	Reads       int     `json:"reads"`
	Seconds     float64 `json:"seconds"`
	ReadsPerSec float64 `json:"readsPerSecond"`
	KeysPerSec  float64 `json:"keysPerSecond"`
}

// reads reads or counts random ranges of `rows` keys in the data set written by `fill`, while random keys
// are overwritten at a fixed rate. Each response is decoded, as a real client would do, and verified.
func reads(args []string) (*readsResult, error) {
	var data dataSet
	set := flag.NewFlagSet("reads", flag.ExitOnError)
	data.flags(set)
	endpoint := set.String("endpoint", "127.0.0.1:2379", "host:port")
	rows := set.Int("rows", 1000, "keys per range")
	countOnly := set.Bool("count", false, "send count-only requests")
	callers := set.Int("callers", 10, "number of concurrent ranges, each on its own connection")
	puts := set.Int("puts", 500, "puts per second")
	duration := set.Duration("for", 5*time.Second, "duration of the run")
	seed := set.Uint64("seed", 1, "seed for key selection")
	set.Parse(args)
	if *rows > data.keys {
		return nil, fmt.Errorf("-rows %d exceeds -keys %d", *rows, data.keys)
	}
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()

	var done atomic.Int64
	var workers sync.WaitGroup
	failed := make(chan error, *callers+1)
	started := time.Now()
	for caller := range *callers {
		connection, err := dial(*endpoint)
		if err != nil {
			return nil, err
		}
		defer connection.Close()
		random := rand.New(rand.NewPCG(*seed, uint64(caller)))
		workers.Go(func() {
			for time.Since(started) < *duration {
				from := random.IntN(data.keys - *rows + 1)
				if err := readOnce(ctx, pb.NewKVClient(connection), &data, from, *rows, *countOnly); err != nil {
					failed <- err
					return
				}
				done.Add(1)
			}
		})
	}
	putsDone := make(chan struct{})
	go func() {
		defer close(putsDone)
		if err := changeKeys(ctx, *endpoint, &data, *puts, rand.New(rand.NewPCG(*seed, 1<<32))); err != nil {
			failed <- err
		}
	}()
	workers.Wait()
	seconds := time.Since(started).Seconds()
	cancel()
	<-putsDone
	select {
	case err := <-failed:
		return nil, err
	default:
	}
	each := float64(done.Load()) / seconds
	return &readsResult{int(done.Load()), seconds, each, each * float64(*rows)}, nil
}

func readOnce(ctx context.Context, kv pb.KVClient, data *dataSet, from, rows int, countOnly bool) error {
	request := &pb.RangeRequest{Key: data.key(from), RangeEnd: data.key(from + rows), CountOnly: countOnly}
	if from+rows == data.keys {
		request.RangeEnd = data.all().RangeEnd
	}
	response, err := kv.Range(ctx, request)
	if err != nil {
		return err
	}
	if response.Count != int64(rows) {
		return fmt.Errorf("count is %d, expected %d, in the range starting at %s", response.Count, rows, request.Key)
	}
	if countOnly {
		return nil
	}
	if len(response.Kvs) != rows {
		return fmt.Errorf("received %d rows, expected %d, in the range starting at %s", len(response.Kvs), rows, request.Key)
	}
	last := response.Kvs[rows-1]
	if string(last.Key) != string(data.key(from+rows-1)) || len(last.Value) != data.valueBytes {
		return fmt.Errorf("range of %d rows starting at %s has an unexpected last row: %s with %d bytes", rows, request.Key, last.Key, len(last.Value))
	}
	return nil
}

// changeKeys puts `perSecond` random keys per second until the context is canceled, without waiting for earlier puts.
func changeKeys(ctx context.Context, endpoint string, data *dataSet, perSecond int, random *rand.Rand) error {
	if perSecond == 0 {
		return nil
	}
	connection, err := dial(endpoint)
	if err != nil {
		return err
	}
	defer connection.Close()
	kv := pb.NewKVClient(connection)
	var first atomic.Pointer[error]
	var puts sync.WaitGroup
	defer puts.Wait()
	interval := time.Second / time.Duration(perSecond)
	for at := time.Now(); ctx.Err() == nil && first.Load() == nil; at = at.Add(interval) {
		time.Sleep(time.Until(at))
		index := random.IntN(data.keys)
		puts.Go(func() {
			put := &pb.PutRequest{Key: data.key(index), Value: data.value(index)}
			if _, err := kv.Put(ctx, put); err != nil && ctx.Err() == nil {
				first.CompareAndSwap(nil, &err)
			}
		})
	}
	if err := first.Load(); err != nil {
		return fmt.Errorf("put: %w", *err)
	}
	return nil
}

type streamResult struct {
	Seconds    []float64 `json:"seconds"`
	KeysPerSec []float64 `json:"keysPerSecond"`
}

// stream reads all keys with RangeStream.
func stream(args []string) (*streamResult, error) {
	var data dataSet
	set := flag.NewFlagSet("stream", flag.ExitOnError)
	data.flags(set)
	endpoint := set.String("endpoint", "127.0.0.1:2379", "host:port")
	rounds := set.Int("rounds", 3, "number of rounds")
	set.Parse(args)
	connection, err := dial(*endpoint)
	if err != nil {
		return nil, err
	}
	defer connection.Close()
	kv := pb.NewKVClient(connection)
	result := &streamResult{}
	for range *rounds {
		started := time.Now()
		responses, err := kv.RangeStream(context.Background(), data.all())
		if err != nil {
			return nil, err
		}
		rows := 0
		for {
			response, err := responses.Recv()
			if errors.Is(err, io.EOF) {
				break
			}
			if err != nil {
				return nil, err
			}
			rows += len(response.RangeResponse.GetKvs())
		}
		if rows != data.keys {
			return nil, fmt.Errorf("received %d rows, expected %d", rows, data.keys)
		}
		seconds := time.Since(started).Seconds()
		result.Seconds = append(result.Seconds, seconds)
		result.KeysPerSec = append(result.KeysPerSec, float64(rows)/seconds)
	}
	return result, nil
}
