package keel

import (
	"context"
	"io"
	"runtime"
	"slices"
	"sync"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// These are the limits of one BatchRequest (api/keel/batch.proto).
const (
	batchCallsMax     = 256
	batchCancelledMax = 1024
	batchBytesMax     = 64 << 10
)

// A batchStream carries merged calls to one member. It sends whatever has queued up as one batch, and
// hands each reply to its caller.
type batchStream struct {
	stream grpc.ClientStream
	// wake has an element while the sender may have work.
	wake chan struct{}

	mu         sync.Mutex
	unsent     []*mergedCall
	sent       map[int64]*mergedCall // those without a reply
	lastNumber int64
	cancelled  []int64
	owesPing   bool
	isClosed   bool // it takes no more calls
	activity   activity
}

// activity says what has happened on a stream since it was last checked.
type activity struct{ hasNewCalls, hasReceived, hasSucceeded bool }

// A mergedCall belongs to its stream, under the mutex, until done is closed.
type mergedCall struct {
	encoded fields // the field of the BatchRequest; nil once it is sent or withdrawn
	number  int64  // 0 until it is sent
	done    chan struct{}
	delivery
	// isReturned is set if no member has begun the call, so that it should travel alone.
	isReturned bool
}

func newBatchStream(stream grpc.ClientStream) *batchStream {
	return &batchStream{stream: stream, wake: make(chan struct{}, 1), sent: map[int64]*mergedCall{}}
}

// call sends a call, and waits for its end. It reports false if the call should travel alone.
func (s *batchStream) call(ctx context.Context, encoded fields) (delivery, bool) {
	call := &mergedCall{encoded: encoded, done: make(chan struct{})}
	s.mu.Lock()
	if s.isClosed {
		s.mu.Unlock()
		return delivery{}, false
	}
	s.unsent = append(s.unsent, call)
	isFirst := len(s.unsent) == 1
	s.activity.hasNewCalls = true
	s.mu.Unlock()
	if isFirst {
		s.wakeSender()
	}
	select {
	case <-call.done:
		return call.delivery, !call.isReturned
	case <-ctx.Done():
		return delivery{err: status.FromContextError(ctx.Err()).Err(), wasSent: s.withdraw(call)}, true
	}
}

// withdraw reports whether the call was sent.
func (s *batchStream) withdraw(call *mergedCall) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	call.encoded = nil
	if s.sent[call.number] != nil {
		delete(s.sent, call.number)
		s.cancelled = append(s.cancelled, call.number)
		s.wakeSender()
	}
	return call.number != 0
}

func (s *batchStream) wakeSender() {
	select {
	case s.wake <- struct{}{}:
	default:
	}
}

// send runs until the stream is closed and has nothing more to send. Only receive learns why a stream
// has failed.
func (s *batchStream) send() {
	for range s.wake {
		// Callers that were woken together run first, so that their next calls travel together too.
		runtime.Gosched()
		batch, isDue, isLast := s.takeBatch()
		if isDue && s.stream.SendMsg([]byte(batch)) != nil {
			return
		}
		if isLast {
			_ = s.stream.CloseSend()
			return
		}
	}
}

func (s *batchStream) takeBatch() (batch fields, isDue, isLast bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	cancelled := min(len(s.cancelled), batchCancelledMax)
	for _, number := range s.cancelled[:cancelled] {
		batch = batch.withInt(fieldBatchRequestCancelled, number)
	}
	s.cancelled = slices.Delete(s.cancelled, 0, cancelled)
	taken, size := 0, 0
	for taken < min(len(s.unsent), batchCallsMax) && len(batch)+size+len(s.unsent[taken].encoded) <= batchBytesMax {
		size += len(s.unsent[taken].encoded)
		taken++
	}
	batch = slices.Grow(batch, size)
	for _, call := range s.unsent[:taken] {
		if call.encoded != nil {
			s.lastNumber++
			batch, call.encoded, call.number = append(batch, call.encoded...), nil, s.lastNumber
			s.sent[call.number] = call
		}
	}
	s.unsent = slices.Delete(s.unsent, 0, taken)
	isDue = len(batch) > 0 || s.owesPing
	// Only an empty batch is answered at once.
	s.owesPing = s.owesPing && len(batch) > 0
	if len(s.unsent) > 0 || len(s.cancelled) > 0 || s.owesPing {
		s.wakeSender()
		return batch, isDue, false
	}
	// Until the last reply, the stream may still need to send a ping or a cancellation.
	return batch, isDue, s.isClosed && len(s.sent) == 0
}

// receive handles one BatchResponse. It returns io.EOF if the member has ended the stream with OK.
func (s *batchStream) receive() error {
	var batch []byte
	if err := s.stream.RecvMsg(&batch); err != nil {
		return err
	}
	if !fields(batch).isWellFormed() {
		return status.Error(codes.Internal, "the server's reply is invalid")
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.activity.hasReceived = true
	for reply := range fields(batch).each(fieldBatchResponseReplies) {
		call := s.sent[reply.int(fieldBatchResponseReplyCall)]
		if call == nil {
			continue
		}
		// This copies the data, so that a value that the application keeps does not keep its whole batch.
		call.reply = append(call.reply, reply.nested(fieldBatchResponseReplyData)...)
		switch reply.int(fieldBatchResponseReplyContent) {
		case contentPiece:
			continue
		case contentResponse:
			s.activity.hasSucceeded = true
		case contentReturned:
			call.isReturned = true
		default:
			call.reply, call.err = nil, decodeStatus(call.reply)
		}
		delete(s.sent, call.number)
		call.wasSent = true
		close(call.done)
	}
	if s.isClosed && len(s.sent) == 0 {
		s.wakeSender()
	}
	return nil
}

// check returns what has happened since the last check, and whether a call still waits.
func (s *batchStream) check() (since activity, hasCalls bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	since, s.activity = s.activity, activity{}
	return since, len(s.sent)+len(s.unsent) > 0
}

func (s *batchStream) ping() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.owesPing = true
	s.wakeSender()
}

// close lets the calls of the stream finish, and makes further ones travel alone.
func (s *batchStream) close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.isClosed = true
	s.wakeSender()
}

// end ends all calls, after receive has returned this error.
func (s *batchStream) end(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.isClosed = true
	for _, call := range s.unsent {
		call.isReturned = true
		close(call.done)
	}
	for _, call := range s.sent {
		call.isReturned = err == io.EOF
		// The details of the stream's own error say nothing about its calls.
		call.delivery = delivery{wasSent: true, err: status.Error(codes.Unavailable, "the stream of merged calls has failed: "+messageOf(err))}
		close(call.done)
	}
	s.unsent, s.sent, s.cancelled = nil, nil, nil
	s.wakeSender()
}
