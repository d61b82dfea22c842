package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"runtime/debug"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
)

type steadyResult struct {
	PerSecond float64 `json:"perSecond"`
	// Puts that the server rejected with "too many requests".
	Rejected int64 `json:"refused"`
}

// steady alternates puts and gets while every key is watched and the history is compacted periodically.
// It keeps `connections` x `streams` requests in flight.
func steady(args []string) (*steadyResult, error) {
	data := &dataSet{}
	set := flag.NewFlagSet("steady", flag.ExitOnError)
	data.flags(set)
	endpoint := set.String("endpoint", "127.0.0.1:2379", "host:port")
	connections := set.Int("connections", 10, "connections")
	streams := set.Int("streams", 100, "concurrent requests per connection")
	during := set.Duration("during", time.Minute, "duration of the run")
	compact := set.Duration("compact", 10*time.Second, "compaction interval; each compaction retains one interval of history")
	set.Parse(args)
	debug.SetGCPercent(1000) // the load generator shares CPUs with the server
	ctx, cancel := context.WithTimeout(context.Background(), *during+10*time.Minute)
	defer cancel()

	clients, closeAll, err := dialAll(*endpoint, *connections)
	if err != nil {
		return nil, err
	}
	defer closeAll()
	load := &steadyLoad{data: data, clients: clients}
	if err := load.prepare(ctx); err != nil {
		return nil, err
	}
	events, err := watchAll(ctx, *endpoint, data)
	if err != nil {
		return nil, err
	}
	compacting, stop := context.WithCancel(ctx)
	defer stop()
	go load.compact(compacting, *compact)
	started := time.Now()
	load.closedLoop(ctx, *streams, *during)
	seconds := time.Since(started).Seconds()
	if err := load.failure(); err != nil {
		return nil, err
	}
	if err := events.await(load.puts.Load()); err != nil {
		return nil, err
	}
	return &steadyResult{PerSecond: float64(load.done.Load()) / seconds, Rejected: load.rejected.Load()}, nil
}

type steadyLoad struct {
	data       *dataSet
	clients    []pb.KVClient
	puts, done atomic.Int64
	rejected   atomic.Int64
	revision   atomic.Int64
	failed     atomic.Pointer[error]
}

func (l *steadyLoad) fail(err error) { l.failed.CompareAndSwap(nil, &err) }

func (l *steadyLoad) failure() error {
	if err := l.failed.Load(); err != nil {
		return *err
	}
	return nil
}

// prepare puts every key once.
func (l *steadyLoad) prepare(ctx context.Context) error {
	var wait sync.WaitGroup
	for first := range 100 {
		wait.Go(func() {
			for index := first; index < l.data.keys && l.failure() == nil; index += 100 {
				l.put(ctx, index, index)
			}
		})
	}
	wait.Wait()
	l.puts.Store(0) // these puts precede the watches and produce no events
	return l.failure()
}

func (l *steadyLoad) put(ctx context.Context, n, index int) {
	put := &pb.PutRequest{Key: l.data.key(index), Value: l.data.value(index)}
	response, err := l.clients[n%len(l.clients)].Put(ctx, put)
	if err != nil && strings.Contains(err.Error(), "too many requests") {
		l.rejected.Add(1)
		return
	}
	if err != nil {
		l.fail(fmt.Errorf("put: %w", err))
		return
	}
	l.puts.Add(1)
	l.revision.Store(response.Header.Revision)
}

// request sends the n-th request, on a pseudo-random key: a put if n is even, otherwise a get.
func (l *steadyLoad) request(ctx context.Context, n int) {
	index := l.data.any(n)
	if n%2 == 0 {
		l.put(ctx, n/2, index)
	} else {
		response, err := l.clients[n/2%len(l.clients)].Range(ctx, &pb.RangeRequest{Key: l.data.key(index)})
		if err != nil {
			l.fail(fmt.Errorf("get: %w", err))
		} else if len(response.Kvs) != 1 || len(response.Kvs[0].Value) != l.data.valueBytes {
			l.fail(fmt.Errorf("unexpected response to get %s: %d keys", l.data.key(index), len(response.Kvs)))
		}
	}
	l.done.Add(1)
}

func (l *steadyLoad) closedLoop(ctx context.Context, streams int, during time.Duration) {
	end := time.Now().Add(during)
	var next atomic.Int64
	var wait sync.WaitGroup
	for range streams * len(l.clients) {
		wait.Go(func() {
			for time.Now().Before(end) && l.failure() == nil {
				l.request(ctx, int(next.Add(1))-1)
			}
		})
	}
	wait.Wait()
}

// compact periodically compacts to the revision seen at the previous tick, as Kubernetes does.
func (l *steadyLoad) compact(ctx context.Context, interval time.Duration) {
	revision := l.revision.Load()
	for ticks := time.Tick(interval); ; {
		select {
		case <-ctx.Done():
			return
		case <-ticks:
		}
		if _, err := l.clients[0].Compact(ctx, &pb.CompactionRequest{Revision: revision}); err != nil && ctx.Err() == nil {
			l.fail(fmt.Errorf("compaction: %w", err))
		}
		revision = l.revision.Load()
	}
}

// eventCount counts the events received by all watches.
type eventCount struct {
	count atomic.Int64
	ended chan error
}

// watches is the number of watches. Each key is covered by exactly one.
const watches = 100

func watchAll(ctx context.Context, endpoint string, data *dataSet) (*eventCount, error) {
	connection, err := dial(endpoint)
	if err != nil {
		return nil, err
	}
	stream, err := pb.NewWatchClient(connection).Watch(ctx, grpc.WaitForReady(true))
	if err != nil {
		return nil, err
	}
	for n := range watches {
		create := &pb.WatchCreateRequest{
			Key:      data.key(n * data.keys / watches),
			RangeEnd: data.key((n + 1) * data.keys / watches),
		}
		request := &pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: create}}
		if err := stream.Send(request); err != nil {
			return nil, err
		}
		if response, err := stream.Recv(); err != nil || !response.Created {
			return nil, fmt.Errorf("failed to create watch: %v %w", response, err)
		}
	}
	events := &eventCount{ended: make(chan error, 1)}
	go func() {
		defer connection.Close()
		for {
			response, err := stream.Recv()
			if err != nil {
				events.ended <- err
				return
			}
			events.count.Add(int64(len(response.Events)))
		}
	}()
	return events, nil
}

// await waits until the number of events equals the number of puts.
func (e *eventCount) await(puts int64) error {
	for end := time.Now().Add(time.Minute); ; time.Sleep(10 * time.Millisecond) {
		switch count := e.count.Load(); {
		case count == puts:
			return nil
		case count > puts || time.Now().After(end):
			return fmt.Errorf("%d events after %d puts", count, puts)
		}
		select {
		case err := <-e.ended:
			return errors.Join(errors.New("watch stream closed"), err)
		default:
		}
	}
}
