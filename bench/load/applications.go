package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
)

// A preparation stores the initial data of a workload and starts its background tasks.
type preparation func(*cluster) (workload, error)

// applications lists the workloads by name. ../DESIGN.md describes them.
var applications = map[string]preparation{
	"serial-put":      serialPuts,
	"serial-get":      pointGets(1, 100),
	"pods":            podUpdates,
	"list-pods":       podLists,
	"put-100kB":       largePuts,
	"bulk-load":       bulkLoad,
	"random-get":      pointGets(100, 300_000),
	"random-put":      randomPuts,
	"watch-replay":    watchReplay,
	"get-beside-puts": getsBesidePuts,
	"register":        registrations,
	"mutex":           contendedMutex,
	"queue":           workQueue,
	"json-put":        jsonCalls(jsonConnection.put, 1),
	"json-get":        jsonCalls(jsonConnection.get, 0),

	"put-beside-compaction": putsBesideCompaction,
	"put-beside-load":       putsBesideLoad,
	"get-at-leader":         atMember(isLeader, getsAtRate),
	"get-at-follower":       atMember(isFollower, getsAtRate),
	"put-at-leader":         atMember(isLeader, putsAtRate),
	"put-at-follower":       atMember(isFollower, putsAtRate),
}

// overwrites puts a new value to a random key of the table in every step.
func overwrites(c *cluster, t table, workers int) workload {
	return workload{workers: workers, revisions: 1, step: func(worker, _ int) error {
		_, err := c.client(worker).Put(c.ctx, t.key(t.pick()), t.value(rand.N(distinctValues)))
		return err
	}}
}

func serialPuts(c *cluster) (workload, error) {
	return overwrites(c, c.table("/config/", 100, 256), 1), nil
}

func randomPuts(c *cluster) (workload, error) {
	t, err := c.preload("/records/", 300_000, 256)
	return overwrites(c, t, 100), err
}

func largePuts(c *cluster) (workload, error) {
	c.compactPeriodically(noLimit)
	return overwrites(c, c.table("/blobs/", 200, 100_000), 10), nil
}

// gets reads a random key of the table in every step.
func gets(c *cluster, t table, workers int) workload {
	return workload{workers: workers, step: func(worker, _ int) error {
		index := t.pick()
		response, err := c.client(worker).Get(c.ctx, t.key(index))
		if err == nil && (len(response.Kvs) != 1 || string(response.Kvs[0].Value) != t.value(index)) {
			err = fmt.Errorf("the get of %s did not return its value", t.key(index))
		}
		return err
	}}
}

func pointGets(workers, keys int) preparation {
	return func(c *cluster) (workload, error) {
		t, err := c.preload("/records/", keys, 256)
		return gets(c, t, workers), err
	}
}

// podUpdates updates objects as kube-apiserver does. Each worker owns a share of the keys, so every compare succeeds.
func podUpdates(c *cluster) (workload, error) {
	const workers = 100
	t, err := c.preload("/registry/pods/", 10_000, 5000)
	if err != nil {
		return workload{}, err
	}
	initial, err := c.client(0).Get(c.ctx, t.prefix, clientv3.WithPrefix(), clientv3.WithKeysOnly())
	if err != nil {
		return workload{}, err
	}
	modRevisions := make([]int64, t.keys)
	for index, kv := range initial.Kvs {
		modRevisions[index] = kv.ModRevision
	}
	var observed [3]atomic.Int64
	for watcher := range observed {
		observed[watcher].Store(initial.Header.Revision)
		go func() { c.abort(followUpdates(c, c.client(watcher), t, &observed[watcher])) }()
	}
	slowest := func() int64 { return min(observed[0].Load(), observed[1].Load(), observed[2].Load()) }
	c.compactPeriodically(slowest)
	step := func(worker, _ int) error {
		index := rand.N(t.keys/workers)*workers + worker
		key := t.key(index)
		unchanged := clientv3.Compare(clientv3.ModRevision(key), "=", modRevisions[index])
		update := clientv3.OpPut(key, t.value(rand.N(distinctValues)))
		response, err := c.client(worker).Txn(c.ctx).If(unchanged).Then(update).Else(clientv3.OpGet(key)).Commit()
		if err != nil {
			return err
		}
		if !response.Succeeded {
			return fmt.Errorf("%s is no longer at revision %d", key, modRevisions[index])
		}
		modRevisions[index] = response.Header.Revision
		return nil
	}
	drain := func() error {
		last, err := c.revision()
		for ; err == nil && slowest() < last; err = c.ctx.Err() {
			time.Sleep(time.Millisecond)
		}
		return err
	}
	return workload{workers: workers, revisions: 1, step: step, drain: drain}, nil
}

// followUpdates watches the table and advances `observed`. It returns an error unless every later revision arrives
// in order, with the new and the previous value.
func followUpdates(c *cluster, client *clientv3.Client, t table, observed *atomic.Int64) error {
	from := clientv3.WithRev(observed.Load() + 1)
	for response := range client.Watch(c.ctx, t.prefix, clientv3.WithPrefix(), clientv3.WithPrevKV(), from) {
		if err := response.Err(); err != nil {
			return err
		}
		for _, event := range response.Events {
			if expected := observed.Load() + 1; event.Kv.ModRevision != expected {
				return fmt.Errorf("a watcher received revision %d, expected %d", event.Kv.ModRevision, expected)
			}
			if len(event.Kv.Value) != t.valueBytes || len(event.PrevKv.GetValue()) != t.valueBytes {
				return fmt.Errorf("the event of revision %d lacks a value", event.Kv.ModRevision)
			}
			observed.Add(1)
		}
	}
	return errors.New("a watch was closed")
}

