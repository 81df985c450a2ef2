// Package liveconfig loads the keys under a prefix as a struct, and keeps it current.
//
// Each version comes from one revision, so it is never a mix of two. A version that does not fit the
// type, or fails the program's check, is rejected, and the last good one stays. The instance takes
// part in staged releases (keelctl rollout), and reports which version it runs (keelctl instances).
// With a cache directory, the program also starts while the cluster is down. Warnings go to
// [log/slog]'s default logger.
//
// # Types
//
// Names are split at each slash, so db/port is the field Port of the field DB. A field with a json tag has exactly
// that name; one without ignores case, as in [encoding/json]. Unknown keys are ignored, and a missing key
// leaves the zero value. A field cannot have both a value and keys below it.
// Keys have no types, so the type of the field decides:
//
//   - A string or []byte gets the value as it is. Only a []byte accepts one that is not UTF-8.
//   - A [time.Duration] needs a unit, as in 1m30s.
//   - An [encoding.TextUnmarshaler], such as [net/netip.Addr] or [time.Time], gets the value as its text.
//   - A struct or map gets the keys below its name, or a value that is a JSON object.
//   - An empty interface gets the JSON that the value spells, or else the value as a string.
//   - Any other type gets the value as JSON. Only pointers and interfaces accept null.
package liveconfig

import (
	"context"
	"fmt"
	"reflect"
	"strings"
	"sync"
	"sync/atomic"
	"unicode/utf8"

	keel "keel/client"
	"keel/client/internal/cache"
	"keel/client/internal/follow"
	"keel/client/internal/leased"
)

// Options has the settings of [Load], which are all optional.
type Options[T any] struct {
	// Check rejects a version by returning an error or by panicking. It also runs for the first
	// version. The text of the error is stored in the cluster, so it should have no secrets.
	Check func(T) error
	// OnChange is called for each later version, once that is current. The calls come one at a time
	// and in order, on a goroutine of the config. They may skip versions.
	OnChange func(Snapshot[T])
	// IsHealthy is called every few seconds. The instance reports the result, so a release stops at a
	// candidate that makes it unhealthy. A panic counts as false, and so does a call that takes more
	// than five seconds.
	IsHealthy func() bool

	// Instance names this instance, and decides whether a release at some percent chooses it. The
	// default is KEEL_INSTANCE, or else the host name.
	Instance string
	// Labels lets releases choose this instance. If it is nil, KEEL_LABELS applies, as in zone=a,tier=web.
	Labels map[string]string

	// CacheDirectory keeps a copy of the current version. It must belong to this instance alone. The
	// default is KEEL_CACHE_DIRECTORY; without either there is no cache.
	CacheDirectory string
	// AllowEmpty accepts a prefix without keys, which is usually a mistake.
	AllowEmpty bool
}

// A Snapshot is one version of a config. All readers share its maps, slices and pointers, so do not
// change them.
type Snapshot[T any] struct {
	Value T
	// Raw has all values by their names without the prefix, also if they are not UTF-8.
	Raw map[string]string
	// Version is a hash of Raw, as keelctl shows it.
	Version string
	// IsCandidate is true for the candidate of a release, until that is promoted.
	IsCandidate bool
	// FromCache is true if the version has come from the disk, until the cluster confirms it.
	FromCache bool
}

// A Rejection says why the instance refuses a version that the cluster offers to it.
type Rejection struct {
	Version string `json:"version"`
	Reason  string `json:"reason"`
}

// A Config follows the keys under one prefix. It is safe for concurrent use.
type Config[T any] struct {
	options  Options[T]
	source   source
	cache    *cache.File
	ctx      context.Context
	cancel   context.CancelFunc
	current  atomic.Pointer[Snapshot[T]]
	rejected atomic.Pointer[Rejection]
	// Load uses these verdicts on the versions on offer, and then only the goroutine of the config.
	candidate, promoted *verdict[T]
	good                goodVersions[T]

	// mu keeps the goroutine of the config from changing the current version after Close.
	mu     sync.Mutex
	report *leased.Key
}

