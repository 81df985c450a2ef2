package keel

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"runtime/debug"
	"sync"
	"time"
)

const defaultClaimDuration = 30 * time.Second

// WorkOptions are the settings of [Queue.Work].
type WorkOptions struct {
	// Workers is the number of tasks that run at once. The default is 1.
	Workers int
	// ClaimDuration is how long the task of a worker that has died stays claimed. The default is 30 seconds.
	ClaimDuration time.Duration
}

// Work claims tasks, and runs a function for each, while it extends the claim. It finishes the task in
// the function's transaction, so these writes happen exactly once. After a conflict the function runs
// again, as in [Client.Transact]. If it returns an error or panics, the task fails with that text.
// The function's context ends if the claim is lost. Warnings go to [log/slog]'s default logger.
//
// Work outlasts every error, such as an outage or a missing queue or permission. When ctx ends, it
// finishes the tasks that it has claimed, and returns nil. [Client.Close] ends it in the same way,
// but with [ErrClosed]. Close waits for that, so the function must not call it.
func (q Queue[T]) Work(ctx context.Context, c *Client, options WorkOptions,
	handle func(ctx context.Context, tx *Tx, task *Task[T]) error) error {
	if options.Workers < 0 {
		return errorf(ErrInvalidArgument, "the number of workers is %d: want at least 1", options.Workers)
	}
	w := &worker[T]{queue: q, client: c, duration: cmp.Or(options.ClaimDuration, defaultClaimDuration), handle: handle}
	if err := q.opClaim(w.duration).err; err != nil {
		return err
	}
	working, stop := context.WithCancel(ctx)
	defer stop()
	defer context.AfterFunc(c.workers.ctx, stop)()
	var running sync.WaitGroup
	for range max(1, options.Workers) {
		running.Add(1)
		if !c.workers.start(func() { w.loop(working); running.Done() }) {
			running.Done()
		}
	}
	if running.Wait(); ctx.Err() == nil {
		return errClientClosed
	}
	return nil
}

// A worker has the state that the goroutines of one call of Work share.
type worker[T any] struct {
	queue    Queue[T]
	client   *Client
	duration time.Duration
	handle   func(context.Context, *Tx, *Task[T]) error
	// reported has the kinds of error since the last call that has succeeded.
	reported sync.Map
}

func (w *worker[T]) loop(ctx context.Context) {
	for isDue, failures := true, 0; ctx.Err() == nil && !w.client.workers.isClosed(); {
		var task *Task[T]
		var err error
		if isDue {
			task, err = w.queue.claim(ctx, w.client, w.queue.opClaim(w.duration))
			isDue = task != nil || err != nil
		} else {
			isDue, err = w.queue.awaitTask(ctx, w.client, awaitRoundMax)
		}
		if task == nil && err != nil {
			if _, isReported := w.reported.LoadOrStore(kindOf(err), true); !isReported && ctx.Err() == nil {
				slog.Warn("keel: cannot claim a task, and keeps trying", "queue", w.queue.name, "error", err)
			}
			w.client.tasks.sleep(ctx, backoffAfter(failures))
			failures++
			continue
		}
		failures = 0
		w.reported.Clear()
		if task != nil {
			w.settle(ctx, task, err)
		}
	}
}

// settle finishes or fails a task. The error is that of decoding its body.
func (w *worker[T]) settle(loop context.Context, task *Task[T], err error) {
	ctx := context.WithoutCancel(loop)
	if err == nil {
		err = w.run(ctx, task)
	}
	if err == nil {
		return
	}
	if errors.Is(err, ErrNoSpace) {
		_, failure := w.client.commitOne(ctx, task.opSettle(actionRelease, nil, nil))
		slog.Warn("keel: a task waits for space", "queue", task.queue, "error", errors.Join(err, failure))
		w.client.tasks.sleep(loop, time.Second)
		return
	}
	// This is safe after an unknown outcome too, because a finished task has no claim.
	isDead, failure := task.Fail(ctx, w.client, err)
	log := slog.With("queue", task.queue, "task", task.Number, "error", err)
	switch {
	case errors.Is(failure, ErrClaimLost):
		log.Warn("keel: the claim of a task was lost")
	case failure != nil:
		log.Warn("keel: a task has failed, and is due again when its claim ends", "reason", failure)
	default:
		log.Warn("keel: a task has failed", "attempts", task.Attempts, "is_dead", isDead)
	}
}

func (w *worker[T]) run(ctx context.Context, task *Task[T]) (err error) {
	// The commit does not use this context, because an extension that comes just after it finds no claim.
	claimed, end := context.WithCancelCause(ctx)
	var extending sync.WaitGroup
	defer extending.Wait()
	defer end(nil)
	extending.Add(1)
	go func() {
		defer extending.Done()
		end(w.extend(claimed, task))
	}()
	defer func() {
		if cause := recover(); cause != nil {
			err = fmt.Errorf("panic: %v\n%s", cause, debug.Stack())
		}
	}()
	return w.client.transact(ctx, func(_ context.Context, tx *Tx) error {
		// An earlier run may have changed its body.
		fresh, err := w.queue.decodeTask(task.encoded)
		if err == nil {
			err = w.handle(claimed, tx, fresh)
		}
		if err != nil {
			return err
		}
		task.FinishTx(tx)
		return nil
	})
}

// extend renews the claim three times within its duration, until it is lost or the context ends.
func (w *worker[T]) extend(ctx context.Context, task *Task[T]) error {
	for w.client.tasks.sleep(ctx, w.duration/3) {
		if err := task.Extend(ctx, w.client, w.duration); errors.Is(err, ErrClaimLost) {
			return err
		}
	}
	return nil
}
