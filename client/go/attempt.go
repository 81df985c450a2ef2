package keel

import (
	"context"
	"slices"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
)

// The client's own questions to a member have this timeout, unless they are probes.
const askTimeout = 2 * time.Second

// A method is a kind of request.
type method struct {
	path string
	// A write runs in the session, and its outcome can be unknown.
	writes bool
	// A long request is not hedged, and its time says nothing about other requests.
	isLong bool
	// The request may travel together with others, unless it is long or large.
	isMergeable bool
	// The caller's context does not end a claim that may have been executed, because its task would
	// lose an attempt without having run.
	isClaim bool
	// A member may hold the request until this time, while no task is due.
	waitsUntil time.Time
}

// waitAfter returns how long a member may hold an attempt that is sent at this time.
func (m method) waitAfter(sentAt time.Time) time.Duration {
	if m.waitsUntil.IsZero() {
		return 0
	}
	return max(0, m.waitsUntil.Sub(sentAt))
}

var (
	methodGet    = method{path: "/etcdserverpb.KV/Range", isMergeable: true}
	methodList   = method{path: "/etcdserverpb.KV/Range", isLong: true}
	methodPut    = method{path: "/etcdserverpb.KV/Put", writes: true, isMergeable: true}
	methodDelete = method{path: "/etcdserverpb.KV/DeleteRange", writes: true, isMergeable: true}
	methodTxn    = method{path: "/keel.api.KV/Txn", writes: true, isMergeable: true}
	methodBatch  = method{path: "/keel.api.Batch/Calls"}
	methodWatch  = method{path: "/etcdserverpb.Watch/Watch"}
	methodGrant  = method{path: "/etcdserverpb.Lease/LeaseGrant", writes: true}
	methodRevoke = method{path: "/etcdserverpb.Lease/LeaseRevoke", writes: true}
	// This is a stream in both directions. With one message of each, it works like a unary call.
	methodKeepAlive  = method{path: "/etcdserverpb.Lease/LeaseKeepAlive"}
	methodLogin      = method{path: "/etcdserverpb.Auth/Authenticate"}
	methodAuthStatus = method{path: "/etcdserverpb.Auth/AuthStatus", isLong: true}
	methodStatus     = method{path: "/etcdserverpb.Maintenance/Status", isLong: true}
	methodMembers    = method{path: "/etcdserverpb.Cluster/MemberList", isLong: true}
	methodProbe      = method{path: "/etcdserverpb.Cluster/MemberList"}
	// A repetition leaves an unused session behind. That is harmless, but too much for a hedge.
	methodOpenSession  = method{path: "/keel.api.Session/Open", isLong: true}
	methodCloseSession = method{path: "/keel.api.Session/Close", writes: true}
	// A repetition finds the table, and changes nothing.
	methodCreateTable = method{path: "/keel.api.Tables/Create", isLong: true}
	methodListTables  = method{path: "/keel.api.Tables/List", isLong: true}
	methodDropTable   = method{path: "/keel.api.Tables/Drop", writes: true}
	methodAwaitTask   = method{path: "/keel.api.Tables/AwaitTask", isLong: true}
)

// An attempt is the result of sending a request to one member.
type attempt struct {
	outcome
	member *member
	token  *string // the token that was sent
	reply  []byte
	took   time.Duration
}

func (a *attempt) String() string { return a.member.String() + ": " + a.message() }

// send makes one attempt.
func (c *Client) send(ctx context.Context, to *member, m method, request []byte, t *ticket) *attempt {
	a := &attempt{member: to}
	if m != methodLogin && m != methodAuthStatus {
		a.token = c.login.token.Load()
	}
	pairs := t.appendTo(appendMetadata(make([]string, 0, 16), a.token))
	expected := anyCluster
	// Discovery must learn the id of whichever cluster answers.
	if m != methodAuthStatus && m != methodStatus && m != methodMembers {
		expected = c.pool.expectCluster(to)
	}
	if wait := m.waitAfter(time.Now()); wait > 0 {
		request = fields(slices.Clip(request)).withInt(fieldAwaitTaskRequestWaitMs, roundUp(wait, time.Millisecond))
	}
	var queuedBytes int64
	if size := int64(len(request)); size >= uploadBytesMin {
		queuedBytes = to.uploadBytes.Add(size)
		defer to.uploadBytes.Add(-size)
	}
	sentAt := time.Now()
	d := c.deliver(ctx, to, m, request, expected.appendTo(pairs))
	now := time.Now()
	if d.err == nil && !expected.allows(clusterOf(d.reply)) {
		d.err = errForeignAnswer
	}
	a.outcome, a.reply, a.took = outcomeOf(d.err, d.wasSent), d.reply, now.Sub(sentAt)
	if a.err == nil {
		c.hedging.onReply(m, sentAt, now)
		if queuedBytes > 0 {
			c.hedging.onUpload(queuedBytes, a.took)
		}
	}
	// An attempt that the client has ended says nothing about its member.
	if a.err == nil || ctx.Err() == nil {
		c.pool.onEnd(a)
	}
	return a
}

// deliver sends a request with this metadata, merged with others if it can.
func (c *Client) deliver(ctx context.Context, to *member, m method, request []byte, pairs []string) delivery {
	if m.isMergeable && !m.isLong && !c.config.SingleCalls {
		stream := to.merger.enter(c.tasks, to.conn)
		defer to.merger.leave()
		if stream != nil {
			if call := encodeMerged(ctx, m.path, request, pairs); call != nil {
				if d, isDelivered := stream.call(ctx, call); isDelivered {
					return d
				}
			}
		}
	}
	conn := to.conn
	if m == methodProbe {
		conn = to.probeConn
	}
	var reply []byte
	// gRPC names the peer only if the request has got a stream on a connection.
	var server peer.Peer
	err := conn.Invoke(metadata.AppendToOutgoingContext(ctx, pairs...), m.path, request, &reply, grpc.Peer(&server))
	return delivery{reply: reply, err: err, wasSent: server.Addr != nil}
}

// ask sends one of the client's own requests to a member, once.
func (c *Client) ask(to *member, m method, request, reply message) *attempt {
	timeout := askTimeout
	if m == methodProbe {
		timeout = probeTimeout
	}
	ctx, cancel := context.WithTimeout(c.tasks.ctx, timeout)
	defer cancel()
	// These requests have no fields that could fail.
	encoded, _ := marshal(request)
	a := c.send(ctx, to, m, encoded, &ticket{})
	if a.err == nil {
		a.err = unmarshal(a.reply, reply)
	}
	// A client that only watches makes no call that would renew its token. If this login fails,
	// only the next call tries again. An unverified address may lead to another cluster, which would
	// refuse every token.
	if a.retry == retryAfterLogin && c.pool.isVerified(to) && c.login.expire(a.token) {
		c.tasks.start(func() { _ = c.login.await(c.tasks.ctx) })
	}
	return a
}

// onFailure makes the client look for a better member.
func (c *Client) onFailure(a *attempt) {
	if !a.blamesMember() {
		return
	}
	if a.refusal != nil && a.retry == retryAtOtherMember {
		c.silence.suspect(a.member, time.Now())
	}
	c.discovery.refresh()
}
