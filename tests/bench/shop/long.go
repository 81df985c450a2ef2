package main

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"math/rand/v2"
	"os"
	"slices"
	"sync/atomic"
	"syscall"
	"time"
)

// The loads of shop_long_bench.py, which spread over all imported orders.
var longLoads = map[string]func(Shop){
	"mix": func(shop Shop) {
		if rand.IntN(2) == 0 {
			shop.Sell(newOrder(rand.IntN(*rows/pageRows), rand.IntN(itemCount)))
		} else {
			shop.SetStatus(1+rand.IntN(*rows), fmt.Sprint("step", rand.IntN(100)))
		}
	},
	"get":  func(shop Shop) { shop.Get(1 + rand.IntN(*rows)) },
	"page": func(shop Shop) { readFullPage(shop, rand.IntN(*rows/pageRows)) },
}

// importOrders gives each user a page of orders. The users take turns, so the rows of a page lie far apart.
func importOrders(shop Shop) {
	const ordersPerReport = 100_000
	var imported atomic.Int64
	shop.Create()
	share((*rows+batchMax-1)/batchMax, func(number int) {
		batch := make([]Order, min(batchMax, *rows-number*batchMax))
		for i := range batch {
			batch[i] = newOrder((number*batchMax+i)%(*rows/pageRows), rand.IntN(itemCount))
		}
		shop.Import(batch)
		if total := imported.Add(int64(len(batch))); total%ordersPerReport < int64(len(batch)) {
			log.Printf("imported %d of %d orders", total, *rows)
		}
	})
}

func cpuTime() time.Duration {
	var usage syscall.Rusage
	check(syscall.Getrusage(syscall.RUSAGE_SELF, &usage))
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}

// runLong gives each caller a client of its own. It prints a line after the warm-up, and measures
// when it has read a line. The clients stay connected until the input ends, so that the caller of
// this program can read the counters of the servers.
func runLong() {
	load := findLoad(longLoads)
	shops := make([]Shop, *callers)
	for caller := range shops {
		shops[caller] = connect(1)
		defer shops[caller].Close()
	}
	operation := func(caller int) { load(shops[caller]) }
	repeat(*warmUp, operation)
	fmt.Println("ready")
	input := bufio.NewReader(os.Stdin)
	must(input.ReadString('\n'))
	cpuBefore := cpuTime()
	latencies, elapsed := repeat(*duration, operation)
	cpu := cpuTime() - cpuBefore
	check(json.NewEncoder(os.Stdout).Encode(map[string]any{
		"seconds": elapsed.Seconds(), "cpu_s": cpu.Seconds(), "latencies_ns": slices.Concat(latencies...)}))
	must(io.Copy(io.Discard, input))
}
