package keel

import (
	"cmp"
	"context"
	"maps"
	"slices"
)

// This is a server's default limit of operations.
const readsPerCallMax = 128

// A snapshot reads the store at one revision, and knows the conditions under which all that it has
// read is still true.
type snapshot struct {
	client   *Client
	revision int64
	fetched  map[read][]KeyValue
	used     map[read]bool
	// digests has the digest of the result of each query, by its encoded request.
	digests map[string]uint64
	// expected has the reads of the previous run, which the first call fetches together.
	expected []read
}

// fetch makes sure that the results of these reads are in fetched, and that the commit depends on them.
func (s *snapshot) fetch(ctx context.Context, wanted ...read) error {
	if s.fetched == nil {
		s.fetched, s.used = map[read][]KeyValue{}, map[read]bool{}
	}
	var missing []read
	isMissing := map[read]bool{}
	for _, r := range slices.Concat(wanted, s.expected) {
		if _, isFetched := s.fetched[r]; !isFetched && !isMissing[r] {
			missing, isMissing[r] = append(missing, r), true
		}
	}
	s.expected = nil
	for reads := range slices.Chunk(missing, readsPerCallMax) {
		var txn Txn
		for _, r := range reads {
			txn.Then = append(txn.Then, opRange(r.request(s.revision)))
		}
		result, err := s.client.Commit(ctx, txn)
		if err != nil {
			return err
		}
		if s.revision == 0 {
			s.revision = result.Revision
		}
		for i, r := range reads {
			s.fetched[r] = result.Results[i].KeyValues
		}
	}
	for _, r := range wanted {
		s.used[r] = true
	}
	return nil
}

// query returns the reply to a query, and makes the commit depend on it.
func (s *snapshot) query(ctx context.Context, request fields) (fields, error) {
	reply, revision, err := s.client.queryAt(ctx, request, s.revision)
	if err != nil {
		return nil, err
	}
	if s.digests == nil {
		s.digests = map[string]uint64{}
	}
	s.revision, s.digests[string(request)] = cmp.Or(s.revision, revision), reply.fixed(fieldPageDigest)
	return reply, nil
}

func (s *snapshot) usedReads() []read { return slices.Collect(maps.Keys(s.used)) }

func (s *snapshot) conditions() []Condition {
	var conditions []Condition
	for request, digest := range s.digests {
		conditions = append(conditions, queryHas(fields(request), digest))
	}
	for r := range s.used {
		found, keys := s.fetched[r], r.keys
		if keys.isSingle() {
			var revision int64
			if len(found) > 0 {
				revision = found[0].ModRevision
			}
			conditions = append(conditions, ModRevisionOf(keys.start).Equal(revision))
			continue
		}
		// The keys beyond a full page do not matter.
		if r.limit != 0 && len(found) == r.limit {
			if last := found[len(found)-1].Key; r.isDescending {
				keys.start = last
			} else {
				keys.end = last + "\x00"
			}
		}
		// The first condition finds puts, and the others find deletes.
		conditions = append(conditions, modRevisionsOf(keys).Less(s.revision+1))
		if len(found) > 0 {
			conditions = append(conditions, countOf(keys).Equal(int64(len(found))))
		}
	}
	return conditions
}
