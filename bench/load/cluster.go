package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
)

// clientCount is the number of clientv3 clients that the workers share. Each balances its calls over all members.
const clientCount = 10

// A cluster is the target of an application workload.
type cluster struct {
	ctx                  context.Context
	abort                context.CancelCauseFunc
	urls, pids           []string
	keyScale, valueScale float64
	tls                  *tls.Config
	clients              [clientCount]*clientv3.Client
}

// connect waits until every member serves linearizable reads, then creates the shared clients.
func (c *cluster) connect(caFile string, certificates ...tls.Certificate) (err error) {
	if caFile != "" {
		bundle, err := os.ReadFile(caFile)
		if err != nil {
			return err
		}
		c.tls = &tls.Config{RootCAs: x509.NewCertPool(), Certificates: certificates}
		if !c.tls.RootCAs.AppendCertsFromPEM(bundle) {
			return fmt.Errorf("no certificates in %s", caFile)
		}
	}
	for _, url := range c.urls {
		if err := c.waitFor(url); err != nil {
			return fmt.Errorf("%s is not ready: %w", url, err)
		}
	}
	for i := 0; i < clientCount && err == nil; i++ {
		c.clients[i], err = c.newClient(c.urls...)
	}
	return err
}

func (c *cluster) waitFor(url string) error {
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(50 * time.Millisecond) {
		if _, err := c.usage(); err != nil {
			return fmt.Errorf("a member has exited: %w", err)
		}
		// A new client for each attempt avoids gRPC's reconnection backoff.
		client, err := c.newClient(url)
		if err != nil {
			return err
		}
		attempt, cancel := context.WithTimeout(c.ctx, 500*time.Millisecond)
		_, err = client.Get(attempt, "absent")
		cancel()
		client.Close()
		if err == nil || time.Now().After(deadline) {
			return err
		}
	}
}

func (c *cluster) newClient(urls ...string) (*clientv3.Client, error) {
	return clientv3.New(clientv3.Config{Endpoints: urls, TLS: c.tls.Clone(), Logger: zap.NewNop()})
}

func (c *cluster) client(worker int) *clientv3.Client { return c.clients[worker%clientCount] }

func (c *cluster) revision() (int64, error) {
	response, err := c.client(0).Get(c.ctx, "absent")
	if err != nil {
		return 0, err
	}
	return response.Header.Revision, nil
}

func (c *cluster) expectKeys(prefix string, expected int) error {
	response, err := c.client(0).Get(c.ctx, prefix, clientv3.WithPrefix(), clientv3.WithCountOnly())
	if err == nil && response.Count != int64(expected) {
		err = fmt.Errorf("%s has %d keys, expected %d", prefix, response.Count, expected)
	}
	return err
}

// compactPeriodically compacts the history every two seconds in the background. It retains the last two seconds,
// and all revisions after the one that `limit` returns.
func (c *cluster) compactPeriodically(limit func() int64) {
	go func() {
		var previous, compacted int64
		for ticks := time.Tick(2 * time.Second); ; <-ticks {
			current, err := c.revision()
			if revision := min(previous, limit()); err == nil && revision > compacted {
				_, err = c.client(0).Compact(c.ctx, revision)
				compacted = revision
			}
			if err != nil {
				c.abort(fmt.Errorf("compaction: %w", err))
				return
			}
			previous = current
		}
	}()
}

func noLimit() int64 { return math.MaxInt64 }

// A usage is a reading of the members' resource counters (Linux only).
type usage struct {
	at time.Time
	// cpu is the user and system time of all threads of all members.
	cpu        time.Duration
	peakRSSKiB int
}

var peakRSSLine = regexp.MustCompile(`VmHWM:\s+(\d+) kB`)

func (c *cluster) usage() (usage, error) {
	total := usage{at: time.Now()}
	for _, pid := range c.pids {
		stat, statErr := os.ReadFile("/proc/" + pid + "/stat")
		status, statusErr := os.ReadFile("/proc/" + pid + "/status")
		peak := peakRSSLine.FindSubmatch(status)
		if err := errors.Join(statErr, statusErr); err != nil || peak == nil {
			return total, errors.Join(fmt.Errorf("process %q is not running", pid), err)
		}
		// proc_pid_stat(5): utime and stime are fields 14 and 15, in ticks of 10 ms. Field 2 may contain spaces.
		fromState := strings.Fields(string(stat[strings.LastIndexByte(string(stat), ')')+1:]))
		user, _ := strconv.Atoi(fromState[14-3])
		system, _ := strconv.Atoi(fromState[15-3])
		kib, _ := strconv.Atoi(string(peak[1]))
		total.cpu += time.Duration(user+system) * 10 * time.Millisecond
		total.peakRSSKiB = max(total.peakRSSKiB, kib)
	}
	return total, nil
}

// A table is a set of numbered keys below a prefix. Its values are windows into one random text, so they differ
// between keys, need no allocation and can be verified. The text has four bits of entropy per byte.
type table struct {
	prefix           string
	keys, valueBytes int
	text             string
}

const distinctValues = 1 << 20

// table defines keys and values without storing them. It applies the value scale.
func (c *cluster) table(prefix string, keys, valueBytes int) table {
	valueBytes = max(1, int(float64(valueBytes)*c.valueScale))
	text := make([]byte, distinctValues+valueBytes)
	for i := range text {
		text[i] = 'a' + byte(rand.N(16))
	}
	return table{prefix, keys, valueBytes, string(text)}
}

func (t table) key(index int) string { return fmt.Sprintf("%s%09d", t.prefix, index) }
func (t table) pick() int            { return rand.N(t.keys) }

func (t table) value(index int) string {
	offset := index * 7919 % distinctValues
	return t.text[offset : offset+t.valueBytes]
}

// preload stores a table, in transactions of up to 100 keys and 1 MiB. It applies the key scale, down to 1,000 keys.
func (c *cluster) preload(prefix string, keys, valueBytes int) (table, error) {
	t := c.table(prefix, max(min(keys, 1000), int(float64(keys)*c.keyScale)), valueBytes)
	const loaders = 4
	batch := min(100, max(1, (1<<20)/t.valueBytes))
	var group sync.WaitGroup
	for loader := range loaders {
		group.Go(func() {
			for first := loader * batch; first < t.keys; first += loaders * batch {
				var puts []clientv3.Op
				for index := first; index < min(first+batch, t.keys); index++ {
					puts = append(puts, clientv3.OpPut(t.key(index), t.value(index)))
				}
				if _, err := c.client(loader).Txn(c.ctx).Then(puts...).Commit(); err != nil {
					c.abort(fmt.Errorf("preloading %s: %w", prefix, err))
					return
				}
			}
		})
	}
	group.Wait()
	return t, context.Cause(c.ctx)
}
