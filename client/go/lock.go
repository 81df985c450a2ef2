package keel

import (
	"context"
	"errors"
	"iter"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// A Lock is held by one client at a time, whatever its language. It is safe for concurrent use.
type Lock struct{ place }

// Lock waits for a lock, in the order of arrival. If the holder's program dies or is cut off, the
// cluster frees the lock after the time to live. If the context ends while others are ahead, the
// error is [ErrConflict]. Once Lock has returned, the context no longer matters.
func (c *Client) Lock(ctx context.Context, name string, ttl time.Duration) (*Lock, error) {
	turn, err := (&queue{client: c, name: name}).awaitTurn(ctx, ttl)
	if err != nil {
		return nil, err
	}
	return &Lock{turn}, nil
}

// Unlock releases the lock by revoking its lease; see [Lease.Revoke].
func (l *Lock) Unlock(ctx context.Context) error { return l.lease.Revoke(ctx) }

// A Leadership is a lock whose holder publishes a value, such as its address. It is safe for
// concurrent use.
type Leadership struct{ place }

// Campaign waits until this client leads an election, as [Client.Lock] waits for a lock.
func (c *Client) Campaign(ctx context.Context, election string, value any, ttl time.Duration) (*Leadership, error) {
	encoded, err := encode(election, value)
	if err != nil {
		return nil, err
	}
	turn, err := (&queue{client: c, name: election, value: encoded}).awaitTurn(ctx, ttl)
	if err != nil {
		return nil, err
	}
	return &Leadership{turn}, nil
}

// Proclaim replaces the published value. It returns [ErrLeaseNotFound] if the leadership has ended.
func (l *Leadership) Proclaim(ctx context.Context, value any) error {
	result, err := l.lease.client.Commit(ctx, Txn{
		If:   []Condition{l.Held()},
		Then: []Op{OpPut(l.key, value, WithLease(l.lease.id))},
	})
	if err == nil && !result.Succeeded {
		return errorf(ErrLeaseNotFound, "this client is no longer elected: campaign again")
	}
	return err
}

// Resign lets the next candidate lead, by revoking the lease; see [Lease.Revoke].
func (l *Leadership) Resign(ctx context.Context) error { return l.lease.Revoke(ctx) }

// Leader returns the key and the value of an election's leader, or [ErrNotFound].
func (c *Client) Leader(ctx context.Context, election string) (KeyValue, error) {
	leader, _, err := c.findLeader(ctx, election)
	if err == nil && leader.Key == "" {
		err = errorf(ErrNotFound, "the election %q has no leader", election)
	}
	return leader, err
}

func (c *Client) findLeader(ctx context.Context, election string) (leader KeyValue, revision int64, err error) {
	var reply pb.RangeResponse
	err = c.call(ctx, methodList, byAge(c.queuePrefix(election), pb.RangeRequest_ASCEND), &reply)
	if err == nil && len(reply.Kvs) > 0 {
		leader = keyValueOf(reply.Kvs[0])
	}
	return leader, reply.Header.GetRevision(), c.explainDenial(election, err)
}

// Observe iterates over the leaders of an election and their values, beginning with the current one.
// It may skip states that last only a moment. Its last element is an error, such as that of the context.
func (c *Client) Observe(ctx context.Context, election string) iter.Seq2[KeyValue, error] {
	return func(yield func(KeyValue, error) bool) {
		var reported KeyValue
		for hasWorked := false; ; hasWorked = true {
			leader, revision, err := c.findLeader(ctx, election)
			changing := Prefix(c.queuePrefix(election))
			if leader.Key != "" {
				changing = Key(leader.Key)
				// A restored cluster may use a revision again.
				isNew := leader.ModRevision != reported.ModRevision || leader.Key != reported.Key
				if isNew && !yield(leader, nil) {
					return
				}
				reported = leader
			}
			if err == nil {
				err = c.awaitChange(ctx, changing, revision)
			}
			if isUncheckedLogin(err) {
				c.tasks.sleep(ctx, backoffMax)
				continue
			}
			// Like a watch, an observer outlasts any outage.
			isOutage := hasWorked && ctx.Err() == nil && errors.Is(err, context.DeadlineExceeded)
			if err != nil && !isOutage {
				yield(KeyValue{}, err)
				return
			}
		}
	}
}
