package keel

import (
	"context"
	"errors"
	"time"
)

// A client that has never worked tries to connect for this long.
const firstContactTimeout = time.Second

// A call sends one request until it has a reply that counts. One goroutine at a time uses it.
type call struct {
	client  *Client
	method  method
	request []byte
	ticket  ticket
	// isInDoubt is set once an attempt of a write may have been executed.
	isInDoubt bool
	isHedged  bool
	moves     int // how often the call has left a silent member

	failures                   failures
	immediateRetries, backoffs int
}

// call is callFields for the messages of etcd's API module.
func (c *Client) call(ctx context.Context, m method, request, reply message) error {
	encoded, err := marshal(request)
	if err != nil {
		return errorf(ErrInvalidArgument, "%w", err)
	}
	encoded, err = c.callFields(ctx, m, encoded)
	if err == nil && unmarshal(encoded, reply) != nil {
		return invalidReplyError(m)
	}
	return err
}

// callFields sends a request, and repeats it as far as that is safe.
func (c *Client) callFields(ctx context.Context, m method, request fields) (reply fields, err error) {
	onEnd := func(error) {}
	if c.config.Observer != nil {
		ctx, onEnd = c.config.Observer(ctx, m.path[1:])
	}
	reply, err = c.callEncoded(ctx, m, request)
	onEnd(err)
	if !reply.isWellFormed() {
		return nil, invalidReplyError(m)
	}
	c.discovery.onTerm(uint64(reply.nested(fieldTxnResponseHeader).int(fieldResponseHeaderRaftTerm)))
	return reply, err
}

func invalidReplyError(m method) error {
	kind := ErrOutcomeUnknown
	if !m.writes {
		kind = ErrUnavailable
	}
	return errorf(kind, "the server's reply to %s is invalid", m.path)
}

func (c *Client) callEncoded(ctx context.Context, m method, request []byte) ([]byte, error) {
	ctx, cancel := c.withTimeout(ctx)
	defer cancel()
	sending := ctx
	if m.isClaim {
		sending, cancel = c.withTimeout(context.WithoutCancel(ctx))
		defer cancel()
	}
	k := &call{client: c, method: m, request: request, failures: failures{client: c, beganAt: time.Now()}}
	defer k.ticket.release()
	for {
		if err := k.prepare(ctx); err != nil {
			return nil, k.fail(err)
		}
		a := k.race(sending, c.pool.pick(k.failures.memberToAvoid()))
		if k.isInDoubt || sending.Err() != nil {
			ctx = sending
		}
		switch {
		case a.err == nil:
			return a.reply, nil
		case a.isVerdict():
			return nil, a.explain()
		}
		if err := k.recover(ctx, a); err != nil {
			return nil, k.fail(err)
		}
	}
}

func (c *Client) openSession(ctx context.Context) (fields, error) {
	return c.callEncoded(ctx, methodOpenSession, nil)
}

// prepare gets what the next attempt needs: a login, and for a write its place in the session.
func (k *call) prepare(ctx context.Context) error {
	c := k.client
	if c.tasks.isClosed() {
		return errClientClosed
	}
	err := ctx.Err()
	if err == nil {
		c.noteUse()
		if k.method != methodLogin {
			err = c.login.await(ctx)
		}
	}
	if err == nil && k.method.writes && !k.ticket.isValid() {
		k.ticket, err = c.sessions.take(ctx, c.openSession)
	}
	if err != nil && err == ctx.Err() {
		return k.failures.timeoutError(err)
	}
	return err
}

// recover prepares a failed call for its next attempt, or returns the error that ends it.
func (k *call) recover(ctx context.Context, a *attempt) error {
	c := k.client
	// The next call of prepare reports why the client has ended the attempt.
	if a.refusal == nil && (ctx.Err() != nil || c.tasks.isClosed()) {
		return nil
	}
	if err := k.failures.add(a); err != nil {
		return err
	}
	switch {
	case a.retry == retryAfterLogin:
	case a.retry == retryAfterEarlierWrites && k.ticket.isValid():
		k.ticket.awaitOldest(ctx)
	case a.retry == retryInNewSession:
		c.sessions.forget(&k.ticket)
		// The reply of an earlier attempt was lost with the session.
		if k.isInDoubt {
			return errors.New(a.String())
		}
	default:
		return k.pause(ctx, a)
	}
	return nil
}

// pause waits if the member has asked for that, or if the call has tried each member.
func (k *call) pause(ctx context.Context, a *attempt) error {
	c := k.client
	if k.immediateRetries++; a.retry != retryLater && k.immediateRetries < len(c.pool.all()) {
		return nil
	}
	pause := backoffAfter(k.backoffs)
	k.immediateRetries = 0
	k.backoffs++
	if hasWorked, err := c.pool.connectError(); !hasWorked && err != nil {
		left := firstContactTimeout - time.Since(k.failures.beganAt)
		if left <= 0 {
			return err
		}
		pause = min(pause, left)
	}
	c.tasks.sleep(ctx, pause)
	return nil
}

// fail returns the error of a call that has neither a reply nor a verdict from the cluster.
func (k *call) fail(err error) error {
	if !k.isInDoubt {
		return err
	}
	return outcomeUnknown(err)
}

// outcomeUnknown hides the kind of an error, because every other kind promises that nothing was
// written.
func outcomeUnknown(err error) error {
	for _, cause := range []error{context.Canceled, context.DeadlineExceeded} {
		if errors.Is(err, cause) {
			return errorf(ErrOutcomeUnknown, "%w (%v)", cause, err)
		}
	}
	return errorf(ErrOutcomeUnknown, "%v", err)
}
