package keel

import (
	"context"
	"fmt"
	"strings"
	"time"

	"google.golang.org/protobuf/encoding/protowire"
)

const (
	// One request waits at most this long for a task.
	awaitRoundMax = 10 * time.Second
	// The server keeps no more of an error's text.
	taskErrorBytesMax = 1000
)

// A Queue hands tasks to workers. The body of a task is a T, which is stored as JSON. A Queue has no
// state, so it can be a global variable.
type Queue[T any] struct {
	name     string
	settings queueSettings
}

type queueSettings struct {
	maxAttempts int
	backoff     time.Duration
}

// A QueueOption is a setting for [Queue.Create]. Without it, an existing queue keeps its own.
type QueueOption func(*queueSettings)

// MaxAttempts sets after how many attempts a task becomes a dead letter. The default is 36,
// which take about a day with the default backoff.
func MaxAttempts(attempts int) QueueOption {
	return func(s *queueSettings) { s.maxAttempts = attempts }
}

// Backoff sets the pause after the first failure of a task, which then doubles. The default is a second.
func Backoff(pause time.Duration) QueueOption { return func(s *queueSettings) { s.backoff = pause } }

// NewQueue describes a queue.
func NewQueue[T any](name string, options ...QueueOption) Queue[T] {
	return Queue[T]{name, apply(queueSettings{}, options)}
}

// withDuration adds a time in milliseconds, unless it is 0.
func (f fields) withDuration(number protowire.Number, name string, duration time.Duration) (fields, error) {
	switch {
	case duration == 0:
		return f, nil
	case duration < time.Millisecond:
		return f, tooShortError(name, duration)
	}
	return f.withInt(number, roundUp(duration, time.Millisecond)), nil
}

// Create creates the queue, unless it exists. A program can call it at each start.
func (q Queue[T]) Create(ctx context.Context, c *Client) error {
	settings, err := fields{}.withInt(fieldQueueSettingsMaxAttempts, int64(q.settings.maxAttempts)).
		withDuration(fieldQueueSettingsBackoffMs, "the backoff", q.settings.backoff)
	if err == nil {
		request := fields{}.withText(fieldCreateTableRequestName, q.name).withBytes(fieldCreateTableRequestQueue, settings)
		_, err = c.callFields(ctx, methodCreateTable, request)
	}
	return err
}

// An EnqueueOption changes a new task.
type EnqueueOption func(delay *time.Duration)

// Delay makes a task due only after this time.
func Delay(delay time.Duration) EnqueueOption { return func(d *time.Duration) { *d = max(0, delay) } }

// Enqueue adds a task, and returns its number.
func (q Queue[T]) Enqueue(ctx context.Context, c *Client, body T, options ...EnqueueOption) (number int64, err error) {
	result, err := c.commitOne(ctx, q.opEnqueue(nil, body, options))
	return result.insertedNumber(), err
}

// EnqueueTx is [Queue.Enqueue] in a transaction.
func (q Queue[T]) EnqueueTx(tx *Tx, body T, options ...EnqueueOption) {
	tx.write(q.opEnqueue(tx, body, options), Prefix(q.name+"/"), nil)
}

func (q Queue[T]) opEnqueue(tx *Tx, body T, options []EnqueueOption) Op {
	encoded, err := newDocument(tx, q.name, body)
	request := fields{}.withText(fieldEnqueueRequestQueue, q.name)
	request = encoded.appendTo(request, fieldEnqueueRequestBody, fieldEnqueueRequestReferences)
	// A delay is often the time until some moment, so any short one is valid.
	if delay := apply(time.Duration(0), options); delay > 0 {
		request = request.withInt(fieldEnqueueRequestDelayMs, roundUp(delay, time.Millisecond))
	}
	return keelOp(fieldRequestOpRequestEnqueue, request, err)
}

// ClaimOptions are the settings of [Queue.Claim].
type ClaimOptions struct {
	// Duration is the time after which the claim ends, unless it is extended. The default is 30 seconds.
	Duration time.Duration
	// Wait is how long to wait for a task. The default is not to wait.
	Wait time.Duration
}

// Claim takes the task that has been due for the longest time, or returns nil if none becomes due in
// time. If the body is no T, it returns the task with [ErrInvalidArgument], so that you can fail it.
// Most programs use [Queue.Work] instead.
//
// The context ends the wait. Once a claim is sent, only the client's timeout ends it.
func (q Queue[T]) Claim(ctx context.Context, c *Client, options ClaimOptions) (*Task[T], error) {
	for end := time.Now().Add(options.Wait); ; {
		task, err := q.claim(ctx, c, q.opClaim(options.Duration))
		if task != nil || err != nil {
			return task, err
		}
		for isDue := false; !isDue; {
			wait := min(time.Until(end), awaitRoundMax)
			if wait <= 0 {
				return nil, nil
			}
			if isDue, err = q.awaitTask(ctx, c, wait); err != nil {
				return nil, err
			}
		}
	}
}

