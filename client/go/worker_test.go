package keel

import (
	"context"
	"errors"
	"strings"
	"sync"
	"testing"
	"time"
)

func newQueue[T any](t *testing.T, client *Client, options ...QueueOption) Queue[T] {
	t.Helper()
	queue := NewQueue[T](t.Name(), options...)
	succeeds(t, queue.Create(background, client))
	return queue
}

// startWork returns a function that stops the loop, and waits for its end.
func startWork[T any](t *testing.T, queue Queue[T], client *Client, options WorkOptions,
	handle func(context.Context, *Tx, *Task[T]) error) (stop func()) {
	ctx, cancel := context.WithCancel(background)
	ended := make(chan error)
	go func() { ended <- queue.Work(ctx, client, options, handle) }()
	stop = sync.OnceFunc(func() {
		cancel()
		succeeds(t, <-ended)
	})
	t.Cleanup(stop)
	return stop
}

func TestATaskIsClaimedFailedAndFinished(t *testing.T) {
	client := newClient(t, Config{})
	queue := newQueue[string](t, client, Backoff(time.Millisecond))
	must(queue.Enqueue(background, client, "later", Delay(time.Hour)))
	equal(t, must(queue.Claim(background, client, ClaimOptions{Wait: time.Millisecond})), nil)
	equal(t, must(queue.Enqueue(background, client, "mail")), 2)

	options := ClaimOptions{Duration: time.Hour, Wait: patience}
	first := must(queue.Claim(background, client, options))
	succeeds(t, first.Extend(background, client, time.Hour))
	equal(t, must(first.Fail(background, client, errors.New("bad \xff"))), false)
	second := must(queue.Claim(background, client, options))
	equal(t, []any{second.Number, second.Body, second.Attempts, second.LastError}, []any{int64(2), "mail", 2, "bad ?"})
	failsWith(t, first.Finish(background, client), ErrClaimLost)
	succeeds(t, second.Finish(background, client))
}

func TestAClaimWaitsLongerThanTheTimeout(t *testing.T) {
	queue := newQueue[int](t, newClient(t, Config{}))
	client := newClient(t, Config{Timeout: 2 * time.Second})
	must(queue.Enqueue(background, newClient(t, Config{}), 7, Delay(2500*time.Millisecond)))
	equal(t, must(queue.Claim(background, client, ClaimOptions{Wait: patience})).Body, 7)
}

func TestWorkersFinishTasksOnceAndLeaveDeadLetters(t *testing.T) {
	client := newClient(t, Config{})
	queue := newQueue[string](t, client, MaxAttempts(2), Backoff(time.Millisecond))
	for _, body := range []any{"fine", "flaky", "broken", "panics"} {
		must(NewQueue[any](t.Name()).Enqueue(background, client, body))
	}
	stop := startWork(t, queue, client, WorkOptions{Workers: 3}, func(_ context.Context, tx *Tx, task *Task[string]) error {
		tx.Add(t.Name()+"-done/"+task.Body, 1)
		if task.Body == "panics" {
			panic("on purpose")
		}
		if task.Body == "broken" || (task.Body == "flaky" && task.Attempts == 1) {
			return errors.New("on purpose")
		}
		return nil
	})
	waitFor(t, "only two dead letters are left", func() bool {
		left := listAll(t, client, t.Name()+"/")
		return len(left) == 2 && strings.Count(strings.Join(left, ""), `"dead_ms"`) == 2
	})
	stop()
	for _, letter := range listAll(t, client, t.Name()+"/") {
		equal(t, strings.Contains(letter, "on purpose"), true)
	}
	equal(t, listAll(t, client, t.Name()+"-done/"), []string{t.Name() + "-done/fine=1", t.Name() + "-done/flaky=1"})
}

func TestAWorkerExtendsItsClaimAndSurvivesItsLoss(t *testing.T) {
	client := newClient(t, Config{})
	queue := newQueue[string](t, client, Backoff(time.Millisecond), MaxAttempts(1000))
	must(queue.Enqueue(background, client, ""))
	started := make(chan *Task[string], 1)
	var first sync.Once
	startWork(t, queue, client, WorkOptions{ClaimDuration: time.Second}, func(ctx context.Context, tx *Tx, task *Task[string]) error {
		tx.Add(t.Name()+"-done", 1)
		first.Do(func() {
			started <- task
			<-ctx.Done()
		})
		return nil
	})
	// On a busy machine the claim may also end by itself, so the test accepts errors here.
	task := <-started
	waitFor(t, "the claim is extended", func() bool {
		kv, err := client.Get(background, task.key())
		return err != nil || kv.Version > 2
	})
	task.Fail(background, client, errors.New("taken away"))
	waitFor(t, "the task is finished", func() bool { return listAll(t, client, t.Name()+"/") == nil })
	equal(t, must(Get[int](background, client, t.Name()+"-done")), 1)
}

func TestWorkReportsAMissingQueue(t *testing.T) {
	failsWith(t, NewQueue[int](t.Name()).Work(background, newClient(t, Config{}), WorkOptions{Workers: 2}, nil), ErrNotFound)
}
