package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"
)

// A workload is a closed loop unless it has a rate: each of its workers starts the next step when the
// previous one has completed.
type workload struct {
	workers int
	// step runs a worker's n-th step and checks the responses. Its duration is one latency sample.
	step func(worker, n int) error
	// operations is the number of operations that a step counts for. Zero means one.
	operations int
	// revisions is the number of revisions that every step must create.
	revisions int64
	// pauseMax, if set, makes each worker wait for a random time up to this long after a step.
	pauseMax time.Duration
	// rate, if set, replaces the workers: this many steps per second start at random times.
	rate float64
	// neighbor, if set, runs beside the measured steps. It returns the number of revisions that it has created.
	neighbor func(duration time.Duration) (revisions int64, err error)
	// writers, if set, put keys in the background.
	writers *writers
	// drain, if set, waits for the work that the steps left in progress. The wait is part of the measured time.
	drain func() error
	// verify, if set, checks the final state, given the number of steps of all workers.
	verify func(steps int) error
}

type applicationResult struct {
	OperationsPerSecond float64 `json:"operationsPerSecond"`
	// CPUMicros is the CPU time of all members per operation.
	CPUMicros float64 `json:"cpuMicros"`
	P50Ms     float64 `json:"p50Ms"`
	P99Ms     float64 `json:"p99Ms"`
	// PeakRSSMiB is the largest peak RSS of a member since it started.
	PeakRSSMiB float64 `json:"peakRssMiB"`
	// PutsPerSecond and FastestPutMs describe the background writers, if there are any.
	PutsPerSecond float64 `json:"putsPerSecond"`
	FastestPutMs  float64 `json:"fastestPutMs"`
}

// application prepares one workload on an empty cluster, warms it up, measures it and verifies its effects.
func application(args []string) (any, error) {
	set := flag.NewFlagSet("application", flag.ExitOnError)
	name := set.String("workload", "", "name of the workload")
	urls := set.String("urls", "http://127.0.0.1:2379", "comma-separated client URLs of the members")
	pids := set.String("pids", "", "comma-separated process IDs of the members")
	caFile := set.String("ca-file", "", "CA bundle for https URLs")
	warmUp := set.Duration("warm-up", 8*time.Second, "duration of the load before the measurement")
	duration := set.Duration("for", 8*time.Second, "duration of the measurement")
	keyScale := set.Float64("key-scale", 1, "multiplier for the number of preloaded keys")
	valueScale := set.Float64("value-scale", 1, "multiplier for value sizes")
	set.Parse(args)
	prepare, ok := applications[*name]
	if !ok {
		return nil, fmt.Errorf("unknown workload %q", *name)
	}
	// A failure in a background task or in any worker cancels all requests and becomes the reported error.
	ctx, abort := context.WithCancelCause(context.Background())
	defer abort(nil)
	c := &cluster{
		ctx: ctx, abort: abort, keyScale: *keyScale, valueScale: *valueScale,
		urls: strings.Split(*urls, ","), pids: strings.Split(*pids, ","),
	}
	if err := c.connect(*caFile); err != nil {
		return nil, err
	}
	var result applicationResult
	w, err := prepare(c)
	if err == nil {
		result, err = w.measure(c, *warmUp, *duration)
	}
	if cause := context.Cause(ctx); cause != nil {
		err = cause
	}
	return result, err
}

func (w workload) measure(c *cluster, warmUp, duration time.Duration) (result applicationResult, err error) {
	firstRevision, err := c.revision()
	if err != nil {
		return result, err
	}
	w.writers.start(c)
	completed := make([]int, w.workers)
	warm, err := w.runFor(c, warmUp, completed)
	if err != nil {
		return result, err
	}
	before, err := c.usage()
	if err != nil {
		return result, err
	}
	putsBefore, _ := w.writers.progress()
	waitForNeighbor := w.startNeighbor(c, duration)
	latencies, err := w.runFor(c, duration, completed)
	neighborRevisions := waitForNeighbor()
	if err != nil {
		return result, err
	}
	after, err := c.usage()
	if err != nil {
		return result, err
	}
	if len(latencies) == 0 {
		return result, errors.New("no step completed")
	}
	puts, fastestPut := w.writers.progress()
	operations := float64(len(latencies) * max(w.operations, 1))
	latency := percentilesOf(latencies)
	return applicationResult{
		OperationsPerSecond: operations / after.at.Sub(before.at).Seconds(),
		CPUMicros:           float64((after.cpu - before.cpu).Microseconds()) / operations,
		P50Ms:               latency.P50,
		P99Ms:               latency.P99,
		PeakRSSMiB:          float64(after.peakRSSKiB) / 1024,
		PutsPerSecond:       float64(puts-putsBefore) / after.at.Sub(before.at).Seconds(),
		FastestPutMs:        float64(fastestPut.Microseconds()) / 1000,
	}, w.check(c, firstRevision+neighborRevisions, len(warm)+len(latencies))
}

// runFor runs all workers, advances their step counts in `completed`, and returns the latency of every step.
func (w workload) runFor(c *cluster, duration time.Duration, completed []int) ([]time.Duration, error) {
	if w.rate > 0 {
		return w.runAtRate(c, duration)
	}
	deadline := time.Now().Add(duration)
	latencies := make([][]time.Duration, w.workers)
	var workers sync.WaitGroup
	for worker := range w.workers {
		workers.Go(func() {
			for start := time.Now(); start.Before(deadline); start = time.Now() {
				if err := w.step(worker, completed[worker]); err != nil {
					c.abort(err)
					return
				}
				latencies[worker] = append(latencies[worker], time.Since(start))
				completed[worker]++
				if w.pauseMax > 0 {
					time.Sleep(rand.N(w.pauseMax))
				}
			}
		})
	}
	workers.Wait()
	err := context.Cause(c.ctx)
	if err == nil && w.drain != nil {
		err = w.drain()
	}
	return slices.Concat(latencies...), err
}

func (w workload) check(c *cluster, firstRevision int64, steps int) error {
	puts := w.writers.stop()
	lastRevision, err := c.revision()
	if err != nil {
		return err
	}
	created, expected := lastRevision-firstRevision, int64(steps)*w.revisions+puts
	if created != expected {
		return fmt.Errorf("%d steps created %d revisions, expected %d", steps, created, expected)
	}
	if w.verify == nil {
		return nil
	}
	return w.verify(steps)
}
