package main

import (
	"context"
	"flag"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
)

type kubernetesResult struct {
	GetsPerSec    float64 `json:"getsPerSecond"`
	ListedPerSec  float64 `json:"listedPerSecond"`
	UpdatesPerSec float64 `json:"updatesPerSecond"`
	// Latency from the start of an update until the last watcher receives its event.
	Event percentiles `json:"event"`
}

// kubernetes reads, lists, updates and watches the keys written by `creates`. It uses only the request forms that
// kube-apiserver sends, which etcd substitutes such as kine also support.
func kubernetes(args []string) (*kubernetesResult, error) {
	set := flag.NewFlagSet("kubernetes", flag.ExitOnError)
	endpoint := set.String("endpoint", "127.0.0.1:2379", "host:port")
	callers := set.Int("callers", 100, "number of concurrent gets or updates")
	connections := set.Int("connections", 10, "number of connections shared by the callers")
	watchers := set.Int("watchers", 10, "number of watchers on the prefix")
	duration := set.Duration("for", 5*time.Second, "duration of each phase (gets, lists, updates)")
	prefix := set.String("prefix", "/registry/pods/", "key prefix")
	set.Parse(args)
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()

	var clients []pb.KVClient
	var watchClients []pb.WatchClient
	for range *connections {
		connection, err := dial(*endpoint)
		if err != nil {
			return nil, err
		}
		defer connection.Close()
		clients = append(clients, pb.NewKVClient(connection))
		watchClients = append(watchClients, pb.NewWatchClient(connection))
	}
	objects, revision, err := list(ctx, clients[0], *prefix)
	if err != nil {
		return nil, err
	}
	if len(objects) < *callers {
		return nil, fmt.Errorf("found %d keys under %s, need at sizeMin one per caller", len(objects), *prefix)
	}
	result := &kubernetesResult{}
	result.GetsPerSec, err = callAll(*callers, *duration, func(caller, n int) (int, error) {
		key := objects[(n**callers+caller)%len(objects)].Key
		response, err := clients[caller%len(clients)].Range(ctx, &pb.RangeRequest{Key: key})
		if err == nil && (len(response.Kvs) != 1 || len(response.Kvs[0].Value) == 0) {
			err = fmt.Errorf("%s was not found", key)
		}
		return 1, err
	})
	if err != nil {
		return nil, err
	}
	result.ListedPerSec, err = callAll(len(clients), *duration, func(caller, _ int) (int, error) {
		found, _, err := list(ctx, clients[caller], *prefix)
		if err == nil && len(found) != len(objects) {
			err = fmt.Errorf("listed %d keys, expected %d", len(found), len(objects))
		}
		return len(found), err
	})
	if err != nil {
		return nil, err
	}
	events := &eventTimes{seen: map[int64]int{}, last: map[int64]time.Time{}, watchers: *watchers}
	for n := range *watchers {
		if err := events.watch(ctx, watchClients[n%len(watchClients)], *prefix, revision+1); err != nil {
			return nil, err
		}
	}
	var startedAt sync.Map
	result.UpdatesPerSec, err = callAll(*callers, *duration, func(caller, n int) (int, error) {
		object := objects[caller] // one object per caller, so that updates never conflict
		started := time.Now()
		revision, err := putIfUnchanged(ctx, clients[caller%len(clients)], object)
		object.ModRevision = revision
		startedAt.Store(revision, started)
		return 1, err
	})
	if err != nil {
		return nil, err
	}
	result.Event, err = events.since(&startedAt)
	return result, err
}

// callAll runs call in a loop on `callers` goroutines and returns the sum of the results per second.
func callAll(callers int, duration time.Duration, call func(caller, n int) (int, error)) (float64, error) {
	var sum atomic.Int64
	var workers sync.WaitGroup
	failed := make(chan error, callers)
	started := time.Now()
	for caller := range callers {
		workers.Go(func() {
			for n := 0; time.Since(started) < duration; n++ {
				count, err := call(caller, n)
				if err != nil {
					failed <- err
					return
				}
				sum.Add(int64(count))
			}
		})
	}
	workers.Wait()
	seconds := time.Since(started).Seconds()
	select {
	case err := <-failed:
		return 0, err
	default:
		return float64(sum.Load()) / seconds, nil
	}
}

