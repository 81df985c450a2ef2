package keel

import (
	"context"
	"encoding/pem"
	"errors"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/anypb"

	"keel/client/internal/testserver"
)

// A fakeMember fails in ways that a real one rarely does.
type fakeMember struct {
	address string
	// put returns the error of each put, and watch serves each watch.
	put   func(ctx context.Context) error
	watch func(request *pb.WatchCreateRequest, stream grpc.ServerStream) error
	txn   func(stream grpc.ServerStream) error
	// These return the error of each login and of each revocation.
	login, revoke func(ctx context.Context) error
	// listed has the URLs in the member list.
	listed    []string
	clusterID uint64
	leads     bool
	// successor is the member that has taken over the address.
	successor atomic.Pointer[fakeMember]
	// A member that needs a login refuses every token, and counts those that it gets.
	needsLogin bool
	// refuses fails every call, if it is set.
	refuses                error
	tokens, identityChecks atomic.Int64

	mu       sync.Mutex
	sessions int64
	tickets  []string // of each put, as SESSION/SEQUENCE
}

func (f *fakeMember) start(t *testing.T) *fakeMember {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	succeeds(t, err)
	f.address = listener.Addr().String()
	server := grpc.NewServer(grpc.ForceServerCodec(wireCodec{}), grpc.UnknownServiceHandler(f.serve))
	go server.Serve(listener)
	t.Cleanup(server.Stop)
	return f
}

func (f *fakeMember) seenTickets() string {
	f.mu.Lock()
	defer f.mu.Unlock()
	return strings.Join(f.tickets, " ")
}

func (f *fakeMember) serve(_ any, stream grpc.ServerStream) error {
	if successor := f.successor.Load(); successor != nil {
		return successor.serve(nil, stream)
	}
	if f.refuses != nil {
		return f.refuses
	}
	var request []byte
	if err := stream.RecvMsg(&request); err != nil {
		return err
	}
	f.tokens.Add(int64(len(metadata.ValueFromIncomingContext(stream.Context(), "token"))))
	path, _ := grpc.MethodFromServerStream(stream)
	if path == "/etcdserverpb.Auth/AuthStatus" {
		f.identityChecks.Add(1)
	} else if f.needsLogin {
		return errOldToken
	}
	header := &pb.ResponseHeader{ClusterId: f.clusterID, MemberId: 1, Revision: 1}
	switch path {
	case methodOpenSession.path:
		f.mu.Lock()
		defer f.mu.Unlock()
		f.sessions++
		return stream.SendMsg([]byte(fields{}.withInt(fieldOpenResponseSession, f.sessions)))
	case methodPut.path:
		sent, _ := metadata.FromIncomingContext(stream.Context())
		f.mu.Lock()
		f.tickets = append(f.tickets, strings.Join(append(sent["keel-session"], sent["keel-sequence"]...), "/"))
		f.mu.Unlock()
		if err := f.put(stream.Context()); err != nil {
			return err
		}
	case methodLogin.path:
		if err := f.login(stream.Context()); err != nil {
			return err
		}
	case methodTxn.path:
		return f.txn(stream)
	case methodGrant.path:
		return stream.SendMsg(&pb.LeaseGrantResponse{Header: header, ID: 7, TTL: 3600})
	case methodRevoke.path:
		return f.revoke(stream.Context())
	case methodStatus.path:
		if f.leads {
			return stream.SendMsg(&pb.StatusResponse{Header: header, Leader: 1})
		}
	case methodMembers.path:
		return stream.SendMsg(&pb.MemberListResponse{Header: header, Members: []*pb.Member{{ClientURLs: f.listed}}})
	case methodWatch.path:
		var create pb.WatchRequest
		if err := unmarshal(request, &create); err != nil {
			return err
		}
		return f.watch(create.GetCreateRequest(), stream)
	}
	return stream.SendMsg(&pb.PutResponse{Header: header})
}

// failWith returns these errors in turn, and then nil.
func failWith(errs ...error) func(context.Context) error {
	next := make(chan error, len(errs))
	for _, err := range errs {
		next <- err
	}
	close(next)
	return func(context.Context) error { return <-next }
}

