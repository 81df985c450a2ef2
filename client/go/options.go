package keel

import (
	"fmt"
	"math"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

const defaultPageSize = 1000

// apply returns the settings after all options have changed them.
func apply[Settings any, Option ~func(*Settings)](settings Settings, options []Option) Settings {
	if len(options) == 0 {
		return settings
	}
	changed := settings
	for _, option := range options {
		option(&changed)
	}
	return changed
}

// A PutOption changes a put. Of [TTL], [WithLease] and [NoExpiry], a put can have only one.
type PutOption func(*putSettings)

type putSettings struct {
	expiry
	isCreateOnly bool
	// expiries counts the options that have set the expiry.
	expiries int
}

// An expiry says when a key ends. The zero value leaves that open.
type expiry struct {
	isSet bool
	ttl   *time.Duration
	lease LeaseID
}

func expiryOption(e expiry) PutOption {
	e.isSet = true
	return func(s *putSettings) { s.expiry, s.expiries = e, s.expiries+1 }
}

// TTL makes the cluster delete the key after this time, unless [Client.Renew] extends it.
func TTL(ttl time.Duration) PutOption { return expiryOption(expiry{ttl: &ttl}) }

// WithLease makes the cluster delete the key when the lease ends.
func WithLease(lease LeaseID) PutOption { return expiryOption(expiry{lease: lease}) }

// NoExpiry makes [Tx.Put] remove the key's TTL or lease, as other puts do by default.
func NoExpiry() PutOption { return expiryOption(expiry{}) }

// CreateOnly makes the put, and any transaction around it, fail with [ErrAlreadyExists] if the key
// exists.
func CreateOnly() PutOption { return func(s *putSettings) { s.isCreateOnly = true } }

// A put is a checked and encoded write of one key.
type put struct {
	key   string
	value []byte
	putSettings
	keepsValue, keepsExpiry bool
}

func newPut(key string, value any, options []PutOption) (put, error) {
	p := put{key: key, putSettings: apply(putSettings{}, options)}
	if p.expiries > 1 {
		return p, errorf(ErrInvalidArgument, "the put of %q can have only one of TTL, WithLease and NoExpiry", key)
	}
	if p.ttl != nil && *p.ttl < time.Millisecond {
		return p, tooShortError(fmt.Sprintf("the TTL of %q", key), *p.ttl)
	}
	var err error
	p.value, err = encode(key, value)
	return p, err
}

func (p *put) request() *pb.PutRequest {
	request := &pb.PutRequest{
		Key: []byte(p.key), Value: p.value, Lease: int64(p.lease), IgnoreValue: p.keepsValue, IgnoreLease: p.keepsExpiry,
	}
	var extensions fields
	if p.ttl != nil {
		extensions = extensions.withInt(fieldPutRequestTtlMs, roundUp(*p.ttl, time.Millisecond))
	}
	if p.isCreateOnly {
		extensions = extensions.withInt(fieldPutRequestCreateOnly, 1)
	}
	if extensions != nil {
		extensions.attachTo(request)
	}
	return request
}

// tooShortError is for a time below a millisecond, which is usually a number without a unit.
func tooShortError(name string, duration time.Duration) error {
	return errorf(ErrInvalidArgument,
		"%s is %v: want at least 1ms; a plain number means nanoseconds, so add a unit, as in 30*time.Second", name, duration)
}

// roundUp returns the number of units that cover a positive duration.
func roundUp(duration, unit time.Duration) int64 { return int64((duration-1)/unit) + 1 }

// An AddOption changes an addition to a counter.
type AddOption func(*addSettings)

type addSettings struct{ min, max int64 }

var unbounded = addSettings{min: math.MinInt64, max: math.MaxInt64}

// Min makes the addition fail with [ErrOutOfRange] if the new value would be below the limit.
func Min(limit int64) AddOption { return func(s *addSettings) { s.min = limit } }

// Max makes the addition fail with [ErrOutOfRange] if the new value would be above the limit.
func Max(limit int64) AddOption { return func(s *addSettings) { s.max = limit } }

// A ListOption changes a listing.
type ListOption func(*listSettings)

type listSettings struct {
	isDescending    bool
	limit, pageSize int
	after           string
	atRevision      int64
	revision        *int64
}

// Descending lists the keys from the last to the first.
func Descending() ListOption { return func(s *listSettings) { s.isDescending = true } }

// Limit lists at most so many keys. 0 means all of them.
func Limit(keys int) ListOption { return func(s *listSettings) { s.limit = keys } }

// After continues a listing after a whole key, such as the last one of the previous page. An empty
// key means the beginning, and a key without the prefix is an error.
func After(key string) ListOption { return func(s *listSettings) { s.after = key } }

// PageSize sets how many keys [Client.List] reads with one call. The default is 1,000.
func PageSize(keys int) ListOption { return func(s *listSettings) { s.pageSize = keys } }

// AtRevision makes [Client.List] read the keys as they were at a revision, or fail with
// [ErrCompacted]. 0 means the newest one.
func AtRevision(revision int64) ListOption { return func(s *listSettings) { s.atRevision = revision } }

func checkRevision(revision int64) error {
	if revision < 0 {
		return errorf(ErrInvalidArgument, "the revision is %d: want at least 1, or 0 for the newest one", revision)
	}
	return nil
}

// RevisionInto stores the revision of the listing in a variable, before the first key is yielded
// and also if there is none. A watch that starts one revision later misses no change.
func RevisionInto(revision *int64) ListOption {
	return func(s *listSettings) { s.revision = revision }
}

func newListSettings(options []ListOption) (listSettings, error) {
	s := apply(listSettings{pageSize: defaultPageSize}, options)
	if s.limit < 0 {
		return s, errorf(ErrInvalidArgument, "the limit is %d: want at least 1, or 0 for all keys", s.limit)
	}
	if s.pageSize < 1 {
		return s, errorf(ErrInvalidArgument, "the size of a page is %d: want at least 1", s.pageSize)
	}
	if s.revision == nil {
		s.revision = new(int64)
	}
	return s, checkRevision(s.atRevision)
}

// rangeOf returns the keys to list, and reports whether there can be any.
func (s *listSettings) rangeOf(prefix string) (Range, bool, error) {
	keys := Prefix(prefix)
	if s.after == "" {
		return keys, true, nil
	}
	if !keys.contains(s.after) {
		return keys, false, errorf(ErrInvalidArgument, "After has %q: want a whole key with the prefix %q", s.after, prefix)
	}
	keys, canHaveKeys := keys.after(s.after, s.isDescending)
	return keys, canHaveKeys, nil
}
