package main

import (
	"context"
	"errors"
	"io"
	"time"

	keel "keel/client"
)

// A stream is a goroutine that emits lines until it is closed.
type stream struct {
	cancel context.CancelFunc
	done   chan struct{}
}

func startStream(ctx context.Context, cancel context.CancelFunc, name string, run func() error) {
	s := stream{cancel: cancel, done: make(chan struct{})}
	named.Store(name, s)
	go func() {
		defer close(s.done)
		defer cancel()
		if err := run(); ctx.Err() == nil {
			line := errorReply(err)
			line["stream"] = name
			emit(line)
		}
	}()
}

func closeNamed(name string) error {
	switch found := lookUp[any](name).(type) {
	case io.Closer:
		return found.Close()
	case *subscription:
		return found.subject.Close()
	case *keel.Lease:
		return found.Revoke(background)
	case *keel.Lock:
		return found.Unlock(background)
	case *keel.Leadership:
		return found.Resign(background)
	case stream:
		found.cancel()
		<-found.done
	}
	return nil
}

func watch(client *keel.Client, r *request) (object, error) {
	keys := keel.Key(r.key())
	if r.Prefix != nil {
		keys = keel.Prefix(string(*r.Prefix))
	}
	options := []keel.WatchOption{keel.FromRevision(r.Start)}
	if r.Previous {
		options = append(options, keel.WithPrevious())
	}
	ctx, cancel := context.WithCancel(background)
	watcher, err := client.Watch(ctx, keys, options...)
	if err != nil {
		cancel()
		return nil, err
	}
	startStream(ctx, cancel, r.Name, func() error {
		for {
			events, err := watcher.Next()
			if err != nil {
				return err
			}
			emit(object{"stream": r.Name, "events": eventObjects(events)})
		}
	})
	return nil, nil
}

func eventObjects(events []keel.Event) (objects []object) {
	for _, event := range events {
		converted := object{"type": "put", "kv": kvObject(event.KeyValue), "previous": nil}
		if event.IsDelete {
			converted["type"] = "delete"
		}
		if event.Previous != nil {
			converted["previous"] = kvObject(*event.Previous)
		}
		objects = append(objects, converted)
	}
	return objects
}

func observe(client *keel.Client, r *request) (object, error) {
	ctx, cancel := context.WithCancel(background)
	startStream(ctx, cancel, r.Name, func() error {
		for leader, err := range client.Observe(ctx, string(r.Election)) {
			if err != nil {
				return err
			}
			emit(object{"stream": r.Name, "leader": text(leader.Value)})
		}
		return errors.New("the observer has ended without an error")
	})
	return nil, nil
}

func (r *request) leaseTTL() time.Duration { return time.Duration(r.TTLSeconds) * time.Second }

func grant(client *keel.Client, r *request) (object, error) {
	lease, err := client.Grant(background, r.leaseTTL())
	if err != nil {
		return nil, err
	}
	named.Store(r.Name, lease)
	return object{"lease": lease.ID()}, nil
}

func lock(client *keel.Client, r *request) (object, error) {
	ctx := background
	if r.WaitMs != nil {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, milliseconds(*r.WaitMs))
		defer cancel()
	}
	held, err := client.Lock(ctx, string(r.Lock), r.leaseTTL())
	if r.WaitMs != nil && errors.Is(err, context.DeadlineExceeded) {
		return object{"key": nil}, nil
	}
	if err != nil {
		return nil, err
	}
	named.Store(r.Name, held)
	return object{"key": text(held.Key())}, nil
}

func campaign(client *keel.Client, r *request) (object, error) {
	leadership, err := client.Campaign(background, string(r.Election), r.value(), r.leaseTTL())
	if err != nil {
		return nil, err
	}
	named.Store(r.Name, leadership)
	return object{"key": text(leadership.Key())}, nil
}

func leader(client *keel.Client, r *request) (object, error) {
	kv, err := client.Leader(background, string(r.Election))
	return optional("value", text(kv.Value), err)
}
