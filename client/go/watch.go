package keel

import (
	"cmp"
	"context"
	"iter"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// The stream of an idle watch has no messages, so it counts as working after this time.
const streamWorksAfter = 2 * time.Second

// An Event is one change of a key.
type Event struct {
	// KeyValue is the key after a put. After a delete, it has only Key and ModRevision.
	KeyValue
	IsDelete bool
	// Previous is the key before the change, if the watch has [WithPrevious] and the key existed.
	Previous *KeyValue
}

// A WatchOption changes a watch.
type WatchOption func(*watchSettings)

type watchSettings struct {
	start         int64
	wantsPrevious bool
	isBrief       bool
}

// FromRevision starts a watch with the changes of this revision. 0 means with the next change.
func FromRevision(revision int64) WatchOption { return func(s *watchSettings) { s.start = revision } }

// WithPrevious makes a watch fill in [Event.Previous].
func WithPrevious() WatchOption { return func(s *watchSettings) { s.wantsPrevious = true } }

// Brief makes a watch with [FromRevision] cheaper, for a program that has just read the keys and will
// read them again within minutes. The watch makes no read at its start, and asks for no progress. So
// after a failover it may end with [ErrCompacted] although it has missed nothing.
func Brief() WatchOption { return func(s *watchSettings) { s.isBrief = true } }

// A Watcher delivers each change of its keys once and in order. If its member fails or falls silent,
// it continues at another one without a gap. One goroutine at a time may read it, and any may close it.
type Watcher struct {
	client        *Client
	ctx           context.Context
	cancel        context.CancelCauseFunc
	keys          Range
	wantsPrevious bool
	isBrief       bool

	home   homeCluster
	stream *watchStream
	// A new stream starts at the revision next. All changes up to delivered are in pending or gone.
	next, delivered int64
	pending         []Event
	// fragments has the events of a revision that is not complete yet.
	fragments []Event

	failures failures
	retries  int // how many streams have failed in a row
	moves    int // how often the watch has left a silent member since its last progress
}

var errWatcherClosed = errorf(ErrClosed, "the watcher was closed")

// Watch returns when the watch is established. It lasts until the context ends, or until you call
// [Watcher.Close].
func (c *Client) Watch(ctx context.Context, keys Range, options ...WatchOption) (*Watcher, error) {
	settings := apply(watchSettings{}, options)
	if settings.start < 0 {
		return nil, errorf(ErrInvalidArgument, "the watch cannot start at the negative revision %d", settings.start)
	}
	opening, cancel := c.withTimeout(ctx)
	defer cancel()
	w := &Watcher{client: c, keys: keys, wantsPrevious: settings.wantsPrevious, next: settings.start}
	w.failures = failures{client: c, beganAt: time.Now()}
	w.isBrief = settings.isBrief && settings.start != 0
	if !w.isBrief {
		// The member of the watch may be behind, so its own revision could bring changes of the past.
		// This call also reports wrong settings as every other call does.
		header, err := c.currentHeader(opening, keys)
		if err == nil {
			err = w.home.checkWatch(header)
		}
		if err != nil {
			return nil, err
		}
		w.next = cmp.Or(w.next, header.GetRevision()+1)
	}
	w.ctx, w.cancel = context.WithCancelCause(ctx)
	if err := w.connect(opening); err != nil {
		w.cancel(err)
		if opening.Err() != nil {
			err = w.failures.timeoutError(opening.Err())
		}
		return nil, err
	}
	return w, nil
}

// Close ends the watch. It always returns nil.
func (w *Watcher) Close() error {
	w.cancel(errWatcherClosed)
	return nil
}

// Events iterates over the changes, and waits for each. After [Watcher.Close] it just ends;
// otherwise its last element is an error, as from [Watcher.Next]. A second loop continues the first.
func (w *Watcher) Events() iter.Seq2[Event, error] {
	return func(yield func(Event, error) bool) {
		for {
			if err := w.await(); err != nil {
				if err != errWatcherClosed {
					yield(Event{}, err)
				}
				return
			}
			event := w.pending[0]
			w.pending = w.pending[1:]
			if !yield(event, nil) {
				return
			}
		}
	}
}

// Next waits for changes, and returns those of one or more whole revisions.
//
// An error ends the watch. After [ErrCompacted] or [ErrClusterChanged], list the keys again with
// [RevisionInto], and watch from the revision after that. If the context has ended, the error is
// [ErrClosed], and also matches the context's error.
func (w *Watcher) Next() ([]Event, error) {
	if err := w.await(); err != nil {
		return nil, err
	}
	events := w.pending
	w.pending = nil
	return events, nil
}

// await returns when there are pending events, or when the watch has ended.
func (w *Watcher) await() error {
	for {
		if w.client.tasks.isClosed() {
			w.cancel(errClientClosed)
		}
		if w.ctx.Err() != nil {
			return w.endError()
		}
		if len(w.pending) > 0 {
			return nil
		}
		step := w.receive
		if w.stream == nil {
			step = func() error { return w.connect(w.ctx) }
		}
		if err := step(); err != nil {
			w.cancel(watchEnd{err})
		}
	}
}

// A watchEnd is an error that has ended a watch, as opposed to a cause from the caller's context.
type watchEnd struct{ error }

func (w *Watcher) endError() error {
	cause := context.Cause(w.ctx)
	if end, ok := cause.(watchEnd); ok {
		return end.error
	}
	if cause == errWatcherClosed || cause == errClientClosed {
		return cause
	}
	return errorf(ErrClosed, "the watch has ended: %w", w.ctx.Err())
}

// connect opens streams until a member has created the watch.
func (w *Watcher) connect(ctx context.Context) error {
	c := w.client
	for w.stream == nil {
		// The first failure may concern only one member, so try another one at once.
		if w.retries > 1 {
			c.tasks.sleep(ctx, backoffAfter(w.retries-2))
		}
		if c.tasks.isClosed() {
			return errClientClosed
		}
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if err := c.login.await(ctx); maySucceedLater(err) {
			w.retries++
			continue
		} else if err != nil {
			return err
		}
		if err := w.open(ctx); err != nil {
			return err
		}
	}
	return nil
}

func (w *Watcher) open(ctx context.Context) error {
	w.fragments = nil
	w.stream = w.client.newWatchStream(w.ctx, w.client.pool.pickAny(w.failures.memberToAvoid()))
	w.stream.stay = stayAfter(w.moves)
	defer context.AfterFunc(ctx, w.stream.cancel)()
	err := w.stream.start(&pb.WatchCreateRequest{
		Key:           []byte(w.keys.start),
		RangeEnd:      []byte(w.keys.end),
		StartRevision: w.next,
		PrevKv:        w.wantsPrevious,
		Fragment:      true,
		// With progress notifications, an idle watch resumes at a revision that is not compacted.
		ProgressNotify: !w.isBrief,
	})
	if err != nil {
		return w.onFailure(w.stream.outcomeOf(err))
	}
	return w.receive()
}

// receive handles one message or the end of the stream. It returns an error if that ends the watch.
func (w *Watcher) receive() error {
	var response pb.WatchResponse
	if err := w.stream.grpc.RecvMsg(&response); err != nil {
		return w.onFailure(w.stream.outcomeOf(err))
	}
	if !w.stream.expected.allows(response.Header.GetClusterId()) {
		return w.onFailure(w.stream.outcomeOf(errForeignAnswer))
	}
	w.client.pool.onStreamMessage(w.stream.member)
	if err := w.home.checkWatch(response.Header); err != nil {
		return err
	}
	switch {
	case response.CompactRevision != 0:
		return errorf(ErrCompacted, "the watch has lost the revisions from %d on: everything below %d has been compacted",
			w.next, response.CompactRevision)
	case response.Canceled:
		return w.onFailure(outcomeOfCancellation(&response))
	case response.Created:
	case len(response.Events) == 0 && len(w.fragments) == 0 && !response.Fragment:
		w.advance(max(w.next, response.Header.GetRevision()+1))
	default:
		w.onEvents(&response)
	}
	return nil
}

func (w *Watcher) onEvents(response *pb.WatchResponse) {
	for _, from := range response.Events {
		// Never deliver an event twice, even if a faulty server repeats it.
		if from.Kv == nil || from.Kv.ModRevision <= w.delivered {
			continue
		}
		event := Event{KeyValue: keyValueOf(from.Kv), IsDelete: from.Type == mvccpb.DELETE}
		if from.PrevKv != nil {
			previous := keyValueOf(from.PrevKv)
			event.Previous = &previous
		}
		w.fragments = append(w.fragments, event)
	}
	if response.Fragment || len(w.fragments) == 0 {
		return
	}
	w.pending, w.fragments = w.fragments, nil
	w.delivered = w.pending[len(w.pending)-1].ModRevision
	w.advance(w.delivered + 1)
}

func (w *Watcher) advance(next int64) {
	w.next = next
	w.retries, w.failures.setbacks, w.moves = 0, 0, 0
}

func outcomeOfCancellation(response *pb.WatchResponse) outcome {
	err := status.Error(codes.Aborted, response.CancelReason)
	if extensions := extensionsOf(response); extensions.find(fieldWatchResponseCancelDetails) != nil {
		return outcomeOfRefusal(err, extensions.nested(fieldWatchResponseCancelDetails))
	}
	return outcomeOf(err, true)
}

// onFailure gives up the stream. It returns an error if the watch cannot go on with another one.
func (w *Watcher) onFailure(failure outcome) error {
	stream := w.stream
	w.stream = nil
	if stream.ctx.Err() != nil {
		w.moves++
	}
	if time.Since(stream.openedAt) > streamWorksAfter {
		w.retries, w.failures = 0, failures{client: w.client, beganAt: time.Now()}
	}
	w.retries++
	return w.failures.add(stream.end(failure))
}
