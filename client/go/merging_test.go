package keel

import (
	"context"
	"io"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
)

// A scriptedStream receives what the test gives it.
type scriptedStream struct {
	grpc.ClientStream
	next fields
}

func (s *scriptedStream) RecvMsg(into any) error {
	*into.(*[]byte) = s.next
	return nil
}

// A manualStream is a batchStream without goroutines: the test sends and receives.
type manualStream struct {
	*batchStream
	t *testing.T
}

func newManualStream(t *testing.T) manualStream {
	return manualStream{newBatchStream(&scriptedStream{}), t}
}

type mergedResult struct {
	delivery
	isDelivered bool
}

// begin returns once the call has queued up.
func (s manualStream) begin(ctx context.Context, request string) <-chan mergedResult {
	count := func() int {
		s.mu.Lock()
		defer s.mu.Unlock()
		return len(s.unsent)
	}
	before, result := count(), make(chan mergedResult, 1)
	go func() {
		d, isDelivered := s.call(ctx, encodeMerged(ctx, methodPut.path, []byte(request), nil))
		result <- mergedResult{d, isDelivered}
	}()
	waitFor(s.t, "the call has queued up", func() bool { return count() > before })
	return result
}

// takeRequests returns the requests of the next batch.
func (s manualStream) takeRequests() (requests []string) {
	batch, _, _ := s.takeBatch()
	if len(batch) > batchBytesMax {
		s.t.Fatalf("a batch has %d bytes", len(batch))
	}
	for call := range batch.each(fieldBatchRequestCalls) {
		requests = append(requests, string(call.nested(fieldBatchRequestCallRequest)))
	}
	return requests
}

func (s manualStream) reply(number, content int64, data string) {
	reply := fields{}.withInt(fieldBatchResponseReplyCall, number).withInt(fieldBatchResponseReplyContent, content)
	s.stream.(*scriptedStream).next = fields{}.withBytes(fieldBatchResponseReplies, reply.withText(fieldBatchResponseReplyData, data))
	succeeds(s.t, s.receive())
}

func TestRepliesFindTheirCallsInAnyOrderAndInPieces(t *testing.T) {
	s := newManualStream(t)
	first, second, third := s.begin(background, "a"), s.begin(background, "b"), s.begin(background, "c")
	equal(t, s.takeRequests(), []string{"a", "b", "c"})
	s.reply(1, contentPiece, "lar")
	s.reply(3, contentReturned, "")
	s.reply(9, contentResponse, "nobody's")
	s.reply(2, contentResponse, "small")
	equal(t, string((<-second).reply), "small")
	equal(t, (<-third).isDelivered, false)
	s.reply(1, contentResponse, "ge")
	equal(t, string((<-first).reply), "large")
}

func TestACancelledCallIsInDoubtOnlyIfItWasSent(t *testing.T) {
	s := newManualStream(t)
	ctx, cancel := context.WithCancel(background)
	sent := s.begin(ctx, "sent")
	s.takeRequests()
	unsent, other := s.begin(ctx, "unsent"), s.begin(background, "other")
	cancel()
	equal(t, (<-sent).wasSent, true)
	equal(t, (<-unsent).wasSent, false)
	batch, _, _ := s.takeBatch()
	equal(t, batch.int(fieldBatchRequestCancelled), 1)
	equal(t, string(batch.nested(fieldBatchRequestCalls).nested(fieldBatchRequestCallRequest)), "other")
	s.reply(2, contentResponse, "yours")
	equal(t, string((<-other).reply), "yours")
}

func TestOnlyAnEndWithOKProvesThatACallWasNotExecuted(t *testing.T) {
	// This refusal has details which say that it has had no effect.
	for _, end := range []error{io.EOF, errOldToken} {
		s := newManualStream(t)
		sent := s.begin(background, "sent")
		s.takeRequests()
		unsent := s.begin(background, "unsent")
		s.end(end)
		equal(t, (<-unsent).isDelivered, false)
		result := <-sent
		equal(t, result.isDelivered, end != io.EOF)
		if result.isDelivered {
			o := outcomeOf(result.err, result.wasSent)
			equal(t, o.mayHaveExecuted() && o.retry == retryAtOtherMember, true)
		}
		_, isDelivered := s.call(background, fields{0})
		equal(t, isDelivered, false)
	}
}

func TestBatchesKeepTheLimitsOfTheProtocol(t *testing.T) {
	for size, want := range map[int][]int{1: {256, 44, 0}, 15_000: {4, 4, 2}} {
		s := newManualStream(t)
		for range want[0] + want[1] + want[2] {
			s.unsent = append(s.unsent, &mergedCall{encoded: encodeMerged(background, methodPut.path, make([]byte, size), nil)})
		}
		equal(t, []int{len(s.takeRequests()), len(s.takeRequests()), len(s.takeRequests())}, want)
	}
}

func TestAClosedStreamEndsItsSideAfterItsLastReply(t *testing.T) {
	s := newManualStream(t)
	result := s.begin(background, "a")
	s.close()
	_, _, isLast := s.takeBatch()
	equal(t, isLast, false)
	s.reply(1, contentError, "no status")
	equal(t, status.Code((<-result).err), codes.Internal)
	_, _, isLast = s.takeBatch()
	equal(t, isLast, true)
}

func TestLargeCallsAndThoseWithTheApplicationsMetadataTravelAlone(t *testing.T) {
	encode := func(size int, pairs ...string) fields {
		ctx := metadata.AppendToOutgoingContext(background, pairs...)
		return encodeMerged(ctx, methodPut.path, []byte(strings.Repeat("v", size)), []string{"token", "t"})
	}
	traced := encode(200, "traceparent", "00-1")
	equal(t, traced.isWellFormed(), true)
	equal(t, string(traced.nested(fieldBatchRequestCalls).nested(fieldBatchRequestCallMetadata)), "token:t\ntraceparent:00-1\n")
	for _, alone := range []fields{encode(uploadBytesMin), encode(1, "x-tenant", "a"), encode(1, "traceparent", "a\ntoken:b")} {
		equal(t, alone, nil)
	}
}
