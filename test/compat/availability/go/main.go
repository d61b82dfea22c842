// This command runs the workload of ../workload.ts with clientv3's default settings.
package main

import (
	"bufio"
	"context"
	"encoding/json"
	"log"
	"os"
	"strconv"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	"go.uber.org/zap"
)

var settings struct {
	Endpoints             []string
	IntervalMs, TimeoutMs time.Duration
	TTLSeconds            int
	HasWaiters            bool
}

// waiterTTLSeconds outlasts a trial, so that no wait ends because a lease has expired.
const waiterTTLSeconds = 300

type fields = map[string]any

var (
	origin = time.Now()
	output = log.New(os.Stdout, "", 0)
)

func must(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

// nowMs returns the Unix time, but never jumps.
func nowMs() float64 {
	return float64(origin.UnixMicro()+time.Since(origin).Microseconds()) / 1000
}

type worker struct {
	client *clientv3.Client
	key    string
}

func (w worker) report(kind string, observation fields) {
	observation["kind"] = kind
	observation["key"] = w.key
	observation["endMs"] = nowMs()
	line, err := json.Marshal(observation)
	must(err)
	output.Print(string(line))
}

func (w worker) call(kind string, send func(context.Context, fields) error) {
	ctx, cancel := context.WithTimeout(context.Background(), settings.TimeoutMs*time.Millisecond)
	defer cancel()

	observation := fields{"startMs": nowMs()}
	if err := send(ctx, observation); err != nil {
		observation["error"] = err.Error()
	}
	w.report(kind, observation)
}

func (w worker) put(value string) {
	w.call("put", func(ctx context.Context, observation fields) error {
		observation["value"] = value
		_, err := w.client.Put(ctx, w.key, value)
		return err
	})
}

func (w worker) get() {
	w.call("get", func(ctx context.Context, observation fields) error {
		response, err := w.client.Get(ctx, w.key)
		if err != nil {
			return err
		}
		for _, kv := range response.Kvs {
			observation["seen"] = fields{"value": string(kv.Value), "version": kv.Version}
		}
		return nil
	})
}

func (w worker) lock() {
	w.call("lock", func(ctx context.Context, _ fields) error {
		// A session that grants its own lease cannot limit the time of only that call.
		lease, err := w.client.Grant(ctx, int64(settings.TTLSeconds))
		if err != nil {
			return err
		}
		session, err := concurrency.NewSession(w.client, concurrency.WithLease(lease.ID))
		if err != nil {
			return err
		}
		go func() {
			<-session.Done()
			w.report("lost", fields{})
		}()
		return concurrency.NewMutex(session, w.key+"/lock").Lock(ctx)
	})
}

func (w worker) watch() {
	for response := range w.client.Watch(context.Background(), w.key, clientv3.WithRev(1)) {
		for _, event := range response.Events {
			w.report("event", fields{"revision": event.Kv.ModRevision})
		}
	}
}

// startWaiters waits for a lock and in an election, whose holder leaves when stop is done.
func (w worker) startWaiters(stop context.Context, calls *sync.WaitGroup) {
	holder, err := concurrency.NewSession(w.client, concurrency.WithTTL(waiterTTLSeconds))
	must(err)
	waiter, err := concurrency.NewSession(w.client, concurrency.WithTTL(waiterTTLSeconds))
	must(err)

	ctx, cancel := context.WithCancel(context.Background())
	mutex, election := w.key+"/mutex", w.key+"/election"
	must(concurrency.NewMutex(holder, mutex).Lock(ctx))
	must(concurrency.NewElection(holder, election).Campaign(ctx, "holder"))

	reportFailure := func(call string, err error) {
		if err != nil {
			w.report("failed wait", fields{"error": call + ": " + err.Error()})
		}
	}
	calls.Go(func() { reportFailure("Lock", concurrency.NewMutex(waiter, mutex).Lock(ctx)) })
	calls.Go(func() { reportFailure("Campaign", concurrency.NewElection(waiter, election).Campaign(ctx, "waiter")) })

	context.AfterFunc(stop, func() {
		reportFailure("Close", holder.Close())
		time.AfterFunc(settings.TimeoutMs*time.Millisecond, cancel)
	})
}

func (w worker) run(ctx context.Context) {
	var calls sync.WaitGroup
	if settings.HasWaiters {
		w.startWaiters(ctx, &calls)
	}
	go w.watch()
	calls.Go(w.lock)

	for count := 0; ctx.Err() == nil; count++ {
		if count%4 < 2 {
			calls.Go(func() { w.put(strconv.Itoa(count)) })
		} else {
			calls.Go(w.get)
		}
		time.Sleep(settings.IntervalMs * time.Millisecond)
	}

	calls.Wait()
	w.report("done", fields{})
}

func main() {
	must(json.Unmarshal([]byte(os.Args[1]), &settings))

	ctx, stopCalls := context.WithCancel(context.Background())
	defer stopCalls()
	for input := bufio.NewScanner(os.Stdin); input.Scan(); {
		if input.Text() == "stop" {
			stopCalls()
			continue
		}
		client, err := clientv3.New(clientv3.Config{Endpoints: settings.Endpoints, Logger: zap.NewNop()})
		must(err)
		go worker{client, input.Text()}.run(ctx)
	}
}
