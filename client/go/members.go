package keel

import (
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
)

// A member that cannot be reached is avoided for a time that doubles within these limits.
const (
	downTimeMin = 100 * time.Millisecond
	downTimeMax = 5 * time.Second
)

// A member is one address of the cluster, with the connections to it.
type member struct {
	endpoint
	conn *grpc.ClientConn
	// A member limits the streams of a connection, so watches must not use up those of the calls.
	watchConn *grpc.ClientConn
	// On the other connections, a probe would wait behind large messages.
	probeConn *grpc.ClientConn
	merger    merger
	isSeed    bool // The application has named this address.
	// uploadBytes is the size of the uploads in flight.
	uploadBytes atomic.Int64
	// handshakeFailure is the error of the last connection that the address has accepted, if that
	// failed before any data. gRPC passes on only the text of such an error.
	handshakeFailure atomic.Pointer[error]

	// The mutex of the pool guards the other fields.

	// An address from a member list gets calls only while it answers from the cluster of the seeds.
	// Behind a NAT, it may lead nowhere, or to another cluster.
	isVerified bool
	isLearner  bool
	isSilent   bool
	failures   int
	downUntil  time.Time
	// connectFailure says why the last request could not be sent.
	connectFailure error
	// fence is set if the last attempt has found the member's cluster fenced, at fencedAt.
	fence        *ServerError
	fencedAt     time.Time
	roundTrip    time.Duration // the shortest one so far
	leaderlessAt time.Time     // the time of its last status, if it had no leader
	// The first unanswered probe was sent at probedAt, and its delay counts from busyUntil.
	probedAt, busyUntil time.Time
}

func (m *member) close() {
	for _, conn := range []*grpc.ClientConn{m.conn, m.watchConn, m.probeConn} {
		if conn != nil {
			conn.Close()
		}
	}
}

func (m *member) isVoter() bool { return m.isVerified && !m.isLearner }

func (m *member) isUp() bool {
	return !m.isSilent && m.fence == nil && (m.failures == 0 || time.Now().After(m.downUntil))
}

// noteData restarts the delay of the member's probe if data of this age may have been ahead of it.
// Newer data does not count, because a member without a majority may still send some.
func (m *member) noteData(age time.Duration) {
	if now := time.Now(); now.Add(-age).Before(m.probedAt) && now.After(m.busyUntil) {
		m.busyUntil = now
	}
}

// A pool has the members that a client knows, and chooses among them.
type pool struct {
	mu         sync.Mutex
	members    []*member // replaced, never changed
	leader     *member
	leaderTerm uint64
	clusterID  uint64 // as a seed has last named it
	turn       int
	// hasWorked is set when any member has answered. Until then, the settings may be wrong.
	hasWorked bool
	// lastFailure explains a timeout to the calls that only waited for a login or session.
	lastFailure *attempt
}

func (p *pool) all() []*member {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.members
}

func (p *pool) voters() []*member {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(p.members), func(m *member) bool { return !m.isVoter() })
}

func (p *pool) isVerified(m *member) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return m.isVerified
}

// identify notes the cluster from which a member has answered, and reports whether that is the
// client's cluster. The caller holds the mutex.
func (p *pool) identify(m *member, header *pb.ResponseHeader) bool {
	if m.isSeed {
		p.clusterID = header.GetClusterId()
	}
	m.isVerified = header.GetClusterId() == p.clusterID
	if !m.isVerified {
		p.forgetLeader(m)
	}
	return m.isVerified
}

// expectCluster returns the cluster that must answer. Any may at a seed, because a restored cluster may
// take over its address.
func (p *pool) expectCluster(at *member) expectedCluster {
	if at.isSeed {
		return anyCluster
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return expectedCluster(p.clusterID)
}

func (p *pool) isSilent(m *member) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return m.isSilent
}

// pick returns the leader, unless that is unknown or the call has just failed there.
func (p *pool) pick(failedAt *member) *member {
	p.mu.Lock()
	leader := p.leader
	p.mu.Unlock()
	if leader != nil && leader != failedAt {
		return leader
	}
	return p.pickAny(failedAt)
}

// pickAny takes the best members in turn.
func (p *pool) pickAny(failedAt *member) *member {
	p.mu.Lock()
	defer p.mu.Unlock()
	// A silent member would hold the call, so even the one that has just failed is better.
	rank := func(m *member) int {
		return slices.Index([]bool{!m.isVerified, m.fence != nil, m.isLearner, m.isSilent, m == failedAt, !m.isUp(), true}, true)
	}
	var best []*member
	for _, m := range p.members {
		if len(best) == 0 || rank(m) > rank(best[0]) {
			best = []*member{m}
		} else if rank(m) == rank(best[0]) {
			best = append(best, m)
		}
	}
	if best[0].fence != nil {
		return slices.MinFunc(best, func(a, b *member) int { return a.fencedAt.Compare(b.fencedAt) })
	}
	p.turn++
	return best[p.turn%len(best)]
}

