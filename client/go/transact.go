package keel

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"math/rand/v2"
	"slices"
	"time"
)

// The pause after a conflict is random. Its limit doubles each time, up to 128 ms.
const conflictDoublingsMax = 7

// Transact runs a function as if no other client existed. The function reads the store at one
// revision, and sees its own writes. Then one call commits these, on condition that nothing that it
// has read has changed. Otherwise the function runs again, so it should change nothing outside the
// transaction. If the conflicts last until the timeout, the error is [ErrConflict].
//
// Only calls on the [Tx] belong to the transaction. A call on the client inside the function takes
// effect at once, and again in each run.
//
// If the function returns an error, nothing is written, and Transact returns that error. With a
// server's defaults, a transaction can have 128 writes and depend on 128 reads, of which a listing
// counts as two.
func (c *Client) Transact(ctx context.Context, run func(ctx context.Context, tx *Tx) error) error {
	ctx, cancel := c.withTimeout(ctx)
	defer cancel()
	return c.transact(ctx, run)
}

// transact lets a run take any time if the context has no deadline. Then the client's timeout begins
// at the first conflict.
func (c *Client) transact(ctx context.Context, run func(context.Context, *Tx) error) error {
	deadline, hasDeadline := ctx.Deadline()
	// A commit that the deadline interrupts has an unknown outcome, so the last run starts earlier.
	reserve := max(0, min(time.Until(deadline)/5, time.Second))
	tx := &Tx{snapshot: snapshot{client: c}}
	for conflicts := 0; ; conflicts++ {
		err := tx.run(ctx, run)
		if conflicts > 0 && errors.Is(err, ErrUnavailable) && time.Until(deadline) <= 0 {
			return fmt.Errorf("%w (the last run: %v)", conflictError(conflicts), err)
		}
		if !tx.hasConflict {
			return err
		}
		if conflicts == 0 && !hasDeadline {
			deadline = time.Now().Add(c.config.Timeout)
		}
		pause := rand.N(time.Millisecond << min(conflicts, conflictDoublingsMax))
		if time.Until(deadline) < pause+reserve {
			return conflictError(conflicts + 1)
		}
		c.tasks.sleep(ctx, pause)
		tx.next = &Tx{snapshot: snapshot{client: c, expected: tx.snapshot.usedReads()}}
		tx = tx.next
	}
}

func conflictError(conflicts int) error {
	return errorf(ErrConflict, "%w after %d conflicts with other clients: read fewer keys, or use Add for counters",
		context.DeadlineExceeded, conflicts)
}

// A Tx is one run of the function of [Client.Transact]. Only one goroutine at a time may use it.
// Its writes return no errors; Transact reports them. A write after the function has returned panics.
type Tx struct {
	snapshot snapshot
	log      []*write
	// local has the keys whose additions the client computes, because it also reads, puts or deletes them.
	local   map[string]bool
	inserts int64

	// failure keeps the transaction from committing, even if the function ignores an error.
	failure     error
	hasConflict bool
	hasEnded    bool
	// next is the run that has followed a conflict.
	next *Tx
}

var errTxEnded = errorf(ErrClosed, "the transaction has ended; use a Tx only inside the function of Transact")

// Get returns a key, or [ErrNotFound]. A key that the transaction has written has only Key and
// Value. The function [Get] also decodes it.
func (tx *Tx) Get(ctx context.Context, key string) (KeyValue, error) {
	found, err := tx.read(ctx, read{keys: Key(key)})
	if err != nil {
		return KeyValue{}, err
	}
	if len(found) == 0 {
		return KeyValue{}, notFoundError(key)
	}
	return found[0], nil
}

// GetMany is like [Client.GetMany], at the revision of the transaction and after its writes.
func (tx *Tx) GetMany(ctx context.Context, keys ...string) ([]*KeyValue, error) {
	reads := readsOf(keys)
	changes, err := tx.prepareReads(ctx, reads...)
	if err == nil {
		err = tx.fetch(ctx, slices.DeleteFunc(slices.Clone(reads), func(r read) bool { return changes[r.keys.start] != nil })...)
	}
	if err != nil {
		return nil, err
	}
	all := make([]*KeyValue, len(keys))
	for i, r := range reads {
		found, err := tx.merge(ctx, changes, r)
		if err != nil {
			return nil, err
		}
		all[i] = firstOf(found)
	}
	return all, nil
}

