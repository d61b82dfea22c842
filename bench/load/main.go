// Command load generates benchmark load against an etcd server and prints its measurements as one line of JSON.
//
//	load application -workload pods -urls URL -pids PID      an application workload through clientv3 or HTTP
//	load fill    -endpoint 127.0.0.1:2379 -keys 1000000      puts distinct keys, then verifies them
//	load database -file snapshot.db -keys 20000000           writes the same keys to an etcd database file, for a restore
//	load creates -endpoint 127.0.0.1:2379                    Kubernetes-style creates
//	load kubernetes -endpoint 127.0.0.1:2379                 gets, lists, updates and watches of the created keys
//	load serial  -endpoint 127.0.0.1:2379                    latency of updates and gets, one at a time
//	load steady  -endpoint 127.0.0.1:2379                    puts and gets, with watches and compaction
//	load storm   -clients 2000 -urls URL -pids PID           clients that connect in a burst, with mutual TLS
package main

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"math"
	"os"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
)

func main() {
	if len(os.Args) < 2 {
		fail("usage: load application|fill|database|creates|kubernetes|serial|steady|storm [flags]")
	}
	var result any
	var err error
	switch os.Args[1] {
	case "application":
		result, err = application(os.Args[2:])
	case "fill":
		result, err = fill(os.Args[2:])
	case "database":
		result, err = database(os.Args[2:])
	case "creates":
		result, err = creates(os.Args[2:])
	case "kubernetes":
		result, err = kubernetes(os.Args[2:])
	case "serial":
		result, err = serial(os.Args[2:])
	case "steady":
		result, err = steady(os.Args[2:])
	case "storm":
		result, err = storm(os.Args[2:])
	default:
		fail("unknown command " + os.Args[1])
	}
	if err != nil {
		fail(err.Error())
	}
	if err := json.NewEncoder(os.Stdout).Encode(result); err != nil {
		fail(err.Error())
	}
}

func fail(text string) {
	fmt.Fprintln(os.Stderr, text)
	os.Exit(1)
}

// dataSet defines the keys and values. Values are pseudo-random, so that they are incompressible, and are
// derived from the index, so that they can be verified.
type dataSet struct {
	keys, keyBytes, valueBytes int
	sequential                 bool
}

func (d *dataSet) flags(set *flag.FlagSet) {
	set.IntVar(&d.keys, "keys", 1_000_000, "number of keys")
	set.IntVar(&d.keyBytes, "key-bytes", 30, "key size in bytes")
	set.IntVar(&d.valueBytes, "value-bytes", 256, "value size in bytes")
	set.BoolVar(&d.sequential, "sequential", false, "put keys in order instead of shuffled")
}

func (d *dataSet) key(index int) []byte {
	return fmt.Appendf(nil, "bench/%0*d", d.keyBytes-len("bench/"), index)
}

// at returns the index of the n-th key to put. The mapping is a permutation.
func (d *dataSet) at(n int) int {
	if d.sequential {
		return n
	}
	const prime = 2_147_483_647 // coprime with every smaller key count
	return int(uint64(n) * prime % uint64(d.keys))
}

// any hashes n to a key index, which models the random access pattern of many clients.
func (d *dataSet) any(n int) int {
	mixed := uint64(n+1) * 0x9e3779b97f4a7c15
	mixed = (mixed ^ mixed>>32) * 0xd6e8feb86659fd93
	return int((mixed ^ mixed>>32) % uint64(d.keys))
}

func (d *dataSet) value(index int) []byte {
	value := make([]byte, d.valueBytes)
	state := uint64(index)*0x9e3779b97f4a7c15 + 1
	for i := range value {
		state ^= state << 13
		state ^= state >> 7
		state ^= state << 17
		value[i] = byte(state)
	}
	return value
}

// all returns a request for all keys of the data set.
func (d *dataSet) all() *pb.RangeRequest {
	return &pb.RangeRequest{Key: []byte("bench/"), RangeEnd: []byte("bench0")}
}

func dial(endpoint string, options ...grpc.DialOption) (*grpc.ClientConn, error) {
	options = append(options,
		grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(math.MaxInt32)),
		// Large windows keep HTTP/2 flow control from limiting the measurement.
		grpc.WithInitialWindowSize(16<<20), grpc.WithInitialConnWindowSize(16<<20))
	return grpc.NewClient("passthrough:///"+endpoint, options...)
}

// dialAll opens `connections` connections and returns a client for each, plus a function that closes them all.
func dialAll(endpoint string, connections int) (clients []pb.KVClient, closeAll func(), err error) {
	var open []*grpc.ClientConn
	closeAll = func() {
		for _, connection := range open {
			connection.Close()
		}
	}
	for range connections {
		connection, err := dial(endpoint)
		if err != nil {
			closeAll()
			return nil, nil, err
		}
		open = append(open, connection)
		clients = append(clients, pb.NewKVClient(connection))
	}
	return clients, closeAll, nil
}

func count(ctx context.Context, kv pb.KVClient, d *dataSet) (int64, error) {
	request := d.all()
	request.CountOnly = true
	response, err := kv.Range(ctx, request)
	if err != nil {
		return 0, err
	}
	return response.Count, nil
}

type percentiles struct {
	Count int     `json:"count"`
	P50   float64 `json:"p50Ms"`
	P99   float64 `json:"p99Ms"`
	P999  float64 `json:"p999Ms"`
	Max   float64 `json:"maxMs"`
}

func percentilesOf(times []time.Duration) percentiles {
	if len(times) == 0 {
		return percentiles{}
	}
	slices.Sort(times)
	at := func(p float64) float64 {
		index := min(int(math.Ceil(p*float64(len(times))))-1, len(times)-1)
		return float64(times[max(index, 0)].Microseconds()) / 1000
	}
	return percentiles{len(times), at(0.50), at(0.99), at(0.999), at(1)}
}
