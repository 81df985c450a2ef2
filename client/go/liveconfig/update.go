package liveconfig

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"time"

	keel "keel/client"
	"keel/client/internal/follow"
	"keel/client/internal/leased"
)

const reasonBytesMax = 1000

// A verdict is the result of decoding and checking a version.
type verdict[T any] struct {
	snapshot  Snapshot[T]
	rejection *Rejection
}

// goodVersions has the versions to which an instance can fall back.
type goodVersions[T any] struct {
	// The cache has a copy of these.
	cachedVersions
	// verdict is nil until the promoted version from the cache is judged.
	verdict     *verdict[T]
	isConfirmed bool // The cluster has offered the promoted version to this process.
}

// follow refreshes the config after each change that concerns the instance, for up to a minute. The
// watches stay open meanwhile, because thousands of instances would otherwise open theirs at once.
func (c *Config[T]) follow(ctx context.Context) error {
	if err := c.update(ctx); err != nil {
		return err
	}
	s := &c.source
	keys := follow.Watch(ctx, s.client, keel.Prefix(s.prefix), s.revision, keel.Brief())
	releases := follow.Watch(ctx, s.client, keel.Key(s.releaseKey()), s.revision, keel.Brief())
	restart := time.After(follow.RereadInterval())
	for {
		var batch follow.Batch
		select {
		case <-ctx.Done():
			return nil
		case <-restart:
			return nil
		case batch = <-keys:
		case batch = <-releases:
			if s.toleratesDenial(batch.Err) {
				continue
			}
		}
		err := batch.Err
		if s.isOutdatedBy(batch.Events) {
			err = c.update(ctx)
		}
		if err != nil {
			return err
		}
	}
}

// update refreshes the config, and then informs the program and the cluster.
func (c *Config[T]) update(ctx context.Context) error {
	isNew, err := c.refresh(ctx)
	if err != nil {
		return err
	}
	if isNew && c.options.OnChange != nil && ctx.Err() == nil {
		_ = follow.Guard("the callback of the config "+c.source.prefix, func() error {
			c.options.OnChange(c.Current())
			return nil
		})
	}
	c.report.Set(c.reportValues())
	return nil
}

func (c *Config[T]) reportValues() leased.Values {
	return c.source.report(c.Current().Version, c.rejected.Load())
}

// refresh makes the first acceptable version on offer current, and reports whether that is new.
func (c *Config[T]) refresh(ctx context.Context) (isNew bool, err error) {
	offer, err := c.source.read(ctx)
	if err != nil {
		return false, err
	}
	follow.ForgetOutage(c.source.client)
	var candidate *verdict[T]
	var rejection *Rejection
	if offer.candidate != nil {
		candidate = c.judge(offer.candidate)
		c.candidate, rejection = candidate, candidate.rejection
		if rejection == nil {
			c.saveCache(offer.candidate)
			return c.adopt(candidate.snapshot, origin{isCandidate: true}, nil), nil
		}
	}
	values, err := c.source.promotedValues(ctx, offer)
	if err != nil {
		return false, err
	}
	c.promoted, c.candidate = c.judge(values), candidate
	if c.promoted.rejection == nil {
		c.good.Promoted, c.good.verdict, c.good.isConfirmed = values, c.promoted, true
	} else if rejection == nil {
		rejection = c.promoted.rejection
	}
	c.saveCache(nil)
	// At the start, useCache falls back to the last good version, with a warning.
	if c.promoted.rejection == nil || (c.current.Load() != nil && c.hasGoodPromoted()) {
		return c.adopt(c.good.verdict.snapshot, origin{isCache: !c.good.isConfirmed}, rejection), nil
	}
	c.rejected.Store(rejection)
	return false, nil
}

func (c *Config[T]) hasGoodPromoted() bool {
	if c.good.Promoted != nil && c.good.verdict == nil {
		c.good.verdict = c.judge(c.good.Promoted)
	}
	return c.good.verdict != nil && c.good.verdict.rejection == nil
}

