package main

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"
)

const (
	stormKey     = "storm"
	stormTimeout = 2 * time.Minute
	// The lease of the new clients outlasts the storm. That of the established client does not outlast a long stall.
	newTTLSeconds         = 600
	establishedTTLSeconds = 3
	establishedPause      = 20 * time.Millisecond
)

type stormResult struct {
	establishedResult
	ServedMs   int64   `json:"servedMs"`
	CPUMs      int64   `json:"cpuMs"`
	PeakRSSMiB float64 `json:"peakRssMiB"`
	Elections  uint64  `json:"elections"`
}

type establishedResult struct {
	SlowestPutMs float64 `json:"slowestPutMs"`
	FailedPuts   int     `json:"failedPuts"`
	LostLeases   int     `json:"lostLeases"`
}

// storm connects many clients to the leader within a short time, beside one that is already connected.
func storm(args []string) (any, error) {
	set := flag.NewFlagSet("storm", flag.ExitOnError)
	clients := set.Int("clients", 2000, "number of clients that connect")
	spread := set.Duration("spread", 0, "period over which the clients arrive, evenly")
	urls := set.String("urls", "", "client URLs of the members")
	pids := set.String("pids", "", "process IDs of the members, in the same order")
	caFile := set.String("ca-file", "", "CA of the members' certificates")
	certFile := set.String("cert-file", "", "certificate of the clients")
	keyFile := set.String("key-file", "", "key of that certificate")
	establishedAt := set.String("established-at", "", "internal: run only the established client, at this URL")
	set.Parse(args)

	certificate, err := tls.LoadX509KeyPair(*certFile, *keyFile)
	if err != nil {
		return nil, err
	}

	limited, cancel := context.WithTimeout(context.Background(), stormTimeout)
	defer cancel()
	ctx, abort := context.WithCancelCause(limited)
	defer abort(nil)

	c := &cluster{ctx: ctx, abort: abort, urls: strings.Split(*urls, ","), pids: strings.Split(*pids, ",")}
	if err := c.connect(*caFile, certificate); err != nil {
		return nil, err
	}
	if *establishedAt != "" {
		return runEstablished(c, *establishedAt)
	}
	return measureStorm(c, *clients, *spread)
}

func measureStorm(c *cluster, clients int, spread time.Duration) (result stormResult, err error) {
	url, term, err := c.findMember(isLeader)
	if err != nil {
		return result, err
	}
	leader := cluster{pids: []string{c.pids[slices.Index(c.urls, url)]}}

	connectAll, err := prepareStorm(c, url, clients, spread)
	if err != nil {
		return result, err
	}
	stopEstablished, err := startEstablished(c, url)
	if err != nil {
		return result, err
	}

	before, beforeErr := leader.usage()
	connectAll()
	after, afterErr := leader.usage()
	established, establishedErr := stopEstablished()

	last, putErr := c.client(0).Put(c.ctx, "last", "")
	if err := errors.Join(context.Cause(c.ctx), beforeErr, afterErr, establishedErr, putErr); err != nil {
		return result, err
	}
	return stormResult{
		establishedResult: established,
		ServedMs:          after.at.Sub(before.at).Milliseconds(),
		CPUMs:             (after.cpu - before.cpu).Milliseconds(),
		PeakRSSMiB:        float64(after.peakRSSKiB) / 1024,
		Elections:         last.Header.RaftTerm - term,
	}, nil
}

// prepareStorm waits until each client has computed its TLS hello. The function that it returns lets them connect,
// one after the other during spread, and waits until all are served.
// A client that fails aborts the cluster's context.
func prepareStorm(c *cluster, url string, clients int, spread time.Duration) (func(), error) {
	put, putErr := c.client(0).Put(c.ctx, stormKey, "value")
	lease, grantErr := c.client(0).Grant(c.ctx, newTTLSeconds)
	if err := errors.Join(putErr, grantErr); err != nil {
		return nil, err
	}

	var prepared, served sync.WaitGroup
	gate := make(chan struct{})
	prepared.Add(clients)
	for index := range clients {
		arrival := spread * time.Duration(index) / time.Duration(clients)
		awaitArrival := sync.OnceFunc(func() {
			<-gate
			time.Sleep(arrival)
		})
		onPrepared := sync.OnceFunc(prepared.Done)
		dialer := grpc.WithContextDialer(func(_ context.Context, address string) (net.Conn, error) {
			return newLateConn(func() (net.Conn, error) {
				onPrepared()
				awaitArrival()
				return net.Dial("tcp", address)
			}), nil
		})
		config := clientv3.Config{
			Endpoints: []string{url}, TLS: c.tls.Clone(), Logger: zap.NewNop(), DialOptions: []grpc.DialOption{dialer},
		}

		served.Go(func() {
			defer onPrepared()
			// The connection stays open until the process exits.
			client, err := clientv3.New(config)
			if err == nil {
				err = untilServed(c.ctx, func() error { return resumeSession(c.ctx, client, lease.ID, put.Header.Revision) })
			}
			if err != nil {
				c.abort(fmt.Errorf("a new client: %w", err))
			}
		})
	}
	prepared.Wait()

	return func() {
		close(gate)
		served.Wait()
	}, nil
}