func (q Queue[T]) opClaim(duration time.Duration) Op {
	request, err := fields{}.withText(fieldClaimRequestQueue, q.name).
		withDuration(fieldClaimRequestDurationMs, "the duration of a claim", duration)
	op := keelOp(fieldRequestOpRequestClaim, request, err)
	op.isClaim = true
	return op
}

func (q Queue[T]) claim(ctx context.Context, c *Client, op Op) (*Task[T], error) {
	result, err := c.commitOne(ctx, op)
	if task := result.extensions.nested(fieldResponseOpResponseClaim).nested(fieldClaimResponseTask); task != nil {
		return q.decodeTask(task)
	}
	return nil, err
}

func (q Queue[T]) awaitTask(ctx context.Context, c *Client, wait time.Duration) (isDue bool, err error) {
	if _, hasDeadline := ctx.Deadline(); !hasDeadline {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, c.config.Timeout+wait)
		defer cancel()
	}
	m := methodAwaitTask
	m.waitsUntil = time.Now().Add(wait)
	reply, err := c.callFields(ctx, m, fields{}.withText(fieldAwaitTaskRequestQueue, q.name))
	return reply.int(fieldAwaitTaskResponseIsDue) != 0, err
}

func (q Queue[T]) decodeTask(encoded fields) (task *Task[T], err error) {
	task = &Task[T]{
		Number:    encoded.int(fieldTaskNumber),
		Attempts:  int(encoded.int(fieldTaskAttempts)),
		LastError: string(encoded.nested(fieldTaskError)),
		queue:     q.name,
		encoded:   encoded,
	}
	body := Row[T]{ID: task.Number}
	body.decode(q.name, encoded.nested(fieldTaskBody))
	task.Body, err = body.Value()
	return task, err
}

// A Task is a claimed task. Once the claim has ended, its methods fail with [ErrClaimLost].
type Task[T any] struct {
	Number int64
	Body   T
	// Attempts counts the claims of the task, including this one.
	Attempts int
	// LastError is the text of the last failure, if there was one.
	LastError string

	queue   string
	encoded fields
}

func (t *Task[T]) key() string { return t.queue + "/" + Pad(t.Number) }

func (t *Task[T]) opSettle(action int64, details fields, err error) Op {
	request := details.withText(fieldSettleRequestQueue, t.queue).withInt(fieldSettleRequestNumber, t.Number).
		withInt(fieldSettleRequestClaim, t.encoded.int(fieldTaskClaim)).withInt(fieldSettleRequestAction, action)
	return keelOp(fieldRequestOpRequestSettle, request, err)
}

// Finish deletes the task.
func (t *Task[T]) Finish(ctx context.Context, c *Client) error {
	_, err := c.commitOne(ctx, t.opSettle(actionFinish, nil, nil))
	return err
}

// FinishTx is [Task.Finish] in a transaction, whose other writes then happen exactly once.
func (t *Task[T]) FinishTx(tx *Tx) {
	tx.write(t.opSettle(actionFinish, nil, nil), Key(t.key()), nil)
}

// Extend lets the claim end after this time from now.
func (t *Task[T]) Extend(ctx context.Context, c *Client, duration time.Duration) error {
	_, err := c.commitOne(ctx, t.opExtend(duration))
	return err
}

// ExtendTx is [Task.Extend] in a transaction.
func (t *Task[T]) ExtendTx(tx *Tx, duration time.Duration) {
	tx.write(t.opExtend(duration), Key(t.key()), nil)
}

func (t *Task[T]) opExtend(duration time.Duration) Op {
	details, err := fields{}.withDuration(fieldSettleRequestDurationMs, "the duration of a claim", duration)
	return t.opSettle(actionExtend, details, err)
}

// Fail makes the task due again after its backoff, and reports whether it has become a dead letter
// instead. The task keeps the text of the cause.
func (t *Task[T]) Fail(ctx context.Context, c *Client, cause error) (isDead bool, err error) {
	result, err := c.commitOne(ctx, t.opFail(cause))
	return result.extensions.nested(fieldResponseOpResponseSettle).int(fieldSettleResponseIsDead) != 0, err
}

// FailTx is [Task.Fail] in a transaction.
func (t *Task[T]) FailTx(tx *Tx, cause error) { tx.write(t.opFail(cause), Key(t.key()), nil) }

func (t *Task[T]) opFail(cause error) Op {
	text := fmt.Sprint(cause)
	text = strings.ToValidUTF8(text[:min(len(text), taskErrorBytesMax)], "?")
	return t.opSettle(actionFail, fields{}.withText(fieldSettleRequestError, text), nil)
}
