// The loads of apps_bench.py. They use etcd's Go client, which spreads its calls over all members.
// The program runs one load. It prints a line when the time starts, and then its measurements as JSON.
package main

import (
	"context"
	"crypto/rand"
	"crypto/tls"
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
	"go.uber.org/zap"
)

var (
	endpoints = flag.String("endpoints", "", "URLs of the members, separated by commas")
	login     = flag.String("user", "", "NAME:PASSWORD")
	loadName  = flag.String("load", "put", "name of the load")
	callers   = flag.Int("callers", 1, "number of callers")
	clients   = flag.Int("clients", 8, "number of clients that the callers share; each has its own connections")
	perSecond = flag.Float64("rate", 1000, "writes a second of the load steady")
	duration  = flag.Duration("duration", 2*time.Second, "length of the load")
)

var background = context.Background()

// Latencies collects the durations of calls. Any goroutine may add to it.
type Latencies struct {
	mutex sync.Mutex
	all   []time.Duration
}

func (l *Latencies) AddSince(began time.Time) {
	took := time.Since(began)
	l.mutex.Lock()
	defer l.mutex.Unlock()
	l.all = append(l.all, took)
}

// Report adds the number of calls and their percentiles to `figures`.
func (l *Latencies) Report(prefix string, figures map[string]float64) {
	l.mutex.Lock()
	defer l.mutex.Unlock()
	figures[prefix+"count"] = float64(len(l.all))
	slices.Sort(l.all)
	for _, percent := range []int{50, 99} {
		if len(l.all) > 0 {
			figures[fmt.Sprintf("%sp%d_ms", prefix, percent)] = l.all[len(l.all)*percent/100].Seconds() * 1000
		}
	}
}

func check(err error) {
	if err != nil {
		log.Fatalf("load %s: %v", *loadName, err)
	}
}

func randomValue(size int) string {
	value := make([]byte, size)
	rand.Read(value)
	return string(value)
}

// connect returns a client whose connections are open, so that no measurement includes a handshake.
func connect() *clientv3.Client {
	config := clientv3.Config{Endpoints: strings.Split(*endpoints, ","), Logger: zap.NewNop()}
	config.Username, config.Password, _ = strings.Cut(*login, ":")
	if strings.HasPrefix(*endpoints, "https://") {
		config.TLS = &tls.Config{InsecureSkipVerify: true} // the members sign their own certificates
	}
	client, err := clientv3.New(config)
	check(err)
	for range config.Endpoints {
		_, err = client.Get(background, "app/")
		check(err)
	}
	return client
}

// repeat calls each operation on its own goroutine, again and again, until the time is over.
func repeat(operations []func(), latencies *Latencies) {
	end := time.Now().Add(*duration)
	var group sync.WaitGroup
	for _, operation := range operations {
		group.Go(func() {
			for isOver := false; !isOver; isOver = time.Now().After(end) {
				began := time.Now()
				operation()
				latencies.AddSince(began)
			}
		})
	}
	group.Wait()
}

func main() {
	flag.Parse()
	load, isKnown := loads[*loadName]
	if !isKnown {
		log.Fatalf("unknown load %q: loads.go lists the loads", *loadName)
	}
	time.AfterFunc(*duration+5*time.Minute, func() { log.Fatal("the cluster does not answer") })
	pool := make([]*clientv3.Client, min(*clients, *callers))
	for number := range pool {
		pool[number] = connect()
	}
	var calls, others Latencies
	if load.Prepare != nil {
		load.Prepare(connect(), &others)
	}
	operations := make([]func(), *callers)
	for number := range operations {
		operations[number] = load.NewCaller(pool[number%len(pool)])
	}
	fmt.Println("started")
	began := time.Now()
	if load.IsSteady {
		startAtRandomTimes(operations[0], &calls)
	} else {
		repeat(operations, &calls)
	}
	figures := map[string]float64{"elapsed_s": time.Since(began).Seconds(), "attempts": float64(attempts.Load())}
	calls.Report("", figures)
	others.Report("other_", figures)
	check(json.NewEncoder(os.Stdout).Encode(figures))
	if load.Check != nil {
		load.Check(pool[0], len(calls.all))
	}
}