// refusal returns a member's error. All have the same code and message, since neither may matter.
func refusal(kind, retry, effect int64, reason string) error {
	return withDetails(codes.FailedPrecondition, fields{}.withInt(fieldErrorDetailsKind, kind).
		withInt(fieldErrorDetailsRetry, retry).withInt(fieldErrorDetailsEffect, effect).
		withText(fieldErrorDetailsReason, reason).withText(fieldErrorDetailsExplanation, "more words"))
}

func withDetails(code codes.Code, details fields) error {
	sent := status.New(code, "some words").Proto()
	sent.Details = []*anypb.Any{{TypeUrl: "type.googleapis.com/keel.api.ErrorDetails", Value: details}}
	return status.ErrorProto(sent)
}

var (
	errTimedOut    = refusal(kindUnavailable, retryAtOtherMember, effectMaybe, "Timeout")
	errNoLeader    = refusal(kindUnavailable, retryAtOtherMember, effectNotByThisAttempt, "NoLeader")
	errNoSession   = refusal(kindUnavailable, retryInNewSession, effectNotByThisAttempt, "SessionUnknown")
	errShared      = refusal(kindUnavailable, retryInNewSession, effectNotByThisAttempt, "SessionShared")
	errOvertaken   = refusal(kindUnavailable, retryInNewSession, effectNotByThisAttempt, "SessionAcknowledged")
	errFull        = refusal(kindUnavailable, retryAfterEarlierWrites, effectNotByThisAttempt, "SessionFull")
	errReplyLost   = refusal(kindOther, retryNever, effectDone, "SessionAnswerDropped")
	errDenied      = refusal(kindPermissionDenied, retryNever, effectNotByThisAttempt, "PermissionDenied")
	errOldToken    = refusal(kindPermissionDenied, retryAfterLogin, effectNotByThisAttempt, "InvalidAuthToken")
	errNoSuchLease = refusal(kindLeaseNotFound, retryNever, effectNone, "LeaseNotFound")
	errGuessing    = refusal(kindPermissionDenied, retryNever, effectNotByThisAttempt, "TooManyLogins")
	errLowDisk     = refusal(kindNoSpace, retryLater, effectNotByThisAttempt, "ShortOfSpace")
	errFence       = refusal(kindFenced, retryAtOtherCluster, effectNotByThisAttempt, "Fenced")
	errInternal    = withDetails(codes.Internal, fields{}.withInt(fieldErrorDetailsRetry, retryAtOtherMember))
	errOfProxy     = status.Error(codes.PermissionDenied, "etcdserver: permission denied")
)

var failingWrites = map[string]struct {
	errs    []error
	want    error
	tickets string
}{
	"repeated":                  {[]error{errTimedOut, errNoLeader}, nil, "1/1 1/1 1/1"},
	"expired session":           {[]error{errNoLeader, errNoSession}, nil, "1/1 1/1 2/1"},
	"expired session, in doubt": {[]error{errTimedOut, errNoSession}, ErrOutcomeUnknown, "1/1 1/1"},
	"clone":                     {[]error{errShared, errOvertaken}, nil, "1/1 2/1 3/1"},
	"clone, in doubt":           {[]error{errTimedOut, errOvertaken}, ErrOutcomeUnknown, "1/1 1/1"},
	"full session":              {[]error{errFull}, nil, "1/1 1/1"},
	"reply not kept":            {[]error{errReplyLost}, ErrOutcomeUnknown, "1/1"},
	"refused":                   {[]error{errNoLeader, errDenied}, ErrPermissionDenied, "1/1 1/1"},
	"refused, in doubt":         {[]error{errTimedOut, errDenied}, ErrOutcomeUnknown, "1/1 1/1"},
	"old token, in doubt":       {[]error{errTimedOut, errOldToken}, ErrOutcomeUnknown, "1/1 1/1"},
	"stored error":              {[]error{errTimedOut, errNoSuchLease}, ErrLeaseNotFound, "1/1 1/1"},
	"internal errors":           {[]error{errInternal, errInternal, errInternal}, ErrOutcomeUnknown, "1/1 1/1 1/1"},
	"no details":                {[]error{errOfProxy, errOfProxy, errOfProxy}, ErrOutcomeUnknown, "1/1 1/1 1/1"},
	"no details, then stored":   {[]error{errOfProxy, errNoSuchLease}, ErrLeaseNotFound, "1/1 1/1"},
	"low disk":                  {[]error{errLowDisk}, nil, "1/1 1/1"},
	"fenced":                    {[]error{errFence}, ErrFenced, "1/1"},
	"fenced, in doubt":          {[]error{errTimedOut, errFence}, ErrOutcomeUnknown, "1/1 1/1"},
	"unknown kind and retry":    {[]error{refusal(99, 99, effectNotByThisAttempt, "")}, ErrOther, "1/1"},
	"unknown effect":            {[]error{refusal(kindNoSpace, retryNever, 99, "")}, ErrOutcomeUnknown, "1/1"},
}

