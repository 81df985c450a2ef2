package keel

import (
	"bytes"
	"context"
	"errors"
	"math"
	"slices"
	"strconv"
	"strings"
)

const (
	// This is a server's default limit of operations, less one for a nested transaction.
	operationsMax = 127
	// Up to this size of all values, a commit may contain each value twice.
	repeatedBytesMax = 64 << 10
)

// A write is an entry in the log of a Tx. It is a delete if it has no put, add or op.
//
// Each read and the commit replay the log, because a later step may need a sum that an earlier one
// has left to the server.
type write struct {
	key string
	put *put
	add *addition
	// op is an operation on a table or queue. Only the server knows what it does to opKeys.
	op     *Op
	opKeys Range
	number *Number // the result of an add or an insert
}

type addition struct {
	delta int64
	addSettings
}

// A change is the state of one key after all writes that the client computes.
type change struct {
	exists bool
	value  string
	expiry expiry
	// The commit has the change in the place of its last write.
	last *write
	// A later operation on the row depends on this state.
	isSealed bool
}

// fetch reads from the snapshot. If that fails, the transaction cannot commit.
func (tx *Tx) fetch(ctx context.Context, reads ...read) error {
	return tx.noteRead(tx.snapshot.fetch(ctx, reads...))
}

func (tx *Tx) noteRead(err error) error {
	if errors.Is(err, ErrCompacted) {
		tx.hasConflict = true
	}
	tx.fail(err)
	return err
}

// stored returns the key as the snapshot has it, or nil.
func (tx *Tx) stored(ctx context.Context, key string) (*KeyValue, error) {
	r := read{keys: Key(key)}
	if err := tx.fetch(ctx, r); err != nil {
		return nil, err
	}
	return firstOf(tx.snapshot.fetched[r]), nil
}

func (tx *Tx) makeLocal(key string) {
	if tx.local == nil {
		tx.local = map[string]bool{}
	}
	tx.local[key] = true
}

func (tx *Tx) isLeftToServer(w *write) bool {
	return w.op != nil || (w.add != nil && !tx.local[w.key])
}

// replay returns the changes of the writes that the client computes, by key.
func (tx *Tx) replay(ctx context.Context) (map[string]*change, error) {
	changes := map[string]*change{}
	for _, w := range tx.log {
		if !tx.isLeftToServer(w) {
			if err := tx.applyWrite(ctx, w, changes); err != nil {
				return nil, err
			}
		} else if c := changes[w.opKeys.start]; c != nil && w.op != nil && w.opKeys.isSingle() {
			c.isSealed = true
		}
	}
	return changes, nil
}

func (tx *Tx) applyWrite(ctx context.Context, w *write, changes map[string]*change) error {
	c := changes[w.key]
	if c == nil {
		c = &change{}
		changes[w.key] = c
		if w.add != nil || (w.put != nil && w.put.isCreateOnly) {
			stored, err := tx.stored(ctx, w.key)
			if err != nil {
				return err
			}
			if stored != nil {
				c.exists, c.value = true, string(stored.Value)
			}
		}
	}
	c.last = w
	switch {
	case c.isSealed:
		return errorf(ErrInvalidArgument, "the transaction writes %q before and after an insert or update of it: write it once", w.key)
	case w.add != nil:
		return c.applyAdd(w)
	case w.put == nil:
		c.exists, c.value, c.expiry = false, "", expiry{isSet: true}
		return nil
	case w.put.isCreateOnly && c.exists:
		return existsError(w.key)
	}
	c.exists, c.value = true, string(w.put.value)
	if w.put.expiry.isSet {
		c.expiry = w.put.expiry
	}
	return nil
}

// applyAdd follows the server's rules, and uses its words.
func (c *change) applyAdd(w *write) error {
	if !c.exists {
		c.exists, c.value = true, "0"
	}
	old, err := strconv.ParseInt(c.value, 10, 64)
	if err != nil || c.value[0] == '+' || len(c.value) > numberDigits {
		return errorf(ErrInvalidArgument, "the value is not a decimal 64-bit number: key %q", w.key)
	}
	const outside = "the counter would be outside its bounds (value %d, delta %d, %s %d): key %q"
	sum := old + w.add.delta
	switch {
	case (sum > old) != (w.add.delta > 0):
		return errorf(ErrOutOfRange, "the counter would overflow 64 bits: key %q", w.key)
	case sum < w.add.min:
		return errorf(ErrOutOfRange, outside, old, w.add.delta, "min", w.add.min, w.key)
	case sum > w.add.max:
		return errorf(ErrOutOfRange, outside, old, w.add.delta, "max", w.add.max, w.key)
	}
	w.number.value, c.value = sum, strconv.FormatInt(sum, 10)
	return nil
}

// read returns the result of a read after the writes so far.
func (tx *Tx) read(ctx context.Context, r read) ([]KeyValue, error) {
	changes, err := tx.prepareReads(ctx, r)
	if err != nil {
		return nil, err
	}
	return tx.merge(ctx, changes, r)
}

