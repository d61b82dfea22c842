package greeting

import (
	"os"
	"strings"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"
)

func TestGreeting(t *testing.T) {
	etcd, err := clientv3.New(clientv3.Config{Endpoints: strings.Split(os.Getenv("ETCD_ENDPOINTS"), ",")})
	if err != nil {
		t.Fatal(err)
	}
	defer etcd.Close()
	if _, err := etcd.Put(t.Context(), "greeting", "hello"); err != nil {
		t.Fatal(err)
	}
	found, err := etcd.Get(t.Context(), "greeting")
	if err != nil || string(found.Kvs[0].Value) != "hello" {
		t.Fatal(found, err)
	}
}
