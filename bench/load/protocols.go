package main

import (
	"bytes"
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"io"
	"net/http"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"
)

// unaryConnections is the number of connections of a protocol workload. Each has one call in flight.
const unaryConnections = 50

// A kvConnection makes unary calls over one connection.
type kvConnection interface {
	put(key, value []byte) error
	// get returns an error unless the response contains the expected value.
	get(key, expected []byte) error
}

// A protocol opens a connection to the member at `url`.
type protocol func(c *cluster, url string) (kvConnection, error)

func unaryPuts(open protocol) preparation { return unaryCalls(open, kvConnection.put, 1) }
func unaryGets(open protocol) preparation { return unaryCalls(open, kvConnection.get, 0) }

func unaryCalls(open protocol, call func(kvConnection, []byte, []byte) error, revisions int64) preparation {
	return func(c *cluster) (workload, error) {
		t, err := c.preload("/routes/", 1000, 256)
		var connections [unaryConnections]kvConnection
		for i := 0; i < unaryConnections && err == nil; i++ {
			connections[i], err = open(c, c.urls[i%len(c.urls)])
		}
		return workload{workers: unaryConnections, revisions: revisions, step: func(worker, _ int) error {
			index := t.pick()
			return call(connections[worker], []byte(t.key(index)), []byte(t.value(index)))
		}}, err
	}
}

// A protoConnection calls a method of the KV service with protobuf messages.
type protoConnection func(path string, request, response proto.Message) error

func (invoke protoConnection) put(key, value []byte) error {
	return invoke(pb.KV_Put_FullMethodName, &pb.PutRequest{Key: key, Value: value}, &pb.PutResponse{})
}

func (invoke protoConnection) get(key, expected []byte) error {
	var response pb.RangeResponse
	err := invoke(pb.KV_Range_FullMethodName, &pb.RangeRequest{Key: key}, &response)
	if err == nil && (len(response.Kvs) != 1 || !bytes.Equal(response.Kvs[0].Value, expected)) {
		err = fmt.Errorf("the get of %s did not return its value", key)
	}
	return err
}

func grpcProtocol(c *cluster, url string) (kvConnection, error) {
	client, err := c.newClient(url)
	return protoConnection(func(path string, request, response proto.Message) error {
		return client.ActiveConnection().Invoke(c.ctx, path, request, response)
	}), err
}

func connectProtocol(c *cluster, url string) (kvConnection, error) {
	connection := newHTTP1Connection(c, url, "application/proto")
	return protoConnection(func(path string, request, response proto.Message) error {
		body, err := proto.Marshal(request)
		if err == nil {
			body, err = connection.post(path, body)
		}
		if err != nil {
			return err
		}
		return proto.Unmarshal(body, response)
	}), nil
}

// grpcWebProtocol sends one frame (a flag byte, a 32-bit length, the message) and expects one frame and the trailers.
func grpcWebProtocol(c *cluster, url string) (kvConnection, error) {
	const prefixBytes = 5
	connection := newHTTP1Connection(c, url, "application/grpc-web+proto")
	return protoConnection(func(path string, request, response proto.Message) error {
		prefix := binary.BigEndian.AppendUint32([]byte{0}, uint32(proto.Size(request)))
		body, err := proto.MarshalOptions{}.MarshalAppend(prefix, request)
		if err == nil {
			body, err = connection.post(path, body)
		}
		if err != nil {
			return err
		}
		if len(body) >= prefixBytes && body[0] == 0 {
			end := min(len(body), prefixBytes+int(binary.BigEndian.Uint32(body[1:])))
			if strings.Contains(strings.ReplaceAll(string(body[end:]), " ", ""), "grpc-status:0\r\n") {
				return proto.Unmarshal(body[prefixBytes:end], response)
			}
		}
		return fmt.Errorf("%s did not return a message and status 0: %q", path, body)
	}), nil
}

type jsonConnection struct{ http1Connection }

func jsonProtocol(c *cluster, url string) (kvConnection, error) {
	return jsonConnection{newHTTP1Connection(c, url, "application/json")}, nil
}

var toBase64 = base64.StdEncoding.EncodeToString

func (j jsonConnection) put(key, value []byte) error {
	_, err := j.post("/v3/kv/put", fmt.Appendf(nil, `{"key":"%s","value":"%s"}`, toBase64(key), toBase64(value)))
	return err
}

func (j jsonConnection) get(key, expected []byte) error {
	body, err := j.post("/v3/kv/range", fmt.Appendf(nil, `{"key":"%s"}`, toBase64(key)))
	if err == nil && !bytes.Contains(body, []byte(toBase64(expected))) {
		err = fmt.Errorf("the get of %s did not return its value: %s", key, body)
	}
	return err
}

// An http1Connection is a persistent HTTP/1.1 connection.
type http1Connection struct {
	client           *http.Client
	url, contentType string
}

func newHTTP1Connection(c *cluster, url, contentType string) http1Connection {
	// A custom TLS configuration disables HTTP/2.
	transport := &http.Transport{TLSClientConfig: c.tls, MaxConnsPerHost: 1}
	return http1Connection{&http.Client{Transport: transport}, url, contentType}
}

// post returns the response body, or an error unless the status is 200.
func (h http1Connection) post(path string, body []byte) ([]byte, error) {
	response, err := h.client.Post(h.url+path, h.contentType, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	body, err = io.ReadAll(response.Body)
	if err == nil && response.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s returned %s: %s", path, response.Status, body)
	}
	return body, err
}
