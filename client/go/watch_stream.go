package keel

import (
	"context"
	"io"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
)

// Without asking for progress this often, an idle watch could not resume after a compaction.
const progressInterval = 10 * time.Second

// A watchStream is the part of a watch that one member serves. Each watch has its own stream, so
// that a slow reader holds back no other.
type watchStream struct {
	client   *Client
	member   *member
	token    *string
	expected expectedCluster
	ctx      context.Context
	cancel   context.CancelFunc
	openedAt time.Time
	stay     time.Duration // It stays this long even if its member is silent.
	grpc     grpc.ClientStream
}

func (c *Client) newWatchStream(ctx context.Context, at *member) *watchStream {
	s := &watchStream{client: c, member: at, token: c.login.token.Load(), expected: c.pool.expectCluster(at), openedAt: time.Now()}
	// With hasleader, a member without a leader ends the stream, so the watch moves to another one.
	pairs := s.expected.appendTo(appendMetadata([]string{"hasleader", "true"}, s.token))
	s.ctx, s.cancel = context.WithCancel(metadata.AppendToOutgoingContext(ctx, pairs...))
	return s
}

// start sends the request that creates the watch.
func (s *watchStream) start(request *pb.WatchCreateRequest) error {
	stopGuard := s.client.silence.guard(s)
	// Closing the client must also end a SendMsg that waits for the member.
	stopClosing := context.AfterFunc(s.client.tasks.ctx, s.cancel)
	context.AfterFunc(s.ctx, func() {
		stopGuard()
		stopClosing()
	})
	stream, err := s.member.watchConn.NewStream(s.ctx, &grpc.StreamDesc{ClientStreams: true, ServerStreams: true}, methodWatch.path)
	if err != nil {
		return err
	}
	s.grpc = stream
	// If a message cannot be sent, RecvMsg reports why.
	_ = stream.SendMsg(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: request}})
	if !request.ProgressNotify {
		return nil
	}
	s.client.tasks.start(func() {
		for s.client.tasks.sleep(s.ctx, progressInterval) {
			progress := &pb.WatchRequest_ProgressRequest{ProgressRequest: &pb.WatchProgressRequest{}}
			_ = stream.SendMsg(&pb.WatchRequest{RequestUnion: progress})
		}
	})
	return nil
}

func (s *watchStream) outcomeOf(err error) outcome {
	if err == io.EOF {
		err = status.Error(codes.Unavailable, "the member has ended the watch")
	}
	return outcomeOf(err, s.grpc != nil)
}

// end closes the stream after a failure, and returns it as an attempt.
func (s *watchStream) end(failure outcome) *attempt {
	defer s.cancel()
	a := &attempt{outcome: failure, member: s.member, token: s.token}
	if s.ctx.Err() == nil {
		s.client.pool.onEnd(a)
		s.client.onFailure(a)
	}
	return a
}
