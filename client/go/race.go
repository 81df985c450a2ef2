package keel

import (
	"context"
	"time"
)

// About this many late calls of a client are looked after within half of the delay.
const lateCallsPerTick = 16

// A race is a set of attempts of one call that run at the same time, by rules 3, 5 and 6 of
// docs/reference/clients.md. The caller's goroutine makes the first attempt. Only if that is late, a second
// goroutine takes over the call, and adds further attempts.
type race struct {
	*call
	ctx     context.Context
	cancel  context.CancelFunc
	delay   time.Duration
	ends    chan *attempt
	verdict chan *attempt
	running map[*member]*runner
	// deferred is an error that counts only if no other attempt brings the reply of the write.
	deferred *attempt
}

type runner struct {
	sentAt time.Time
	// The member is silent, and another attempt has taken the place of this one.
	isReplaced bool
}

// race returns the attempt that decides what happens next. No attempt is running by then.
func (k *call) race(ctx context.Context, first *member) *attempt {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	r := &race{
		call: k, ctx: ctx, cancel: cancel, delay: k.client.hedging.delay(k.method),
		ends: make(chan *attempt), verdict: make(chan *attempt),
	}
	late := time.AfterFunc(r.delay, func() { r.supervise(first) })
	a := r.send(first)
	if late.Stop() {
		r.note(a)
		return a
	}
	r.ends <- a
	return <-r.verdict
}

func (r *race) send(to *member) *attempt {
	return r.client.send(r.ctx, to, r.method, r.request, &r.ticket)
}

func (r *race) note(a *attempt) {
	if a.err == nil {
		return
	}
	r.isInDoubt = r.isInDoubt || (r.method.writes && a.mayHaveExecuted())
	if r.ctx.Err() == nil {
		r.client.onFailure(a)
	}
}

func (r *race) supervise(first *member) {
	r.running = map[*member]*runner{first: {sentAt: time.Now().Add(-r.delay)}}
	r.client.lateCalls.Add(1)
	defer r.client.lateCalls.Add(-1)
	ticker := time.NewTicker(r.tickInterval())
	defer ticker.Stop()
	r.onTick()
	var verdict *attempt
	for verdict == nil {
		select {
		case a := <-r.ends:
			verdict = r.onEnd(a)
		case <-ticker.C:
			r.onTick()
			ticker.Reset(r.tickInterval())
		}
	}
	// Only their ends tell whether the other attempts were sent.
	r.cancel()
	for range len(r.running) {
		a := <-r.ends
		r.note(a)
		if a.err == nil {
			verdict = a
		}
	}
	r.verdict <- verdict
}

// tickInterval grows with the number of late calls. In a process that is short of CPU time all calls
// are late, and their ticks would take what is left of it.
func (r *race) tickInterval() time.Duration {
	factor := time.Duration(r.client.lateCalls.Load() / lateCallsPerTick)
	return max(r.delay/2, min(factor*r.delay/2, probeInterval))
}

// onEnd returns the verdict, or nil if the other attempts should go on.
func (r *race) onEnd(a *attempt) *attempt {
	wasReplaced := r.running[a.member].isReplaced
	delete(r.running, a.member)
	r.note(a)
	switch {
	case a.err == nil, a.isVerdict():
		return a
	case wasReplaced:
	case a.retry == retryNever && !r.ticket.isValid():
		return a
	case a.retry == retryNever, a.retry == retryInNewSession:
		if r.deferred == nil {
			r.deferred = a
		}
	}
	for m, other := range r.running {
		if r.deferred != nil || (!other.isReplaced && !r.client.pool.isSilent(m)) {
			return nil
		}
	}
	if r.deferred != nil {
		return r.deferred
	}
	return a
}

// onTick looks after the late attempts. They have no time limit of their own, because a slow request
// would be just as slow at the next member.
func (r *race) onTick() {
	c := r.client
	if r.ctx.Err() != nil {
		return
	}
	c.noteUse()
	var stuck *member
	for m, attempt := range r.running {
		if attempt.isReplaced {
			continue
		}
		if time.Since(attempt.sentAt) >= r.delay {
			c.silence.suspect(m, attempt.sentAt)
		}
		if c.pool.isSilent(m) {
			stuck = m
		}
	}
	if r.deferred == nil {
		r.addAttempt(stuck)
	}
}

// addAttempt replaces the attempt at a silent member, or else hedges the call once. The earlier
// attempts go on, because their member may answer first, or have the only full reply.
func (r *race) addAttempt(stuck *member) {
	mayHedge := !r.isHedged && !r.method.isLong
	for m, attempt := range r.running {
		mayHedge = mayHedge && (attempt.isReplaced || m.uploadBytes.Load() == 0)
	}
	if (stuck == nil && !mayHedge) || (stuck != nil && time.Since(r.running[stuck].sentAt) < stayAfter(r.moves)) {
		return
	}
	to := r.client.pool.pickAnother(func(m *member) bool { return r.running[m] != nil })
	switch {
	case to == nil:
		return
	case stuck != nil:
		r.running[stuck].isReplaced = true
		r.moves++
	case r.client.hedging.spend():
		r.isHedged = true
	default:
		return
	}
	r.running[to] = &runner{sentAt: time.Now()}
	go func() { r.ends <- r.send(to) }()
}
