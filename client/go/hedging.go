package keel

import (
	"cmp"
	"sync"
	"time"
)

const (
	hedgeDelayMin = 50 * time.Millisecond
	// A client logs in too rarely to learn how long that takes.
	loginDelay = 5 * hedgeDelayMin
	// Ten replies pay for one hedged request, and the client can save up for ten of them.
	hedgeCost = 10
	debtMax   = 10 * hedgeCost
	// A request of this size is an upload: on a slow link it delays everything behind it.
	uploadBytesMin = 16 << 10
	uploadTimeMax  = 5 * time.Second
	firstByteTime  = 4 * time.Microsecond // 2 Mbit/s
)

// stayAfter returns how long a call or a watch stays with its member after moves without progress.
func stayAfter(moves int) time.Duration {
	if moves < 2 {
		return 0
	}
	return 500 * time.Millisecond << min(moves-2, 12)
}

// hedging knows when a reply is late, and whether the client can afford to send a request twice.
type hedging struct {
	mu            sync.Mutex
	reads, writes latency
	debt          int
	byteTime      time.Duration // the time to upload one byte, or 0 before the first upload
}

// latency estimates the time of a reply as RFC 6298 does.
type latency struct {
	mean, deviation time.Duration
	sampledAt       time.Time
}

func (l *latency) delay() time.Duration { return max(hedgeDelayMin, 2*(l.mean+l.deviation)) }

func (h *hedging) latencyOf(m method) *latency {
	if !m.writes {
		return &h.reads
	}
	return &h.writes
}

// delay returns the time after which a reply is late.
func (h *hedging) delay(m method) time.Duration {
	if m == methodLogin {
		return loginDelay
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.latencyOf(m).delay()
}

// probeDelay returns the time after which the answer to a probe is late.
func (h *hedging) probeDelay() time.Duration {
	h.mu.Lock()
	defer h.mu.Unlock()
	if isWriting := time.Since(h.writes.sampledAt) < h.writes.delay()+time.Second; isWriting {
		return max(h.reads.delay(), h.writes.delay())
	}
	return h.reads.delay()
}

func (h *hedging) onReply(m method, sentAt, now time.Time) {
	if m.isLong || m == methodLogin {
		return
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.debt = max(0, h.debt-1)
	// The requests that waited for one election must not make the client slow to notice the next
	// one. So only one sample counts per round trip, and only up to twice the delay.
	l := h.latencyOf(m)
	if sentAt.Before(l.sampledAt) {
		return
	}
	sample := min(now.Sub(sentAt), 2*l.delay())
	*l = latency{
		mean:      (7*l.mean + sample) / 8,
		deviation: (3*l.deviation + (sample - l.mean).Abs()) / 4,
		sampledAt: now,
	}
}

// onUpload learns the speed of the link. The bytes include the uploads that were ahead of this one.
func (h *hedging) onUpload(bytes int64, took time.Duration) {
	h.mu.Lock()
	defer h.mu.Unlock()
	// A slow link may let a short burst pass at once, so one sample at most halves the time.
	h.byteTime = max(cmp.Or(h.byteTime, firstByteTime)/2, took/time.Duration(bytes), 1)
}

// uploadTime returns how long uploads of this total size may delay a probe.
func (h *hedging) uploadTime(bytes int64) time.Duration {
	h.mu.Lock()
	defer h.mu.Unlock()
	return min(uploadTimeMax, 2*time.Duration(bytes)*cmp.Or(h.byteTime, firstByteTime))
}

// spend pays for one hedged request, and reports whether the budget allowed it.
func (h *hedging) spend() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.debt+hedgeCost > debtMax {
		return false
	}
	h.debt += hedgeCost
	return true
}
