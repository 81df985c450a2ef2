// Package follow has the loops with which live configs, registrations and resolvers keep up with a
// cluster, and outlast its failures.
package follow

import (
	"context"
	"errors"
	"log/slog"
	"math/rand/v2"
	"time"

	keel "keel/client"
)

// StartTimeout is how long a program that starts waits for the cluster, if it can do without it.
const StartTimeout = 3 * time.Second

const (
	pauseMin = 50 * time.Millisecond
	// A program must soon notice the end of an outage. Other errors last until a person mends them.
	pauseMaxInOutage   = 400 * time.Millisecond
	pauseMaxOtherwise  = 10 * time.Second
	warningIntervalMin = time.Minute
)

// RereadInterval returns a random time of up to a minute, after which a loop reads its keys again.
// A watch alone is not enough, because it sees nothing in a cluster that was restored to an older
// revision. The wide range spreads the reads of instances that have started together.
func RereadInterval() time.Duration { return time.Minute - rand.N(30*time.Second) }

// IsOutage reports whether an error may end without anybody changing settings or permissions.
func IsOutage(err error) bool {
	for _, lasting := range []error{keel.ErrPermissionDenied, keel.ErrTLS, keel.ErrInvalidArgument, keel.ErrUnsupported, keel.ErrClosed} {
		if errors.Is(err, lasting) {
			return false
		}
	}
	return err != nil
}

// Start calls read until it succeeds, or fails for another reason than an outage. After
// [StartTimeout] it calls useCache, which reports whether the program can start without the cluster.
// If not, read gets a last chance with the client's usual timeout, which outlasts an election.
// In a known outage, it tries the cache first.
func Start(ctx context.Context, client *keel.Client, read func(context.Context) error, useCache func() bool) error {
	if IsOutageKnown(client) && ctx.Err() == nil && useCache() {
		return nil
	}
	limited, cancel := context.WithTimeout(ctx, StartTimeout)
	defer cancel()
	for isInTime := true; isInTime; isInTime = sleep(limited, pauseMin) {
		if err := read(limited); !IsOutage(err) {
			return err
		}
	}
	if ctx.Err() == nil {
		RememberOutage(client)
		if useCache() {
			return nil
		}
	}
	return read(ctx)
}

// Repeat calls round until the context ends or the client is closed. After an error it pauses, and
// logs the warning: for a missing permission only once, and otherwise at most once a minute.
func Repeat(ctx context.Context, warning string, round func(context.Context) error) {
	var warnedAt time.Time
	wasDenied := false
	for pause := pauseMin; ctx.Err() == nil; {
		beganAt := time.Now()
		roundCtx, cancel := context.WithCancel(ctx)
		err := round(roundCtx)
		cancel()
		if ctx.Err() != nil || errors.Is(err, keel.ErrClosed) {
			return
		}
		if err == nil || time.Since(beganAt) > pauseMaxOtherwise {
			pause = pauseMin
		}
		if err == nil {
			continue
		}
		isDenied := errors.Is(err, keel.ErrPermissionDenied)
		isRoutine := errors.Is(err, keel.ErrCompacted) || errors.Is(err, keel.ErrLeaseNotFound)
		if (isDenied && !wasDenied) || (!isDenied && !isRoutine && time.Since(warnedAt) >= warningIntervalMin) {
			slog.Warn(warning, "error", err)
			warnedAt, wasDenied = time.Now(), wasDenied || isDenied
		}
		if IsOutage(err) {
			pause = min(pause, pauseMaxInOutage)
		}
		sleep(ctx, pause-rand.N(pause/2))
		pause = min(2*pause, pauseMaxOtherwise)
	}
}

// sleep reports whether the time has passed before the context ended.
func sleep(ctx context.Context, duration time.Duration) bool {
	select {
	case <-time.After(duration):
		return ctx.Err() == nil
	case <-ctx.Done():
		return false
	}
}

// A Batch has the events of one or more whole revisions, or the error that has ended a watch.
type Batch struct {
	Events []keel.Event
	Err    error
}

// Watch sends the changes after a revision to the returned channel, until the context ends.
func Watch(ctx context.Context, client *keel.Client, keys keel.Range, revision int64, options ...keel.WatchOption) <-chan Batch {
	batches := make(chan Batch)
	go func() {
		release := TakeSlot(ctx)
		// When the context ends, that closes the watcher.
		watcher, err := client.Watch(ctx, keys, append(options, keel.FromRevision(revision+1))...)
		release()
		for {
			var events []keel.Event
			if err == nil {
				events, err = watcher.Next()
			}
			select {
			case batches <- Batch{events, err}:
			case <-ctx.Done():
				return
			}
			if err != nil {
				return
			}
		}
	}()
	return batches
}
