package keel

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"
)

// The dial option cannot probe a member, so only this time limit lets it leave a silent one.
const attemptTimeout = 2 * time.Second

// SafeRetries returns a dial option for etcd's clientv3. With it, a put, delete or transaction, and
// the grant or revocation of a lease, is repeated until its context ends if a member fails or the
// reply is lost, and the cluster executes it only once:
//
//	client, err := clientv3.New(clientv3.Config{
//		Endpoints:   endpoints,
//		DialOptions: []grpc.DialOption{keel.SafeRetries()},
//	})
//
// clientv3 still chooses the member, so give it all endpoints. An attempt at a silent member, also
// that of a read, ends after two seconds, and the next one gets twice as long.
//
// If a write fails although it may have taken effect, the error matches [ErrOutcomeUnknown]; other
// errors stay as they are, also that of a fenced cluster. With etcd, writes are left alone.
func SafeRetries() grpc.DialOption {
	return grpc.WithChainUnaryInterceptor((&retrier{}).intercept)
}

// A retrier keeps a session for each connection, because several clients may share one option.
type retrier struct {
	sessions sync.Map // *grpc.ClientConn to *connSessions
}

type connSessions struct {
	sessions
	// isEtcd is set when the server has refused a session as unimplemented.
	isEtcd atomic.Bool
}

func (r *retrier) sessionsOf(conn *grpc.ClientConn) *connSessions {
	found, isKnown := r.sessions.Load(conn)
	if isKnown {
		return found.(*connSessions)
	}
	if found, isKnown = r.sessions.LoadOrStore(conn, &connSessions{}); !isKnown {
		go func() {
			for state := conn.GetState(); state != connectivity.Shutdown; state = conn.GetState() {
				conn.WaitForStateChange(context.Background(), state)
			}
			r.sessions.Delete(conn)
		}()
	}
	return found.(*connSessions)
}

func (r *retrier) intercept(ctx context.Context, path string, request, reply any, conn *grpc.ClientConn,
	invoke grpc.UnaryInvoker, options ...grpc.CallOption) error {
	k := &interceptedCall{conn: conn, invoke: invoke, options: options, path: path, request: request, reply: reply}
	switch path {
	case methodGet.path:
	case "/etcdserverpb.KV/Txn":
		if txn, isKnown := request.(*pb.TxnRequest); !isKnown || hasWrites(txn) {
			k.sessions = r.sessionsOf(conn)
		}
	case methodPut.path, methodDelete.path, methodGrant.path, methodRevoke.path:
		k.sessions = r.sessionsOf(conn)
	default:
		return invoke(ctx, path, request, reply, conn, options...)
	}
	return k.run(ctx)
}

func hasWrites(txn *pb.TxnRequest) bool {
	return slices.ContainsFunc(slices.Concat(txn.GetSuccess(), txn.GetFailure()), func(op *pb.RequestOp) bool {
		if nested := op.GetRequestTxn(); nested != nil {
			return hasWrites(nested)
		}
		return op.GetRequestRange() == nil
	})
}

// An interceptedCall repeats one request on a connection of clientv3.
type interceptedCall struct {
	conn           *grpc.ClientConn
	invoke         grpc.UnaryInvoker
	options        []grpc.CallOption
	path           string
	request, reply any
	sessions       *connSessions // nil for a read
	ticket         ticket
	isInDoubt      bool
	timeouts       int
}

func (k *interceptedCall) run(ctx context.Context) error {
	defer k.ticket.release()
	for failures, setbacks := 0, 0; ; failures++ {
		if k.sessions != nil && !k.ticket.isValid() {
			var err error
			if !k.sessions.isEtcd.Load() {
				k.ticket, err = k.sessions.take(ctx, k.openSession)
			}
			if k.sessions.isEtcd.Load() {
				return k.invoke(ctx, k.path, k.request, k.reply, k.conn, k.options...)
			}
			if err != nil {
				return statusOf(err)
			}
		}
		o := k.send(ctx)
		if o.err == nil || o.isVerdict() {
			return o.withoutDetails()
		}
		k.isInDoubt = k.isInDoubt || (k.sessions != nil && o.mayHaveExecuted())
		if o.retry == retryAfterEarlierWrites && k.ticket.isValid() {
			if k.ticket.awaitOldest(ctx); ctx.Err() == nil {
				continue
			}
		}
		if o.retry == retryInNewSession && k.sessions != nil {
			k.sessions.forget(&k.ticket)
		}
		if setbacks++; !o.isSetback() {
			setbacks = 0
		}
		if setbacks == setbacksMax || !k.mayRetry(ctx, o) || !pauseAfter(ctx, failures) {
			return k.fail(ctx, o.withoutDetails())
		}
	}
}

