// This program lets Porcupine, a checker of linearizability that others have written, judge the
// histories of counters, tables and queues in the output of a chaos run (docs/design/chaos.md).
package main

import (
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"path/filepath"
	"time"

	"github.com/anishathalye/porcupine"
	"olympos.io/encoding/edn"
)

const timeout = 5 * time.Minute

// A call has its argument, and its result unless the outcome is unknown.
// jepsen/checker/workloads/judges.h describes both.
type call struct {
	f                string
	argument, result any
	isKnown          bool
	beganAt, endedAt int64 // lines of the history, which is in the order of real time
}

// readShops returns the calls of each shop that may have had an effect.
func readShops(path string) (map[int64][]call, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	shops := map[int64][]call{}
	type place struct {
		shop int64
		call call
	}
	open := map[int64]place{}
	decoder := edn.NewDecoder(file)
	for line := int64(1); ; line++ {
		var event struct {
			Process, Value any
			Type, F        edn.Keyword
			Key            int64
		}
		if err := decoder.Decode(&event); errors.Is(err, io.EOF) {
			break
		} else if err != nil {
			return nil, fmt.Errorf("%s:%d: %w", path, line, err)
		}
		process, isClient := event.Process.(int64)
		switch began := open[process]; {
		case !isClient || event.Type == "info": // such a call stays open for ever
		case event.Type == "invoke":
			open[process] = place{event.Key, call{f: string(event.F), argument: event.Value, beganAt: line, endedAt: math.MaxInt64}}
		case event.Type == "ok":
			began.call.result, began.call.isKnown, began.call.endedAt = event.Value, true, line
			shops[began.shop] = append(shops[began.shop], began.call)
			fallthrough
		default:
			delete(open, process)
		}
	}
	for _, each := range open {
		shops[each.shop] = append(shops[each.shop], each.call)
	}
	return shops, nil
}

// judge prints the verdict, and returns whether the histories are linearizable.
func judge(name string, histories map[string][]porcupine.Operation) bool {
	operations := 0
	for part, history := range histories {
		operations += len(history)
		switch porcupine.CheckOperationsTimeout(model, history, timeout) {
		case porcupine.Illegal:
			fmt.Printf("%s: NOT LINEARIZABLE: %s\n", name, part)
			return false
		case porcupine.Unknown:
			fmt.Printf("%s: undecided after %v: %s\n", name, timeout, part)
			return false
		}
	}
	fmt.Printf("%s: linearizable, %d operations\n", name, operations)
	return operations > 0
}

func main() {
	if len(os.Args) != 2 {
		fmt.Fprintln(os.Stderr, "name the folder with the output of a chaos run")
		os.Exit(2)
	}
	hasHistory, isSound := false, true
	for _, check := range checks {
		shops, err := readShops(filepath.Join(os.Args[1], check.workload+".edn"))
		if errors.Is(err, os.ErrNotExist) {
			continue
		} else if err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(2)
		}
		histories := map[string][]porcupine.Operation{}
		for shop, calls := range shops {
			check.translate(calls, func(part string, of call, step step) {
				part = fmt.Sprint("shop ", shop, part)
				histories[part] = append(histories[part], porcupine.Operation{Input: step, Call: of.beganAt, Return: of.endedAt})
			})
		}
		hasHistory, isSound = true, judge(check.name, histories) && isSound
	}
	if !hasHistory {
		fmt.Fprintf(os.Stderr, "%s has neither orders.edn nor tables.edn: run these workloads first\n", os.Args[1])
		os.Exit(2)
	}
	if !isSound {
		os.Exit(1)
	}
}
