package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

const (
	getsPerSecond = 100
	putsPerSecond = 50
	keysPerTxn    = 100
)

// runAtRate starts steps without waiting for earlier ones, as independent clients would.
func (w workload) runAtRate(c *cluster, duration time.Duration) ([]time.Duration, error) {
	var steps sync.WaitGroup
	var lock sync.Mutex
	var latencies []time.Duration

	next := time.Now()
	deadline := next.Add(duration)
	for n := 0; next.Before(deadline) && c.ctx.Err() == nil; n++ {
		time.Sleep(time.Until(next))
		steps.Go(func() {
			start := time.Now()
			if err := w.step(0, n); err != nil {
				c.abort(err)
			}
			latency := time.Since(start)
			lock.Lock()
			defer lock.Unlock()
			latencies = append(latencies, latency)
		})
		next = next.Add(time.Duration(rand.ExpFloat64() / w.rate * float64(time.Second)))
	}
	steps.Wait()
	return latencies, context.Cause(c.ctx)
}

// startNeighbor returns a function that waits for the neighbor, and returns the number of its revisions.
func (w workload) startNeighbor(c *cluster, duration time.Duration) func() int64 {
	if w.neighbor == nil {
		return func() int64 { return 0 }
	}
	done := make(chan int64, 1)
	go func() {
		revisions, err := w.neighbor(duration)
		if err != nil {
			c.abort(err)
		}
		done <- revisions
	}()
	return func() int64 { return <-done }
}

func getsAtRate(c *cluster) (workload, error) {
	t, err := c.preload("/config/", 100, 256)
	w := gets(c, t, 1)
	w.rate = getsPerSecond
	return w, err
}

func putsAtRate(c *cluster) (workload, error) {
	w := overwrites(c, c.table("/config/", 100, 256), 1)
	w.rate = putsPerSecond
	return w, nil
}

func isLeader(status *clientv3.StatusResponse) bool   { return status.Leader == status.Header.MemberId }
func isFollower(status *clientv3.StatusResponse) bool { return !isLeader(status) }

// atMember sends all requests of a workload to one member, which must keep its role.
func atMember(hasRole func(*clientv3.StatusResponse) bool, prepare preparation) preparation {
	return func(c *cluster) (workload, error) {
		url, term, err := c.findMember(hasRole)
		for i := 0; i < clientCount && err == nil; i++ {
			c.clients[i].Close()
			c.clients[i], err = c.newClient(url)
		}
		if err != nil {
			return workload{}, err
		}

		w, err := prepare(c)
		w.verify = func(int) error {
			status, err := c.client(0).Status(c.ctx, url)
			if err == nil && status.RaftTerm != term {
				err = fmt.Errorf("the term has changed from %d to %d", term, status.RaftTerm)
			}
			return err
		}
		return w, err
	}
}

func (c *cluster) findMember(hasRole func(*clientv3.StatusResponse) bool) (url string, term uint64, err error) {
	for _, url := range c.urls {
		status, err := c.client(0).Status(c.ctx, url)
		if err != nil {
			return "", 0, err
		}
		if hasRole(status) {
			return url, status.RaftTerm, nil
		}
	}
	return "", 0, errors.New("no member has the role")
}

// putBatch writes the keys that `keyOf` returns, in one transaction.
func putBatch(c *cluster, t table, keyOf func(i int) string) error {
	var puts [keysPerTxn]clientv3.Op
	for i := range puts {
		puts[i] = clientv3.OpPut(keyOf(i), t.value(rand.N(distinctValues)))
	}
	_, err := c.client(1).Txn(c.ctx).Then(puts[:]...).Commit()
	return err
}

// putsBesideCompaction overwrites a random half of a table first, so that the compaction changes most pages.
func putsBesideCompaction(c *cluster) (workload, error) {
	t, err := c.preload("/records/", 30_000, 512)
	order := rand.Perm(t.keys)
	for first := 0; first < t.keys/2 && err == nil; first += keysPerTxn {
		err = putBatch(c, t, func(i int) string { return t.key(order[first+i]) })
	}
	if err != nil {
		return workload{}, err
	}

	w, err := putsAtRate(c)
	w.neighbor = func(time.Duration) (int64, error) {
		revision, err := c.revision()
		if err == nil {
			_, err = c.client(1).Compact(c.ctx, revision, clientv3.WithCompactPhysical())
		}
		return 0, err
	}
	return w, err
}

// putsBesideLoad creates 1,000 random keys per second. A server that falls behind must still store them all.
func putsBesideLoad(c *cluster) (workload, error) {
	const interval = time.Second * keysPerTxn / 1000
	t := c.table("/import/", 0, 512)
	newKey := func(int) string { return fmt.Sprintf("%s%016x", t.prefix, rand.Uint64()) }

	w, err := putsAtRate(c)
	w.neighbor = func(duration time.Duration) (int64, error) {
		start, txns := time.Now(), int(duration/interval)
		for n := range txns {
			time.Sleep(time.Until(start.Add(time.Duration(n) * interval)))
			if err := putBatch(c, t, newKey); err != nil {
				return 0, err
			}
		}
		return int64(txns), c.expectKeys(t.prefix, txns*keysPerTxn)
	}
	return w, err
}
