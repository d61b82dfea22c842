package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"runtime"
	"runtime/debug"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
)

type steadyResult struct {
	PerSecond float64     `json:"perSecond"`
	Puts      percentiles `json:"puts"`
	Gets      percentiles `json:"gets"`
	// Delay between the scheduled and the actual send time: the share of the latency caused by the load generator.
	Late percentiles `json:"late"`
	// Puts that the server rejected with "too many requests". Their latencies are included.
	Rejected int64 `json:"refused"`
}

// steady alternates puts and gets while every key is watched and the history is compacted periodically. With a rate, requests
// start on schedule without waiting for earlier responses, and latency is measured from the scheduled start.
// Without a rate, `connections` x `streams` requests are kept in flight to measure peak throughput.
func steady(args []string) (*steadyResult, error) {
	data := &dataSet{}
	set := flag.NewFlagSet("steady", flag.ExitOnError)
	data.flags(set)
	endpoint := set.String("endpoint", "127.0.0.1:2379", "host:port")
	connections := set.Int("connections", 10, "connections")
	streams := set.Int("streams", 100, "concurrent requests per connection when -rate is 0")
	rate := set.Float64("rate", 0, "requests per second")
	during := set.Duration("during", time.Minute, "duration of the run")
	compact := set.Duration("compact", 10*time.Second, "compaction interval; each compaction retains one interval of history")
	slow := set.Duration("slow", 0, "report requests slower than this")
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
	if *rate > 0 {
		load.times = make([]time.Duration, int(*rate*during.Seconds()))
		load.late = make([]time.Duration, len(load.times))
		load.openLoop(ctx, *rate)
	} else {
		load.closedLoop(ctx, *streams, *during)
	}
	seconds := time.Since(started).Seconds()
	if err := load.failure(); err != nil {
		return nil, err
	}
	if err := events.await(load.puts.Load()); err != nil {
		return nil, err
	}
	result := &steadyResult{PerSecond: float64(load.done.Load()) / seconds, Rejected: load.rejected.Load()}
	if *rate > 0 {
		printSlow(load.times, *rate, *slow)
		var puts, gets []time.Duration
		for n, elapsed := range load.times {
			if n%2 == 0 {
				puts = append(puts, elapsed)
			} else {
				gets = append(gets, elapsed)
			}
		}
		result.Puts, result.Gets, result.Late = percentilesOf(puts), percentilesOf(gets), percentilesOf(load.late)
	}
	return result, nil
}

// inFlightMax is the number of in-flight requests above which the server is considered overloaded.
const inFlightMax = 200_000

type steadyLoad struct {
	data    *dataSet
	clients []pb.KVClient
	// Latency and send delay by request number. Recorded only with a rate.
	times, late []time.Duration
	puts, done  atomic.Int64
	rejected    atomic.Int64
	revision    atomic.Int64
	failed      atomic.Pointer[error]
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

func (l *steadyLoad) openLoop(ctx context.Context, rate float64) {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	var wait sync.WaitGroup
	started := time.Now()
	for n := 0; n < len(l.times) && l.failure() == nil; n++ {
		due := started.Add(time.Duration(float64(n) / rate * 1e9))
		for early := time.Until(due); early > 0; early = time.Until(due) {
			pause(early)
		}
		if int64(n)-l.done.Load() > inFlightMax {
			l.fail(fmt.Errorf("%d requests in flight: the server cannot sustain %.0f requests/s", inFlightMax, rate))
		}
		wait.Go(func() {
			l.late[n] = time.Since(due)
			l.request(ctx, n)
			l.times[n] = time.Since(due)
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

// printSlow reports requests slower than `slow`. Requests scheduled within 100 ms of each other share a line.
func printSlow(times []time.Duration, rate float64, slow time.Duration) {
	if slow == 0 {
		return
	}
	first, last, count, longest := -1, -1, 0, time.Duration(0)
	at := func(n int) float64 { return float64(n) / rate }
	line := func() {
		if first >= 0 {
			fmt.Fprintf(os.Stderr, "%9.3f s to %9.3f s: %5d requests, up to %v\n", at(first), at(last), count, longest)
		}
	}
	for n, elapsed := range times {
		if elapsed <= slow {
			continue
		}
		if first < 0 || at(n)-at(last) > 0.1 {
			line()
			first, count, longest = n, 0, 0
		}
		last, count, longest = n, count+1, max(longest, elapsed)
	}
	line()
}
