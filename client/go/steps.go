package keel

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"go.etcd.io/etcd/api/v3/mvccpb"
)

// This file keeps the steps of a Tx, which only the server runs (docs/design/transactions.md).

const (
	stepsPerCallMax = 2000
	// This is a server's default limit of operations in a transaction that has no steps.
	operationsPerCallMax = 128
	// The pending id of a row is this, and then the position of its insert in the transaction.
	pendingMark = "\x00"
)

var tableCounters = Prefix("__keel/counters/")

// A query is a read of a table, a key or a range.
type query struct {
	request string // an encoded QueryRequest
	// Only a write to these keys can change its result.
	keys   Range
	isLong bool
}

func (r read) query() query {
	request := fields{}.withText(fieldQueryRequestKey, r.keys.start).withText(fieldQueryRequestRangeEnd, r.keys.end).
		withInt(fieldQueryRequestLimit, int64(r.limit)).withFlag(fieldQueryRequestReverse, r.isDescending)
	q := query{request: string(request), keys: r.keys, isLong: !r.keys.isSingle()}
	// A pending id needs its insert, which may go to any table. An insert also changes its table's counter.
	if strings.Contains(r.keys.start, "/"+pendingMark) || r.keys.overlaps(tableCounters) {
		q.keys = Prefix("")
	}
	return q
}

// rowQuery reads some or all fields of a row. Unlike a read of its key, it may show pending numbers.
func rowQuery(key string, names []string) query {
	q := read{keys: Key(key)}.query()
	q.request += string(fields{}.withTexts(fieldQueryRequestFields, names).withFlag(fieldQueryRequestIsRow, true))
	return q
}

// A result is the reply to a query.
type result struct {
	reply fields
	// writes counts the writes that the reply is known to show.
	writes int
	// The commit depends on a result only if the function has used it.
	isUsed bool
}

// A step is a write, or the check of a query.
type step struct {
	op Op
	// keys has all keys that a write may change.
	keys Range
	// onCommit, if set, gets the result of the step.
	onCommit func(OpResult)
}

// keysOf returns the keys that a write of this key may change. A pending id may become any number.
func keysOf(key string) Range {
	if table, _, isPending := strings.Cut(key, "/"+pendingMark); isPending {
		return Prefix(table + "/")
	}
	return Key(key)
}

func (tx *Tx) write(op Op, keys Range, onCommit func(OpResult)) {
	if tx.hasEnded {
		// The write has no other way to report that it is lost.
		panic(errTxEnded)
	}
	tx.fail(op.err)
	tx.steps = append(tx.steps, step{op, keys, onCommit})
	tx.writes = append(tx.writes, tx.steps[len(tx.steps)-1])
}

// replace records a put or a delete, after which a get of its key has this reply without a call.
func (tx *Tx) replace(key string, op Op, reply fields) {
	tx.write(op, keysOf(key), nil)
	for _, q := range []query{read{keys: Key(key)}.query(), rowQuery(key, nil)} {
		tx.results[q] = &result{reply: reply, writes: len(tx.writes), isUsed: true}
	}
}

// isTouched reports whether a write from this position on can change the result of a query.
func (tx *Tx) isTouched(q query, first int) bool {
	return slices.ContainsFunc(tx.writes[first:], func(write step) bool { return write.keys.overlaps(q.keys) })
}

// query returns the replies to queries after the writes so far, and makes the commit depend on them.
// If it fails, the transaction cannot commit.
func (tx *Tx) query(ctx context.Context, queries ...query) ([]fields, error) {
	if err := tx.checkUsable(); err != nil {
		return nil, err
	}
	if err := tx.fetch(ctx, queries); err != nil {
		tx.hasConflict = errors.Is(err, ErrCompacted)
		tx.fail(err)
		return nil, err
	}
	replies := make([]fields, len(queries))
	for i, q := range queries {
		found := tx.results[q]
		if replies[i] = found.reply; found.isUsed {
			continue
		}
		found.isUsed = true
		check := fields(q.request).withFixed(fieldQueryRequestDigest, found.reply.fixed(fieldQueryResponseDigest))
		tx.steps = append(tx.steps, step{op: keelOp(fieldRequestOpRequestQuery, check, nil)})
	}
	return replies, nil
}

