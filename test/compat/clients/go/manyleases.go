package main

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
)

// manyLeases runs "go leases ENDPOINT,... COUNT TTL STREAMS". It grants COUNT leases and keeps them alive on STREAMS
// clients, then prints READY. After a line on standard input it calls TimeToLive for every lease and prints a JSON result.
func manyLeases(args []string) error {
	var numbers [3]int
	for i := range numbers {
		var err error
		if numbers[i], err = strconv.Atoi(args[i+1]); err != nil {
			return err
		}
	}
	count, ttl, streams := numbers[0], numbers[1], numbers[2]
	clients := make([]*clientv3.Client, streams)
	for i := range clients {
		client, err := clientv3.New(clientv3.Config{Endpoints: strings.Split(args[0], ","), Logger: zap.NewNop()})
		if err != nil {
			return err
		}
		defer client.Close()
		clients[i] = client
	}
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Minute)
	defer cancel()

	var renewals, abandoned, expired atomic.Int64
	ids := make([]clientv3.LeaseID, count)
	longestGap := make([]atomic.Int64, count)
	err := inParallel(count, func(i int) error {
		client := clients[i%streams]
		lease, err := client.Grant(ctx, int64(ttl))
		if err != nil {
			return err
		}
		ids[i] = lease.ID
		responses, err := client.KeepAlive(ctx, lease.ID)
		if err != nil {
			return err
		}
		go func() {
			last := time.Now()
			for range responses {
				renewals.Add(1)
				longestGap[i].Store(max(longestGap[i].Load(), time.Since(last).Milliseconds()))
				last = time.Now()
			}
			abandoned.Add(1)
		}()
		return nil
	})
	if err != nil {
		return fmt.Errorf("grant: %w", err)
	}
	fmt.Println("READY")
	bufio.NewScanner(os.Stdin).Scan()

	start := time.Now()
	err = inParallel(count, func(i int) error {
		response, err := clients[i%streams].TimeToLive(ctx, ids[i])
		if err == nil && response.TTL < 0 {
			expired.Add(1)
		}
		return err
	})
	if err != nil {
		return fmt.Errorf("time to live: %w", err)
	}
	result := map[string]int64{"renewals": renewals.Load(), "abandoned": abandoned.Load(), "expired": expired.Load(),
		"timeToLiveMs": time.Since(start).Milliseconds(), "longestGapMs": 0}
	for i := range longestGap {
		result["longestGapMs"] = max(result["longestGapMs"], longestGap[i].Load())
	}
	return json.NewEncoder(os.Stdout).Encode(result)
}

// inParallel calls work for 0 to count-1, 500 calls at a time, and returns one of the errors.
func inParallel(count int, work func(i int) error) error {
	var next atomic.Int64
	var failure atomic.Pointer[error]
	var workers sync.WaitGroup
	for range 500 {
		workers.Go(func() {
			for i := int(next.Add(1)) - 1; i < count && failure.Load() == nil; i = int(next.Add(1)) - 1 {
				if err := work(i); err != nil {
					failure.Store(&err)
				}
			}
		})
	}
	workers.Wait()
	if err := failure.Load(); err != nil {
		return *err
	}
	return nil
}
