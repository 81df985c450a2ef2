package keel

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"math/rand/v2"
	"strconv"
	"strings"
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
// server's defaults, a transaction can write 128 keys and depend on 128 reads, of which a listing
// counts as two. With etcd, each listed key counts.
func (c *Client) Transact(ctx context.Context, run func(ctx context.Context, tx *Tx) error) error {
	ctx, cancel := c.withTimeout(ctx)
	defer cancel()
	deadline, _ := ctx.Deadline()
	// A commit that the deadline interrupts has an unknown outcome, so the last run starts earlier.
	reserve := min(time.Until(deadline)/5, time.Second)
	var expected []read
	for conflicts := 0; ; conflicts++ {
		tx := &Tx{snapshot: snapshot{client: c, expected: expected}}
		err := tx.run(ctx, run)
		if conflicts > 0 && errors.Is(err, ErrUnavailable) && time.Until(deadline) <= 0 {
			return fmt.Errorf("%w (the last run: %v)", conflictError(conflicts), err)
		}
		if !tx.hasConflict {
			return err
		}
		expected = tx.snapshot.usedReads()
		pause := rand.N(time.Millisecond << min(conflicts, conflictDoublingsMax))
		if time.Until(deadline) < pause+reserve {
			return conflictError(conflicts + 1)
		}
		c.tasks.sleep(ctx, pause)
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
	// numbered has the additions with a placeholder, as of the last replay of the log.
	numbered []*write
	isEtcd   bool

	// failure keeps the transaction from committing, even if the function ignores an error.
	failure     error
	hasConflict bool
	hasEnded    bool
}

var errTxEnded = errorf(ErrClosed, "the transaction has ended; use a Tx only inside the function of Transact")

// Get returns a key, or [ErrNotFound]. A key that the transaction has written has only Key and
// Value. The function [Get] also decodes it.
func (tx *Tx) Get(ctx context.Context, key string) (KeyValue, error) {
	found, err := tx.read(ctx, key, nil)
	if err != nil {
		return KeyValue{}, err
	}
	if len(found) == 0 {
		return KeyValue{}, notFoundError(key)
	}
	return found[0], nil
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
			found, err = tx.read(ctx, prefix, &settings)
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

// Put stores a value according to its type. Without an option, the key keeps its TTL or lease.
func (tx *Tx) Put(key string, value any, options ...PutOption) {
	p, err := newPut(key, value, options)
	tx.fail(err)
	tx.record(&write{key: key, put: &p})
}

// Delete deletes a key, if it exists.
func (tx *Tx) Delete(key string) { tx.record(&write{key: key}) }

// Add adds to a counter without reading it, so it has no conflicts. They are possible again if the
// function changes the counter twice, or reads it or the keys that it has numbered.
func (tx *Tx) Add(key string, delta int64, options ...AddOption) *Number {
	number := &Number{tx: tx, key: key, delta: delta, addSettings: apply(unbounded, options)}
	if number.placeholder != "" {
		tx.fail(errorf(ErrInvalidArgument, "Tx.Add takes no Placeholder: use the Text of its Number"))
	}
	tx.record(&write{key: key, number: number})
	return number
}

func (tx *Tx) record(w *write) {
	if tx.hasEnded {
		// The write has no other way to report that it is lost.
		panic(errTxEnded)
	}
	tx.log = append(tx.log, w)
}

func (tx *Tx) fail(err error) { tx.failure = cmp.Or(tx.failure, err) }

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
	for {
		txn, err := tx.planCommit(ctx)
		if err != nil {
			return err
		}
		result, err := tx.snapshot.client.Commit(ctx, txn)
		switch {
		case errors.Is(err, ErrUnsupported) && !tx.isEtcd:
			tx.isEtcd = true
		case errors.Is(err, ErrInvalidArgument) && strings.Contains(err.Error(), "duplicate key given") && tx.makeNumbersLocal():
			// A numbered key has turned out to be one that the transaction also names itself.
		case err != nil:
			return err
		case !result.Succeeded:
			tx.hasConflict = true
			return ErrConflict
		default:
			tx.resolveNumbers(result.Results)
			return nil
		}
	}
}

func (tx *Tx) resolveNumbers(results []OpResult) {
	for _, w := range tx.log {
		if w.number == nil {
			continue
		}
		if !w.number.isLocal {
			w.number.sum, results = results[0].Counter, results[1:]
		}
		w.number.isCommitted = true
	}
}

// A Number is the new value of a counter in a [Tx], which only the commit will tell.
type Number struct {
	tx    *Tx
	key   string
	delta int64
	addSettings
	// The client reads the counter and adds to it, because it needs the sum before the commit.
	isLocal     bool
	isCommitted bool
	sum         int64
}

// Text returns a text for the keys and string values of later writes in the same transaction. The
// commit replaces it by the number as [Pad] writes it, and after the commit Text returns that.
func (n *Number) Text() string {
	if n.isCommitted {
		return Pad(n.sum)
	}
	if n.placeholder == "" {
		n.placeholder = NewPlaceholder()
	}
	return n.placeholder
}

// String returns [Number.Text].
func (n *Number) String() string { return n.Text() }

// Format makes every verb of package fmt print [Number.Text], also %d.
func (n *Number) Format(state fmt.State, verb rune) {
	if verb != 'q' {
		verb = 's'
	}
	fmt.Fprintf(state, fmt.FormatString(state, verb), n.Text())
}

// MarshalText makes a Number in a JSON value stand for its [Number.Text]. It is stored as a padded
// string, such as "00000000000000000042", so an integer field cannot read it.
func (n *Number) MarshalText() ([]byte, error) { return []byte(n.Text()), nil }

// UnmarshalText accepts what MarshalText has written, so that a struct with a Number can be read.
func (n *Number) UnmarshalText(text []byte) error {
	sum, err := strconv.ParseInt(string(text), 10, 64)
	if err != nil && len(text) != len(Pad(0)) {
		return err
	}
	*n = Number{tx: &Tx{}, sum: sum, isCommitted: err == nil}
	n.placeholder = string(text)
	return nil
}

// Value returns the number after [Client.Transact] has succeeded. An earlier call returns 0, and
// makes the transaction fail.
func (n *Number) Value() int64 {
	if !n.isCommitted {
		n.tx.fail(errorf(ErrInvalidArgument, "the Value of %q is not known before the commit: use the Number's Text", n.key))
		return 0
	}
	return n.sum
}
