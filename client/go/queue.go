package keel

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// A waiting client checks this often that its own key still exists. It watches only the key before.
const queueCheckInterval = 3 * time.Second

// Most locks are released within this time, and so cost no watch.
const monitorDelay = 100 * time.Millisecond

var nameEscaper = strings.NewReplacer("%", "%25", "@", "%40")

// queuePrefix returns the prefix of the keys of a lock or election, as in all of Keel's libraries.
func (c *Client) queuePrefix(name string) string {
	if c.config.EtcdLocks {
		return name + "/"
	}
	// The only "@" marks the end of the name, so no queue contains another.
	return "__keel/locks/" + nameEscaper.Replace(name) + "/@/"
}

// explainDenial adds to an error which permission the user lacks.
func (c *Client) explainDenial(name string, err error) error {
	if !hasReason(err, "PermissionDenied") {
		return err
	}
	return fmt.Errorf("%w: this lock or election has its keys under %q: "+
		"grant the user's role readwrite on that prefix or a shorter one", err, c.queuePrefix(name))
}

// A place is a key in the queue of a lock or election. The oldest key has its turn. Each place has a
// lease of its own, so revoking that leaves the queue.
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
	found, err := tx.GetMany(ctx, p.key)
	if err == nil && (found[0] == nil || found[0].CreateRevision != p.revision) {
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

// Err returns nil while the holder's lease is certain to exist, as [Lease.Err] does. The lease
// also ends when the client sees that the holder's key was deleted.
func (p *place) Err() error { return p.lease.Err() }

// monitor ends the holder's lease when its key is gone.
func (p *place) monitor() {
	c, ctx := p.lease.client, p.lease.ctx
	for pause := monitorDelay; c.tasks.sleep(ctx, pause); {
		var reply pb.RangeResponse
		err := c.call(ctx, methodGet, &pb.RangeRequest{Key: []byte(p.key), KeysOnly: true}, &reply)
		if changed := p.lease.checkCluster(reply.Header); changed != nil {
			p.lease.end(changed)
			return
		}
		if err == nil && (len(reply.Kvs) == 0 || reply.Kvs[0].CreateRevision != p.revision) {
			_ = p.lease.revoke(c.tasks.ctx, errorf(ErrLeaseNotFound, "the holder's key %q was deleted: acquire it again", p.key))
			return
		}
		pause = 0
		if err != nil || c.awaitChange(ctx, Key(p.key), reply.Header.GetRevision()) != nil {
			pause = backoffMax
		}
	}
}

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
		p := place{lease: lease, key: fmt.Sprintf("%s%x", q.client.queuePrefix(q.name), uint64(lease.id))}
		if err = q.wait(ctx, &p); err == nil {
			q.client.tasks.start(p.monitor)
			return p, nil
		}
		leaving, cancel := context.WithTimeout(context.WithoutCancel(ctx), closeTimeout)
		_ = lease.Revoke(leaving)
		cancel()
		if q.hasWaited && ctx.Err() != nil {
			return place{}, errorf(ErrConflict, "others were ahead in the queue of %q: %w", q.name, ctx.Err())
		}
		// A client that has lost its lease while waiting has held nothing, so it queues again.
		if !isLeaseLost(err) {
			return place{}, q.client.explainDenial(q.name, err)
		}
	}
}

func (q *queue) wait(ctx context.Context, p *place) error {
	joined, err := q.client.Commit(ctx, Txn{
		If:   []Condition{Missing(p.key)},
		Then: []Op{OpPut(p.key, q.value, WithLease(p.lease.id))},
		Else: []Op{OpGet(Key(p.key))},
	})
	if err != nil {
		return err
	}
	p.revision = joined.Revision
	if found := joined.Results[0].KeyValues; len(found) > 0 {
		p.revision = found[0].CreateRevision
	}
	for {
		youngestBefore := byAge(q.client.queuePrefix(q.name), pb.RangeRequest_DESCEND)
		youngestBefore.KeysOnly, youngestBefore.MaxCreateRevision = true, p.revision-1
		seen, err := q.client.Commit(ctx, Txn{If: []Condition{p.Held()}, Then: []Op{opRange(youngestBefore)}})
		if err == nil {
			err = p.lease.checkCluster(seen.header)
		}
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
func byAge(prefix string, order pb.RangeRequest_SortOrder) *pb.RangeRequest {
	request := read{keys: Prefix(prefix), limit: 1}.request(0)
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
	if errors.Is(err, ErrCompacted) || errors.Is(err, ErrClusterChanged) {
		return nil
	}
	return err
}
