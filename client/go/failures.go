package keel

import (
	"context"
	"fmt"
	"time"
)

// A call or watch ends after so many setbacks in a row.
const setbacksMax = 3

// failures remembers the failed attempts of a call or watch, and decides when it gives up.
type failures struct {
	client  *Client
	beganAt time.Time
	last    *attempt
	// refusal is the last error that a member has sent about the request itself.
	refusal  *ServerError
	setbacks int
}

// add notes a failed attempt. It returns an error if no further one may follow.
func (f *failures) add(a *attempt) error {
	c := f.client
	f.last = a
	if a.refusal != nil && !a.concernsLoginOrSession() {
		f.refusal = a.refusal
	}
	if f.setbacks++; !a.isSetback() {
		f.setbacks = 0
	}
	if a.retry == retryNever || f.setbacks == setbacksMax || (a.retry == retryAfterLogin && c.config.User == "") {
		return a.explain()
	}
	if a.retry == retryAfterLogin {
		c.login.expire(a.token)
	}
	if fence, isEverywhere := c.pool.findFence(f.beganAt); isEverywhere {
		return errorf(ErrFenced, "%w", fence)
	}
	return nil
}

// memberToAvoid returns the member at which the next attempt would probably fail too, or nil.
func (f *failures) memberToAvoid() *member {
	if f.last == nil {
		return nil
	}
	// A member that refuses a new token too may be left over from an older cluster.
	refusesNewToken := f.last.retry == retryAfterLogin && f.setbacks > 1
	if f.last.concernsLoginOrSession() && !refusesNewToken {
		return nil
	}
	return f.last.member
}

func (f *failures) timeoutError(cause error) error {
	if cause == context.Canceled {
		return errorf(ErrUnavailable, "%w", cause)
	}
	pool, refusal := &f.client.pool, f.refusal
	if refusal == nil {
		// Discovery may have met the fence first, and so have kept the call away from it.
		refusal, _ = pool.findFence(f.beganAt)
	}
	took, members := time.Since(f.beganAt).Round(time.Millisecond), pool.describe(f.last, f.beganAt)
	if refusal != nil && refusal.kind != ErrUnavailable {
		return errorf(refusal.kind, "%w: %w after %v with %s", refusal, cause, took, members)
	}
	if _, err := pool.connectError(); err != nil {
		return fmt.Errorf("%w: %w", err, cause)
	}
	return errorf(ErrUnavailable, "%w: no reply within %v from %s", cause, took, members)
}