func podLists(c *cluster) (workload, error) {
	const workers, pageKeys = 4, 500
	t, err := c.preload("/registry/pods/", 10_000, 5000)
	pages := t.keys / pageKeys
	toEnd := clientv3.WithRange(clientv3.GetPrefixRangeEnd(t.prefix))
	return workload{workers: workers, operations: pageKeys, step: func(worker, n int) error {
		first := (worker*pages/workers + n) % pages * pageKeys
		page, err := c.client(worker).Get(c.ctx, t.key(first), toEnd, clientv3.WithLimit(pageKeys))
		if err != nil {
			return err
		}
		if len(page.Kvs) != pageKeys {
			return fmt.Errorf("the page at %s has %d keys, expected %d", t.key(first), len(page.Kvs), pageKeys)
		}
		for i, kv := range page.Kvs {
			if string(kv.Value) != t.value(first+i) {
				return fmt.Errorf("a page has the wrong value for %s", t.key(first+i))
			}
		}
		return nil
	}}, err
}

func bulkLoad(c *cluster) (workload, error) {
	const batch = 100
	t := c.table("/import/", 0, 256)
	step := func(worker, _ int) error {
		var puts [batch]clientv3.Op
		for i := range puts {
			puts[i] = clientv3.OpPut(fmt.Sprintf("%s%016x", t.prefix, rand.Uint64()), t.value(rand.N(distinctValues)))
		}
		_, err := c.client(worker).Txn(c.ctx).Then(puts[:]...).Commit()
		return err
	}
	verify := func(steps int) error { return c.expectKeys(t.prefix, steps*batch) }
	return workload{workers: 10, operations: batch, revisions: 1, step: step, verify: verify}, nil
}

func watchReplay(c *cluster) (workload, error) {
	t, err := c.preload("/changes/", 100_000, 256)
	return workload{workers: 1, operations: t.keys, step: func(worker, _ int) error {
		ctx, cancel := context.WithCancel(c.ctx)
		defer cancel()
		responses := c.client(worker).Watch(ctx, t.prefix, clientv3.WithPrefix(), clientv3.WithRev(1))
		events, valueBytes := 0, 0
		for events < t.keys {
			response, open := <-responses
			if err := response.Err(); err != nil || !open {
				return errors.Join(fmt.Errorf("the watch was closed after %d events", events), err)
			}
			events += len(response.Events)
			for _, event := range response.Events {
				valueBytes += len(event.Kv.Value)
			}
		}
		if events != t.keys || valueBytes != t.keys*t.valueBytes {
			return fmt.Errorf("the replay of %d puts had %d events with %d value bytes", t.keys, events, valueBytes)
		}
		return nil
	}}, err
}

// registrations runs the life cycle of a service instance. The put and the revocation each create a revision.
func registrations(c *cluster) (workload, error) {
	t := c.table("/instances/", 100, 16)
	step := func(worker, _ int) error {
		client := c.client(worker)
		granted, err := client.Grant(c.ctx, 60)
		if err == nil {
			_, err = client.Put(c.ctx, t.key(worker), t.value(worker), clientv3.WithLease(granted.ID))
		}
		if err == nil {
			_, err = client.KeepAliveOnce(c.ctx, granted.ID)
		}
		if err == nil {
			_, err = client.Revoke(c.ctx, granted.ID)
		}
		return err
	}
	verify := func(int) error { return c.expectKeys(t.prefix, 0) }
	return workload{workers: t.keys, revisions: 2, step: step, verify: verify}, nil
}

func contendedMutex(c *cluster) (workload, error) {
	var contenders [20]*concurrency.Mutex
	for worker := range contenders {
		session, err := concurrency.NewSession(c.client(worker))
		if err != nil {
			return workload{}, err
		}
		contenders[worker] = concurrency.NewMutex(session, "/lock")
	}
	// The mutex is fair, so the revision of each holder's key must be greater than that of the previous holder.
	var lastHolder atomic.Int64
	return workload{workers: len(contenders), revisions: 2, step: func(worker, _ int) error {
		mutex := contenders[worker]
		if err := mutex.Lock(c.ctx); err != nil {
			return err
		}
		isOwner := mutex.IsOwner()
		holder := isOwner.GetCompare().GetCreateRevision()
		if previous := lastHolder.Swap(holder); previous >= holder {
			return fmt.Errorf("the waiter of revision %d acquired the mutex after that of %d", holder, previous)
		}
		return mutex.Unlock(c.ctx)
	}}, nil
}

// workQueue reads the head of a queue whose consumed items remain as tombstones, because nothing compacts them.
func workQueue(c *cluster) (workload, error) {
	t, err := c.preload("/jobs/", 50_000, 64)
	if err == nil {
		_, err = c.client(0).Delete(c.ctx, t.prefix, clientv3.WithPrefix())
	}
	var enqueued atomic.Int64
	return workload{workers: 4, revisions: 2, step: func(worker, _ int) error {
		client, index := c.client(worker), t.keys+int(enqueued.Add(1))
		key := t.key(index)
		if _, err := client.Put(c.ctx, key, t.value(index)); err != nil {
			return err
		}
		head, err := client.Get(c.ctx, t.prefix, clientv3.WithFirstKey()...)
		if err != nil {
			return err
		}
		if len(head.Kvs) != 1 || string(head.Kvs[0].Key) < t.key(t.keys) || string(head.Kvs[0].Key) > key {
			return fmt.Errorf("the head of the queue is %v while %s is enqueued", head.Kvs, key)
		}
		_, err = client.Delete(c.ctx, key)
		return err
	}}, err
}