// untilServed repeats calls that fail, as they do during an election. It returns the last error once ctx has ended.
func untilServed(ctx context.Context, calls func() error) error {
	for {
		if err := calls(); err == nil || ctx.Err() != nil {
			return err
		}
		time.Sleep(time.Second)
	}
}

// resumeSession does what an application does after a failover.
func resumeSession(ctx context.Context, client *clientv3.Client, lease clientv3.LeaseID, revision int64) error {
	if _, err := client.KeepAliveOnce(ctx, lease); err != nil {
		return err
	}

	watched := <-client.Watch(ctx, stormKey, clientv3.WithRev(revision))
	if len(watched.Events) != 1 {
		return errors.Join(errors.New("the watch returned no event"), watched.Err())
	}

	read, err := client.Get(ctx, stormKey)
	if err == nil && len(read.Kvs) != 1 {
		err = errors.New("the key is missing")
	}
	return err
}

// startEstablished runs the established client until the returned function is called. That client has its own
// process, because its latency would otherwise include the wait behind thousands of goroutines.
func startEstablished(c *cluster, url string) (func() (establishedResult, error), error) {
	args := slices.Concat(os.Args[1:], []string{"-established-at", url})
	child := exec.CommandContext(c.ctx, os.Args[0], args...)
	child.Stderr = os.Stderr
	input, inputErr := child.StdinPipe()
	output, outputErr := child.StdoutPipe()
	if err := errors.Join(inputErr, outputErr); err != nil {
		return nil, err
	}
	if err := child.Start(); err != nil {
		return nil, err
	}
	if _, err := output.Read(make([]byte, 1)); err != nil {
		return nil, fmt.Errorf("the established client did not start: %w", err)
	}

	return func() (result establishedResult, err error) {
		input.Close()
		err = json.NewDecoder(output).Decode(&result)
		return result, errors.Join(err, child.Wait())
	}, nil
}

// runEstablished makes puts and keeps a lease alive until standard input closes. It prints an empty line when it starts.
func runEstablished(c *cluster, url string) (result establishedResult, err error) {
	client, err := c.newClient(url)
	if err != nil {
		return result, err
	}
	lease, err := client.Grant(c.ctx, establishedTTLSeconds)
	if err != nil {
		return result, err
	}
	renewals, err := client.KeepAlive(c.ctx, lease.ID)
	if err != nil {
		return result, err
	}

	running, stop := context.WithCancel(c.ctx)
	go func() {
		io.Copy(io.Discard, os.Stdin)
		stop()
	}()
	fmt.Println()

	for running.Err() == nil {
		start := time.Now()
		if _, err := client.Put(c.ctx, "established", ""); err != nil {
			result.FailedPuts++
		}
		result.SlowestPutMs = max(result.SlowestPutMs, time.Since(start).Seconds()*1000)
		time.Sleep(establishedPause)
	}

	// Only a renewal after the storm shows that the lease has survived.
	for len(renewals) > 0 {
		<-renewals
	}
	if renewal := <-renewals; renewal == nil {
		result.LostLeases++
	}
	return result, nil
}

// A lateConn dials at its first use, which follows the computation of the TLS hello. It ignores deadlines.
type lateConn struct {
	dial func() (net.Conn, error)
}

func newLateConn(dial func() (net.Conn, error)) *lateConn { return &lateConn{sync.OnceValues(dial)} }

func (c *lateConn) Read(bytes []byte) (int, error) {
	conn, err := c.dial()
	if err != nil {
		return 0, err
	}
	return conn.Read(bytes)
}

func (c *lateConn) Write(bytes []byte) (int, error) {
	conn, err := c.dial()
	if err != nil {
		return 0, err
	}
	return conn.Write(bytes)
}

func (c *lateConn) Close() error {
	conn, err := c.dial()
	if err != nil {
		return err
	}
	return conn.Close()
}

func (*lateConn) LocalAddr() net.Addr              { return &net.TCPAddr{} }
func (*lateConn) RemoteAddr() net.Addr             { return &net.TCPAddr{} }
func (*lateConn) SetDeadline(time.Time) error      { return nil }
func (*lateConn) SetReadDeadline(time.Time) error  { return nil }
func (*lateConn) SetWriteDeadline(time.Time) error { return nil }
