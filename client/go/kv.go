package keel

import (
	"context"
	"iter"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// Get returns the newest version of a key, or [ErrNotFound]. The function [Get] also decodes it.
func (c *Client) Get(ctx context.Context, key string) (KeyValue, error) {
	return c.GetAt(ctx, key, 0)
}

// GetAt returns a key as it was at a revision, or [ErrNotFound] or [ErrCompacted]. 0 means the
// newest revision. [Decode] decodes the value.
func (c *Client) GetAt(ctx context.Context, key string, revision int64) (KeyValue, error) {
	if err := checkRevision(revision); err != nil {
		return KeyValue{}, err
	}
	var reply pb.RangeResponse
	if err := c.call(ctx, methodGet, &pb.RangeRequest{Key: []byte(key), Revision: revision}, &reply); err != nil {
		return KeyValue{}, err
	}
	if len(reply.Kvs) == 0 {
		return KeyValue{}, notFoundError(key)
	}
	return keyValueOf(reply.Kvs[0]), nil
}

// GetMany reads keys at one revision, with one call for every 128 of them. The result has their
// order, with nil for a missing key. The function [GetMany] also decodes them.
func (c *Client) GetMany(ctx context.Context, keys ...string) ([]*KeyValue, error) {
	return getMany(ctx, c, keys)
}

func getMany(ctx context.Context, from Reader, keys []string) ([]*KeyValue, error) {
	reads := make([]read, len(keys))
	for i, key := range keys {
		reads[i].keys = Key(key)
	}
	found, err := readKeys(ctx, from, reads...)
	if err != nil {
		return nil, err
	}
	all := make([]*KeyValue, len(keys))
	for i := range found {
		if len(found[i]) > 0 {
			all[i] = &found[i][0]
		}
	}
	return all, nil
}

func notFoundError(key string) error { return errorf(ErrNotFound, "there is no key %q", key) }

// Put stores a value according to its type, and returns the revision of the write. Without an
// option, the key loses its TTL or lease.
func (c *Client) Put(ctx context.Context, key string, value any, options ...PutOption) (revision int64, err error) {
	p, err := newPut(key, value, options)
	if err != nil {
		return 0, err
	}
	// Only a transaction takes these options.
	if p.ttl == nil && !p.isCreateOnly {
		var reply pb.PutResponse
		err := c.call(ctx, methodPut, p.request(), &reply)
		return reply.Header.GetRevision(), err
	}
	result, err := c.Commit(ctx, Txn{Then: []Op{p.op()}})
	return result.Revision, err
}

// Delete deletes a key, and reports whether it existed.
func (c *Client) Delete(ctx context.Context, key string) (existed bool, err error) {
	deleted, err := c.deleteRange(ctx, Key(key))
	return deleted > 0, err
}

// DeletePrefix deletes all keys with a prefix at one revision, and returns their number. It refuses
// an empty prefix; to delete all keys, commit an [OpDelete].
func (c *Client) DeletePrefix(ctx context.Context, prefix string) (deleted int64, err error) {
	if prefix == "" {
		return 0, errorf(ErrInvalidArgument, `an empty prefix would delete all keys; if you want that, commit OpDelete(Prefix(""))`)
	}
	return c.deleteRange(ctx, Prefix(prefix))
}

func (c *Client) deleteRange(ctx context.Context, keys Range) (int64, error) {
	m := methodDelete
	m.isLong = !keys.isSingle()
	var reply pb.DeleteRangeResponse
	err := c.call(ctx, m, &pb.DeleteRangeRequest{Key: []byte(keys.start), RangeEnd: []byte(keys.end)}, &reply)
	return reply.Deleted, err
}

// List iterates over the keys with a prefix, in the order of their bytes. It reads them page by
// page, all at one revision. An error is the last element. The function [List] also decodes them.
func (c *Client) List(ctx context.Context, prefix string, options ...ListOption) iter.Seq2[KeyValue, error] {
	return func(yield func(KeyValue, error) bool) {
		settings, err := newListSettings(options)
		if err == nil {
			err = c.list(ctx, prefix, settings, yield)
		}
		if err != nil {
			yield(KeyValue{}, err)
		}
	}
}

func (c *Client) list(ctx context.Context, prefix string, settings listSettings, yield func(KeyValue, error) bool) (err error) {
	keys, hasMore, err := settings.rangeOf(prefix)
	if err != nil {
		return err
	}
	revision := settings.atRevision
	if revision != 0 {
		*settings.revision = revision
	} else if !hasMore {
		var header *pb.ResponseHeader
		header, err = c.currentHeader(ctx, Prefix(prefix))
		*settings.revision = header.GetRevision()
		return err
	}
	for listed := 0; hasMore && (settings.limit == 0 || listed < settings.limit); {
		page := read{keys: keys, limit: settings.pageSize, isDescending: settings.isDescending}
		if settings.limit != 0 {
			page.limit = min(page.limit, settings.limit-listed)
		}
		var reply pb.RangeResponse
		if err := c.call(ctx, methodList, page.request(revision), &reply); err != nil {
			return err
		}
		if revision == 0 {
			revision = reply.Header.GetRevision()
			*settings.revision = revision
		}
		for _, kv := range reply.Kvs {
			if !yield(keyValueOf(kv), nil) {
				return nil
			}
		}
		if !reply.More || len(reply.Kvs) == 0 {
			break
		}
		listed += len(reply.Kvs)
		keys, hasMore = keys.after(string(reply.Kvs[len(reply.Kvs)-1].Key), settings.isDescending)
	}
	return nil
}

// currentHeader needs no other permission than to read the range.
func (c *Client) currentHeader(ctx context.Context, keys Range) (*pb.ResponseHeader, error) {
	var reply pb.RangeResponse
	err := c.call(ctx, methodGet, &pb.RangeRequest{Key: []byte(keys.start), CountOnly: true}, &reply)
	return reply.Header, err
}

// A read asks for the first keys of a range.
type read struct {
	keys         Range
	limit        int
	isDescending bool
}

func (r read) request(revision int64) *pb.RangeRequest {
	request := &pb.RangeRequest{
		Key: []byte(r.keys.start), RangeEnd: []byte(r.keys.end), Limit: int64(r.limit), Revision: revision,
	}
	if r.isDescending {
		request.SortOrder = pb.RangeRequest_DESCEND
	}
	if r.limit != 0 {
		fields(nil).withInt(fieldRangeRequestSkipCount, 1).attachTo(request)
	}
	return request
}

// Add adds to a counter, and returns its new value. A missing key counts as 0, and the key keeps
// its TTL or lease. Concurrent additions have no conflicts.
func (c *Client) Add(ctx context.Context, key string, delta int64, options ...AddOption) (int64, error) {
	result, err := c.commitOne(ctx, OpAdd(key, delta, options...))
	return result.Counter, err
}

// Renew gives a key a new TTL and keeps its value. It returns [ErrNotFound] if the key is gone.
func (c *Client) Renew(ctx context.Context, key string, ttl time.Duration) error {
	p, err := newPut(key, "", []PutOption{TTL(ttl)})
	if err != nil {
		return err
	}
	p.keepsValue = true
	result, err := c.Commit(ctx, Txn{If: []Condition{Exists(key)}, Then: []Op{p.op()}})
	if err == nil && !result.Succeeded {
		return notFoundError(key)
	}
	return err
}

// TimeToLive returns the time until a key expires, by the cluster's clock, and reports whether it
// has a TTL. It returns [ErrNotFound] if the key is gone.
func (c *Client) TimeToLive(ctx context.Context, key string) (left time.Duration, hasTTL bool, err error) {
	// Only the reply to a transaction has the cluster's time.
	result, err := c.Commit(ctx, Txn{Then: []Op{OpGet(Key(key))}})
	if err != nil {
		return 0, false, err
	}
	found := result.Results[0].KeyValues
	if len(found) == 0 {
		return 0, false, notFoundError(key)
	}
	if found[0].ExpiresAt.IsZero() {
		return 0, false, nil
	}
	return max(0, found[0].ExpiresAt.Sub(time.UnixMilli(result.timeMs))), true, nil
}