// fetch makes sure that the results of these queries are current.
func (tx *Tx) fetch(ctx context.Context, queries []query) error {
	var missing []query
	for _, q := range queries {
		if found := tx.results[q]; found == nil || tx.isTouched(q, found.writes) {
			missing, tx.results[q] = append(missing, q), &result{}
		}
		tx.results[q].writes = len(tx.writes)
	}
	var writes []Op
	if slices.ContainsFunc(missing, func(q query) bool { return tx.isTouched(q, 0) }) {
		for _, write := range tx.writes {
			writes = append(writes, write.op)
		}
	}
	replies, err := tx.client.sendQueries(ctx, modePreview, writes, missing, &tx.revision)
	for i, reply := range replies {
		tx.results[missing[i]].reply = reply
	}
	return err
}

func (c *Client) query(ctx context.Context, queries ...query) ([]fields, error) {
	return c.sendQueries(ctx, modeBranches, nil, queries, new(int64))
}

// A pinnedClient sends all its queries at the revision of the first one.
type pinnedClient struct {
	*Client
	revision int64
}

func (c *pinnedClient) query(ctx context.Context, queries ...query) ([]fields, error) {
	return c.sendQueries(ctx, modeBranches, nil, queries, &c.revision)
}

func (c *Client) atOneRevision() Reader { return &pinnedClient{Client: c} }

func (tx *Tx) atOneRevision() Reader { return tx }

// sendQueries reads on top of some writes, in as few calls as the mode allows. If the revision is 0,
// it reads the newest one, and stores it there.
func (c *Client) sendQueries(ctx context.Context, mode int64, writes []Op, queries []query, revision *int64) (replies []fields, _ error) {
	perCall := operationsPerCallMax
	if mode == modePreview {
		perCall = max(1, stepsPerCallMax-len(writes))
	}
	for chunk := range slices.Chunk(queries, perCall) {
		ops := slices.Clip(writes)
		for _, q := range chunk {
			op := keelOp(fieldRequestOpRequestQuery, fields(q.request).withInt(fieldQueryRequestRevision, *revision), nil)
			op.writes, op.isLong = false, q.isLong
			ops = append(ops, op)
		}
		reply, err := c.commit(ctx, Txn{Then: ops}, mode)
		if err != nil {
			return nil, err
		}
		*revision = cmp.Or(*revision, reply.Revision)
		for _, each := range reply.Results[len(writes):] {
			replies = append(replies, each.extensions.nested(fieldResponseOpResponseQuery))
		}
	}
	return replies, nil
}

// readKeys returns the keys that each read finds.
func readKeys(ctx context.Context, from Reader, reads ...read) ([][]KeyValue, error) {
	queries := make([]query, len(reads))
	for i, r := range reads {
		queries[i] = r.query()
	}
	replies, err := from.query(ctx, queries...)
	found := make([][]KeyValue, len(replies))
	for i, reply := range replies {
		for encoded := range reply.each(fieldQueryResponseRows) {
			var kv mvccpb.KeyValue
			if unmarshal(encoded, &kv) != nil {
				return nil, invalidReplyError(method{path: methodTxn.path})
			}
			found[i] = append(found[i], keyValueOf(&kv))
		}
	}
	return found, err
}

func (tx *Tx) commit(ctx context.Context) error {
	var txn Txn
	for _, s := range tx.steps {
		txn.Then = append(txn.Then, s.op)
	}
	reply, err := tx.client.commit(ctx, txn, modeSteps)
	if err != nil {
		return err
	}
	if !reply.Succeeded {
		tx.hasConflict = true
		return ErrConflict
	}
	for i, s := range tx.steps {
		if s.onCommit != nil {
			s.onCommit(reply.Results[i])
		}
	}
	return nil
}
