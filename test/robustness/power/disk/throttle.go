package main

import (
	"sync"
	"time"
)

// Shorter sleeps are too imprecise, so their time is added to a later one.
const sleepMin = 2 * time.Millisecond

// Limits the total rate of its callers, which pass one at a time.
type throttle struct {
	// Zero means no limit.
	bytesPerSecond int64
	lock           sync.Mutex
	// The time that earlier callers have yet to sleep. Negative if the last sleep was too long.
	owed time.Duration
}

func (t *throttle) wait(bytes int) {
	if t.bytesPerSecond == 0 {
		return
	}
	t.lock.Lock()
	defer t.lock.Unlock()

	t.owed += time.Duration(bytes) * time.Second / time.Duration(t.bytesPerSecond)
	if t.owed < sleepMin {
		return
	}
	start := time.Now()
	time.Sleep(t.owed)
	t.owed = max(t.owed-time.Since(start), -sleepMin)
}
