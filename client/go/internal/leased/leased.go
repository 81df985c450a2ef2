// Package leased keeps a key in the cluster for as long as the program runs. The report of a live
// config and the registration of a service are such keys.
package leased

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	keel "keel/client"
	"keel/client/internal/follow"
)

const (
	leaseTTL = 10 * time.Second
	// After this time, the client goes on revoking a lease in the background.
	revokeTimeout  = 3 * time.Second
	healthInterval = 3 * time.Second
	healthTimeout  = 5 * time.Second
)

// Settings describes a [Key].
type Settings struct {
	// Name returns the name of the key, which may depend on its lease.
	Name func(keel.LeaseID) string
	// IsWatched brings a deleted key back at once instead of within a minute. That costs a stream.
	IsWatched bool
	// Warning is logged with failures.
	Warning string
	// IsHealthy may be nil. It is called before each put, and every few seconds.
	IsHealthy func() bool
}

// Values has the values between which the health function chooses. An empty one withdraws the key.
type Values struct{ Healthy, Unhealthy string }

// A Key is put again, with a new lease if necessary, whenever it may be gone.
type Key struct {
	client   *keel.Client
	settings Settings
	values   atomic.Pointer[Values]
	changed  chan struct{}
	started  chan error
	cancel   context.CancelFunc
	done     chan struct{}
	// isChecking is true while the health function runs.
	isChecking atomic.Bool

	// Only the goroutine of the key uses these. The key may still have one of the lost leases.
	lease *keel.Lease
	lost  []*keel.Lease
}

// Keep puts a key in the background.
func Keep(client *keel.Client, settings Settings, values Values) *Key {
	ctx, cancel := context.WithCancel(context.Background())
	k := &Key{
		client: client, settings: settings, cancel: cancel,
		changed: make(chan struct{}, 1), started: make(chan error, 1), done: make(chan struct{}),
	}
	k.values.Store(&values)
	go func() {
		defer close(k.done)
		follow.Repeat(ctx, settings.Warning, k.hold)
		k.retireLease()
		k.revokeLost(context.Background())
	}()
	return k
}

// Started delivers the first result of a put that is not an outage.
func (k *Key) Started() <-chan error { return k.started }

// Set changes the values in the background.
func (k *Key) Set(values Values) {
	if *k.values.Swap(&values) != values {
		select {
		case k.changed <- struct{}{}:
		default:
		}
	}
}

// Close revokes the lease, and waits for that if the cluster answers in time.
func (k *Key) Close() {
	k.cancel()
	<-k.done
}

// hold puts the key and its later values, and returns when the key may be gone.
func (k *Key) hold(ctx context.Context) error {
	health := time.NewTicker(healthInterval)
	defer health.Stop()
	value := k.chooseValue(ctx)
	for ; value == ""; value = k.chooseValue(ctx) {
		k.retireLease()
		k.revokeLost(ctx)
		k.start(nil)
		select {
		case <-ctx.Done():
			return nil
		case <-health.C:
		}
	}
	revision, err := k.establish(ctx, value)
	if !follow.IsOutage(err) {
		k.start(err)
	}
	if err != nil {
		return err
	}
	name := k.settings.Name(k.lease.ID())
	var changes <-chan follow.Batch
	if k.settings.IsWatched {
		changes = follow.Watch(ctx, k.client, keel.Key(name), revision)
	}
	reread := time.NewTicker(follow.RereadInterval())
	defer reread.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-k.lease.Done():
			return nil
		case <-health.C:
		case <-k.changed:
		case <-reread.C:
			if _, err := k.client.Get(ctx, name); errors.Is(err, keel.ErrNotFound) {
				return nil
			}
		case batch := <-changes:
			// A user who may write the key but not read it still notices a lost lease.
			if batch.Err != nil && !errors.Is(batch.Err, keel.ErrPermissionDenied) {
				return batch.Err
			}
			// A put by a successor with the same address is no reason to take the key back.
			if count := len(batch.Events); count > 0 && batch.Events[count-1].IsDelete {
				return nil
			}
			continue
		}
		written := value
		if value = k.chooseValue(ctx); value == "" {
			return nil
		}
		if value != written {
			release := follow.TakeSlot(ctx)
			_, err := k.put(ctx, value)
			release()
			if err != nil {
				return err
			}
		}
	}
}

func (k *Key) start(result error) {
	select {
	case k.started <- result:
	default:
	}
}

// chooseValue covers all changes so far.
func (k *Key) chooseValue(ctx context.Context) string {
	select {
	case <-k.changed:
	default:
	}
	// The values come first, so that a new version is never reported with the health of the old one.
	values := k.values.Load()
	if k.settings.IsHealthy == nil || k.isHealthy(ctx) {
		return values.Healthy
	}
	return values.Unhealthy
}

// isHealthy counts a function that hangs as false, and does not call it again until it has returned.
func (k *Key) isHealthy(ctx context.Context) bool {
	if k.isChecking.Swap(true) {
		return false
	}
	answer := make(chan bool, 1)
	go func() {
		is := false
		_ = follow.Guard("the health function", func() error {
			is = k.settings.IsHealthy()
			return nil
		})
		k.isChecking.Store(false)
		answer <- is
	}()
	select {
	case is := <-answer:
		return is
	case <-time.After(healthTimeout):
	case <-ctx.Done():
	}
	return false
}

// establish puts the key with a lease that is alive, and returns the revision.
func (k *Key) establish(ctx context.Context, value string) (revision int64, err error) {
	defer follow.TakeSlot(ctx)()
	if k.lease != nil && k.lease.Err() != nil {
		if errors.Is(k.lease.Err(), keel.ErrClosed) {
			return 0, k.lease.Err()
		}
		k.retireLease()
	}
	if k.lease == nil {
		if k.lease, err = k.client.Grant(ctx, leaseTTL); err != nil {
			return 0, err
		}
	}
	// A lease that only seemed to be lost still has the key until this put, so it must stay until then.
	if revision, err = k.put(ctx, value); err == nil {
		follow.ForgetOutage(k.client)
		k.revokeLost(ctx)
	}
	return revision, err
}

func (k *Key) put(ctx context.Context, value string) (int64, error) {
	revision, err := k.client.Put(ctx, k.settings.Name(k.lease.ID()), value, keel.WithLease(k.lease.ID()))
	if errors.Is(err, keel.ErrLeaseNotFound) {
		k.retireLease()
	}
	return revision, err
}

func (k *Key) retireLease() {
	if k.lease != nil {
		k.lost, k.lease = append(k.lost, k.lease), nil
	}
}

func (k *Key) revokeLost(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, revokeTimeout)
	defer cancel()
	for _, lease := range k.lost {
		// If this fails, the lease expires.
		_ = lease.Revoke(ctx)
	}
	k.lost = nil
}
