package keel

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

const (
	// A member is asked for its status at most this often.
	statusGap = 50 * time.Millisecond
	// A client that is in use asks at these intervals, with and without a known leader.
	refreshInterval      = 10 * time.Second
	leaderSearchInterval = time.Second
	listGap              = time.Second
)

// discovery finds the members and their leader. It asks each member in a goroutine of its own, so
// that a silent one delays nothing.
type discovery struct {
	client *Client
	// term is the highest Raft term of any reply.
	term atomic.Uint64

	mu sync.Mutex
	// asking has the members that are being asked, and whether they must be asked again.
	asking      map[*member]bool
	refreshedAt time.Time
	listedAt    time.Time
}

// refresh asks all members in the background.
func (d *discovery) refresh() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.refreshedAt = time.Now()
	for _, m := range d.client.pool.all() {
		_, isRunning := d.asking[m]
		d.asking[m] = true
		if !isRunning {
			d.client.tasks.start(func() { d.keepAsking(m) })
		}
	}
}

func (d *discovery) refreshIfDue() {
	p := &d.client.pool
	interval := refreshInterval
	p.mu.Lock()
	if p.leader == nil {
		interval = leaderSearchInterval
	}
	p.mu.Unlock()
	d.mu.Lock()
	isDue := time.Since(d.refreshedAt) >= interval
	d.mu.Unlock()
	if isDue {
		d.refresh()
	}
}

// onTerm notices a new leader even if the old one still forwards all calls.
func (d *discovery) onTerm(term uint64) {
	if known := d.term.Load(); term > known && d.term.CompareAndSwap(known, term) && known != 0 {
		d.refresh()
	}
}

func (d *discovery) keepAsking(m *member) {
	tasks := d.client.tasks
	for d.takeRequest(m) {
		d.askStatus(m)
		if !tasks.sleep(tasks.ctx, statusGap) {
			return
		}
	}
}

func (d *discovery) takeRequest(m *member) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	if !d.asking[m] {
		delete(d.asking, m)
		return false
	}
	d.asking[m] = false
	return true
}

// identifyWithoutToken asks for the cluster of an advertised address with a request that needs no
// login. It reports whether the address may get the token.
func (d *discovery) identifyWithoutToken(m *member) bool {
	var reply pb.AuthStatusResponse
	if d.client.ask(m, methodAuthStatus, &pb.AuthStatusRequest{}, &reply).err != nil {
		return false
	}
	p := &d.client.pool
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.identify(m, reply.Header)
}

func (d *discovery) askStatus(m *member) {
	if d.client.config.User != "" && !d.client.pool.isVerified(m) && !d.identifyWithoutToken(m) {
		return
	}
	var status pb.StatusResponse
	a := d.client.ask(m, methodStatus, &pb.StatusRequest{}, &status)
	if a.isUnsent || a.retry == retryAtOtherCluster {
		return
	}
	// The address may have passed to another cluster, which refuses every token.
	if (a.retry == retryAfterLogin || a.isFromStranger()) && !m.isSeed && !d.identifyWithoutToken(m) {
		return
	}
	if a.err == nil {
		d.onStatus(m, &status, a.took)
	}
	d.mu.Lock()
	isDue := time.Since(d.listedAt) >= listGap
	d.mu.Unlock()
	var list pb.MemberListResponse
	if isDue && d.client.ask(m, methodMembers, &pb.MemberListRequest{}, &list).err == nil {
		d.onList(m, &list, status.Leader != 0)
	}
}

func (d *discovery) onStatus(m *member, status *pb.StatusResponse, took time.Duration) {
	p := &d.client.pool
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.identify(m, status.Header) {
		return
	}
	m.isLearner, m.leaderlessAt = status.IsLearner, time.Time{}
	if status.Leader == 0 {
		m.leaderlessAt = time.Now()
	}
	if m.roundTrip == 0 || took < m.roundTrip {
		m.roundTrip = took
	}
	// Only a member's own claim counts, and of two claims the one with the higher term.
	leads := status.Leader != 0 && status.Leader == status.Header.GetMemberId() && !m.isSilent
	if !leads {
		p.forgetLeader(m)
	} else if (p.leader == nil || status.RaftTerm > p.leaderTerm) && slices.Contains(p.members, m) {
		p.leader, p.leaderTerm = m, status.RaftTerm
	}
}

// onList adds the listed members. If the list is current, it also removes those that have left.
func (d *discovery) onList(from *member, list *pb.MemberListResponse, isCurrent bool) {
	p := &d.client.pool
	p.mu.Lock()
	if !p.identify(from, list.Header) || d.client.tasks.isClosed() {
		p.mu.Unlock()
		return
	}
	listed := endpointsOf(list, from.usesTLS)
	var members []*member
	for _, m := range p.members {
		if m.isSeed || !isCurrent || slices.Contains(listed, m.endpoint) || !d.retire(m) {
			members = append(members, m)
		}
	}
	known := len(members)
	for _, address := range listed {
		if slices.ContainsFunc(members, func(m *member) bool { return m.endpoint == address }) {
			continue
		}
		if m, err := d.client.dialer.newMember(address); err == nil {
			members = append(members, m)
		}
	}
	p.members = members
	p.mu.Unlock()

	d.mu.Lock()
	d.listedAt = time.Now()
	d.mu.Unlock()
	if len(members) > known {
		d.refresh()
	}
}

// retire closes the connections of a former member after its calls have had time to end. It reports
// false if the client is being closed. The caller holds the mutex of the pool.
func (d *discovery) retire(m *member) bool {
	tasks := d.client.tasks
	d.client.pool.forgetLeader(m)
	return tasks.start(func() {
		tasks.sleep(tasks.ctx, d.client.config.Timeout)
		m.close()
	})
}

// endpointsOf returns the addresses in a list. A client that uses TLS never goes to one without.
func endpointsOf(list *pb.MemberListResponse, needsTLS bool) []endpoint {
	var endpoints []endpoint
	for _, listed := range list.Members {
		for _, text := range listed.ClientURLs {
			if address, err := parseEndpoint(text, needsTLS); err == nil && (address.usesTLS || !needsTLS) {
				endpoints = append(endpoints, address)
			}
		}
	}
	return endpoints
}
