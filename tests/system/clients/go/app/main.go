// This service follows the config shop/, registers itself, and calls the other services.
// tests/system/clients/README.md describes its pages.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"log"
	"net"
	"net/http"
	"os"
	"sync"
	"time"

	keel "keel/client"
	"keel/client/liveconfig"
	"keel/client/services"
)

const ownService = "go"

type shop struct {
	Greeting string `json:"greeting"`
	Limit    int    `json:"limit"`
}

func (s shop) check() error {
	if s.Limit < 0 {
		return errors.New("the limit must not be negative")
	}
	return nil
}

type server struct {
	config    *liveconfig.Config[shop]
	resolvers map[string]*services.Resolver
	caller    http.Client
}

func (s *server) showConfig(w http.ResponseWriter, _ *http.Request) {
	current := s.config.Current()
	reply(w, map[string]any{
		"service": ownService, "greeting": current.Value.Greeting, "limit": current.Value.Limit, "from_cache": current.FromCache,
	})
}

func (s *server) listInstances(w http.ResponseWriter, resolver *services.Resolver) {
	addresses := []string{}
	for _, instance := range resolver.Instances() {
		addresses = append(addresses, instance.Address)
	}
	reply(w, addresses)
}

func (s *server) call(w http.ResponseWriter, resolver *services.Resolver) {
	instance, err := resolver.Pick()
	if err != nil {
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
		return
	}
	response, err := s.caller.Get("http://" + instance.Address + "/config")
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadGateway)
		return
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err != nil || response.StatusCode != http.StatusOK {
		http.Error(w, "the call of "+instance.Address+" has failed", http.StatusBadGateway)
		return
	}
	reply(w, json.RawMessage(body))
}

// withResolver passes the resolver of the service in the path to a handler.
func (s *server) withResolver(handle func(http.ResponseWriter, *services.Resolver)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if resolver := s.resolvers[r.PathValue("service")]; resolver != nil {
			handle(w, resolver)
		} else {
			http.NotFound(w, r)
		}
	}
}

func reply(w http.ResponseWriter, value any) {
	w.Header().Set("Content-Type", "application/json")
	if err := json.NewEncoder(w).Encode(value); err != nil {
		log.Print(err)
	}
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

// resolveAll works side by side, because each resolver waits three seconds for a cluster that is down.
func resolveAll(ctx context.Context, client *keel.Client, names ...string) map[string]*services.Resolver {
	resolvers := map[string]*services.Resolver{}
	var mu sync.Mutex
	var running sync.WaitGroup
	for _, name := range names {
		running.Add(1)
		go func() {
			defer running.Done()
			resolver := must(services.Resolve(ctx, client, name))
			mu.Lock()
			defer mu.Unlock()
			resolvers[name] = resolver
		}()
	}
	running.Wait()
	return resolvers
}

func main() {
	ctx := context.Background()
	client := must(keel.New(keel.Config{}))
	s := &server{
		config:    must(liveconfig.Load(ctx, client, "shop/", liveconfig.Options[shop]{Check: shop.check})),
		resolvers: resolveAll(ctx, client, "spring", "flask", ownService),
		caller:    http.Client{Timeout: 30 * time.Second},
	}
	http.HandleFunc("GET /config", s.showConfig)
	http.HandleFunc("GET /instances/{service}", s.withResolver(s.listInstances))
	http.HandleFunc("GET /call/{service}", s.withResolver(s.call))

	// Callers may come as soon as the address is registered, so the port is opened first.
	listener := must(net.Listen("tcp", "127.0.0.1:"+os.Getenv("PORT")))
	go func() { must(services.Register(ctx, client, ownService, listener.Addr().String())) }()
	log.Fatal(http.Serve(listener, nil))
}