// pickAnother returns a working member that is not taken, or nil.
func (p *pool) pickAnother(isTaken func(*member) bool) *member {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.leader != nil && !isTaken(p.leader) {
		return p.leader
	}
	p.turn++
	for i := range p.members {
		if m := p.members[(p.turn+i)%len(p.members)]; m.isVoter() && m.isUp() && !isTaken(m) {
			return m
		}
	}
	return nil
}

// onEnd notes what the end of an attempt says about its member.
func (p *pool) onEnd(a *attempt) {
	p.mu.Lock()
	defer p.mu.Unlock()
	m := a.member
	m.connectFailure, m.fence = nil, nil
	if a.err == nil || a.refusal != nil {
		p.hasWorked, m.failures = true, 0
	}
	if a.err == nil {
		m.noteData(a.took)
		return
	}
	switch {
	case a.isUnsent:
		m.connectFailure = a.err
	case a.retry == retryAtVoter:
		m.isLearner = true
	case a.retry == retryAtOtherAddress:
		m.isVerified = false
	case a.retry == retryAtOtherCluster:
		m.fence, m.fencedAt = a.refusal, time.Now()
	}
	if !a.blamesMember() {
		return
	}
	if m.isVerified {
		p.lastFailure = a
	}
	p.forgetLeader(m)
	if a.refusal == nil {
		downTime := min(downTimeMax, downTimeMin<<min(m.failures, 16))
		m.failures++
		m.downUntil = time.Now().Add(downTime - rand.N(downTime/4))
	}
}

// findFence returns the refusal of a seed that was found fenced since the given time, if there is
// one, and reports whether all seeds were.
func (p *pool) findFence(since time.Time) (fence *ServerError, isEverywhere bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	isEverywhere = true
	for _, m := range p.members {
		if m.isSeed && m.fence != nil && !m.fencedAt.Before(since) {
			fence = m.fence
		} else if m.isSeed {
			isEverywhere = false
		}
	}
	return fence, isEverywhere
}

func (p *pool) onStreamMessage(m *member) {
	p.mu.Lock()
	defer p.mu.Unlock()
	m.noteData(streamBacklog)
}

func (p *pool) onFirstProbe(m *member, uploadTime time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	m.probedAt = time.Now()
	m.busyUntil = m.probedAt.Add(uploadTime)
}

// busyFor returns the time until the delay of the member's probe starts. It is negative afterwards.
func (p *pool) busyFor(m *member) time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	return time.Until(m.busyUntil)
}

// forgetLeader notes that a member may not be the leader. The caller holds the mutex.
func (p *pool) forgetLeader(m *member) {
	if p.leader == m {
		p.leader = nil
	}
}

// setSilent reports whether the state of the member has changed.
func (p *pool) setSilent(m *member, isSilent bool) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if m.isSilent == isSilent {
		return false
	}
	m.isSilent = isSilent
	p.forgetLeader(m)
	return true
}

// connectError returns an error if the client can connect to none of its members, and reports
// whether it ever could.
func (p *pool) connectError() (hasWorked bool, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	kind := ErrUnavailable
	var explanations []string
	for _, m := range p.members {
		if !m.isVerified {
			continue
		}
		if m.connectFailure == nil {
			return p.hasWorked, nil
		}
		kindHere, explanation := m.diagnose()
		if kindHere == ErrTLS {
			kind = ErrTLS
		}
		explanations = append(explanations, m.String()+": "+explanation+": "+messageOf(m.connectFailure))
	}
	return p.hasWorked, errorf(kind, "%s", strings.Join(explanations, "; "))
}

// describe names the members, and the last failure of any of them unless a call has its own.
func (p *pool) describe(failure *attempt, since time.Time) string {
	p.mu.Lock()
	defer p.mu.Unlock()
	var names, leaderless []string
	for _, m := range p.members {
		names = append(names, m.String())
		if m.leaderlessAt.After(since) {
			leaderless = append(leaderless, m.String())
		}
	}
	text := strings.Join(names, ", ")
	if failure == nil {
		failure = p.lastFailure
	}
	if failure != nil {
		text += "; the last failure: " + failure.String()
	}
	// A member without a leader may hold a request until the call times out.
	if len(leaderless) > 0 {
		text += "; these members answer but have no leader: " + strings.Join(leaderless, ", ")
	}
	return text
}
