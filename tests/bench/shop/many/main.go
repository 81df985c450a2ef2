// The loads of many_bench.py: callers that share one client put new keys, or get random ones. The
// program prints a line when the time starts, and then its measurements as JSON.
package main

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"log"
	"math/rand/v2"
	"os"
	"runtime/pprof"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	keel "keel/client"
)

var (
	endpoints   = flag.String("endpoints", "", "URLs of the members, separated by commas")
	loadName    = flag.String("load", "put", "put, get, or fill, which stores the keys for get")
	callers     = flag.Int("callers", 1, "number of callers")
	keys        = flag.Int("keys", 20_000, "number of keys that fill stores and get reads")
	singleCalls = flag.Bool("single-calls", false, "do not merge calls")
	duration    = flag.Duration("duration", 2*time.Second, "length of the load")
	profile     = flag.String("profile", "", "write a profile of the client's CPU time to this file")
)

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatalf("load %s: %v", *loadName, err)
	}
	return value
}

func cpuTime() time.Duration {
	var usage syscall.Rusage
	must(0, syscall.Getrusage(syscall.RUSAGE_SELF, &usage))
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}

// repeat lets each caller call until the load is over, and returns the sorted latencies.
func repeat(call func(), isOver func(now time.Time) bool) []time.Duration {
	latencies := make([][]time.Duration, *callers)
	var running sync.WaitGroup
	for caller := range latencies {
		running.Add(1)
		go func() {
			defer running.Done()
			for sent := time.Now(); ; {
				call()
				now := time.Now()
				latencies[caller], sent = append(latencies[caller], now.Sub(sent)), now
				if isOver(now) {
					return
				}
			}
		}()
	}
	running.Wait()
	return slices.Concat(latencies...)
}

func after(length time.Duration) func(time.Time) bool {
	end := time.Now().Add(length)
	return end.Before
}

func main() {
	flag.Parse()
	client := must(keel.New(keel.Config{Endpoints: strings.Split(*endpoints, ","), SingleCalls: *singleCalls}))
	defer client.Close()
	ctx, value, prefix := context.Background(), make([]byte, 64), fmt.Sprintf("%x/", time.Now().UnixMicro())
	var puts atomic.Int64
	call := func() { must(client.Put(ctx, prefix+strconv.FormatInt(1e9+puts.Add(1), 10), value)) }
	switch *loadName {
	case "fill":
		prefix = "read/"
		repeat(call, func(time.Time) bool { return puts.Load() >= int64(*keys) })
		return
	case "get":
		call = func() { must(client.Get(ctx, "read/"+strconv.Itoa(1e9+1+rand.IntN(*keys)))) }
	}
	// This finds the leader, and opens the connections.
	repeat(call, after(*duration/5))
	if *profile != "" {
		must(0, pprof.StartCPUProfile(must(os.Create(*profile))))
		defer pprof.StopCPUProfile()
	}
	fmt.Println("started")
	began, cpuBefore := time.Now(), cpuTime()
	latencies := repeat(call, after(*duration))
	elapsed, cpu, count := time.Since(began), cpuTime()-cpuBefore, float64(len(latencies))
	slices.Sort(latencies)
	must(0, json.NewEncoder(os.Stdout).Encode(map[string]float64{
		"count":         count,
		"rate":          count / elapsed.Seconds(),
		"p99_ms":        latencies[len(latencies)*99/100].Seconds() * 1e3,
		"client_cpu_us": cpu.Seconds() * 1e6 / count,
	}))
}
