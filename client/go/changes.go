package keel

import (
	"bytes"
	"context"
	"errors"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
)

const (
	// This is a server's default limit of operations, less one for a nested transaction.
	operationsMax   = 127
	placeholdersMax = 8
	// Up to this size of all values, a commit may contain each value twice.
	repeatedBytesMax = 64 << 10
)

// A write is an entry in the log of a Tx. It is a delete if it has neither a put nor a number.
//
// Each read and the commit replay the log, because a later step may need a sum that an earlier one
// has left to the server.
type write struct {
	key    string
	put    *put
	number *Number
}

// A change is the state of one key after all writes.
type change struct {
	exists bool
	value  string
	expiry expiry
	// add is an addition that is left to the server.
	add *Number
	// The key must not exist before the transaction, and only the server can check that.
	mustBeNew bool
}

// errReplay says that an addition has become local, so that the replay must begin again.
var errReplay = errors.New("replay the log")

// fetch reads from the snapshot. If that fails, the transaction cannot commit.
func (tx *Tx) fetch(ctx context.Context, reads ...read) error {
	err := tx.snapshot.fetch(ctx, reads...)
	if errors.Is(err, ErrCompacted) {
		tx.hasConflict = true
	}
	tx.fail(err)
	return err
}

// stored returns the key as the snapshot has it, or nil.
func (tx *Tx) stored(ctx context.Context, key string) (*KeyValue, error) {
	// A key with a new number does not exist yet.
	if tx.hasPlaceholder(key) {
		return nil, nil
	}
	r := read{keys: Key(key)}
	if err := tx.fetch(ctx, r); err != nil || len(tx.snapshot.fetched[r]) == 0 {
		return nil, err
	}
	return &tx.snapshot.fetched[r][0], nil
}

// findPlaceholder returns the position of the first placeholder that only the server can replace,
// or -1.
func (tx *Tx) findPlaceholder(text string) int {
	first := -1
	for _, w := range tx.numbered {
		if at := strings.Index(text, w.number.placeholder); !w.number.isLocal && at >= 0 && (first < 0 || at < first) {
			first = at
		}
	}
	return first
}

func (tx *Tx) hasPlaceholder(text string) bool { return tx.findPlaceholder(text) >= 0 }

func (tx *Tx) fillInSums(text string) string {
	for _, w := range tx.numbered {
		if w.number.isLocal {
			text = strings.ReplaceAll(text, w.number.placeholder, Pad(w.number.sum))
		}
	}
	return text
}

// makeNumbersLocal makes the client replace all placeholders. It reports false if it already does.
func (tx *Tx) makeNumbersLocal() (hasChanged bool) {
	for _, w := range tx.numbered {
		hasChanged = hasChanged || !w.number.isLocal
		w.number.isLocal = true
	}
	return hasChanged
}

// replay returns the changes of all writes, by key.
func (tx *Tx) replay(ctx context.Context) (map[string]*change, error) {
	tx.numbered = nil
	changes := map[string]*change{}
	for _, w := range tx.log {
		err := tx.applyWrite(ctx, w, changes)
		if err == errReplay {
			return tx.replay(ctx)
		}
		if err != nil {
			return nil, err
		}
	}
	return changes, nil
}

func (tx *Tx) applyWrite(ctx context.Context, w *write, changes map[string]*change) error {
	key := tx.fillInSums(w.key)
	c, isFirst := changes[key], changes[key] == nil
	if isFirst {
		c = &change{}
		changes[key] = c
	}
	// The server changes a key only once in a transaction.
	if c.add != nil {
		c.add.isLocal = true
		return errReplay
	}
	switch {
	case w.number != nil:
		return tx.applyAdd(ctx, key, w, c, isFirst)
	case w.put == nil:
		c.exists, c.value, c.expiry = false, "", expiry{isSet: true}
		return nil
	}
	if w.put.isCreateOnly {
		if isFirst {
			stored, err := tx.stored(ctx, key)
			if err != nil {
				return err
			}
			c.exists, c.mustBeNew = stored != nil, tx.hasPlaceholder(key)
		}
		if c.exists {
			return existsError(key)
		}
	}
	c.exists, c.value = true, tx.fillInSums(string(w.put.value))
	if w.put.expiry.isSet {
		c.expiry = w.put.expiry
	}
	return nil
}

func (tx *Tx) applyAdd(ctx context.Context, key string, w *write, c *change, isFirst bool) error {
	n := w.number
	isNumbered := n.placeholder != ""
	n.isLocal = n.isLocal || tx.isEtcd || !isFirst || (isNumbered && len(tx.numbered) >= placeholdersMax)
	// The server takes no placeholder from a counter whose own key is numbered.
	if isNumbered && tx.hasPlaceholder(key) || n.isLocal && tx.hasPlaceholder(key+"\x00"+c.value) {
		tx.makeNumbersLocal()
		return errReplay
	}
	if isNumbered {
		tx.numbered = append(tx.numbered, w)
	}
	if !n.isLocal {
		c.add = n
		return nil
	}
	if isFirst {
		stored, err := tx.stored(ctx, key)
		if err != nil {
			return err
		}
		if stored != nil {
			c.exists, c.value = true, string(stored.Value)
		}
	}
	if !c.exists {
		c.exists, c.value = true, "0"
	}
	err := n.addTo(c.value)
	c.value = strconv.FormatInt(n.sum, 10)
	return err
}

