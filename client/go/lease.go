package keel

import (
	"context"
	"errors"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

const renewalPauseMin = 200 * time.Millisecond

// A LeaseID names a lease.
type LeaseID int64

// A Lease keeps keys alive while the program runs; see [WithLease]. The client renews it until it
// is revoked, or until the client is closed. It is safe for concurrent use.
type Lease struct {
	client *Client
	id     LeaseID
	// ctx ends with the lease, and has the reason as its cause.
	ctx context.Context
	end context.CancelCauseFunc

	mu   sync.Mutex
	home homeCluster
	ttl  time.Duration
	// The lease cannot expire before this time.
	certainUntil time.Time
}

var (
	errLeaseGone    = errorf(ErrLeaseNotFound, "the lease has expired or was revoked")
	errLeaseInDoubt = errorf(ErrLeaseNotFound, "the lease was not renewed in time, and may have expired")
)

// Grant creates a lease, which expires if the cluster hears nothing from this client for the time
// to live. That is rounded up to whole seconds, and to the cluster's minimum. The context limits
// only this call.
func (c *Client) Grant(ctx context.Context, ttl time.Duration) (*Lease, error) {
	if ttl < time.Millisecond {
		return nil, tooShortError("the TTL of the lease", ttl)
	}
	ctx, cancel := c.withTimeout(ctx)
	defer cancel()
	l := &Lease{client: c}
	// A reply that has waited for a failover leaves too little time that is certain.
	for l.ttl <= 0 || time.Until(l.certainUntil) < l.ttl/2 {
		var err error
		if l.ttl <= 0 {
			err = l.grant(ctx, ttl)
		} else if err = l.renew(ctx); isLeaseLost(err) {
			l.ttl, err = 0, nil
		}
		if err != nil {
			return nil, err
		}
	}
	l.ctx, l.end = context.WithCancelCause(context.Background())
	c.leases.Store(l, nil)
	if c.isClosing.Load() || !c.tasks.start(l.keepRenewing) {
		return nil, errClientClosed
	}
	return l, nil
}

func (l *Lease) grant(ctx context.Context, ttl time.Duration) error {
	sentAt := time.Now()
	var reply pb.LeaseGrantResponse
	if err := l.client.call(ctx, methodGrant, &pb.LeaseGrantRequest{TTL: roundUp(ttl, time.Second)}, &reply); err != nil {
		return err
	}
	if reply.TTL <= 0 {
		return invalidReplyError(methodGrant)
	}
	l.id = LeaseID(reply.ID)
	l.home = homeCluster{id: reply.Header.GetClusterId()}
	l.extend(sentAt, reply.TTL)
	return nil
}

func (l *Lease) renew(ctx context.Context) error {
	sentAt := time.Now()
	var reply pb.LeaseKeepAliveResponse
	if err := l.client.call(ctx, methodKeepAlive, &pb.LeaseKeepAliveRequest{ID: int64(l.id)}, &reply); err != nil {
		return err
	}
	if err := l.checkCluster(reply.Header); err != nil {
		return err
	}
	if reply.TTL <= 0 {
		return errLeaseGone
	}
	l.extend(sentAt, reply.TTL)
	return nil
}

// checkCluster returns [ErrClusterChanged] if a reply comes from a cluster in which the lease is void.
func (l *Lease) checkCluster(reply *pb.ResponseHeader) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.home.checkLease(reply)
}

func isLeaseLost(err error) bool {
	return errors.Is(err, ErrLeaseNotFound) || errors.Is(err, ErrClusterChanged)
}

// extend counts from when the request was sent, so the client gives up no later than the cluster.
func (l *Lease) extend(sentAt time.Time, seconds int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.ttl = time.Duration(seconds) * time.Second
	l.certainUntil = sentAt.Add(l.ttl)
}

// ID returns the name of the lease in the cluster.
func (l *Lease) ID() LeaseID { return l.id }

// Done returns a channel that is closed when the lease has ended, or when it may have expired
// because the client could not renew it in time.
func (l *Lease) Done() <-chan struct{} { return l.ctx.Done() }

// Err returns nil while the lease is certain to exist, and from then on the reason why it is not:
// [ErrLeaseNotFound], [ErrClusterChanged] after a restore, or [ErrClosed] after [Client.Close].
func (l *Lease) Err() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	// After a pause of the process, the renewing goroutine may not have noticed this yet.
	if time.Now().After(l.certainUntil) {
		l.end(errLeaseInDoubt)
	}
	return context.Cause(l.ctx)
}

// Revoke ends the lease, and deletes its keys. It is no error if the lease has already ended. If the
// context ends first, the client tries again in the background. If that fails too, the lease expires.
// So any error is [ErrOutcomeUnknown], and says nothing about the writes under the lease.
func (l *Lease) Revoke(ctx context.Context) error {
	err := l.revoke(ctx, errLeaseGone)
	if err == nil {
		return nil
	}
	// The new error must not match the kind of its cause, such as ErrUnavailable.
	cause := errors.New(err.Error())
	if tasks := l.client.tasks; ctx.Err() != nil {
		tasks.start(func() { _ = l.revoke(tasks.ctx, errLeaseGone) })
		cause = ctx.Err()
	}
	return errorf(ErrOutcomeUnknown, "the release is not confirmed, but the lease ends by itself: %w", cause)
}

func (l *Lease) revoke(ctx context.Context, reason error) error {
	l.end(reason)
	err := l.client.call(ctx, methodRevoke, &pb.LeaseRevokeRequest{ID: int64(l.id)}, &pb.LeaseRevokeResponse{})
	if errors.Is(err, ErrLeaseNotFound) {
		return nil
	}
	return err
}

func (l *Lease) keepRenewing() {
	c := l.client
	defer c.leases.Delete(l)
	defer context.AfterFunc(c.tasks.ctx, func() { l.end(errClientClosed) })()
	// Only this goroutine changes the times now, so it reads them without the mutex.
	for l.Err() == nil {
		left := time.Until(l.certainUntil)
		c.tasks.sleep(l.ctx, max(left-l.ttl/3*2, min(left, renewalPauseMin)))
		ctx, cancel := context.WithDeadline(l.ctx, l.certainUntil)
		if err := l.renew(ctx); isLeaseLost(err) || errors.Is(err, ErrClosed) {
			l.end(err)
		}
		cancel()
	}
}
