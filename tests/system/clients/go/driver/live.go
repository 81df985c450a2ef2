package main

import (
	"cmp"
	"errors"
	"io"
	"os"
	"time"

	keel "keel/client"
	"keel/client/liveconfig"
	"keel/client/services"
)

func healthOf(illFile string) func() bool {
	return func() bool {
		illness, err := os.ReadFile(illFile)
		for ; string(illness) == "hang"; illness, err = os.ReadFile(illFile) {
			time.Sleep(50 * time.Millisecond)
		}
		if string(illness) == "throw" {
			panic("the database is down")
		}
		return err != nil
	}
}

// A subscription is a config or a resolver, with the stream of its callbacks.
type subscription struct {
	name string
	// subject is set before ready is closed. A callback may run sooner.
	subject io.Closer
	ready   chan struct{}
}

func newSubscription(name string) *subscription {
	return &subscription{name: name, ready: make(chan struct{})}
}

func (s *subscription) start(subject io.Closer) {
	s.subject = subject
	close(s.ready)
	named.Store(s.name, s)
}

func (s *subscription) emit(field string, value any) {
	emit(object{"stream": s.name, field: value})
}

type shop struct {
	Name  string   `json:"name"`
	Limit int64    `json:"limit"`
	Tags  []string `json:"tags"`
	DB    struct {
		Host string `json:"host"`
		Port int    `json:"port"`
	} `json:"db"`
}

func (s shop) withDefaults() shop {
	if s.Tags == nil {
		s.Tags = []string{}
	}
	return s
}

func configObject(config liveconfig.Snapshot[shop]) object {
	raw := [][2]text{}
	for name, value := range config.Raw {
		raw = append(raw, [2]text{text(name), text(value)})
	}
	return object{
		"value": config.Value.withDefaults(), "raw": raw, "version": config.Version,
		"is_candidate": config.IsCandidate, "from_cache": config.FromCache,
	}
}

func loadConfig(client *keel.Client, r *request) (object, error) {
	s := newSubscription(r.Name)
	config, err := liveconfig.Load(background, client, string(*r.Prefix), liveconfig.Options[shop]{
		Instance: r.Instance, Labels: r.Labels, CacheDirectory: r.CacheDirectory, AllowEmpty: r.AllowEmpty, IsHealthy: healthOf(r.IllFile),
		Check: func(value shop) error {
			s.emit("checked", value.withDefaults())
			if value.Name == "check crashes" {
				panic(value.Name)
			}
			if r.Reject != nil && value.Limit == *r.Reject {
				return errors.New(cmp.Or(r.Reason, "the limit is not allowed"))
			}
			return nil
		},
		OnChange: func(config liveconfig.Snapshot[shop]) {
			s.emit("config", configObject(config))
			switch config.Value.Name {
			case "callback crashes":
				panic(config.Value.Name)
			case "callback closes":
				<-s.ready
				s.emit("closed", s.subject.Close() == nil)
			}
		},
	})
	if err != nil {
		return nil, err
	}
	s.start(config)
	return object{"config": configObject(config.Current())}, nil
}

func currentConfig(r *request) object {
	config := lookUp[*subscription](r.Name).subject.(*liveconfig.Config[shop])
	return object{"config": configObject(config.Current()), "rejected": config.Rejected()}
}

func register(client *keel.Client, r *request) (object, error) {
	options := []services.RegisterOption{services.Labels(r.Labels), services.WhileHealthy(healthOf(r.IllFile))}
	if r.Weight != nil {
		options = append(options, services.Weight(*r.Weight))
	}
	registration, err := services.Register(background, client, r.Service, r.Address, options...)
	if err == nil {
		named.Store(r.Name, registration)
	}
	return nil, err
}

func instanceObjects(instances []services.Instance) []object {
	objects := []object{}
	for _, instance := range instances {
		if instance.Labels == nil {
			instance.Labels = map[string]string{}
		}
		objects = append(objects, object{"address": instance.Address, "weight": instance.Weight, "labels": instance.Labels})
	}
	return objects
}

func resolve(client *keel.Client, r *request) (object, error) {
	s := newSubscription(r.Name)
	resolver, err := services.Resolve(background, client, r.Service, services.CacheDirectory(r.CacheDirectory),
		services.OnChange(func(instances []services.Instance) { s.emit("instances", instanceObjects(instances)) }))
	if err != nil {
		return nil, err
	}
	s.start(resolver)
	return listInstances(r), nil
}

func (r *request) resolver() *services.Resolver {
	return lookUp[*subscription](r.Name).subject.(*services.Resolver)
}

func listInstances(r *request) object {
	isStale := r.resolver().IsStale()
	return object{"instances": instanceObjects(r.resolver().Instances()), "is_stale": isStale}
}

func pick(r *request) (object, error) {
	next := r.resolver().Pick
	if r.RoundRobin {
		next = r.resolver().PickRoundRobin
	}
	addresses := make([]*string, r.Count)
	for i := range addresses {
		if instance, err := next(); err == nil {
			addresses[i] = &instance.Address
		} else if !errors.Is(err, keel.ErrNotFound) {
			return nil, err
		}
	}
	return object{"addresses": addresses}, nil
}
