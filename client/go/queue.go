package keel

import (
	"context"
	"errors"
	"fmt"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// A waiting client checks this often that its own key still exists. It watches only the key before.
const queueCheckInterval = 3 * time.Second

// A place is a key in the queue of a lock or election: NAME/LEASE, as in libkeel and etcd. The
// oldest key has its turn. Each place has a lease of its own, so revoking that leaves the queue.
type place struct {
	lease    *Lease
	key      string
	revision int64
}

// Key returns the holder's key in the cluster.
func (p *place) Key() string { return p.key }

// Held is the fencing check: a condition that is true only while the caller is the holder. A program
// that was paused notices too late that it has lost its turn, so put this into each [Txn] that
// relies on it.
func (p *place) Held() Condition { return CreateRevisionOf(p.key).Equal(p.revision) }

// Check is the fencing check for [Client.Transact]: the transaction commits only while the caller
// is the holder. Otherwise it fails with [ErrLeaseNotFound], even if the function ignores this error.
func (p *place) Check(ctx context.Context, tx *Tx) error {
	if tx.hasEnded {
		return errTxEnded
	}
	stored, err := tx.stored(ctx, p.key)
	if err == nil && (stored == nil || stored.CreateRevision != p.revision) {
		err = errorf(ErrLeaseNotFound, "this client no longer holds %q: acquire it again", p.key)
	}
	tx.fail(err)
	return err
}

// Token returns a number that is higher for each later holder. Other systems can use it to refuse
// the requests of earlier ones.
func (p *place) Token() int64 { return p.revision }

// Done returns a channel that is closed when the holder has given up its turn, or may have lost it.
func (p *place) Done() <-chan struct{} { return p.lease.Done() }

// Err returns nil while the holder's lease is certain to exist, as [Lease.Err] does.
func (p *place) Err() error { return p.lease.Err() }

// A queue is the wait of one client for a lock or an election.
type queue struct {
	client *Client
	name   string
	value  []byte
	// hasWaited is set once another client was found to be ahead.
	hasWaited bool
}

func (q *queue) awaitTurn(ctx context.Context, ttl time.Duration) (place, error) {
	if q.name == "" {
		return place{}, errorf(ErrInvalidArgument, "a lock or election needs a name")
	}
	for {
		lease, err := q.client.Grant(ctx, ttl)
		if err != nil {
			return place{}, err
		}
		p := place{lease: lease, key: fmt.Sprintf("%s/%x", q.name, uint64(lease.id))}
		if err = q.wait(ctx, &p); err == nil {
			return p, nil
		}
		leaving, cancel := context.WithTimeout(context.WithoutCancel(ctx), closeTimeout)
		_ = lease.Revoke(leaving)
		cancel()
		if q.hasWaited && ctx.Err() != nil {
			return place{}, errorf(ErrConflict, "others were ahead in the queue of %q: %w", q.name, ctx.Err())
		}
		// A client that has lost its lease while waiting has held nothing, so it queues again.
		if !errors.Is(err, ErrLeaseNotFound) {
			return place{}, err
		}
	}
}

func (q *queue) wait(ctx context.Context, p *place) error {
	joined, err := q.client.commit(ctx, Txn{
		If:   []Condition{Missing(p.key)},
		Then: []Op{OpPut(p.key, q.value, WithLease(p.lease.id))},
		Else: []Op{OpGet(Key(p.key))},
	}, idempotent)
	if err != nil {
		return err
	}
	p.revision = joined.Revision
	if found := joined.Results[0].KeyValues; len(found) > 0 {
		p.revision = found[0].CreateRevision
	}
	for {
		youngestBefore := byAge(q.name, pb.RangeRequest_DESCEND)
		youngestBefore.KeysOnly, youngestBefore.MaxCreateRevision = true, p.revision-1
		seen, err := q.client.Commit(ctx, Txn{If: []Condition{p.Held()}, Then: []Op{opRange(youngestBefore)}})
		switch {
		case isUncheckedLogin(err) && p.Err() == nil:
			// Somebody else's wrong passwords must not cost a waiter its place.
			q.client.tasks.sleep(ctx, backoffMax)
			continue
		case err != nil:
			return err
		case !seen.Succeeded:
			return errLeaseGone
		case len(seen.Results[0].KeyValues) == 0 || p.Err() != nil:
			return p.Err()
		}
		q.hasWaited = true
		checking, cancel := context.WithTimeout(ctx, queueCheckInterval)
		err = q.client.awaitChange(checking, Key(seen.Results[0].KeyValues[0].Key), seen.Revision)
		cancel()
		if err != nil && !errors.Is(err, context.DeadlineExceeded) {
			return err
		}
	}
}

// byAge asks for the oldest or the youngest key of a queue.
func byAge(name string, order pb.RangeRequest_SortOrder) *pb.RangeRequest {
	request := read{keys: Prefix(name + "/"), limit: 1}.request(0)
	request.SortTarget, request.SortOrder = pb.RangeRequest_CREATE, order
	return request
}

// awaitChange returns when the keys may have changed since a revision.
func (c *Client) awaitChange(ctx context.Context, keys Range, since int64) error {
	watcher, err := c.Watch(ctx, keys, FromRevision(since+1))
	if err == nil {
		defer watcher.Close()
		_, err = watcher.Next()
	}
	if errors.Is(err, ErrCompacted) {
		return nil
	}
	return err
}
