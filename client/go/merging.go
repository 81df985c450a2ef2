package keel

import (
	"context"
	"io"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	statuspb "google.golang.org/genproto/googleapis/rpc/status"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
)

// A stream is checked at each probeInterval. The limits count checks and not time, so that a pause of
// this process does not count against the stream.
const (
	// A stream takes no more calls if none has succeeded for so long. It is idle, or has stalled, or
	// a load balancer has tied it to a member that cannot serve.
	uselessChecks = 5
	// The calls of a stream fail if it owes a reply, and receives nothing for so long.
	stalledChecks = 12
	// A stream keeps its connection open, which a proxy that reloads may want to close.
	lifetimeChecks = 150
	// After a failure, calls travel alone for a time that doubles within these limits.
	mergePauseMin = time.Second
	mergePauseMax = time.Minute
)

// A delivery is the result of a request, whether it has travelled alone or merged.
type delivery struct {
	reply   []byte
	err     error
	wasSent bool
}

// A merger lets the concurrent calls to one member travel together (docs/design/merged_calls.md). It
// opens a stream when two calls overlap. No call waits for that: until the stream has proved that it
// works, calls travel alone.
type merger struct {
	inFlight atomic.Int32
	current  atomic.Pointer[batchStream]

	mu sync.Mutex
	// hasStream is set from the opening of a stream until it takes no more calls.
	hasStream   bool
	pause       time.Duration
	pausedUntil time.Time
}

// enter counts a call until leave, and returns the stream for it, or nil.
func (g *merger) enter(background *tasks, conn *grpc.ClientConn) *batchStream {
	hasCompany := g.inFlight.Add(1) > 1
	if current := g.current.Load(); current != nil || !hasCompany {
		return current
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if !g.hasStream && time.Now().After(g.pausedUntil) {
		g.hasStream = background.start(func() { g.run(background.ctx, conn) })
	}
	return nil
}

func (g *merger) leave() { g.inFlight.Add(-1) }

// release makes way for the next stream.
func (g *merger) release(hasFailed bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.current.Store(nil)
	g.hasStream = false
	if !hasFailed {
		g.pause = 0
		return
	}
	g.pause = min(max(2*g.pause, mergePauseMin), mergePauseMax)
	g.pausedUntil = time.Now().Add(g.pause)
}

// run opens a stream, and returns when it has ended.
func (g *merger) run(ctx context.Context, conn *grpc.ClientConn) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	s, err := openBatchStream(ctx, conn, cancel)
	if err != nil {
		g.release(true)
		return
	}
	g.current.Store(s)
	var released sync.Once
	release := func(hasFailed bool) { released.Do(func() { g.release(hasFailed) }) }
	var helpers sync.WaitGroup
	helpers.Add(2)
	go func() {
		defer helpers.Done()
		s.send()
	}()
	go func() {
		defer helpers.Done()
		defer cancel()
		superviseStream(ctx, s, release)
	}()
	for err == nil {
		err = s.receive()
	}
	release(err != io.EOF)
	s.end(err)
	cancel()
	helpers.Wait()
}

// openBatchStream returns a stream once the member has answered an empty batch on it. A proxy that
// collects whole requests or replies never lets that happen.
func openBatchStream(ctx context.Context, conn *grpc.ClientConn, cancel func()) (*batchStream, error) {
	defer time.AfterFunc(askTimeout, cancel).Stop()
	stream, err := conn.NewStream(ctx, &grpc.StreamDesc{ClientStreams: true, ServerStreams: true}, methodBatch.path)
	if err != nil {
		return nil, err
	}
	s := newBatchStream(stream)
	_ = stream.SendMsg([]byte{})
	return s, s.receive()
}

// superviseStream closes a stream that is useless or old. It returns when the stream has ended or stalled.
func superviseStream(ctx context.Context, s *batchStream, onClose func(hasFailed bool)) {
	ticker := time.NewTicker(probeInterval)
	defer ticker.Stop()
	isClosed := false
	for age, useless, silent := 1, 0, 0; silent < stalledChecks; age++ {
		select {
		case <-ticker.C:
		case <-ctx.Done():
			return
		}
		since, hasCalls := s.check()
		if useless++; since.hasSucceeded {
			useless = 0
		}
		if since.hasReceived {
			silent = 0
		} else if silent > 0 || since.hasNewCalls || hasCalls || isClosed {
			silent++
		}
		// A call may take long for good reasons, such as an election, but a ping does not.
		if silent == 1 {
			s.ping()
		}
		if !isClosed && (useless >= uselessChecks || age >= lifetimeChecks) {
			isClosed = true
			onClose(silent > 1)
			s.close()
		}
	}
}

// encodeMerged returns a call as a field of a BatchRequest, or nil if it should travel alone.
func encodeMerged(ctx context.Context, path string, request []byte, pairs []string) fields {
	// A proxy may need to see the application's own metadata, such as the name of a tenant.
	sent, _ := metadata.FromOutgoingContext(ctx)
	for name, values := range sent {
		if name != "traceparent" || len(values) != 1 || strings.Contains(values[0], "\n") {
			return nil
		}
		pairs = append(pairs, name, values[0])
	}
	linesBytes := len(pairs)
	for _, text := range pairs {
		linesBytes += len(text)
	}
	var timeoutUs int64
	if deadline, hasDeadline := ctx.Deadline(); hasDeadline {
		timeoutUs = max(1, roundUp(time.Until(deadline), time.Microsecond))
	}
	// Each of the four fields has a tag of one byte.
	size := 4 + protowire.SizeBytes(len(path)) + protowire.SizeBytes(len(request)) +
		protowire.SizeBytes(linesBytes) + protowire.SizeVarint(uint64(timeoutUs))
	if size >= uploadBytesMin {
		return nil
	}
	call := make(fields, 0, 1+protowire.SizeBytes(size)).withLength(fieldBatchRequestCalls, size).
		withText(fieldBatchRequestCallPath, path).withBytes(fieldBatchRequestCallRequest, request).
		withInt(fieldBatchRequestCallTimeoutUs, timeoutUs).withLength(fieldBatchRequestCallMetadata, linesBytes)
	for i, text := range pairs {
		call = append(append(call, text...), ":\n"[i%2])
	}
	return call
}

// decodeStatus returns the error that gRPC would have reported for a single call.
func decodeStatus(encoded []byte) error {
	var decoded statuspb.Status
	if proto.Unmarshal(encoded, &decoded) != nil || decoded.GetCode() == int32(codes.OK) {
		return status.Error(codes.Internal, "the server's reply is invalid")
	}
	return status.ErrorProto(&decoded)
}
