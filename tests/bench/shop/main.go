// The loads of shop_bench.py, shop_long_bench.py and feed_bench.py. The program runs one load against
// Keel or PostgreSQL, and prints its measurements as JSON.
package main

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"log"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"sync"
	"time"
)

var (
	address  = flag.String("address", "", "postgres://..., or the URLs of Keel's members, separated by commas")
	loadName = flag.String("load", "fill", "fill, hot, orders, dated, status, page or queue; with -rows: fill, mix, get or page")
	callers  = flag.Int("callers", 1, "number of callers")
	duration = flag.Duration("duration", 2*time.Second, "length of the load")
	aged     = flag.Int("aged", 0, "number of old orders and finished tasks in Keel")
	rows     = flag.Int("rows", 0, "number of imported orders in the long run")
	warmUp   = flag.Duration("warm-up", time.Second, "time before the long run measures")
)

const (
	userCount  = 200
	itemCount  = 1000
	pageRows   = 20
	firstStock = 1_000_000_000
	taskBody   = "send a mail"
)

var (
	background = context.Background()
	note       = strings.Repeat("x", 250)
)

// An Order is indexed by its user and by its status.
type Order struct {
	User   int    `json:"user"`
	Item   int    `json:"item"`
	Status string `json:"status"`
	Note   string `json:"note"`
	// Only the load "dated" sets this, so that its orders can be retired.
	CreatedMs int64 `json:"created,omitempty" db:"-"`
}

func newOrder(user, item int) Order { return Order{User: user, Item: item, Status: "new", Note: note} }

// A Shop does each step in the fastest usual way of its store. An error ends the program.
type Shop interface {
	// Create makes the tables and the stock.
	Create()
	// Sell takes an item from the stock, and stores the order under the next number.
	Sell(order Order)
	// Import stores orders in one commit, and leaves the stock alone.
	Import(batch []Order)
	SetStatus(number int, status string)
	Get(number int) Order
	// ReadNewest decodes a page of orders, and returns their number.
	ReadNewest(user int) int
	Enqueue()
	// ClaimAndFinish makes two commits, and reports whether a task was due.
	ClaimAndFinish() bool
	Close()
}

var loads = map[string]func(Shop){
	"hot":    func(shop Shop) { shop.Sell(newOrder(rand.IntN(userCount), 0)) },
	"orders": func(shop Shop) { shop.Sell(newOrder(rand.IntN(userCount), rand.IntN(itemCount))) },
	"dated": func(shop Shop) {
		order := newOrder(rand.IntN(userCount), rand.IntN(itemCount))
		order.CreatedMs = time.Now().UnixMilli()
		shop.Sell(order)
	},
	"status": func(shop Shop) {
		shop.SetStatus(1+rand.IntN(*aged+userCount*pageRows), fmt.Sprint("step", rand.IntN(100)))
	},
	"page": func(shop Shop) { readFullPage(shop, rand.IntN(userCount)) },
	"queue": func(shop Shop) {
		for shop.Enqueue(); !shop.ClaimAndFinish(); {
		}
	},
}

func readFullPage(shop Shop, user int) {
	if count := shop.ReadNewest(user); count != pageRows {
		log.Fatalf("a page has %d rows: want %d", count, pageRows)
	}
}

func findLoad(known map[string]func(Shop)) func(Shop) {
	load, isKnown := known[*loadName]
	if !isKnown {
		log.Fatalf("unknown load %q: -help lists the loads", *loadName)
	}
	return load
}

func check(err error) {
	if err != nil {
		log.Fatalf("load %s: %v", *loadName, err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func runCallers(run func(caller int)) {
	var running sync.WaitGroup
	for caller := range *callers {
		running.Add(1)
		go func() {
			defer running.Done()
			run(caller)
		}()
	}
	running.Wait()
}

// share lets the callers run a function for each of the numbers below the count.
func share(count int, run func(number int)) {
	runCallers(func(caller int) {
		for number := caller; number < count; number += *callers {
			run(number)
		}
	})
}

// repeat lets each caller run an operation at least once, and returns their latencies and the time that has passed.
func repeat(length time.Duration, operation func(caller int)) ([][]time.Duration, time.Duration) {
	latencies := make([][]time.Duration, *callers)
	began := time.Now()
	runCallers(func(caller int) {
		for isOver := false; !isOver; isOver = time.Since(began) >= length {
			sent := time.Now()
			operation(caller)
			latencies[caller] = append(latencies[caller], time.Since(sent))
		}
	})
	return latencies, time.Since(began)
}

func measure(operation func()) map[string]float64 {
	// This opens the connections, and prepares the statements.
	share(2**callers, func(int) { operation() })
	latencies, elapsed := repeat(*duration, func(int) { operation() })
	all := slices.Concat(latencies...)
	slices.Sort(all)
	percentileMs := func(percent int) float64 { return all[len(all)*percent/100].Seconds() * 1000 }
	return map[string]float64{"rate": float64(len(all)) / elapsed.Seconds(), "p50_ms": percentileMs(50), "p99_ms": percentileMs(99)}
}

// connect returns a client for so many callers.
func connect(callerCount int) Shop {
	if strings.HasPrefix(*address, "postgres://") {
		return connectToPostgres(callerCount)
	}
	return connectToKeel()
}

func main() {
	flag.Parse()
	if *rows > 0 && *loadName != "fill" {
		runLong()
		return
	}
	shop := connect(*callers)
	defer shop.Close()
	switch {
	case *rows > 0:
		importOrders(shop)
	case *loadName == "fill":
		shop.Create()
		share(userCount*pageRows, func(number int) { shop.Sell(newOrder(number%userCount, rand.IntN(itemCount))) })
	default:
		load := findLoad(loads)
		check(json.NewEncoder(os.Stdout).Encode(measure(func() { load(shop) })))
	}
}