func TestAWriteIsRepeatedOnlyWhereThatIsSafe(t *testing.T) {
	for name, c := range failingWrites {
		t.Run(name, func(t *testing.T) {
			member := (&fakeMember{put: failWith(c.errs...)}).start(t)
			_, err := newClient(t, Config{Endpoints: []string{member.address}}).Put(background, "key", "")
			failsWith(t, err, c.want)
			equal(t, errors.Is(err, ErrPermissionDenied), c.want == ErrPermissionDenied)
			equal(t, member.seenTickets(), c.tickets)
		})
	}
}

func TestClonesOfASessionDrawDifferentNonces(t *testing.T) {
	metadataOfFirstWrite := func() string {
		first, err := (&session{slots: make(chan struct{}, 1)}).take(background)
		succeeds(t, err)
		return strings.Join(first.appendTo(nil), " ")
	}
	original, clone := metadataOfFirstWrite(), metadataOfFirstWrite()
	equal(t, original == clone, false)
}

func dialWith(t *testing.T, member *fakeMember, option grpc.DialOption) pb.KVClient {
	conn, err := grpc.NewClient(member.address, grpc.WithTransportCredentials(insecure.NewCredentials()), option)
	succeeds(t, err)
	t.Cleanup(func() { conn.Close() })
	return pb.NewKVClient(conn)
}

func TestTheDialOptionFollowsTheSameRules(t *testing.T) {
	option := SafeRetries()
	for name, c := range failingWrites {
		t.Run(name, func(t *testing.T) {
			member := (&fakeMember{put: failWith(c.errs...)}).start(t)
			_, err := dialWith(t, member, option).Put(background, &pb.PutRequest{Key: []byte("key")})
			if c.want == nil || c.want == ErrOutcomeUnknown {
				failsWith(t, err, c.want)
				// clientv3 repeats a call after some statuses.
				_, hasStatus := status.FromError(err)
				equal(t, hasStatus, err == nil)
			} else {
				failsWith(t, err, status.Error(codes.FailedPrecondition, "some words"))
			}
			equal(t, member.seenTickets(), c.tickets)
		})
	}
}

func TestACancelledWriteIsInDoubtOnlyIfItWasSent(t *testing.T) {
	ctx, cancel := context.WithCancel(background)
	member := (&fakeMember{put: func(ctx context.Context) error { cancel(); <-ctx.Done(); return ctx.Err() }}).start(t)
	client := newClient(t, Config{Endpoints: []string{member.address}})
	for _, kind := range []error{ErrOutcomeUnknown, ErrUnavailable} {
		_, err := client.Put(ctx, "key", "")
		failsWith(t, err, kind)
		failsWith(t, err, context.Canceled)
	}
}

func TestAWebServerIsNoMember(t *testing.T) {
	proxy := httptest.NewUnstartedServer(http.NotFoundHandler())
	proxy.EnableHTTP2 = true
	proxy.StartTLS()
	t.Cleanup(proxy.Close)
	caFile := filepath.Join(t.TempDir(), "ca.pem")
	succeeds(t, os.WriteFile(caFile, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: proxy.Certificate().Raw}), 0o600))
	client := newClient(t, Config{Endpoints: []string{proxy.URL}, CAFile: caFile})
	_, err := client.Put(background, "key", "")
	failsWith(t, err, ErrUnsupported)
	member := (&fakeMember{put: failWith(errNoLeader, errNoLeader, errNoLeader, errNoLeader)}).start(t)
	client = newClient(t, Config{Endpoints: []string{proxy.URL, "http://" + member.address}, CAFile: caFile})
	succeeds(t, errorOf(client.Put(background, "key", "")))
}