// prepareReads returns the changes, with all sums that the reads would show.
func (tx *Tx) prepareReads(ctx context.Context, reads ...read) (map[string]*change, error) {
	if err := tx.checkUsable(); err != nil {
		return nil, err
	}
	for _, r := range reads {
		for _, w := range tx.log {
			if w.op != nil && r.keys.overlaps(w.opKeys) {
				return nil, tx.refuseLateRead(r.keys)
			}
			if w.add != nil && r.keys.contains(w.key) {
				tx.makeLocal(w.key)
			}
		}
	}
	return tx.replay(ctx)
}

func (tx *Tx) refuseLateRead(keys Range) error {
	return tx.noteRead(errorf(ErrInvalidArgument,
		"the transaction cannot read %q after it has written to that row or table: read first", keys.start))
}

func (tx *Tx) query(ctx context.Context, rows Range, request fields) (fields, error) {
	if err := tx.checkUsable(); err != nil {
		return nil, err
	}
	for _, w := range tx.log {
		if rows.contains(w.key) || (w.op != nil && rows.overlaps(w.opKeys)) {
			return nil, tx.refuseLateRead(rows)
		}
	}
	reply, err := tx.snapshot.query(ctx, request)
	return reply, tx.noteRead(err)
}

// merge returns the result of a read after the changes.
func (tx *Tx) merge(ctx context.Context, changes map[string]*change, r read) ([]KeyValue, error) {
	var found []KeyValue
	limit := r.limit
	for key, c := range changes {
		if !r.keys.contains(key) {
			continue
		}
		if c.exists {
			found = append(found, KeyValue{Key: key, Value: []byte(c.value)})
		} else if r.limit != 0 && r.limit < math.MaxInt {
			r.limit++
		}
	}
	if r.keys.isSingle() && changes[r.keys.start] != nil {
		return found, nil
	}
	if err := tx.fetch(ctx, r); err != nil {
		return nil, err
	}
	for _, kv := range tx.snapshot.fetched[r] {
		if changes[kv.Key] == nil {
			kv.Value = bytes.Clone(kv.Value)
			found = append(found, kv)
		}
	}
	slices.SortFunc(found, func(a, b KeyValue) int { return strings.Compare(a.Key, b.Key) })
	if r.isDescending {
		slices.Reverse(found)
	}
	if limit != 0 && len(found) > limit {
		found = found[:limit]
	}
	return found, nil
}

// planCommit also returns the write that each operation stands for.
func (tx *Tx) planCommit(ctx context.Context) (txn Txn, sent []*write, err error) {
	changes, err := tx.replay(ctx)
	if err != nil {
		return Txn{}, nil, err
	}
	for _, w := range tx.log {
		if tx.isLeftToServer(w) {
			sent = append(sent, w)
		} else if changes[w.key].last == w {
			sent = append(sent, &write{key: w.key})
		}
	}
	if err := tx.fetchExpiries(ctx, changes, len(sent)); err != nil {
		return Txn{}, nil, err
	}
	txn.If = tx.snapshot.conditions()
	for _, w := range sent {
		switch {
		case w.op != nil:
			txn.Then = append(txn.Then, *w.op)
		case w.add != nil:
			txn.Then = append(txn.Then, opAdd(w.key, w.add.delta, w.add.addSettings))
		default:
			txn.Then = append(txn.Then, tx.planWrite(w.key, changes[w.key]))
		}
	}
	return txn, sent, nil
}

// fetchExpiries reads the keys that keep their expiry, if the commit is too large to leave that to
// the server.
func (tx *Tx) fetchExpiries(ctx context.Context, changes map[string]*change, operations int) error {
	var reads []read
	size := 0
	for key, c := range changes {
		size += len(c.value)
		if c.exists && !c.expiry.isSet {
			reads = append(reads, read{keys: Key(key)})
		}
	}
	if size <= repeatedBytesMax && max(operations, len(tx.snapshot.conditions())) < operationsMax {
		return nil
	}
	return tx.fetch(ctx, reads...)
}

func (tx *Tx) planWrite(key string, c *change) Op {
	if !c.exists {
		return OpDelete(Key(key))
	}
	p := put{key: key, value: []byte(c.value), putSettings: putSettings{expiry: c.expiry}}
	if c.expiry.isSet {
		return p.op()
	}
	keeping := p
	keeping.keepsExpiry = true
	r := read{keys: Key(key)}
	switch {
	case !tx.snapshot.used[r]:
		// The server finds out whether the key exists, which saves a call and conflicts.
		return Txn{If: []Condition{Exists(key)}, Then: []Op{keeping.op()}, Else: []Op{p.op()}}.op()
	case len(tx.snapshot.fetched[r]) > 0:
		return keeping.op()
	}
	return p.op()
}
