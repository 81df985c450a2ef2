package keel

import (
	"context"
	"math/rand/v2"
	"sync"
	"time"
)

const (
	backoffMin = 20 * time.Millisecond
	backoffMax = time.Second
)

// tasks runs the background goroutines of a client, and ends them when the client is closed.
type tasks struct {
	ctx     context.Context
	cancel  context.CancelFunc
	mu      sync.Mutex
	running sync.WaitGroup
}

func newTasks() *tasks {
	ctx, cancel := context.WithCancel(context.Background())
	return &tasks{ctx: ctx, cancel: cancel}
}

// start runs a function in a goroutine, unless the client is closed. It reports whether it did.
func (t *tasks) start(run func()) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.isClosed() {
		return false
	}
	t.running.Add(1)
	go func() {
		defer t.running.Done()
		run()
	}()
	return true
}

func (t *tasks) isClosed() bool { return t.ctx.Err() != nil }

// close cancels the goroutines, and waits for them.
func (t *tasks) close() {
	t.mu.Lock()
	t.cancel()
	t.mu.Unlock()
	t.running.Wait()
}

// sleep reports whether the time has passed before the context ended or the client was closed.
func (t *tasks) sleep(ctx context.Context, duration time.Duration) bool {
	timer := time.NewTimer(duration)
	defer timer.Stop()
	select {
	case <-timer.C:
		return true
	case <-ctx.Done():
	case <-t.ctx.Done():
	}
	return false
}

// backoffAfter returns a random pause whose limit doubles with each earlier pause.
func backoffAfter(pauses int) time.Duration {
	limit := min(backoffMax, backoffMin<<min(pauses, 16))
	return limit/2 + rand.N(limit/2)
}

// A flight lets one goroutine do a job for all that need it at the same time.
type flight struct {
	mu      sync.Mutex
	current *flightRun
}

type flightRun struct {
	done chan struct{}
	err  error
	// The context of the goroutine that did the job has ended, so its error means nothing to others.
	isAbandoned bool
}

// do runs the job, or waits for the goroutine that is running it and returns its error.
func (f *flight) do(ctx context.Context, job func() error) error {
	for {
		f.mu.Lock()
		run, isFirst := f.current, f.current == nil
		if isFirst {
			run = &flightRun{done: make(chan struct{})}
			f.current = run
		}
		f.mu.Unlock()
		if isFirst {
			run.err = job()
			run.isAbandoned = ctx.Err() != nil
			f.mu.Lock()
			f.current = nil
			f.mu.Unlock()
			close(run.done)
			return run.err
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-run.done:
			if !run.isAbandoned {
				return run.err
			}
		}
	}
}
