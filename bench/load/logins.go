package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
)

type loginsResult struct {
	Baseline percentiles `json:"alone"`
	During   percentiles `json:"during"`
	// Wrong counts wrong passwords that the server checked. Throttled counts attempts rejected with "too many requests".
	Wrong     int64 `json:"wrong"`
	Throttled int64 `json:"turnedAway"`
	// Latency of another user's sequential Authenticate calls with the correct password.
	Right percentiles `json:"right"`
}

// logins measures the latency of paced puts, first with no other load and then while many callers try wrong passwords.
func logins(args []string) (*loginsResult, error) {
	var data dataSet
	set := flag.NewFlagSet("logins", flag.ExitOnError)
	data.flags(set)
	endpoint := set.String("endpoint", "127.0.0.1:2379", "host:port")
	interval := set.Duration("every", 5*time.Millisecond, "interval between puts")
	baseline := set.Duration("alone", 3*time.Second, "duration of the baseline phase")
	during := set.Duration("during", 10*time.Second, "duration of the flood")
	callers := set.Int("logins", 1000, "number of concurrent callers that try wrong passwords")
	connections := set.Int("connections", 10, "number of connections shared by the callers")
	token := set.String("token", "", "auth token for the puts")
	victim := set.String("victim", "root", "user whose password is guessed")
	user := set.String("user", "", "user who authenticates with the correct password")
	password := set.String("password", "", "password of -user")
	set.Parse(args)
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Minute)
	defer cancel()
	puts, err := startPuts(metadata.AppendToOutgoingContext(ctx, "token", *token), *endpoint, &data, *interval)
	if err != nil {
		return nil, err
	}
	time.Sleep(time.Second) // establishes the connection
	puts.reset()
	time.Sleep(*baseline)
	result := &loginsResult{}
	if result.Baseline, err = puts.take(); err != nil {
		return nil, err
	}
	flood, stop := context.WithTimeout(ctx, *during)
	defer stop()
	var wait sync.WaitGroup
	var accepted atomic.Int64
	for n := range *connections {
		connection, err := dial(*endpoint)
		if err != nil {
			return nil, err
		}
		defer connection.Close()
		for caller := n; caller < *callers; caller += *connections {
			wait.Go(func() { guess(flood, connection, *victim, caller, result, &accepted) })
		}
	}
	result.Right = validLogins(flood, *endpoint, *user, *password)
	wait.Wait()
	if result.During, err = puts.take(); err != nil {
		return nil, err
	}
	if accepted.Load() > 0 {
		return nil, errors.New("server accepted a wrong password")
	}
	return result, nil
}

func guess(ctx context.Context, connection *grpc.ClientConn, victim string, caller int, result *loginsResult, accepted *atomic.Int64) {
	client := pb.NewAuthClient(connection)
	for attempt := 0; ctx.Err() == nil; attempt++ {
		request := &pb.AuthenticateRequest{Name: victim, Password: fmt.Sprintf("guess %d %d", caller, attempt)}
		_, err := client.Authenticate(ctx, request)
		switch {
		case err == nil:
			accepted.Add(1)
		case ctx.Err() != nil:
		case status.Convert(err).Message() == "etcdserver: too many requests":
			atomic.AddInt64(&result.Throttled, 1)
			time.Sleep(50 * time.Millisecond)
		default:
			atomic.AddInt64(&result.Wrong, 1)
		}
	}
}

func validLogins(ctx context.Context, endpoint, user, password string) percentiles {
	connection, err := dial(endpoint)
	if err != nil {
		return percentiles{}
	}
	defer connection.Close()
	client := pb.NewAuthClient(connection)
	var times []time.Duration
	for ctx.Err() == nil {
		started := time.Now()
		if _, err := client.Authenticate(ctx, &pb.AuthenticateRequest{Name: user, Password: password}); err == nil {
			times = append(times, time.Since(started))
		}
		time.Sleep(100 * time.Millisecond)
	}
	return percentilesOf(times)
}
