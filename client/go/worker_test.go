package keel

import (
	"context"
	"errors"
	"log"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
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

// warnings counts the lines of the default logger that contain some words.
type warnings struct {
	words string
	count atomic.Int64
}

func countWarnings(t *testing.T, words string) *atomic.Int64 {
	w := &warnings{words: words}
	log.SetOutput(w)
	t.Cleanup(func() { log.SetOutput(os.Stderr) })
	return &w.count
}

func (w *warnings) Write(line []byte) (int, error) {
	w.count.Add(int64(strings.Count(string(line), w.words)))
	return len(line), nil
}

func TestWorkersReportAMissingQueueOnceAndGoOn(t *testing.T) {
	client, calls := newCountingClient(t)
	reports, done := countWarnings(t, "no such table or queue"), make(chan int)
	startWork(t, NewQueue[int](t.Name()), client, WorkOptions{Workers: 2}, func(_ context.Context, _ *Tx, task *Task[int]) error {
		done <- task.Body
		return nil
	})
	waitFor(t, "the workers have tried several times", func() bool { return calls.Load() > 6 })
	equal(t, reports.Load(), 1)
	must(newQueue[int](t, client).Enqueue(background, client, 7))
	equal(t, <-done, 7)
}

func TestAFailureOrAnExtensionInAWorkerCommitsWithItsWrites(t *testing.T) {
	client := newClient(t, Config{})
	queue := newQueue[string](t, client, MaxAttempts(1))
	must(queue.Enqueue(background, client, "fail"))
	must(queue.Enqueue(background, client, "extend"))
	startWork(t, queue, client, WorkOptions{}, func(_ context.Context, tx *Tx, task *Task[string]) error {
		tx.Add(t.Name()+"-done/"+task.Body, 1)
		if task.Body == "fail" {
			task.FailTx(tx, errors.New("on purpose"))
		} else {
			task.ExtendTx(tx, time.Hour)
		}
		return nil
	})
	waitFor(t, "both have written", func() bool { return len(listAll(t, client, t.Name()+"-done/")) == 2 })
	left := listAll(t, client, t.Name()+"/")
	equal(t, []any{len(left), strings.Contains(left[0], "on purpose")}, []any{1, true})
}

func TestClosingTheClientFinishesTheTaskThatHasBegun(t *testing.T) {
	client, closing := newClient(t, Config{}), newClient(t, Config{})
	queue := newQueue[int](t, client, MaxAttempts(1))
	must(queue.Enqueue(background, client, 1))
	must(queue.Enqueue(background, client, 2))
	failsWith(t, queue.Work(background, closing, WorkOptions{}, func(_ context.Context, tx *Tx, task *Task[int]) error {
		go closing.Close()
		<-closing.workers.ctx.Done()
		tx.Add(t.Name()+"-done", int64(task.Body))
		return nil
	}), ErrClosed)
	equal(t, must(Get[int](background, client, t.Name()+"-done")), 1)
	equal(t, must(queue.Claim(background, client, ClaimOptions{})).Body, 2)
	failsWith(t, queue.Work(background, closing, WorkOptions{}, nil), ErrClosed)
}

func TestAClaimThatWasSentOutlastsItsContextAndALostReply(t *testing.T) {
	ctx, cancel := context.WithCancel(background)
	tickets := make(chan string, 2)
	member := (&fakeMember{txn: func(stream grpc.ServerStream) error {
		sent, _ := metadata.FromIncomingContext(stream.Context())
		if tickets <- strings.Join(append(sent["keel-session"], sent["keel-sequence"]...), "/"); ctx.Err() == nil {
			cancel()
			return status.Error(codes.Unavailable, "the reply is lost")
		}
		var response pb.ResponseOp
		task := fields{}.withText(fieldTaskBody, "7")
		fields{}.withBytes(fieldResponseOpResponseClaim, fields{}.withBytes(fieldClaimResponseTask, task)).attachTo(&response)
		return stream.SendMsg(&pb.TxnResponse{Succeeded: true, Responses: []*pb.ResponseOp{&response}})
	}}).start(t)
	client := newClient(t, Config{Endpoints: []string{member.address}})
	equal(t, must(NewQueue[int]("queue").Claim(ctx, client, ClaimOptions{})).Body, 7)
	equal(t, []string{<-tickets, <-tickets}, []string{"1/1", "1/1"})
	failsWith(t, errorOf(NewQueue[int]("queue").Claim(ctx, client, ClaimOptions{})), context.Canceled)
	equal(t, len(tickets), 0)
}
