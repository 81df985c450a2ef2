package keel

import (
	"context"
	"crypto/tls"
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/status"

	"keel/client/internal/testserver"
)

func TestARefusalShowsItsDetails(t *testing.T) {
	details := fields{}.withInt(fieldErrorDetailsKind, kindAlreadyExists).withInt(fieldErrorDetailsEffect, effectNone).
		withText(fieldErrorDetailsReason, "NotUnique").withText(fieldErrorDetailsKey, "users/1").
		withText(fieldErrorDetailsIndex, "a,b").withText(fieldErrorDetailsExplanation, "more words")
	member := (&fakeMember{put: failWith(withDetails(codes.Unknown, details)), watch: func(_ *pb.WatchCreateRequest, stream grpc.ServerStream) error {
		response := &pb.WatchResponse{Created: true, Canceled: true, CancelReason: "some words"}
		fields{}.withBytes(fieldWatchResponseCancelDetails, details).attachTo(response)
		return stream.SendMsg(response)
	}}).start(t)
	client := newClient(t, Config{Endpoints: []string{member.address}})
	for _, err := range []error{errorOf(client.Put(background, "key", "")), errorOf(client.Watch(background, Key("key")))} {
		failsWith(t, err, ErrAlreadyExists)
		equal(t, err.Error(), "keel: already exists: some words: more words")
		var found *ServerError
		equal(t, errors.As(err, &found), true)
		equal(t, []string{found.Reason, found.Key, found.Index}, []string{"NotUnique", "users/1", "a,b"})
	}
}

func TestATimeoutHasTheKindOfTheLastRefusal(t *testing.T) {
	for refusal, kind := range map[error]error{errLowDisk: ErrNoSpace, errNoLeader: ErrUnavailable, errOldToken: ErrUnavailable} {
		client := newClient(t, Config{Endpoints: []string{testserver.FreeAddress()}, User: "ann"})
		failed := failures{client: client, beganAt: time.Now()}
		for _, o := range []outcome{outcomeOf(refusal, true), outcomeOf(status.Error(codes.Unavailable, ""), false)} {
			succeeds(t, failed.add(&attempt{outcome: o, member: client.pool.pick(nil)}))
		}
		failsWith(t, failed.timeoutError(context.DeadlineExceeded), kind)
		failsWith(t, failed.timeoutError(context.DeadlineExceeded), context.DeadlineExceeded)
	}
}

func TestAClientFailsOnlyWhileAllItsEndpointsAreFenced(t *testing.T) {
	var members []*fakeMember
	var endpoints []string
	for range 4 {
		member := (&fakeMember{refuses: errFence}).start(t)
		members, endpoints = append(members, member), append(endpoints, member.address)
	}
	client := newClient(t, Config{Endpoints: endpoints, Timeout: time.Hour})
	failsWith(t, errorOf(client.Put(background, "key", "")), ErrFenced)
	failsWith(t, errorOf(client.Watch(background, Key("key"), FromRevision(1), Brief())), ErrFenced)
	members[2].successor.Store(&fakeMember{put: failWith(errNoLeader, errNoLeader)})
	// Discovery may still be receiving a refusal from before.
	waitFor(t, "the client finds the cluster", func() bool { return errorOf(client.Put(background, "key", "")) == nil })
	succeeds(t, errorOf(newClient(t, Config{Endpoints: endpoints}).Put(background, "key", "")))
}

func TestTheDialOptionKnowsThatATooLargeRequestWasNotSent(t *testing.T) {
	kv := dialWith(t, (&fakeMember{put: failWith()}).start(t), SafeRetries())
	_, err := kv.Put(background, &pb.PutRequest{Key: []byte(strings.Repeat("k", 200))}, grpc.MaxCallSendMsgSize(100))
	equal(t, status.Code(err), codes.ResourceExhausted)
	_, err = kv.Put(background, &pb.PutRequest{Key: []byte("key")}, grpc.MaxCallRecvMsgSize(1))
	failsWith(t, err, ErrOutcomeUnknown)
}

func TestTheDialOptionTellsAProxyWithoutARouteFromEtcd(t *testing.T) {
	member := &fakeMember{put: failWith()}
	server := grpc.NewServer(grpc.ForceServerCodec(wireCodec{}), grpc.UnknownServiceHandler(member.serve))
	var requests atomic.Int64
	proxy := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if requests.Add(1) <= setbacksMax {
			http.NotFound(w, r)
		} else {
			server.ServeHTTP(w, r)
		}
	}))
	proxy.EnableHTTP2 = true
	proxy.StartTLS()
	defer proxy.Close()
	security := credentials.NewTLS(&tls.Config{InsecureSkipVerify: true})
	conn, err := grpc.NewClient(proxy.Listener.Addr().String(), grpc.WithTransportCredentials(security), SafeRetries())
	succeeds(t, err)
	defer conn.Close()
	succeeds(t, errorOf(pb.NewKVClient(conn).Put(background, &pb.PutRequest{})))
	equal(t, member.seenTickets(), "1/1")
}
