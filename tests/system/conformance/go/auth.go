package main

import (
	"crypto/tls"
	"crypto/x509"
	"os"
	"strings"
	"time"

	"go.etcd.io/etcd/clientv3"
	"go.etcd.io/etcd/etcdserver/api/v3rpc/rpctypes"
)

// The directory of the certificates. It is set only if the cluster has TLS and auth.
var certificates = os.Getenv("TEST_CERTIFICATES")

var authCases = []testCase{
	{"keys, watches and leases work with TLS and auth", workWithTLSAndAuth},
}

func logIn(urls []string) *clientv3.Client {
	pair, err := tls.LoadX509KeyPair(certificates+"/client.pem", certificates+"/client.key")
	check(err)
	ca, err := os.ReadFile(certificates + "/ca.pem")
	check(err)
	roots := x509.NewCertPool()
	want(roots.AppendCertsFromPEM(ca), "ca.pem contains no certificate")
	client, err := clientv3.New(clientv3.Config{
		Endpoints:   urls,
		DialTimeout: 20 * time.Second,
		TLS:         &tls.Config{Certificates: []tls.Certificate{pair}, RootCAs: roots},
		Username:    os.Getenv("TEST_USER"),
		Password:    os.Getenv("TEST_PASSWORD"),
	})
	check(err)
	return client
}

func workWithTLSAndAuth(w *world) {
	client := logIn(w.urls)
	defer client.Close()
	events := client.Watch(soon(), "app/go", clientv3.WithRev(1))
	lease, err := client.Grant(soon(), 600)
	check(err)
	_, err = client.Put(soon(), "app/go", "1", clientv3.WithLease(lease.ID))
	check(err)
	got, err := client.Get(soon(), "app/go")
	check(err)
	want(len(got.Kvs) == 1 && string(got.Kvs[0].Value) == "1", "got %v", got)
	put := <-events
	want(len(put.Events) == 1 && string(put.Events[0].Kv.Value) == "1", "after the put: %v", put)
	_, err = client.KeepAliveOnce(soon(), lease.ID)
	check(err)
	_, err = client.Revoke(soon(), lease.ID)
	check(err)
	gone := <-events
	want(len(gone.Events) == 1 && gone.Events[0].Type == clientv3.EventTypeDelete, "after the revoke: %v", gone)

	_, err = client.Put(soon(), "other", "1")
	want(err == rpctypes.ErrPermissionDenied, "a put without permission: %v", err)
	_, err = client.Get(soon(), "other")
	want(err == rpctypes.ErrPermissionDenied, "a get without permission: %v", err)
	denied := <-client.Watch(soon(), "other")
	err = denied.Err()
	want(err != nil && strings.Contains(err.Error(), "permission denied"), "a watch without permission: %v", err)
}
