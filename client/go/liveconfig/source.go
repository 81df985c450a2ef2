package liveconfig

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"

	keel "keel/client"
	"keel/client/internal/follow"
)

// A source reads the versions that the cluster offers to an instance. One goroutine at a time uses it.
type source struct {
	client *keel.Client
	instance
	// revision is that of the last read.
	revision int64
	// isChosen says whether the newest release that the source has seen chooses the instance.
	isChosen  bool
	wasDenied bool
}

// An offer has the values at the revision of the source.
type offer struct {
	candidate map[string]string // nil unless the instance is chosen
	promoted  map[string]string // nil until they are read
}

// read usually needs one call: with the release it fetches the keys that it expects to need.
func (s *source) read(ctx context.Context) (o offer, err error) {
	defer follow.TakeSlot(ctx)()
	expected := s.prefix
	if s.isChosen {
		expected = s.candidatePrefix()
	}
	result, err := s.client.Commit(ctx, keel.Txn{Then: []keel.Op{
		keel.OpGet(keel.Key(s.releaseKey())), keel.OpGet(keel.Prefix(expected)),
	}})
	if lacksPermission(err) {
		return s.readWithoutRelease(ctx, err)
	}
	if err != nil {
		return o, err
	}
	s.revision = result.Revision
	var r release
	if found := result.Results[0].KeyValues; len(found) > 0 {
		r = parseRelease(found[0].Value)
	}
	if values := valuesOf(expected, result.Results[1].KeyValues); s.isChosen {
		o.candidate = values
	} else {
		o.promoted = values
	}
	s.isChosen = s.isChosenBy(r)
	if s.isChosen && o.candidate == nil {
		if o.candidate, err = s.list(ctx, s.candidatePrefix(), s.revision); s.toleratesDenial(err) {
			err = nil
		}
	}
	if !s.isChosen || versionOf(o.candidate) != r.Version {
		o.candidate = nil
	}
	return o, err
}

// readWithoutRelease finds out whether a denial concerns the promoted keys too.
func (s *source) readWithoutRelease(ctx context.Context, denial error) (o offer, err error) {
	if o.promoted, err = s.list(ctx, s.prefix, 0); err == nil {
		s.toleratesDenial(denial)
	}
	return o, err
}

func (s *source) promotedValues(ctx context.Context, o offer) (map[string]string, error) {
	if o.promoted != nil {
		return o.promoted, nil
	}
	return s.list(ctx, s.prefix, s.revision)
}

// list reads at a revision, or at the newest one for 0.
func (s *source) list(ctx context.Context, prefix string, revision int64) (map[string]string, error) {
	var found []keel.KeyValue
	for kv, err := range s.client.List(ctx, prefix, keel.AtRevision(revision), keel.RevisionInto(&s.revision)) {
		if err != nil {
			return nil, err
		}
		found = append(found, kv)
	}
	return valuesOf(prefix, found), nil
}

// lacksPermission is false for a refused login, which has the same kind of error.
func lacksPermission(err error) bool {
	var refusal *keel.ServerError
	return errors.As(err, &refusal) && refusal.Reason == "PermissionDenied"
}

// toleratesDenial reports whether an error about a release is a missing permission, and warns once.
func (s *source) toleratesDenial(err error) bool {
	if !lacksPermission(err) {
		return false
	}
	if !s.wasDenied {
		slog.Warn("keel: this instance runs only promoted versions of the config " + s.prefix +
			": let its user read " + s.releaseKey() + " and the prefix " + s.candidatePrefix())
	}
	s.wasDenied = true
	return true
}

// isOutdatedBy reports whether events call for another read. A release that passes the instance by
// does not, so a release at 10% costs the other 90% no call.
func (s *source) isOutdatedBy(events []keel.Event) (isOutdated bool) {
	for _, event := range events {
		switch {
		case event.ModRevision <= s.revision:
		case event.Key == s.releaseKey():
			wasChosen := s.isChosen
			s.isChosen = s.isChosenBy(parseRelease(event.Value))
			isOutdated = isOutdated || wasChosen || s.isChosen
		default:
			isOutdated = true
		}
	}
	return isOutdated
}

func valuesOf(prefix string, kvs []keel.KeyValue) map[string]string {
	values := make(map[string]string, len(kvs))
	for _, kv := range kvs {
		if kv.Key != prefix {
			values[kv.Key[len(prefix):]] = string(kv.Value)
		}
	}
	return values
}

// versionOf returns the same hash as keelctl and the libraries in other languages.
func versionOf(values map[string]string) string {
	hash := sha256.New()
	for _, name := range slices.Sorted(maps.Keys(values)) {
		fmt.Fprintf(hash, "%d:%s%d:%s", len(name), name, len(values[name]), values[name])
	}
	return fmt.Sprintf("%x", hash.Sum(nil)[:6])
}
