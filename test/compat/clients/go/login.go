package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"sync/atomic"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// reuseToken authenticates once and then uses a client that has only the token. Until a line arrives on standard input,
// it writes, watches its writes and keeps a lease alive; then it prints the result. After a second line, the token must
// be invalid.
func reuseToken(endpoints []string, user, password string) error {
	config := clientv3.Config{Endpoints: endpoints, DialTimeout: 5 * time.Second, Logger: zap.NewNop()}
	open, err := clientv3.New(config)
	if err != nil {
		return err
	}
	defer open.Close()
	ctx, cancel := context.WithTimeout(context.Background(), 3*time.Minute)
	defer cancel()
	login, err := open.Authenticate(ctx, user, password)
	if err != nil {
		return err
	}
	config.Token = login.Token
	client, err := clientv3.New(config)
	if err != nil {
		return err
	}
	defer client.Close()

	lease, err := client.Grant(ctx, 10)
	if err != nil {
		return fmt.Errorf("grant: %w", err)
	}
	renewals, err := client.KeepAlive(ctx, lease.ID)
	if err != nil {
		return fmt.Errorf("keep alive: %w", err)
	}
	var renewed atomic.Int64
	leaseEnded := make(chan struct{})
	go func() {
		defer close(leaseEnded)
		for range renewals {
			renewed.Add(1)
		}
	}()
	if _, err := client.Put(ctx, "login/lease", "", clientv3.WithLease(lease.ID)); err != nil {
		return fmt.Errorf("put with a lease: %w", err)
	}
	watch := client.Watch(ctx, "login/value")
	seen := make(chan string, 100_000)
	watchEnded := make(chan error, 1)
	go func() {
		for response := range watch {
			if response.Err() != nil {
				watchEnded <- response.Err()
				return
			}
			for _, event := range response.Events {
				seen <- string(event.Kv.Value)
			}
		}
		watchEnded <- errors.New("closed")
	}()

	lines := make(chan struct{})
	go func() {
		for input := bufio.NewScanner(os.Stdin); input.Scan(); {
			lines <- struct{}{}
		}
	}()
	fmt.Println("READY")
	written := 0
writing:
	for {
		select {
		case <-lines:
			break writing
		case err := <-watchEnded:
			return fmt.Errorf("the watch closed: %w", err)
		case <-leaseEnded:
			return errors.New("the keep-alive channel closed")
		case <-time.After(10 * time.Millisecond):
		}
		value := fmt.Sprint(written + 1)
		for {
			try, done := context.WithTimeout(ctx, 2*time.Second)
			_, err := client.Put(try, "login/value", value)
			done()
			if err == nil {
				break
			}
			// Errors from a stopping member are unrelated to authentication, so retry.
			if !isUnavailable(err) {
				return fmt.Errorf("put: %w", err)
			}
		}
		written++
	}
	for next := 1; next <= written; {
		select {
		case value := <-seen:
			if value == fmt.Sprint(next) {
				next++
			} else if value != fmt.Sprint(next-1) { // a duplicate is a retry after a lost response
				return fmt.Errorf("the watch returned %s, want %d", value, next)
			}
		case err := <-watchEnded:
			return fmt.Errorf("the watch closed: %w", err)
		case <-time.After(10 * time.Second):
			return fmt.Errorf("the watch returned no event for value %d", next)
		}
	}
	left, err := client.TimeToLive(ctx, lease.ID, clientv3.WithAttachedKeys())
	if err != nil || left.TTL <= 0 || len(left.Keys) != 1 {
		return fmt.Errorf("unexpected lease state %v: %w", left, err)
	}
	fmt.Printf("KEPT %d writes, %d renewals\n", written, renewed.Load())

	<-lines
	for _, endpoint := range endpoints {
		config.Endpoints = []string{endpoint}
		one, err := clientv3.New(config)
		if err != nil {
			return err
		}
		defer one.Close()
		if _, err := one.Put(ctx, "login/value", "late"); !errors.Is(err, rpctypes.ErrInvalidAuthToken) {
			return fmt.Errorf("%s: put with an invalidated token returned %v, want ErrInvalidAuthToken", endpoint, err)
		}
	}
	fmt.Println("ENDED")
	return nil
}

func isUnavailable(err error) bool {
	if errors.Is(err, context.DeadlineExceeded) {
		return true
	}
	code := status.Code(err)
	var known rpctypes.EtcdError
	if errors.As(err, &known) {
		code = known.Code()
	}
	return code == codes.Unavailable || code == codes.DeadlineExceeded
}

func login(args []string) {
	if err := reuseToken(strings.Split(args[0], ","), args[1], args[2]); err != nil {
		fmt.Println("FAIL", err)
		os.Exit(1)
	}
}
