package main

import (
	"context"
	"flag"
	"fmt"
	"io"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/proto"
)

type latencyResult struct {
	Baseline percentiles `json:"alone"`
	During   percentiles `json:"during"`
	RangeMs  []float64   `json:"rangeMs"`
	Bytes    int         `json:"rangeBytes"`
}

// latency measures put latency on one connection, first with no other load and then while another connection repeatedly reads
// all keys (or takes a backup). Puts start at a fixed interval without waiting for earlier responses, and latency is measured from
// the scheduled start. A one-second stall therefore shows up in every put scheduled during that second.
func latency(args []string) (*latencyResult, error) {
	var data dataSet
	set := flag.NewFlagSet("latency", flag.ExitOnError)
	data.flags(set)
	endpoint := set.String("endpoint", "127.0.0.1:2379", "host:port")
	interval := set.Duration("every", 5*time.Millisecond, "interval between puts")
	baseline := set.Duration("alone", 3*time.Second, "duration of the baseline phase")
	rounds := set.Int("ranges", 3, "number of reads of all keys")
	stream := set.Bool("stream", false, "read with RangeStream")
	backup := set.Bool("backup", false, "take a backup instead of each range")
	tidy := set.Bool("tidy", false, "compact all history and then defragment, instead of each range")
	set.Parse(args)
	ctx, cancel := context.WithTimeout(context.Background(), time.Hour)
	defer cancel()

	puts, err := startPuts(ctx, *endpoint, &data, *interval)
	if err != nil {
		return nil, err
	}
	connection, err := dial(*endpoint)
	if err != nil {
		return nil, err
	}
	defer connection.Close()
	if _, err := count(ctx, pb.NewKVClient(connection), &data); err != nil { // establishes the connection
		return nil, err
	}
	time.Sleep(*baseline)
	result := &latencyResult{}
	result.Baseline, err = puts.take()
	if err != nil {
		return nil, err
	}
	read := readUnary
	if *stream {
		read = readStream
	}
	if *backup {
		read = readBackup
	}
	if *tidy {
		read = compactAndDefragment
	}
	var during []time.Duration
	for range *rounds {
		puts.reset()
		started := time.Now()
		size, err := read(ctx, connection, data.all())
		if err != nil {
			return nil, fmt.Errorf("range: %w", err)
		}
		result.RangeMs = append(result.RangeMs, float64(time.Since(started).Microseconds())/1000)
		times, err := puts.times()
		if err != nil {
			return nil, err
		}
		during = append(during, times...)
		if sizeMin := data.keys * (data.keyBytes + data.valueBytes); size < sizeMin && !*tidy {
			return nil, fmt.Errorf("range returned %d bytes, expected at sizeMin %d", size, sizeMin)
		}
		result.Bytes = size
		time.Sleep(500 * time.Millisecond)
	}
	result.During = percentilesOf(during)
	return result, nil
}

// pacedPuts starts puts at a fixed rate and records their latencies.
type pacedPuts struct {
	mutex   sync.Mutex
	done    []time.Duration
	waiting map[time.Time]struct{}
	err     error
}

func startPuts(ctx context.Context, endpoint string, data *dataSet, interval time.Duration) (*pacedPuts, error) {
	connection, err := dial(endpoint)
	if err != nil {
		return nil, err
	}
	p := &pacedPuts{waiting: map[time.Time]struct{}{}}
	kv := pb.NewKVClient(connection)
	go func() {
		defer connection.Close()
		for at := time.Now().Add(interval); ctx.Err() == nil; at = at.Add(interval) {
			time.Sleep(time.Until(at))
			p.mutex.Lock()
			p.waiting[at] = struct{}{}
			p.mutex.Unlock()
			go func() {
				_, err := kv.Put(ctx, &pb.PutRequest{Key: []byte("paced"), Value: data.value(0)})
				p.mutex.Lock()
				defer p.mutex.Unlock()
				if _, pending := p.waiting[at]; pending {
					delete(p.waiting, at)
					p.done = append(p.done, time.Since(at))
				}
				if err != nil && p.err == nil {
					p.err = err
				}
			}()
		}
	}()
	return p, nil
}

// reset discards the latencies recorded so far.
func (p *pacedPuts) reset() {
	p.mutex.Lock()
	defer p.mutex.Unlock()
	p.done = nil
}

// times returns the latencies of the puts completed since the last reset, plus the elapsed time of those still in flight.
func (p *pacedPuts) times() ([]time.Duration, error) {
	p.mutex.Lock()
	defer p.mutex.Unlock()
	times := p.done
	p.done = nil
	for at := range p.waiting {
		times = append(times, time.Since(at))
		delete(p.waiting, at)
	}
	return times, p.err
}

func (p *pacedPuts) take() (percentiles, error) {
	times, err := p.times()
	return percentilesOf(times), err
}

// sizeCodec counts the bytes of responses instead of decoding them. Decoding hundreds of megabytes would take
// CPU time away from the server under test.
type sizeCodec struct{}

func (sizeCodec) Name() string { return "proto" }

func (sizeCodec) Marshal(v any) (mem.BufferSlice, error) {
	data, err := proto.Marshal(v.(proto.Message))
	return mem.BufferSlice{mem.SliceBuffer(data)}, err
}

func (sizeCodec) Unmarshal(data mem.BufferSlice, v any) error {
	*(v.(*int)) = data.Len()
	return nil
}

func readUnary(ctx context.Context, c *grpc.ClientConn, request *pb.RangeRequest) (int, error) {
	var size int
	err := c.Invoke(ctx, "/etcdserverpb.KV/Range", request, &size, grpc.ForceCodecV2(sizeCodec{}))
	return size, err
}

func readStream(ctx context.Context, c *grpc.ClientConn, request *pb.RangeRequest) (int, error) {
	return readAll(ctx, c, "/etcdserverpb.KV/RangeStream", request)
}

func readBackup(ctx context.Context, c *grpc.ClientConn, _ *pb.RangeRequest) (int, error) {
	return readAll(ctx, c, "/etcdserverpb.Maintenance/Snapshot", &pb.SnapshotRequest{})
}

func compactAndDefragment(ctx context.Context, c *grpc.ClientConn, _ *pb.RangeRequest) (int, error) {
	kv := pb.NewKVClient(c)
	now, err := kv.Range(ctx, &pb.RangeRequest{Key: []byte("paced")})
	if err != nil {
		return 0, err
	}
	if _, err := kv.Compact(ctx, &pb.CompactionRequest{Revision: now.Header.Revision, Physical: true}); err != nil {
		return 0, err
	}
	_, err = pb.NewMaintenanceClient(c).Defragment(ctx, &pb.DefragmentRequest{})
	return 0, err
}

// readAll returns the total size in bytes of the responses to a server-streaming call.
func readAll(ctx context.Context, c *grpc.ClientConn, method string, request proto.Message) (int, error) {
	description := &grpc.StreamDesc{ServerStreams: true}
	stream, err := c.NewStream(ctx, description, method, grpc.ForceCodecV2(sizeCodec{}))
	if err != nil {
		return 0, err
	}
	if err := stream.SendMsg(request); err != nil {
		return 0, err
	}
	if err := stream.CloseSend(); err != nil {
		return 0, err
	}
	total := 0
	for {
		var size int
		switch err := stream.RecvMsg(&size); err {
		case nil:
			total += size
		case io.EOF:
			return total, nil
		default:
			return 0, err
		}
	}
}