func (k *interceptedCall) send(ctx context.Context) outcome {
	// The time keeps doubling, so that a request that needs minutes still succeeds, as it did before.
	ctx, cancel := context.WithTimeout(ctx, attemptTimeout<<min(k.timeouts, 16))
	defer cancel()
	ctx = metadata.AppendToOutgoingContext(ctx, k.ticket.appendTo([]string{"keel-details", "true"})...)
	var server peer.Peer
	err := k.invoke(ctx, k.path, k.request, k.reply, k.conn, append(slices.Clip(k.options), grpc.Peer(&server))...)
	if hasCode(err, codes.DeadlineExceeded) {
		k.timeouts++
	}
	return outcomeOf(err, server.Addr != nil && !(hasCode(err, codes.ResourceExhausted) && k.exceedsSendLimit()))
}

// exceedsSendLimit reports whether gRPC refuses to send the request. It does so only after it has
// opened a stream, and with the same code as for a reply that is too large.
func (k *interceptedCall) exceedsSendLimit() bool {
	request, isKnown := k.request.(message)
	for _, option := range slices.Backward(k.options) {
		if limit, isLimit := option.(grpc.MaxSendMsgSizeCallOption); isLimit && isKnown {
			encoded, _ := marshal(request)
			return len(encoded) > limit.MaxSendMsgSize
		}
	}
	return false
}

// withoutDetails returns the error as etcd would send it, because clientv3 compares whole statuses.
func (o outcome) withoutDetails() error {
	if o.refusal == nil {
		return o.err
	}
	return status.Error(status.Code(o.err), messageOf(o.err))
}

func (k *interceptedCall) mayRetry(ctx context.Context, o outcome) bool {
	switch {
	case o.retry == retryNever, o.retry == retryAfterLogin, o.retry == retryAtOtherCluster:
		return false
	case o.retry == retryInNewSession:
		return !k.isInDoubt
	case o.isUnsent:
		return hasCode(o.err, codes.Unavailable, codes.DeadlineExceeded)
	}
	// With WithRequireLeader, the application asks to hear that there is no leader. etcd says so
	// without details.
	lacksLeader := o.refusal == nil && hasCode(o.err, codes.Unavailable) || o.refusal != nil && o.refusal.Reason == "NoLeader"
	if sent, _ := metadata.FromOutgoingContext(ctx); lacksLeader && len(sent.Get("hasleader")) > 0 && !k.isInDoubt {
		return false
	}
	return k.conn.GetState() != connectivity.Shutdown
}

// fail must hide the status of a write that may have been executed. After some errors, such as an
// expired token, clientv3 would send it again, and it would get a new sequence.
func (k *interceptedCall) fail(ctx context.Context, err error) error {
	switch {
	case k.isInDoubt && ctx.Err() != nil:
		return outcomeUnknown(ctx.Err())
	case k.isInDoubt:
		return outcomeUnknown(err)
	case ctx.Err() != nil:
		return statusOf(ctx.Err())
	}
	return err
}

func (k *interceptedCall) openSession(ctx context.Context) (fields, error) {
	// Any message type will do that leaves the session among its unknown fields.
	var reply pb.CompactionResponse
	open := &interceptedCall{
		conn: k.conn, invoke: k.invokeOpen, options: k.options,
		path: methodOpenSession.path, request: &pb.StatusRequest{}, reply: &reply,
	}
	err := open.run(ctx)
	if hasCode(err, codes.Unimplemented) {
		k.sessions.isEtcd.Store(true)
	}
	return extensionsOf(&reply), err
}

// invokeOpen keeps a proxy without a route from being taken for etcd. gRPC reports its 404 with the
// same code, but without metadata.
func (k *interceptedCall) invokeOpen(ctx context.Context, path string, request, reply any, conn *grpc.ClientConn,
	options ...grpc.CallOption) error {
	var header, trailer metadata.MD
	err := k.invoke(ctx, path, request, reply, conn, append(options, grpc.Header(&header), grpc.Trailer(&trailer))...)
	if hasCode(err, codes.Unimplemented) && len(header)+len(trailer) == 0 {
		return status.Error(codes.Unavailable, messageOf(err))
	}
	return err
}

// statusOf returns the error of a context as gRPC does, and leaves other errors alone.
func statusOf(err error) error {
	if errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded) {
		return status.FromContextError(err).Err()
	}
	return err
}

// pauseAfter reports whether there is time for another attempt.
func pauseAfter(ctx context.Context, failures int) bool {
	if failures > 0 {
		select {
		case <-time.After(backoffAfter(failures - 1)):
		case <-ctx.Done():
		}
	}
	return ctx.Err() == nil
}
