// An agent on etcd's client copies config into files. When its watch ends, it just starts another one.
// After a compaction, it has then missed changes for good. Nobody deletes these keys.
package main

import (
	"context"
	"log"
	"os"
	"path/filepath"

	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"
)

func buggy(ctx context.Context, client *clientv3.Client) {
	follow(ctx, client, copyAll(ctx, client)+1)
	for {
		follow(ctx, client, 0) // from now on
	}
}

// The missed events are gone, so the agent reads all keys again before each watch.
func fixed(ctx context.Context, client *clientv3.Client) {
	for {
		follow(ctx, client, copyAll(ctx, client)+1)
	}
}

// copyAll returns the revision that it has read.
func copyAll(ctx context.Context, client *clientv3.Client) int64 {
	reply, err := client.Get(ctx, "config/", clientv3.WithPrefix())
	check(err)
	for _, kv := range reply.Kvs {
		copyKey(kv)
	}
	return reply.Header.Revision
}

// follow copies each change from a revision on, and returns when the watch ends.
func follow(ctx context.Context, client *clientv3.Client, revision int64) {
	for reply := range client.Watch(ctx, "config/", clientv3.WithPrefix(), clientv3.WithRev(revision)) {
		for _, event := range reply.Events {
			copyKey(event.Kv)
		}
	}
}

func copyKey(kv *mvccpb.KeyValue) {
	check(os.WriteFile(filepath.Join(os.Getenv("KEEL_RUN_DIR"), filepath.Base(string(kv.Key))), kv.Value, 0o644))
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func main() {
	client, err := clientv3.NewFromURL(os.Getenv("ETCDCTL_ENDPOINTS"))
	check(err)
	run := buggy
	if os.Args[1] == "fixed" {
		run = fixed
	}
	run(context.Background(), client)
}
