package keel

import (
	"strconv"
	"strings"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"
)

// A number in a key has this many digits, in every language.
const numberDigits = 20

// A KeyValue is one version of a key.
type KeyValue struct {
	Key   string
	Value []byte
	// CreateRevision and ModRevision are the revisions at which the key was created and last changed.
	CreateRevision, ModRevision int64
	// Version counts the puts since the key was created.
	Version int64
	// Lease is the lease with which the key ends, or 0.
	Lease LeaseID
	// ExpiresAt is the deadline of a key with a [TTL], and otherwise the zero time.
	ExpiresAt time.Time
}

func keyValueOf(kv *mvccpb.KeyValue) KeyValue {
	if kv == nil {
		return KeyValue{}
	}
	converted := KeyValue{
		Key:            string(kv.Key),
		Value:          kv.Value,
		CreateRevision: kv.CreateRevision,
		ModRevision:    kv.ModRevision,
		Version:        kv.Version,
		Lease:          LeaseID(kv.Lease),
	}
	if deadline := extensionsOf(kv).int(fieldKeyValueExpiresAtMs); deadline != 0 {
		converted.ExpiresAt = time.UnixMilli(deadline)
	}
	return converted
}

func keyValuesOf(kvs []*mvccpb.KeyValue) []KeyValue {
	converted := make([]KeyValue, len(kvs))
	for i, kv := range kvs {
		converted[i] = keyValueOf(kv)
	}
	return converted
}

// A Range is a set of adjacent keys. Make one with [Key] or [Prefix].
type Range struct {
	// As in etcd's API, an empty end means the single key start, and noEnd means all later keys.
	start, end string
}

const noEnd = "\x00"

// Key returns the range that has only this key.
func Key(key string) Range { return Range{start: key} }

// Prefix returns the range of all keys that begin with the prefix. An empty prefix means all keys.
func Prefix(prefix string) Range {
	if prefix == "" {
		return Range{start: "\x00", end: noEnd}
	}
	for i := len(prefix) - 1; i >= 0; i-- {
		if prefix[i] != 0xff {
			return Range{start: prefix, end: prefix[:i] + string([]byte{prefix[i] + 1})}
		}
	}
	return Range{start: prefix, end: noEnd}
}

func (r Range) isSingle() bool { return r.end == "" }

func (r Range) contains(key string) bool {
	if r.isSingle() {
		return key == r.start
	}
	return key >= r.start && (r.end == noEnd || key < r.end)
}

func (r Range) overlaps(other Range) bool { return r.contains(other.start) || other.contains(r.start) }

// after returns the part of a prefix's range that follows a key in the given order, and reports
// whether that part can have any keys.
func (r Range) after(key string, isDescending bool) (Range, bool) {
	if !isDescending {
		r.start = max(r.start, key+"\x00")
		return r, r.end == noEnd || r.start < r.end
	}
	if r.end == noEnd || key < r.end {
		r.end = key
	}
	return r, r.start < r.end
}

// Pad returns a number as it appears in the key of a row: with zeros up to 20 digits, so that the
// keys sort by it.
func Pad(number int64) string {
	digits, isNegative := strings.CutPrefix(strconv.FormatInt(number, 10), "-")
	padded := strings.Repeat("0", numberDigits-len(digits)) + digits
	if isNegative {
		return "-" + padded
	}
	return padded
}
