package services

import (
	"context"
	"fmt"
	"slices"

	keel "keel/client"
	"keel/client/internal/cache"
	"keel/client/internal/follow"
)

// A ResolveOption changes a resolver.
type ResolveOption func(*resolveSettings)

type resolveSettings struct {
	cacheDirectory string
	onChange       func([]Instance)
}

// CacheDirectory keeps a copy of the list in a directory that belongs to this process alone. The
// default is KEEL_CACHE_DIRECTORY; without either there is no cache.
func CacheDirectory(path string) ResolveOption {
	return func(s *resolveSettings) { s.cacheDirectory = path }
}

// OnChange calls a function with each list after the first. The calls come one at a time and in
// order, on a goroutine of the resolver. They may skip lists.
func OnChange(callback func([]Instance)) ResolveOption {
	return func(s *resolveSettings) { s.onChange = callback }
}

// A Resolver keeps the list of the instances of a service. It is safe for concurrent use, and its
// methods never wait for the cluster.
//
// While the cluster is unavailable, the list stays. For 15 seconds after its return the resolver
// removes no instance, which gives them time to register again.
type Resolver struct {
	name    string
	tracker *tracker
	cancel  context.CancelFunc
}

// Resolve returns a resolver once it has the first list, which may be empty. If the cluster is
// unavailable for three seconds, it takes the list in the cache; without one it fails as any other
// call does. No later error ends the resolver. The context limits only this call.
func Resolve(ctx context.Context, client *keel.Client, name string, options ...ResolveOption) (*Resolver, error) {
	prefix, err := prefixOf(name)
	if err != nil {
		return nil, err
	}
	var settings resolveSettings
	for _, option := range options {
		option(&settings)
	}
	t := &tracker{
		client: client, prefix: prefix, cache: cache.Open(settings.cacheDirectory, "service", name),
		changed: make(chan struct{}, 1),
	}
	if err := follow.Start(ctx, client, t.list, t.useCache); err != nil {
		return nil, follow.ExplainStart(err, "resolving the service "+name, "read", prefix)
	}
	running, cancel := context.WithCancel(context.Background())
	r := &Resolver{name: name, tracker: t, cancel: cancel}
	if settings.onChange != nil {
		go r.notify(running, settings.onChange, t.instances())
	}
	go func() {
		defer cancel()
		follow.Repeat(running, "keel: cannot read the service "+name+", so its last list stays", t.follow)
	}()
	return r, nil
}

// notify has its own goroutine, so that a slow callback does not hold up the list.
func (r *Resolver) notify(ctx context.Context, callback func([]Instance), last []Instance) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-r.tracker.changed:
		}
		if list := r.tracker.instances(); ctx.Err() == nil && !slices.EqualFunc(list, last, Instance.equals) {
			last = list
			_ = follow.Guard("the callback of the service "+r.name, func() error {
				callback(slices.Clone(list))
				return nil
			})
		}
	}
}

// Instances returns the instances, sorted by address.
func (r *Resolver) Instances() []Instance { return slices.Clone(r.tracker.instances()) }

// IsStale reports whether the list may be old, because the resolver has lost touch with the cluster,
// or has started from its cache. It notices an outage within six seconds.
func (r *Resolver) IsStale() bool { return r.tracker.isStale() }

// Pick returns the next instance, so that each gets a share by its weight, evenly spread. With equal
// weights that is round robin. Without an instance, it returns [keel.ErrNotFound].
func (r *Resolver) Pick() (Instance, error) { return r.picked(r.tracker.picker.byWeight()) }

// PickRoundRobin returns the instances in turn, except those with weight 0. Without an instance, it
// returns [keel.ErrNotFound].
func (r *Resolver) PickRoundRobin() (Instance, error) { return r.picked(r.tracker.picker.inTurn()) }

func (r *Resolver) picked(instance Instance, isFound bool) (Instance, error) {
	if !isFound {
		return instance, fmt.Errorf("%w: the service %s has no instance with a weight above 0", keel.ErrNotFound, r.name)
	}
	return instance, nil
}

// Close stops following the service, and keeps the last list. It does not wait for a running
// callback, so one may call it. Closing the client also stops the resolver. It always returns nil.
func (r *Resolver) Close() error {
	r.cancel()
	r.tracker.cache.Close()
	return nil
}
