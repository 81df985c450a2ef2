// The benchmark measures the rate and the median latency of Keel's Go library or of etcd's
// clientv3. tests/system/clients/README.md describes its flags.
package main

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"log"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	keel "keel/client"
)

const (
	warmUp = time.Second
	// Each call of both libraries has this timeout, as it would in an application.
	callTimeout = 30 * time.Second
)

var value = strings.Repeat("v", 100)

type operation func(ctx context.Context, key string) error

// connect returns the name of a library, and its operations.
func connect(library string, endpoints []string) (string, map[string]operation, error) {
	switch library {
	case "keel":
		client, err := keel.New(keel.Config{Endpoints: endpoints})
		return "keel", map[string]operation{
			"put": func(ctx context.Context, key string) error { _, err := client.Put(ctx, key, value); return err },
			"get": func(ctx context.Context, key string) error { _, err := client.Get(ctx, key); return err },
		}, err
	case "etcd":
		client, err := clientv3.New(clientv3.Config{Endpoints: endpoints})
		return "clientv3", map[string]operation{
			"put": func(ctx context.Context, key string) error { _, err := client.Put(ctx, key, value); return err },
			"get": func(ctx context.Context, key string) error { _, err := client.Get(ctx, key); return err },
		}, err
	}
	return "", nil, fmt.Errorf("unknown library %q: want keel or etcd", library)
}

func (op operation) mustRun(key string) {
	ctx, cancel := context.WithTimeout(context.Background(), callTimeout)
	defer cancel()
	if err := op(ctx, key); err != nil {
		log.Fatal(err)
	}
}

// measure returns the latencies of the calls that begin within the given times.
func (op operation) measure(key string, begin, end time.Time) (latencies []time.Duration) {
	for now := time.Now(); now.Before(end); {
		sentAt := now
		op.mustRun(key)
		if now = time.Now(); sentAt.After(begin) {
			latencies = append(latencies, now.Sub(sentAt))
		}
	}
	return latencies
}

func main() {
	endpoints := flag.String("endpoints", "127.0.0.1:2379", "addresses of the members, separated by commas")
	library := flag.String("library", "keel", "keel, or etcd for clientv3")
	opName := flag.String("op", "put", "put or get")
	concurrency := flag.Int("concurrency", 1, "number of goroutines")
	seconds := flag.Float64("seconds", 5, "duration of the measurement")
	flag.Parse()
	name, operations, err := connect(*library, strings.Split(*endpoints, ","))
	if err != nil {
		log.Fatal(err)
	}
	if operations[*opName] == nil {
		log.Fatalf("unknown op %q: want put or get", *opName)
	}

	begin := time.Now().Add(warmUp)
	end := begin.Add(time.Duration(*seconds * float64(time.Second)))
	byWorker := make([][]time.Duration, *concurrency)
	var workers sync.WaitGroup
	for i := range byWorker {
		workers.Add(1)
		go func() {
			defer workers.Done()
			key := fmt.Sprint("bench/", i)
			operations["put"].mustRun(key)
			byWorker[i] = operations[*opName].measure(key, begin, end)
		}()
	}
	workers.Wait()

	latencies := slices.Concat(byWorker...)
	if len(latencies) == 0 {
		log.Fatal("no call began during the measurement")
	}
	slices.Sort(latencies)
	if err := json.NewEncoder(os.Stdout).Encode(map[string]any{
		"library":   name,
		"rate":      float64(len(latencies)) / *seconds,
		"median_ms": latencies[len(latencies)/2].Seconds() * 1000,
	}); err != nil {
		log.Fatal(err)
	}
}
