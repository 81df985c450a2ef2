package services

import (
	"context"
	"encoding/json"
	"fmt"
	"time"
	"unicode/utf8"

	keel "keel/client"
	"keel/client/internal/follow"
	"keel/client/internal/leased"
)

// A RegisterOption changes a registration.
type RegisterOption func(*registering)

type registering struct {
	Instance
	isHealthy func() bool
}

// WhileHealthy lists the instance only while check returns true. It is called every few seconds.
func WhileHealthy(check func() bool) RegisterOption {
	return func(i *registering) { i.isHealthy = check }
}

// Weight sets the instance's share of the picks, from 0 to [WeightMax]. The default is 1.
func Weight(weight int) RegisterOption { return func(i *registering) { i.Weight = weight } }

// Labels describes the instance to its callers, such as by its zone.
func Labels(labels map[string]string) RegisterOption {
	return func(i *registering) { i.Labels = labels }
}

// A Registration keeps an instance in the list of its service. It is safe for concurrent use.
type Registration struct{ key *leased.Key }

// Register adds an address to a service, until the registration or the client is closed. If the
// process dies, the address disappears within about ten seconds. If its lease is lost or its key is
// deleted, it comes back by itself.
//
// Register returns when the address is registered. If the cluster is unavailable for three seconds,
// it returns without an error and goes on in the background. The context limits only this call.
func Register(ctx context.Context, client *keel.Client, name, address string, options ...RegisterOption) (*Registration, error) {
	prefix, err := prefixOf(name)
	if err != nil {
		return nil, err
	}
	instance := registering{Instance: Instance{Address: address, Weight: 1}}
	for _, option := range options {
		option(&instance)
	}
	if address == "" || !utf8.ValidString(address) {
		return nil, invalidf("the address of the instance is %q: want one at which callers reach it, such as 10.0.0.7:8080", address)
	}
	if instance.Weight < 0 || instance.Weight > WeightMax {
		return nil, invalidf("the weight of the instance is %d: want 0 to %d", instance.Weight, WeightMax)
	}
	// Strings and numbers cannot fail.
	value, _ := json.Marshal(record{Addr: address, Weight: instance.Weight, Labels: instance.Labels})
	isOutageKnown := follow.IsOutageKnown(client)
	key := leased.Keep(client, leased.Settings{
		Name:      func(keel.LeaseID) string { return prefix + address },
		IsWatched: true,
		IsHealthy: instance.isHealthy,
		Warning:   "keel: cannot register " + address + " for the service " + name,
	}, leased.Values{Healthy: string(value)})
	if isOutageKnown && ctx.Err() == nil {
		return &Registration{key}, nil
	}
	select {
	case err = <-key.Started():
	case <-time.After(follow.StartTimeout):
		follow.RememberOutage(client)
	case <-ctx.Done():
		err = fmt.Errorf("%w: %w", keel.ErrUnavailable, ctx.Err())
	}
	if err != nil {
		key.Close()
		return nil, follow.ExplainStart(err, "registering for the service "+name, "readwrite", prefix)
	}
	return &Registration{key}, nil
}

// Close removes the instance. It waits at most three seconds for that; if the cluster is unavailable,
// the instance disappears when its lease expires. It always returns nil.
func (r *Registration) Close() error {
	r.key.Close()
	return nil
}
