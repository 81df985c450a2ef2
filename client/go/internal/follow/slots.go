package follow

import (
	"context"
	"sync"
	"time"
)

const (
	slotsMax = 128
	// A call to a cluster that is down must not keep the calls to another one waiting.
	slotTimeMax = time.Second
)

var slots = make(chan struct{}, slotsMax)

// TakeSlot limits the background calls that a process has in flight; further ones wait in order. If
// thousands of configs read at once, the calls would time out, be repeated, and delay the renewals of
// leases. It also returns when the context ends, so that the call reports that.
func TakeSlot(ctx context.Context) (release func()) {
	select {
	case slots <- struct{}{}:
	case <-ctx.Done():
		return func() {}
	}
	free := sync.OnceFunc(func() { <-slots })
	timer := time.AfterFunc(slotTimeMax, free)
	return func() {
		timer.Stop()
		free()
	}
}