// Load returns a config once it has an acceptable version of the keys under the prefix, which must
// end in a slash. T is a struct or a map. The context limits only this call.
//
// If the cluster is unavailable for three seconds, or offers nothing acceptable, Load takes the
// version in the cache. Without one, it fails: with [keel.ErrUnavailable] as any other call does, or
// with [keel.ErrInvalidArgument] and the reason for the rejection. A refused login or certificate,
// or a missing permission for the prefix, always fails it. No later error ends the config.
func Load[T any](ctx context.Context, client *keel.Client, prefix string, options Options[T]) (*Config[T], error) {
	if !strings.HasSuffix(prefix, "/") || !utf8.ValidString(prefix) {
		return nil, invalidf("the prefix of the config is %q: want UTF-8 that ends in a slash, such as \"config/shop/\"", prefix)
	}
	// A config that contains its own reports would change with each of them.
	if strings.HasPrefix(prefix, "__keel/") {
		return nil, invalidf("the prefix of the config is %q: Keel itself uses __keel/", prefix)
	}
	if err := checkType(reflect.TypeFor[T]()); err != nil {
		return nil, err
	}
	self, err := newInstance(prefix, options.Instance, options.Labels)
	if err != nil {
		return nil, err
	}
	c := &Config[T]{
		options: options,
		source:  source{client: client, instance: self},
		cache:   cache.Open(options.CacheDirectory, "config", prefix),
	}
	c.ctx, c.cancel = context.WithCancel(context.Background())
	if err := c.start(ctx); err != nil {
		c.cancel()
		return nil, err
	}
	c.report = leased.Keep(client, leased.Settings{
		Name:      self.reportKey,
		Warning:   "keel: cannot report which version of the config " + prefix + " this instance runs",
		IsHealthy: options.IsHealthy,
	}, c.reportValues())
	go follow.Repeat(c.ctx, "keel: cannot read the config "+prefix+", so the current version stays", c.follow)
	return c, nil
}

func (c *Config[T]) start(ctx context.Context) error {
	c.loadCache()
	useCache := sync.OnceValue(c.useCache)
	read := func(ctx context.Context) error {
		_, err := c.refresh(ctx)
		return err
	}
	if err := follow.Start(ctx, c.source.client, read, useCache); err != nil {
		return follow.ExplainStart(err, "loading the config "+c.source.prefix, "read", c.source.prefix)
	}
	if c.current.Load() == nil && !useCache() {
		reason := c.promoted.rejection.Reason
		if c.candidate != nil && c.candidate != c.promoted {
			reason += "; so is its candidate: " + c.candidate.rejection.Reason
		}
		return invalidf("the config %s is rejected: %s", c.source.prefix, reason)
	}
	return nil
}

// Current returns the version that the program should use now. It never waits. Take one snapshot for
// each piece of work, so that all its values belong together.
func (c *Config[T]) Current() Snapshot[T] { return *c.current.Load() }

// Rejected returns why the instance refuses the version that it should run, or nil if it does not.
func (c *Config[T]) Rejected() *Rejection {
	if rejection := c.rejected.Load(); rejection != nil {
		copied := *rejection
		return &copied
	}
	return nil
}

// Close stops following the keys, and removes the instance's report; it waits at most three seconds
// for that. [Config.Current] keeps its last version. Close does not wait for a running callback, so
// one may call it. Closing the client also stops the config. It always returns nil.
func (c *Config[T]) Close() error {
	c.mu.Lock()
	c.cancel()
	c.mu.Unlock()
	c.cache.Close()
	c.report.Close()
	return nil
}

func invalidf(format string, arguments ...any) error {
	return fmt.Errorf("%w: %s", keel.ErrInvalidArgument, fmt.Sprintf(format, arguments...))
}
