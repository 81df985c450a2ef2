package keel

import (
	"context"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

const (
	// A member is probed at this interval while it serves watches, is silent, or runs one long call.
	probeInterval = 400 * time.Millisecond
	probeTimeout  = 5 * time.Second
	// A message of a stream may have been ahead of a probe if it arrives within this time after it.
	streamBacklog = 2 * time.Second
)

// A silenceDetector finds members that neither answer nor fail, by rules 4 and 5 of docs/reference/clients.md.
type silenceDetector struct {
	client *Client

	mu       sync.Mutex
	examined map[*member]*examination
	probes   map[*member]*probe // those in flight
	watches  map[*watchStream]struct{}
}

type examination struct {
	beganAt   time.Time
	isRunning bool
}

// A probe is a request that a member can answer only while it reaches a majority.
type probe struct {
	done       chan struct{}
	isAnswered bool
}

// suspect examines a member in the background, because a request that was sent at the given time
// is late or has failed.
func (s *silenceDetector) suspect(m *member, sentAt time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if last := s.examined[m]; last != nil {
		if last.isRunning || (sentAt.Before(last.beganAt) && time.Since(last.beganAt) < probeInterval) {
			return
		}
	}
	current := &examination{beganAt: time.Now(), isRunning: true}
	s.examined[m] = current
	s.client.tasks.start(func() {
		if s.examine(m) {
			s.leave(m)
		}
		s.mu.Lock()
		defer s.mu.Unlock()
		current.isRunning = false
	})
}

// examine reports whether another member answers a probe while this one does not. So nobody is
// silent during an election, or while the whole cluster is slow.
func (s *silenceDetector) examine(suspect *member) bool {
	c := s.client
	// With a single address there is nowhere to go.
	if len(c.pool.all()) < 2 {
		return false
	}
	ctx, cancel := context.WithCancel(c.tasks.ctx)
	defer cancel()
	c.pool.onFirstProbe(suspect, c.hedging.uploadTime(suspect.uploadBytes.Load()))
	answers := make(chan *member)
	c.tasks.start(func() { s.probeUntilAnswered(ctx, suspect, answers) })
	delay := c.hedging.probeDelay()
	late := time.After(delay)
	grace := delay/2 + 2*s.roundTrip(suspect)
	var graceOver, nobodyAnswers <-chan time.Time
	for {
		select {
		case <-late:
			if left := c.pool.busyFor(suspect) + delay; left > 0 {
				late = time.After(left)
				continue
			}
			nobodyAnswers = time.After(askTimeout)
			c.discovery.refreshIfDue()
			for _, other := range c.pool.voters() {
				if other != suspect {
					c.tasks.start(func() { s.probeUntilAnswered(ctx, other, answers) })
				}
			}
		case m := <-answers:
			if m == suspect {
				return false
			}
			if graceOver == nil {
				graceOver, nobodyAnswers = time.After(grace), nil
			}
		case <-graceOver:
			left := c.pool.busyFor(suspect) + delay + grace
			if left <= 0 {
				return true
			}
			graceOver = time.After(left)
		case <-nobodyAnswers:
			return false
		case <-ctx.Done():
			return false
		}
	}
}

func (s *silenceDetector) probeUntilAnswered(ctx context.Context, m *member, answers chan<- *member) {
	// An election may fail one probe, so only further failures cause a pause.
	for pause := time.Duration(0); s.client.tasks.sleep(ctx, pause); pause = min(2*pause+backoffMin, probeInterval) {
		p := s.probe(m)
		select {
		case <-p.done:
		case <-ctx.Done():
			return
		}
		if p.isAnswered {
			select {
			case answers <- m:
			case <-ctx.Done():
			}
			return
		}
	}
}

// probe returns the member's probe that is in flight, or sends one.
func (s *silenceDetector) probe(m *member) *probe {
	s.mu.Lock()
	defer s.mu.Unlock()
	if p := s.probes[m]; p != nil {
		return p
	}
	p := &probe{done: make(chan struct{})}
	s.probes[m] = p
	c := s.client
	c.tasks.start(func() {
		a := c.ask(m, methodProbe, &pb.MemberListRequest{Linearizable: true}, &pb.MemberListResponse{})
		// A refusal, such as that of an old token, shows at least that the member is running.
		p.isAnswered = a.err == nil || a.retry == retryNever || a.retry == retryAfterLogin
		if p.isAnswered && a.took <= c.hedging.probeDelay()+2*s.roundTrip(m) && c.pool.setSilent(m, false) {
			c.discovery.refresh()
		}
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.probes, m)
		close(p.done)
	})
	return p
}

func (s *silenceDetector) roundTrip(m *member) time.Duration {
	s.client.pool.mu.Lock()
	defer s.client.pool.mu.Unlock()
	return m.roundTrip
}

// leave moves the watches of a silent member. The late calls notice the change by themselves.
func (s *silenceDetector) leave(m *member) {
	if s.client.pool.setSilent(m, true) {
		s.client.discovery.refresh()
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for stream := range s.watches {
		if stream.member == m && time.Since(stream.openedAt) >= stream.stay {
			stream.cancel()
		}
	}
}

// guard cancels a stream if its member falls silent before the returned function is called.
func (s *silenceDetector) guard(stream *watchStream) (stop func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.watches[stream] = struct{}{}
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.watches, stream)
	}
}

// checkWatches examines the members that serve watches, and reports whether there are any.
func (s *silenceDetector) checkWatches() bool {
	serving := map[*member]bool{}
	s.mu.Lock()
	for stream := range s.watches {
		serving[stream.member] = true
	}
	s.mu.Unlock()
	for m := range serving {
		s.suspect(m, time.Now())
	}
	return len(serving) > 0
}

// probeSilent gives the silent members a chance to return.
func (s *silenceDetector) probeSilent() {
	for _, m := range s.client.pool.all() {
		if s.client.pool.isSilent(m) {
			s.probe(m)
		}
	}
}