// judge decodes and checks a version, unless it has already done so.
func (c *Config[T]) judge(values map[string]string) *verdict[T] {
	version := versionOf(values)
	for _, known := range []*verdict[T]{c.candidate, c.promoted, c.good.verdict} {
		if known != nil && known.snapshot.Version == version {
			return known
		}
	}
	if current := c.current.Load(); current != nil && current.Version == version {
		return &verdict[T]{snapshot: *current}
	}
	v := &verdict[T]{snapshot: Snapshot[T]{Raw: values, Version: version}}
	err := follow.Guard("the check", func() error {
		if len(values) == 0 && !c.options.AllowEmpty {
			return errors.New("there are no keys under the prefix; write some, or set AllowEmpty")
		}
		if err := decodeValues(c.source.prefix, values, &v.snapshot.Value); err != nil || c.options.Check == nil {
			return err
		}
		if err := c.options.Check(v.snapshot.Value); err != nil {
			// The method Error is code of the program too, so it must run under the guard.
			return errors.New(err.Error())
		}
		return nil
	})
	if err != nil {
		v.rejection = &Rejection{Version: version, Reason: shorten(err.Error())}
		slog.Warn("keel: rejecting a version of the config "+c.source.prefix, "version", version, "reason", v.rejection.Reason)
	}
	return v
}

// shorten returns valid UTF-8 that fits into a report.
func shorten(reason string) string {
	reason = strings.ToValidUTF8(reason, "?")
	return strings.ToValidUTF8(reason[:min(len(reason), reasonBytesMax)], "")
}

// An origin says where a version has come from.
type origin struct{ isCandidate, isCache bool }

// adopt makes a version current, and reports whether it is new.
func (c *Config[T]) adopt(next Snapshot[T], from origin, rejection *Rejection) bool {
	next.IsCandidate, next.FromCache = from.isCandidate, from.isCache
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.ctx.Err() != nil {
		return false
	}
	c.rejected.Store(rejection)
	previous := c.current.Swap(&next)
	return previous == nil || previous.Version != next.Version
}

func (c *Config[T]) loadCache() {
	var cached cachedVersions
	if c.cache.Load(&cached) {
		c.good.cachedVersions = cached
	}
}

// saveCache gets the accepted candidate that is on offer, or nil.
func (c *Config[T]) saveCache(candidate binaryMap) {
	c.good.Candidate = candidate
	c.cache.Save(c.good.cachedVersions)
}

// useCache makes a version in the cache current, and reports whether there is an acceptable one.
func (c *Config[T]) useCache() bool {
	var v *verdict[T]
	if c.good.Candidate != nil {
		v = c.judge(c.good.Candidate)
	}
	isCandidate := v != nil && v.rejection == nil
	if !isCandidate {
		if !c.hasGoodPromoted() {
			return false
		}
		v = c.good.verdict
	}
	slog.Warn("keel: starting with the config "+c.source.prefix+" from the cache", "version", v.snapshot.Version)
	return c.adopt(v.snapshot, origin{isCandidate: isCandidate, isCache: true}, c.rejected.Load())
}

// cachedVersions is the content of the cache. Either version may be nil.
type cachedVersions struct {
	Candidate binaryMap // the accepted one, while it is on offer
	Promoted  binaryMap // the last one that was accepted
}

// A binaryMap has its names and values in Base64 as JSON, which would damage other bytes than UTF-8.
type binaryMap map[string]string

func (m binaryMap) MarshalJSON() ([]byte, error) {
	if m == nil {
		return []byte("null"), nil
	}
	pairs := [][2][]byte{}
	for _, name := range slices.Sorted(maps.Keys(m)) {
		pairs = append(pairs, [2][]byte{[]byte(name), []byte(m[name])})
	}
	return json.Marshal(pairs)
}

func (m *binaryMap) UnmarshalJSON(data []byte) error {
	var pairs [][2][]byte
	err := json.Unmarshal(data, &pairs)
	if pairs != nil {
		*m = binaryMap{}
	}
	for _, pair := range pairs {
		(*m)[string(pair[0])] = string(pair[1])
	}
	return err
}
