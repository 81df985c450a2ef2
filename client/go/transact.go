package keel

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"math/rand/v2"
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
// If the function returns an error, nothing is written, and Transact returns that error. A transaction
// that writes can have 2,000 writes and reads together.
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
	tx := &Tx{client: c, results: map[query]*result{}}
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
		tx.next = &Tx{client: c, results: map[query]*result{}}
		tx = tx.next
	}
}

func conflictError(conflicts int) error {
	return errorf(ErrConflict, "%w after %d conflicts with other clients: read fewer keys, or use Add for counters",
		context.DeadlineExceeded, conflicts)
}

// A Tx is one run of the function of [Client.Transact]. Only one goroutine at a time may use it.
// Its writes return no errors; Transact reports them, and so may a later read. A write after the
// function has returned panics.
type Tx struct {
	client *Client
	// revision is that of the first read, or 0 before it.
	revision int64
	// writes has those of the steps that are no checks.
	steps, writes []step
	inserts       []Ref
	results       map[query]*result

	// failure keeps the transaction from committing, even if the function ignores an error.
	failure     error
	hasConflict bool
	hasEnded    bool
	// next is the run that has followed a conflict.
	next *Tx
}

var errTxEnded = errorf(ErrClosed, "the transaction has ended; use a Tx only inside the function of Transact")

// Get returns a key, or [ErrNotFound]. Of a key that the transaction has written, use only Key and
// Value. The function [Get] also decodes it.
func (tx *Tx) Get(ctx context.Context, key string) (KeyValue, error) {
	found, err := tx.GetMany(ctx, key)
	if err != nil {
		return KeyValue{}, err
	}
	if found[0] == nil {
		return KeyValue{}, notFoundError(key)
	}
	return *found[0], nil
}

// GetMany is like [Client.GetMany], at the revision of the transaction and after its writes.
func (tx *Tx) GetMany(ctx context.Context, keys ...string) ([]*KeyValue, error) {
	return getMany(ctx, tx, keys)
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
			*settings.revision = tx.revision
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
	found, err := readKeys(ctx, tx, read{keys: keys, limit: settings.limit, isDescending: settings.isDescending})
	if err != nil {
		return nil, err
	}
	return found[0], nil
}

// Put stores a value according to its type. Without an option, the key keeps its TTL or lease.
func (tx *Tx) Put(key string, value any, options ...PutOption) {
	p, err := newPut(key, value, options)
	tx.fail(err)
	p.keepsExpiry = !p.isSet && !p.isCreateOnly
	kv := fields{}.withText(fieldKeyValueKey, key).withBytes(fieldKeyValueValue, p.value)
	tx.replace(key, p.op(), fields{}.withBytes(fieldQueryResponseRows, kv))
}

// Delete deletes a key, if it exists.
func (tx *Tx) Delete(key string) { tx.replace(key, OpDelete(Key(key)), nil) }

// Add adds to a counter without reading it, so it has no conflicts, unless the function also reads it.
func (tx *Tx) Add(key string, delta int64, options ...AddOption) *Number {
	number := &Number{tx: tx, name: key}
	tx.write(OpAdd(key, delta, options...), keysOf(key), func(result OpResult) { number.resolve(result.Counter) })
	return number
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
	if tx.failure != nil || len(tx.writes) == 0 {
		return tx.failure
	}
	return tx.commit(ctx)
}