// pageKeys is the page size that kube-apiserver uses.
const pageKeys = 500

// list reads all keys with a prefix, page by page, at the revision of the first page.
func list(ctx context.Context, kv pb.KVClient, prefix string) ([]*mvccpb.KeyValue, int64, error) {
	end := []byte(prefix)
	end[len(end)-1]++
	request := &pb.RangeRequest{Key: []byte(prefix), RangeEnd: end, Limit: pageKeys}
	var objects []*mvccpb.KeyValue
	for {
		response, err := kv.Range(ctx, request)
		if err != nil {
			return nil, 0, err
		}
		objects = append(objects, response.Kvs...)
		if request.Revision == 0 {
			request.Revision = response.Header.Revision
		}
		if !response.More {
			return objects, request.Revision, nil
		}
		request.Key = append(objects[len(objects)-1].Key, 0)
	}
}

// putIfUnchanged puts a key if its mod revision equals that of `object` (0 for a new key) and returns the new revision.
func putIfUnchanged(ctx context.Context, kv pb.KVClient, object *mvccpb.KeyValue) (int64, error) {
	response, err := kv.Txn(ctx, &pb.TxnRequest{
		Compare: []*pb.Compare{{
			Key: object.Key, Target: pb.Compare_MOD, TargetUnion: &pb.Compare_ModRevision{ModRevision: object.ModRevision},
		}},
		Success: []*pb.RequestOp{{Request: &pb.RequestOp_RequestPut{
			RequestPut: &pb.PutRequest{Key: object.Key, Value: object.Value},
		}}},
		Failure: []*pb.RequestOp{{Request: &pb.RequestOp_RequestRange{
			RequestRange: &pb.RangeRequest{Key: object.Key},
		}}},
	})
	if err != nil {
		return 0, err
	}
	if !response.Succeeded {
		return 0, fmt.Errorf("%s was modified concurrently", object.Key)
	}
	return response.Header.Revision, nil
}

// eventTimes records, for each revision, how many watchers have received it and when the last one did.
type eventTimes struct {
	mutex    sync.Mutex
	watchers int
	seen     map[int64]int
	last     map[int64]time.Time
	err      error
}

func (e *eventTimes) watch(ctx context.Context, client pb.WatchClient, prefix string, revision int64) error {
	stream, err := client.Watch(ctx)
	if err != nil {
		return err
	}
	end := []byte(prefix)
	end[len(end)-1]++
	create := &pb.WatchCreateRequest{
		Key: []byte(prefix), RangeEnd: end, StartRevision: revision, PrevKv: true, ProgressNotify: true,
	}
	request := &pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: create}}
	if err := stream.Send(request); err != nil {
		return err
	}
	if response, err := stream.Recv(); err != nil || !response.Created {
		return fmt.Errorf("failed to create watch: %v %w", response, err)
	}
	go func() {
		for {
			response, err := stream.Recv()
			now := time.Now()
			e.mutex.Lock()
			if err != nil {
				e.err = err
				e.mutex.Unlock()
				return
			}
			for _, event := range response.Events {
				e.seen[event.Kv.ModRevision]++
				e.last[event.Kv.ModRevision] = now
			}
			e.mutex.Unlock()
		}
	}()
	return nil
}

// since waits until every watcher has received every update and returns the latency to the last watcher.
func (e *eventTimes) since(startedAt *sync.Map) (percentiles, error) {
	for end := time.Now().Add(time.Minute); ; time.Sleep(10 * time.Millisecond) {
		var times []time.Duration
		missing := 0
		e.mutex.Lock()
		startedAt.Range(func(revision, at any) bool {
			if e.seen[revision.(int64)] != e.watchers {
				missing++
			}
			times = append(times, e.last[revision.(int64)].Sub(at.(time.Time)))
			return true
		})
		err := e.err
		e.mutex.Unlock()
		if missing == 0 && err == nil {
			return percentilesOf(times), nil
		}
		if err != nil || time.Now().After(end) {
			return percentiles{}, fmt.Errorf("%d of %d updates were not seen by all watchers: %w", missing, len(times), err)
		}
	}
}
