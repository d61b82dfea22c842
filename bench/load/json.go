package main

import (
	"bytes"
	"encoding/base64"
	"fmt"
	"io"
	"net/http"
)

// jsonConnections is the number of connections of a JSON workload. Each has one call in flight.
const jsonConnections = 50

func jsonCalls(call func(jsonConnection, []byte, []byte) error, revisions int64) preparation {
	return func(c *cluster) (workload, error) {
		t, err := c.preload("/routes/", 1000, 256)
		var connections [jsonConnections]jsonConnection
		for i := range connections {
			connections[i] = newJSONConnection(c, c.urls[i%len(c.urls)])
		}
		return workload{workers: jsonConnections, revisions: revisions, step: func(worker, _ int) error {
			index := t.pick()
			return call(connections[worker], []byte(t.key(index)), []byte(t.value(index)))
		}}, err
	}
}

// A jsonConnection is a persistent HTTP/1.1 connection to the JSON gateway.
type jsonConnection struct {
	client *http.Client
	url    string
}

func newJSONConnection(c *cluster, url string) jsonConnection {
	// A custom TLS configuration disables HTTP/2.
	transport := &http.Transport{TLSClientConfig: c.tls, MaxConnsPerHost: 1}
	return jsonConnection{&http.Client{Transport: transport}, url}
}

var toBase64 = base64.StdEncoding.EncodeToString

func (j jsonConnection) put(key, value []byte) error {
	_, err := j.post("/v3/kv/put", fmt.Appendf(nil, `{"key":"%s","value":"%s"}`, toBase64(key), toBase64(value)))
	return err
}

// get returns an error unless the response contains the expected value.
func (j jsonConnection) get(key, expected []byte) error {
	body, err := j.post("/v3/kv/range", fmt.Appendf(nil, `{"key":"%s"}`, toBase64(key)))
	if err == nil && !bytes.Contains(body, []byte(toBase64(expected))) {
		err = fmt.Errorf("the get of %s did not return its value: %s", key, body)
	}
	return err
}

// post returns the response body, or an error unless the status is 200.
func (j jsonConnection) post(path string, body []byte) ([]byte, error) {
	response, err := j.client.Post(j.url+path, "application/json", bytes.NewReader(body))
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