func awaitLeader(t *testing.T, client *Client, leader *fakeMember) {
	waitFor(t, "the leader is known", func() bool {
		client.Get(background, "key")
		client.pool.mu.Lock()
		defer client.pool.mu.Unlock()
		return client.pool.leader != nil && client.pool.leader.address == leader.address
	})
}

func TestAHedgeWithoutTheReplyWaitsForTheFirstAttempt(t *testing.T) {
	hedged := make(chan struct{})
	onHedge := sync.OnceFunc(func() { close(hedged) })
	follower := (&fakeMember{put: func(context.Context) error { onHedge(); return errReplyLost }}).start(t)
	leader := (&fakeMember{leads: true, put: func(ctx context.Context) error {
		<-hedged
		// This gives a faulty client the time to cancel the attempt.
		time.Sleep(100 * time.Millisecond)
		return ctx.Err()
	}}).start(t)
	client := newClient(t, Config{Endpoints: []string{leader.address, follower.address}})
	awaitLeader(t, client, leader)
	_, err := client.Put(background, "key", "")
	succeeds(t, err)
	equal(t, follower.seenTickets(), leader.seenTickets())
}

func TestAListedAddressOfAnotherClusterGetsNoCalls(t *testing.T) {
	stranger := (&fakeMember{clusterID: 2, leads: true, put: failWith()}).start(t)
	leader := (&fakeMember{clusterID: 1, leads: true, put: failWith(errNoLeader, errNoLeader, errNoLeader)}).start(t)
	seed := (&fakeMember{
		clusterID: 1, listed: []string{stranger.address, leader.address}, put: failWith(errNoLeader, errNoLeader, errNoLeader),
	}).start(t)
	client := newClient(t, Config{Endpoints: []string{seed.address}})
	awaitLeader(t, client, leader)
	_, err := client.Put(background, "key", "")
	succeeds(t, err)
	equal(t, stranger.seenTickets(), "")
}

func TestAWatchDropsAnIncompleteRevisionAndResumesAfterProgress(t *testing.T) {
	event := func(key string) []*mvccpb.Event {
		return []*mvccpb.Event{{Kv: &mvccpb.KeyValue{Key: []byte(key), ModRevision: 9}}}
	}
	scripts := map[int64][]*pb.WatchResponse{
		2: {{Created: true}, {Header: &pb.ResponseHeader{Revision: 7}}, {Events: event("a"), Fragment: true}},
		8: {{Created: true}, {Events: event("a"), Fragment: true}, {Events: event("b")}},
	}
	member := (&fakeMember{watch: func(request *pb.WatchCreateRequest, stream grpc.ServerStream) error {
		if scripts[request.StartRevision] == nil {
			return errDenied
		}
		for _, response := range scripts[request.StartRevision] {
			stream.SendMsg(response)
		}
		return errNoLeader
	}}).start(t)
	watcher, err := newClient(t, Config{Endpoints: []string{member.address}}).Watch(background, Prefix(""))
	succeeds(t, err)
	events, err := watcher.Next()
	succeeds(t, err)
	equal(t, events, []Event{{KeyValue: KeyValue{Key: "a", ModRevision: 9}}, {KeyValue: KeyValue{Key: "b", ModRevision: 9}}})
	_, err = watcher.Next()
	failsWith(t, err, ErrPermissionDenied)
}

func TestAnUnverifiedAddressCannotCauseALogin(t *testing.T) {
	stranger := (&fakeMember{put: failWith(errOldToken)}).start(t)
	client := newClient(t, Config{Endpoints: []string{testserver.FreeAddress()}, User: "ann"})
	token := "valid"
	client.login.token.Store(&token)
	listed, err := client.dialer.newMember(endpoint{address: stranger.address})
	succeeds(t, err)
	defer listed.close()
	waitFor(t, "the stranger refuses the token", func() bool {
		return client.ask(listed, methodPut, &pb.PutRequest{}, &pb.PutResponse{}).retry == retryAfterLogin
	})
	equal(t, client.login.token.Load(), &token)
}

func TestWatchesHaveAConnectionOfTheirOwn(t *testing.T) {
	var sources sync.Map
	note := func(ctx context.Context) error {
		from, _ := peer.FromContext(ctx)
		if _, isShared := sources.LoadOrStore(from.Addr.String(), true); isShared {
			return errDenied
		}
		return nil
	}
	member := (&fakeMember{put: note, watch: func(_ *pb.WatchCreateRequest, stream grpc.ServerStream) error {
		note(stream.Context())
		return stream.SendMsg(&pb.WatchResponse{Created: true})
	}}).start(t)
	client := newClient(t, Config{Endpoints: []string{member.address}})
	_, err := client.Watch(background, Prefix(""))
	succeeds(t, err)
	_, err = client.Put(background, "key", "")
	succeeds(t, err)
}