// List iterates over the keys with a prefix. A put or delete of another client in the listed part of
// the range is a conflict. All keys are read at once, so use [Limit] if you need only the first.
func (tx *Tx) List(ctx context.Context, prefix string, options ...ListOption) iter.Seq2[KeyValue, error] {
	return func(yield func(KeyValue, error) bool) {
		var found []KeyValue
		settings, err := newListSettings(options)
		if err == nil && settings.atRevision != 0 {
			err = errorf(ErrInvalidArgument, "a transaction reads at its own revision: use the client to read at another one")
		}
		if err == nil {
			found, err = tx.list(ctx, prefix, settings)
			*settings.revision = tx.snapshot.revision
		}
		if err != nil {
			yield(KeyValue{}, err)
			return
		}
		for _, kv := range found {
			if !yield(kv, nil) {
				return
			}
		}
	}
}

func (tx *Tx) list(ctx context.Context, prefix string, settings listSettings) ([]KeyValue, error) {
	keys, canHaveKeys, err := settings.rangeOf(prefix)
	if !canHaveKeys {
		return nil, cmp.Or(err, tx.checkUsable())
	}
	return tx.read(ctx, read{keys: keys, limit: settings.limit, isDescending: settings.isDescending})
}

// Put stores a value according to its type. Without an option, the key keeps its TTL or lease.
func (tx *Tx) Put(key string, value any, options ...PutOption) {
	p, err := newPut(key, value, options)
	tx.fail(err)
	tx.record(&write{key: key, put: &p})
	tx.makeLocal(key)
}

// Delete deletes a key, if it exists.
func (tx *Tx) Delete(key string) {
	tx.record(&write{key: key})
	tx.makeLocal(key)
}

// Add adds to a counter without reading it, so it has no conflicts, even if it is repeated. They are
// possible again if the function also puts or deletes the counter, or reads it.
func (tx *Tx) Add(key string, delta int64, options ...AddOption) *Number {
	add := &addition{delta, apply(unbounded, options)}
	number := &Number{tx: tx, name: key}
	tx.record(&write{key: key, add: add, number: number})
	return number
}

// recordOp appends an operation on a table or queue, which changes some of these keys.
func (tx *Tx) recordOp(op Op, keys Range, number *Number) {
	tx.fail(op.err)
	tx.record(&write{op: &op, opKeys: keys, number: number})
}

func (tx *Tx) record(w *write) {
	if tx.hasEnded {
		// The write has no other way to report that it is lost.
		panic(errTxEnded)
	}
	tx.log = append(tx.log, w)
}

func (tx *Tx) fail(err error) { tx.failure = cmp.Or(tx.failure, err) }

func (tx *Tx) checkUsable() error {
	if tx.hasEnded {
		return errTxEnded
	}
	return tx.failure
}

func (tx *Tx) run(ctx context.Context, run func(context.Context, *Tx) error) error {
	err := run(ctx, tx)
	tx.hasEnded = true
	if err != nil {
		return err
	}
	// The reads were made at one revision, so without writes there is nothing to check.
	if tx.failure != nil || len(tx.log) == 0 {
		return tx.failure
	}
	return tx.commit(ctx)
}

func (tx *Tx) commit(ctx context.Context) error {
	txn, sent, err := tx.planCommit(ctx)
	if err != nil {
		return err
	}
	result, err := tx.snapshot.client.Commit(ctx, txn)
	if err != nil {
		return err
	}
	if !result.Succeeded {
		tx.hasConflict = true
		return ErrConflict
	}
	tx.resolveNumbers(sent, result.Results)
	return nil
}

func (tx *Tx) resolveNumbers(sent []*write, results []OpResult) {
	for i, w := range sent {
		if w.add != nil {
			w.number.value = results[i].Counter
		} else if w.number != nil {
			w.number.value = results[i].insertedNumber()
		}
	}
	for _, w := range tx.log {
		if w.number != nil {
			w.number.isCommitted = true
		}
	}
}
