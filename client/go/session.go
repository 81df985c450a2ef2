package keel

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"strconv"
	"sync"
	"sync/atomic"
)

// The cluster stores at most 1,024 replies for a session.
const writesInFlightMax = 1000

// A session numbers writes, so that the cluster executes each of them once (docs/reference/api.md).
type session struct {
	id     int64
	idText string
	// slots has an element for each sequence above acknowledged.
	slots chan struct{}

	mu           sync.Mutex
	acknowledged uint64
	hasEnded     []bool // for each sequence above acknowledged
	// waiting has a channel for each sequence that waits to become the oldest.
	waiting map[uint64]chan struct{}
}

// A ticket is the place of one write in a session. A read has the zero ticket.
type ticket struct {
	session  *session
	sequence uint64
	nonce    uint64
}

// sessions keeps one open session, and replaces it after it has expired.
type sessions struct {
	current atomic.Pointer[session]
	opening flight
}

// take returns the ticket for a new write. The function open returns the reply of
// keel.api.Session/Open.
func (s *sessions) take(ctx context.Context, open func(context.Context) (fields, error)) (ticket, error) {
	for {
		if current := s.current.Load(); current != nil {
			return current.take(ctx)
		}
		if err := s.opening.do(ctx, func() error { return s.open(ctx, open) }); err != nil {
			return ticket{}, err
		}
	}
}

func (s *sessions) open(ctx context.Context, open func(context.Context) (fields, error)) error {
	if s.current.Load() != nil {
		return nil
	}
	reply, err := open(ctx)
	if err != nil {
		return err
	}
	id := reply.int(fieldOpenResponseSession)
	if id == 0 {
		return errorf(ErrUnavailable, "the server's reply to the request for a session is invalid")
	}
	s.current.Store(&session{
		id:      id,
		idText:  strconv.FormatUint(uint64(id), 10),
		slots:   make(chan struct{}, writesInFlightMax),
		waiting: map[uint64]chan struct{}{},
	})
	return nil
}

// forget releases a ticket whose session has expired, and makes the next write open a new one.
func (s *sessions) forget(expired *ticket) {
	s.current.CompareAndSwap(expired.session, nil)
	expired.release()
}

func (s *session) take(ctx context.Context) (ticket, error) {
	// A clone of this process would repeat the numbers of any generator in its memory.
	var random [8]byte
	if _, err := rand.Read(random[:]); err != nil {
		return ticket{}, errorf(ErrUnavailable, "the operating system provides no random numbers: %w", err)
	}
	nonce := binary.LittleEndian.Uint64(random[:])
	select {
	case s.slots <- struct{}{}:
	case <-ctx.Done():
		return ticket{}, ctx.Err()
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.hasEnded = append(s.hasEnded, false)
	return ticket{session: s, sequence: s.acknowledged + uint64(len(s.hasEnded)), nonce: nonce}, nil
}

func (t *ticket) isValid() bool { return t.session != nil }

// appendTo adds the names and values of the ticket's metadata to a list.
func (t *ticket) appendTo(pairs []string) []string {
	if !t.isValid() {
		return pairs
	}
	t.session.mu.Lock()
	acknowledged := t.session.acknowledged
	t.session.mu.Unlock()
	return append(pairs,
		"keel-session", t.session.idText,
		"keel-sequence", strconv.FormatUint(t.sequence, 10),
		"keel-nonce", strconv.FormatUint(t.nonce, 10),
		"keel-acknowledged", strconv.FormatUint(acknowledged, 10))
}

// awaitOldest returns when all earlier writes have ended, or the context has. A full session accepts
// only its oldest write, so the pauses of a backoff would add up.
func (t *ticket) awaitOldest(ctx context.Context) {
	s, isOldest := t.session, make(chan struct{})
	s.mu.Lock()
	s.waiting[t.sequence] = isOldest
	s.wakeOldest()
	s.mu.Unlock()
	select {
	case <-isOldest:
	case <-ctx.Done():
	}
}

// wakeOldest needs the lock.
func (s *session) wakeOldest() {
	if isOldest, isWaiting := s.waiting[s.acknowledged+1]; isWaiting {
		delete(s.waiting, s.acknowledged+1)
		close(isOldest)
	}
}

// release says that the write will not be sent again, so that the cluster may forget its reply.
func (t *ticket) release() {
	if !t.isValid() {
		return
	}
	s := t.session
	s.mu.Lock()
	defer s.mu.Unlock()
	s.hasEnded[t.sequence-s.acknowledged-1] = true
	for len(s.hasEnded) > 0 && s.hasEnded[0] {
		s.hasEnded = s.hasEnded[1:]
		s.acknowledged++
		<-s.slots
	}
	delete(s.waiting, t.sequence)
	s.wakeOldest()
	*t = ticket{}
}