// The member has not checked the password, so a watch tries again. But it is no outage either.
func TestTooManyWrongPasswordsDenyACallButDoNotEndAWatch(t *testing.T) {
	created := func(_ *pb.WatchCreateRequest, stream grpc.ServerStream) error {
		return stream.SendMsg(&pb.WatchResponse{Created: true})
	}
	member := (&fakeMember{login: failWith(errGuessing, errGuessing), watch: created}).start(t)
	client := newClient(t, Config{Endpoints: []string{member.address}, User: "ann"})
	_, err := client.Get(background, "key")
	failsWith(t, err, ErrPermissionDenied)
	_, err = client.Watch(background, Key("key"), FromRevision(1), Brief())
	succeeds(t, err)
}

func TestAWaiterForALockOutlastsTooManyWrongPasswords(t *testing.T) {
	// The waiter joins the queue, and its token is refused when it looks for the key before its own.
	refuse := failWith(nil, errOldToken)
	txn := func(stream grpc.ServerStream) error {
		if err := refuse(stream.Context()); err != nil {
			return err
		}
		none := &pb.ResponseOp{Response: &pb.ResponseOp_ResponseRange{ResponseRange: &pb.RangeResponse{}}}
		return stream.SendMsg(&pb.TxnResponse{Header: &pb.ResponseHeader{Revision: 2}, Succeeded: true, Responses: []*pb.ResponseOp{none}})
	}
	member := (&fakeMember{login: failWith(nil, errGuessing), txn: txn, revoke: failWith(errNoSuchLease)}).start(t)
	_, err := newClient(t, Config{Endpoints: []string{member.address}, User: "ann"}).Lock(background, "door", time.Hour)
	succeeds(t, err)
}

func TestAnObserverOutlastsTooManyWrongPasswords(t *testing.T) {
	wrong := refusal(kindPermissionDenied, retryNever, effectNotByThisAttempt, "AuthFailed")
	member := (&fakeMember{login: failWith(errGuessing, errGuessing, wrong, wrong)}).start(t)
	for _, err := range newClient(t, Config{Endpoints: []string{member.address}, User: "ann"}).Observe(background, "office") {
		if !errors.Is(err, ErrPermissionDenied) || isUncheckedLogin(err) {
			t.Fatalf("got %v, want the refusal of the password", err)
		}
	}
}

// Otherwise a waiter whose lease Close has revoked could queue again, and block the lock for its TTL.
func TestAClientThatIsBeingClosedGrantsNoLease(t *testing.T) {
	revoking := make(chan struct{})
	onRevoke := sync.OnceFunc(func() { close(revoking) })
	member := (&fakeMember{revoke: func(ctx context.Context) error { onRevoke(); <-ctx.Done(); return ctx.Err() }}).start(t)
	client := newClient(t, Config{Endpoints: []string{member.address}})
	_, err := client.Grant(background, time.Hour)
	succeeds(t, err)
	go func() { client.Close(); onRevoke() }()
	<-revoking
	_, err = client.Grant(background, time.Hour)
	failsWith(t, err, ErrClosed)
}

func TestAWriteWhoseReplyIsDamagedHasAnUnknownOutcome(t *testing.T) {
	succeeded := fields{}.withFlag(fieldTxnResponseSucceeded, true)
	for _, reply := range []string{
		"\x0a\x05", // The header ends early.
		"\x0a\x01\xff",
		string(succeeded),
		string(succeeded.withBytes(fieldTxnResponseResponses, fields{}.withText(fieldResponseOpResponseRange, "\xff"))),
	} {
		member := (&fakeMember{txn: func(stream grpc.ServerStream) error { return stream.SendMsg([]byte(reply)) }}).start(t)
		client := newClient(t, Config{Endpoints: []string{member.address}})
		failsWith(t, errorOf(client.Commit(background, Txn{Then: []Op{OpPut("key", "value")}})), ErrOutcomeUnknown)
	}
}
