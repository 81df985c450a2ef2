// The fleet runs many instances of the live config shop/ on a few clients, for go_test.py. It
// prints a line when all have loaded. Then it answers each line of its input with its state, as JSON.
package main

import (
	"bufio"
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"log"
	"os"
	"sync"
	"time"

	keel "keel/client"
	"keel/client/liveconfig"
)

// In a whole version, there are Count parts, and each has the name of the version as its value.
type shop struct {
	Name  string            `json:"name"`
	Count int               `json:"count"`
	Parts map[string]string `json:"parts"`
}

func (s shop) isWhole() bool {
	for _, part := range s.Parts {
		if part != s.Name {
			return false
		}
	}
	return len(s.Parts) == s.Count
}

type state struct {
	mu sync.Mutex
	// Running has the name of the version of each instance.
	Running      []string `json:"running"`
	Switches     int      `json:"switches"`
	LastSwitchMs int64    `json:"last_switch_ms"`
	Mixes        []shop   `json:"mixes"`
}

// inspect sees every version that an instance considers, also one that it then skips.
func (s *state) inspect(config shop) error {
	if !config.isWhole() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.Mixes = append(s.Mixes, config)
	}
	return nil
}

func (s *state) load(client *keel.Client, number int) {
	config, err := liveconfig.Load(context.Background(), client, "shop/", liveconfig.Options[shop]{
		Instance: fmt.Sprint("web-", number),
		Check:    s.inspect,
		OnChange: func(next liveconfig.Snapshot[shop]) {
			_ = s.inspect(next.Value)
			s.mu.Lock()
			defer s.mu.Unlock()
			s.Running[number], s.LastSwitchMs = next.Value.Name, time.Now().UnixMilli()
			s.Switches++
		},
	})
	if err != nil {
		log.Fatal(err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.Running[number] = config.Current().Value.Name
}

func (s *state) print() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := json.NewEncoder(os.Stdout).Encode(s); err != nil {
		log.Fatal(err)
	}
}

func main() {
	endpoints := flag.String("endpoints", "", "addresses of the members, separated by commas")
	instances := flag.Int("instances", 1000, "number of instances")
	clients := flag.Int("clients", 10, "number of clients, which the instances share")
	flag.Parse()

	s := &state{Running: make([]string, *instances)}
	var loading sync.WaitGroup
	for first := range *clients {
		client, err := keel.New(keel.Config{Endpoints: []string{*endpoints}})
		if err != nil {
			log.Fatal(err)
		}
		loading.Add(1)
		go func() {
			defer loading.Done()
			for number := first; number < *instances; number += *clients {
				s.load(client, number)
			}
		}()
	}
	loading.Wait()
	s.print()
	for requests := bufio.NewScanner(os.Stdin); requests.Scan(); {
		s.print()
	}
}
