package services

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	keel "keel/client"
	"keel/client/internal/cache"
	"keel/client/internal/follow"
)

const (
	// A watch waits out an outage in silence, so only a read shows whether the list is current.
	probeInterval = 3 * time.Second
	probeTimeout  = 2 * time.Second
	staleAfter    = 6 * time.Second
	// After an outage, the instances get this long to register again.
	gracePeriod = 15 * time.Second
)

// A tracker follows the keys of a service, and publishes its list.
type tracker struct {
	client *keel.Client
	prefix string
	cache  *cache.File

	// Any goroutine may read these. confirmedAt is nil after a failure.
	published   atomic.Pointer[[]Instance]
	confirmedAt atomic.Pointer[time.Time]
	picker      picker
	changed     chan struct{}

	// One goroutine at a time uses these.
	byKey      map[string]Instance
	revision   int64 // the highest that the cluster has shown since the last listing
	clusterID  uint64
	graceUntil time.Time
}

func (t *tracker) instances() []Instance { return *t.published.Load() }

func (t *tracker) isStale() bool {
	confirmedAt := t.confirmedAt.Load()
	return confirmedAt == nil || time.Since(*confirmedAt) > staleAfter
}

func (t *tracker) confirm() {
	now := time.Now()
	t.confirmedAt.Store(&now)
}

func (t *tracker) useCache() bool {
	var cached []Instance
	if !t.cache.Load(&cached) {
		return false
	}
	slog.Warn("keel: starting with the list of " + t.prefix + " from the cache")
	t.picker.reset(cached)
	t.published.Store(&cached)
	return true
}

// list reads all keys anew.
func (t *tracker) list(ctx context.Context) error {
	result, err := t.client.Commit(ctx, keel.Txn{Then: []keel.Op{keel.OpGet(keel.Prefix(t.prefix))}})
	if err != nil {
		t.confirmedAt.Store(nil)
		return err
	}
	follow.ForgetOutage(t.client)
	var events []keel.Event
	for _, kv := range result.Results[0].KeyValues {
		events = append(events, keel.Event{KeyValue: kv})
	}
	if t.published.Load() != nil && (t.isStale() || t.showsRestore(result)) {
		t.graceUntil = time.Now().Add(gracePeriod)
	}
	t.byKey, t.revision, t.clusterID = map[string]Instance{}, result.Revision, result.ClusterID
	// The list must not count as current before it is published.
	t.apply(events)
	t.confirm()
	return nil
}

func (t *tracker) showsRestore(result keel.TxnResult) bool {
	return result.Revision < t.revision || result.ClusterID != t.clusterID
}

// follow lists the keys and applies their changes, until it must list them again.
func (t *tracker) follow(ctx context.Context) error {
	if err := t.list(ctx); err != nil {
		return err
	}
	changes := follow.Watch(ctx, t.client, keel.Prefix(t.prefix), t.revision)
	probes := time.NewTicker(probeInterval)
	defer probes.Stop()
	graceEnd := time.After(time.Until(t.graceUntil))
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-graceEnd:
			t.publish()
		case batch := <-changes:
			// A quick restore may show only as a compaction.
			if errors.Is(batch.Err, keel.ErrCompacted) {
				t.confirmedAt.Store(nil)
			}
			if batch.Err != nil {
				return batch.Err
			}
			t.apply(batch.Events)
		case <-probes.C:
			if err := t.probe(ctx); err != nil || t.isStale() {
				return err
			}
		}
	}
}

// probe keeps a current list current, or makes it stale.
func (t *tracker) probe(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	result, err := t.client.Commit(ctx, keel.Txn{Then: []keel.Op{keel.OpGet(keel.Key(t.prefix))}})
	if err != nil || t.showsRestore(result) || t.isStale() {
		t.confirmedAt.Store(nil)
		return err
	}
	t.revision = result.Revision
	t.confirm()
	// This repeats a save that has failed.
	t.cache.Save(t.instances())
	return nil
}

func (t *tracker) apply(events []keel.Event) {
	for _, event := range events {
		t.revision = max(t.revision, event.ModRevision)
		if instance, isValid := parseInstance(event.Value); isValid {
			t.byKey[event.Key] = instance
		} else {
			delete(t.byKey, event.Key)
		}
	}
	t.publish()
}

func (t *tracker) publish() {
	byAddress := map[string]Instance{}
	previous := t.published.Load()
	if previous != nil && (t.isStale() || time.Now().Before(t.graceUntil)) {
		for _, instance := range *previous {
			byAddress[instance.Address] = instance
		}
	}
	// If several keys have the same address, the first one counts.
	for _, key := range slices.Backward(slices.Sorted(maps.Keys(t.byKey))) {
		byAddress[t.byKey[key].Address] = t.byKey[key]
	}
	list := slices.SortedFunc(maps.Values(byAddress), func(a, b Instance) int { return strings.Compare(a.Address, b.Address) })
	t.cache.Save(list)
	if previous != nil && slices.EqualFunc(list, *previous, Instance.equals) {
		return
	}
	t.picker.reset(list)
	t.published.Store(&list)
	select {
	case t.changed <- struct{}{}:
	default:
	}
}