// addTo follows the server's rules, and uses its words.
func (n *Number) addTo(text string) error {
	old, err := strconv.ParseInt(text, 10, 64)
	if err != nil || text[0] == '+' || len(text) > numberDigits {
		return errorf(ErrInvalidArgument, "the value is not a decimal 64-bit number: key %q", n.key)
	}
	n.sum = old + n.delta
	switch {
	case (n.sum > old) != (n.delta > 0):
		return errorf(ErrOutOfRange, "the counter would overflow 64 bits: key %q", n.key)
	case n.sum < n.min || n.sum > n.max:
		return errorf(ErrOutOfRange, "the counter would be outside its bounds: key %q", n.key)
	case n.sum < 0 && n.placeholder != "":
		return errorf(ErrOutOfRange, "a negative number cannot replace a placeholder: key %q", n.key)
	}
	return nil
}

// read returns a key, or with list settings the keys below a prefix, after the pending changes.
func (tx *Tx) read(ctx context.Context, key string, list *listSettings) ([]KeyValue, error) {
	if tx.hasEnded {
		return nil, errTxEnded
	}
	if tx.failure != nil {
		return nil, tx.failure
	}
	for {
		changes, err := tx.replay(ctx)
		if err != nil {
			return nil, err
		}
		if (tx.hasPlaceholder(key) || list != nil && tx.hasPlaceholder(list.after)) && tx.makeNumbersLocal() {
			continue
		}
		r, canHaveKeys := read{keys: Key(tx.fillInSums(key))}, true
		if list != nil {
			settings := *list
			settings.after = tx.fillInSums(list.after)
			if r.keys, canHaveKeys, err = settings.rangeOf(r.keys.start); err != nil {
				return nil, err
			}
			r.limit, r.isDescending = list.limit, list.isDescending
		}
		if !canHaveKeys {
			return nil, nil
		}
		if !tx.makeVisibleNumbersLocal(changes, r.keys) {
			return tx.merge(ctx, changes, r)
		}
	}
}

// makeVisibleNumbersLocal makes the client compute the sums that would show in a range. It reports
// false if there are none left.
func (tx *Tx) makeVisibleNumbersLocal(changes map[string]*change, keys Range) bool {
	for key, c := range changes {
		if at := tx.findPlaceholder(key); at >= 0 {
			if keys.overlaps(Prefix(key[:at])) {
				return tx.makeNumbersLocal()
			}
		} else if keys.contains(key) && c.add != nil {
			c.add.isLocal = true
			return true
		} else if keys.contains(key) && tx.hasPlaceholder(c.value) {
			return tx.makeNumbersLocal()
		}
	}
	return false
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

func (tx *Tx) planCommit(ctx context.Context) (Txn, error) {
	changes, err := tx.replay(ctx)
	if err == nil {
		err = tx.fetchExpiries(ctx, changes)
	}
	if err != nil {
		return Txn{}, err
	}
	txn := Txn{If: tx.snapshot.conditions(tx.isEtcd)}
	// The additions come first, because their placeholders are valid only after them.
	for _, w := range tx.log {
		if n := w.number; n != nil && !n.isLocal {
			txn.Then = append(txn.Then, opAdd(tx.fillInSums(w.key), n.delta, n.addSettings))
		}
	}
	for _, key := range slices.Sorted(maps.Keys(changes)) {
		// A numbered key that was created and deleted again must not delete an older key.
		if c := changes[key]; c.add == nil && (c.exists || !c.mustBeNew) {
			txn.Then = append(txn.Then, tx.planWrite(key, c))
		}
	}
	return txn, nil
}

// fetchExpiries reads the keys that keep their expiry, if the commit is too large to leave that to
// the server.
func (tx *Tx) fetchExpiries(ctx context.Context, changes map[string]*change) error {
	var reads []read
	size := 0
	for key, c := range changes {
		size += len(c.value)
		if c.exists && !c.expiry.isSet && !tx.hasPlaceholder(key) {
			reads = append(reads, read{keys: Key(key)})
		}
	}
	if size <= repeatedBytesMax && max(len(changes), len(tx.snapshot.conditions(tx.isEtcd))) < operationsMax {
		return nil
	}
	return tx.fetch(ctx, reads...)
}

func (tx *Tx) planWrite(key string, c *change) Op {
	if !c.exists {
		return OpDelete(Key(key))
	}
	p := put{key: key, value: []byte(c.value), putSettings: putSettings{expiry: c.expiry, isCreateOnly: c.mustBeNew}}
	if c.expiry.isSet || tx.hasPlaceholder(key) {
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
