package keel

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"log/slog"
	"reflect"
	"slices"
	"time"
)

// A Table names the keys under NAME/, whose values are JSON objects, and reads them as Ts. A T needs
// only the fields that your program uses: no call here erases the others. Each field needs its name in
// a json tag. A Table has no state, so it can be a global variable.
//
// If T is a struct, a call fails with [ErrInvalidArgument] if it names a field that T lacks, or has a
// value that does not fit its field. A table of maps checks nothing.
//
// The id of a row is an integer, a [Ref] or a string. A string such as "7" is that number. The key
// NAME/7, which lacks the padding of a number, has the id "=7".
type Table[T any] struct {
	name    string
	indexes []Index
}

// NewTable describes a table. Only [Table.Create] needs the indexes.
func NewTable[T any](name string, indexes ...Index) Table[T] { return Table[T]{name, indexes} }

// An Index lets a [Query] find rows by one to three top-level fields.
type Index struct {
	fields   []string
	isUnique bool
}

// IndexOn returns an index on the fields with these names in JSON.
func IndexOn(fields ...string) Index { return Index{fields: fields} }

// UniqueOn returns an index that refuses a second row with the same values, with [ErrAlreadyExists].
func UniqueOn(fields ...string) Index { return Index{fields: fields, isUnique: true} }

func (i Index) encode() fields {
	return fields{}.withFlag(fieldIndexUnique, i.isUnique).withTexts(fieldIndexFields, i.fields)
}

// findIn returns the description of the index within that of a table, or nil.
func (i Index) findIn(table fields) fields {
	for described := range table.each(fieldTableIndexes) {
		names := slices.Collect(described.each(fieldIndexFields))
		if i.isUnique == (described.int(fieldIndexUnique) != 0) &&
			slices.EqualFunc(i.fields, names, func(own string, name fields) bool { return own == string(name) }) {
			return described
		}
	}
	return nil
}

// Create creates the table, or adds the indexes that it lacks, and waits until they are complete. A
// program can call it at each start. If the rows do not fit an index, the error is [ErrInvalidArgument].
// An index that was dropped stays dropped, with a warning to [log/slog]'s default logger.
func (t Table[T]) Create(ctx context.Context, c *Client) error { return t.create(ctx, c, false) }

// RebuildIndexes is like [Table.Create], but also builds the indexes that were dropped or have failed.
func (t Table[T]) RebuildIndexes(ctx context.Context, c *Client) error { return t.create(ctx, c, true) }

// DropIndex removes an index, which the Table need not describe any more. The rows stay.
func (t Table[T]) DropIndex(ctx context.Context, c *Client, index Index) error {
	request := fields{}.withText(fieldDropTableRequestName, t.name).withBytes(fieldDropTableRequestIndex, index.encode())
	_, err := c.callFields(ctx, methodDropTable, request)
	return err
}

func (t Table[T]) create(ctx context.Context, c *Client, revives bool) error {
	err := checkTags(reflect.TypeFor[T](), nil)
	request := fields{}.withText(fieldCreateTableRequestName, t.name).withFlag(fieldCreateTableRequestRevive, revives)
	for _, index := range t.indexes {
		request = request.withBytes(fieldCreateTableRequestIndexes, index.encode())
		err = cmp.Or(err, t.checkFields(nil, index.fields...))
	}
	if err != nil {
		return err
	}
	reply, err := c.callFields(ctx, methodCreateTable, request)
	// The indexes that only other programs have asked for do not matter.
	for waiting, pauses := t.indexes, 0; err == nil && len(waiting) > 0; {
		switch described := waiting[0].findIn(reply.nested(fieldTablesResponseTables)); {
		case described == nil:
			slog.Warn("keel: an index was dropped: remove it from NewTable, or call RebuildIndexes", "table", t.name, "fields", waiting[0].fields)
		case described.int(fieldIndexState) == stateFailed:
			return errorf(ErrInvalidArgument, "the index on %q of the table %q has failed: %s; correct the rows, and call RebuildIndexes",
				waiting[0].fields, t.name, described.nested(fieldIndexFailure))
		case described.int(fieldIndexState) == stateBuilding:
			c.tasks.sleep(ctx, backoffAfter(pauses))
			pauses++
			reply, err = c.callFields(ctx, methodListTables, fields{}.withText(fieldListTablesRequestName, t.name))
			continue
		}
		waiting = waiting[1:]
	}
	return err
}

func (t Table[T]) rows() Range { return Prefix(t.name + "/") }

func (t Table[T]) keyOf(storedID string) string { return t.name + "/" + storedID }

// fetchRow returns the reply to a query for one row, or [ErrNotFound].
func (t Table[T]) fetchRow(ctx context.Context, from Reader, id any, names []string) (fields, error) {
	stored, err := t.storedID(from.transaction(), id)
	if err = cmp.Or(err, t.checkFields(nil, names...)); err != nil {
		return nil, err
	}
	replies, err := from.query(ctx, rowQuery(t.keyOf(stored), names))
	if err != nil {
		return nil, err
	}
	if replies[0].find(fieldQueryResponseRows) == nil {
		return nil, notFoundError(t.keyOf(stored))
	}
	return replies[0], nil
}

// Get returns a row, or [ErrNotFound]. If you name fields, it reads only these, so in a [Tx] a change
// of another field is no conflict.
func (t Table[T]) Get(ctx context.Context, from Reader, id any, fields ...string) (row T, err error) {
	reply, err := t.fetchRow(ctx, from, id, fields)
	if err != nil {
		return row, err
	}
	return t.rowsOf(reply, insertsOf(from))[0].Value()
}

// GetMany reads rows at one revision. The result has the order of the ids, with nil for a missing row.
func (t Table[T]) GetMany(ctx context.Context, from Reader, ids ...any) ([]*T, error) {
	values, reads := make([]*T, len(ids)), make([]RowRead, len(ids))
	for i, id := range ids {
		reads[i] = t.ByID(&values[i], id)
	}
	if err := Read(ctx, from, reads...); err != nil {
		return nil, err
	}
	return values, nil
}

// A RowRead names a row for [Read], and the variable that gets it.
type RowRead struct {
	plan   func(*Tx) (query, error)
	decode func(reply fields, inserts []Ref) error
}

// ByID lets [Read] store a row in a variable, or nil if it is missing. As with [Table.Get], you can
// name the fields that you need.
func (t Table[T]) ByID(into **T, id any, names ...string) RowRead {
	plan := func(tx *Tx) (query, error) {
		stored, err := t.storedID(tx, id)
		return rowQuery(t.keyOf(stored), names), cmp.Or(err, t.checkFields(nil, names...))
	}
	return RowRead{plan, func(reply fields, inserts []Ref) (err error) {
		*into = nil
		for _, row := range t.rowsOf(reply, inserts) {
			*into, err = &row.value, row.err
		}
		return err
	}}
}

// Read reads rows of several tables at one revision. In a [Tx], that takes one call.
//
//	var shop *Shop
//	var item *Item
//	err := keel.Read(ctx, tx, shops.ByID(&shop, 1, "tax"), items.ByID(&item, "teapot"))
func Read(ctx context.Context, from Reader, reads ...RowRead) (err error) {
	queries := make([]query, len(reads))
	for i, each := range reads {
		if queries[i], err = each.plan(from.transaction()); err != nil {
			return err
		}
	}
	replies, err := from.query(ctx, queries...)
	for i, reply := range replies {
		err = cmp.Or(err, reads[i].decode(reply, insertsOf(from)))
	}
	return err
}

// Insert adds a row, and returns its number, which is the table's next one. The only option is [TTL].
func (t Table[T]) Insert(ctx context.Context, c *Client, row T, options ...PutOption) (number int64, err error) {
	result, err := c.commitOne(ctx, t.opInsert(nil, "", row, options))
	return result.insertedNumber(), err
}

// InsertTx is [Table.Insert] in a transaction.
func (t Table[T]) InsertTx(tx *Tx, row T, options ...PutOption) Ref {
	return tx.insert(t.name, t.opInsert(tx, "", row, options), t.rows())
}

// InsertWithID adds a row under an id of your choice, or returns [ErrAlreadyExists].
func (t Table[T]) InsertWithID(ctx context.Context, c *Client, id any, row T, options ...PutOption) error {
	stored, err := t.storedID(nil, id)
	if err == nil {
		_, err = c.commitOne(ctx, t.opInsert(nil, stored, row, options))
	}
	return err
}

// InsertWithIDTx is [Table.InsertWithID] in a transaction.
func (t Table[T]) InsertWithIDTx(tx *Tx, id any, row T, options ...PutOption) {
	stored, err := t.storedID(tx, id)
	tx.fail(err)
	tx.insert(t.name, t.opInsert(tx, stored, row, options), keysOf(t.keyOf(stored)))
}

func (tx *Tx) insert(table string, op Op, keys Range) Ref {
	ref := Ref{pending: &Number{tx: tx, name: table}, insert: int64(len(tx.inserts))}
	tx.write(op, keys, func(result OpResult) { ref.pending.resolve(result.insertedNumber()) })
	tx.inserts = append(tx.inserts, ref)
	return ref
}

func (t Table[T]) opInsert(tx *Tx, id string, row T, options []PutOption) Op {
	value, err := newDocument(tx, t.name, row)
	err = cmp.Or(err, checkTags(reflect.TypeFor[T](), nil))
	request := fields{}.withText(fieldInsertRequestTable, t.name).withText(fieldInsertRequestId, id)
	request = value.appendTo(request, fieldInsertRequestValue, fieldInsertRequestReferences)
	switch settings := apply(putSettings{}, options); {
	case settings.expiries > 1 || settings.lease != 0:
		err = errorf(ErrInvalidArgument, "an insert into %q can have one TTL, and no lease", t.name)
	case settings.ttl != nil && *settings.ttl < time.Millisecond:
		err = tooShortError("the TTL of a row", *settings.ttl)
	case settings.ttl != nil:
		request = request.withInt(fieldInsertRequestTtlMs, roundUp(*settings.ttl, time.Millisecond))
	}
	return keelOp(fieldRequestOpRequestInsert, request, err)
}

// An UpdateOption is one part of an update. In any order of the options, the server first checks,
// and then sets, removes and adds.
type UpdateOption func(*update)

type update struct {
	expected, set Fields
	removed       []string
	// added has a 1 for each field with an increment, which must be able to hold an integer.
	added      Fields
	increments fields
}

// Expect makes the update fail with [ErrNotAsExpected] unless a field has this string, integer or
// boolean. nil stands for a missing field.
func Expect(field string, value any) UpdateOption {
	return func(u *update) { u.expected[field] = value }
}

// Set gives a field a new value.
func Set(field string, value any) UpdateOption { return func(u *update) { u.set[field] = value } }

// Remove removes a field.
func Remove(field string) UpdateOption {
	return func(u *update) { u.removed = append(u.removed, field) }
}

// Increment adds to an integer field, within the bounds [Min] and [Max]. A missing field counts as 0.
func Increment(field string, delta int64, options ...AddOption) UpdateOption {
	bounds := apply(unbounded, options)
	add := fields{}.withText(fieldUpdateRequestAddField, field).withInt(fieldUpdateRequestAddDelta, delta)
	if bounds.min != unbounded.min {
		add = add.withInt(fieldUpdateRequestAddMin, bounds.min)
	}
	if bounds.max != unbounded.max {
		add = add.withInt(fieldUpdateRequestAddMax, bounds.max)
	}
	return func(u *update) { u.added[field], u.increments = 1, u.increments.withBytes(fieldUpdateRequestAdd, add) }
}

// Update changes some fields of a row without reading it, so it has no conflicts. The row keeps all
// other fields, and its TTL. If it is missing, the error is [ErrNotFound].
func (t Table[T]) Update(ctx context.Context, c *Client, id any, options ...UpdateOption) error {
	op, _ := t.opUpdate(nil, id, options, false)
	_, err := c.commitOne(ctx, op)
	return err
}

// UpdateTx is [Table.Update] in a transaction.
func (t Table[T]) UpdateTx(tx *Tx, id any, options ...UpdateOption) {
	op, stored := t.opUpdate(tx, id, options, false)
	tx.write(op, keysOf(t.keyOf(stored)), nil)
}

// UpdateAndGet is like [Table.Update], and returns the new row.
func (t Table[T]) UpdateAndGet(ctx context.Context, c *Client, id any, options ...UpdateOption) (Row[T], error) {
	op, stored := t.opUpdate(nil, id, options, true)
	result, err := c.commitOne(ctx, op)
	row := Row[T]{ID: parseID(stored, nil), err: err}
	if err == nil {
		row.decode(t.name, result.updatedRow())
	}
	return row, err
}

// UpdateAndGetTx is [Table.UpdateAndGet] in a transaction. It reads nothing, so it has no conflicts,
// and the row has its value only after [Client.Transact] has succeeded.
func (t Table[T]) UpdateAndGetTx(tx *Tx, id any, options ...UpdateOption) *Row[T] {
	op, stored := t.opUpdate(tx, id, options, true)
	row := &Row[T]{ID: parseID(stored, tx.inserts), err: errRowBeforeCommit}
	tx.write(op, keysOf(t.keyOf(stored)), func(result OpResult) { row.decode(t.name, result.updatedRow()) })
	return row
}

var errRowBeforeCommit = errorf(ErrInvalidArgument, "the row of an update is not known before the commit: use it afterwards, or read it with Get")

func (t Table[T]) newUpdate(storedID string) fields {
	return fields{}.withText(fieldUpdateRequestTable, t.name).withText(fieldUpdateRequestId, storedID)
}

func (t Table[T]) opUpdate(tx *Tx, id any, options []UpdateOption, returnsRow bool) (op Op, storedID string) {
	storedID, err := t.storedID(tx, id)
	u := apply(update{expected: Fields{}, set: Fields{}, added: Fields{}}, options)
	request := append(t.newUpdate(storedID), u.increments...).withTexts(fieldUpdateRequestRemove, u.removed).
		withFlag(fieldUpdateRequestReturnsRow, returnsRow)
	if len(u.expected) > 0 {
		expected, failure := newDocument(nil, t.name, u.expected)
		request, err = request.withBytes(fieldUpdateRequestExpected, expected.text), cmp.Or(err, failure)
	}
	if len(u.set) > 0 {
		set, failure := newDocument(tx, t.name, u.set)
		request, err = set.appendTo(request, fieldUpdateRequestSet, fieldUpdateRequestReferences), cmp.Or(err, failure)
	}
	if err == nil {
		err = cmp.Or(t.checkFields(u.expected, u.removed...), t.checkFields(u.set), t.checkFields(u.added))
	}
	return keelOp(fieldRequestOpRequestUpdate, request, err), storedID
}

// Modify reads a row, lets a function change it, and writes only the differences, and the fields that
// the row has lacked. So the row keeps the fields that T lacks. A field with omitempty is removed when
// it becomes empty. After a conflict, the function runs again, as in [Client.Transact].
func (t Table[T]) Modify(ctx context.Context, c *Client, id any, change func(row *T) error) error {
	return c.Transact(ctx, func(ctx context.Context, tx *Tx) error { return t.ModifyTx(ctx, tx, id, change) })
}

// ModifyTx is [Table.Modify] in a transaction.
func (t Table[T]) ModifyTx(ctx context.Context, tx *Tx, id any, change func(row *T) error) error {
	reply, err := t.fetchRow(ctx, tx, id, nil)
	if err = cmp.Or(err, checkTags(reflect.TypeFor[T](), map[reflect.Type]bool{})); err != nil {
		return err
	}
	row, err := t.rowsOf(reply, tx.inserts)[0].Value()
	if err != nil {
		return err
	}
	base := row
	if reply.find(fieldQueryResponsePendingFields) != nil {
		// No row has this number, so whatever the function leaves in such a field counts as a change.
		base = t.rowsOf(reply, slices.Repeat([]Ref{RefTo(-1)}, len(tx.inserts)))[0].value
	}
	before, err := newDocument(nil, t.name, &base)
	if err == nil {
		err = change(&row)
	}
	if err != nil {
		return err
	}
	after, err := newDocument(tx, t.name, &row)
	if err != nil || len(after.references) > 0 || !bytes.Equal(before.text, after.text) ||
		lacksField(reply.nested(fieldQueryResponseRows).nested(fieldKeyValueValue), after.text) {
		stored, _ := t.storedID(tx, id)
		request := t.newUpdate(stored).withBytes(fieldUpdateRequestBase, before.text)
		request = after.appendTo(request, fieldUpdateRequestSet, fieldUpdateRequestReferences)
		tx.write(keelOp(fieldRequestOpRequestUpdate, request, err), keysOf(t.keyOf(stored)), nil)
	}
	return err
}

// lacksField reports whether the stored JSON lacks a value that the wanted one has, also in a nested
// object. The function of Modify may have assigned that value, although it equals the default.
func lacksField(stored, wanted []byte) bool {
	if stored == nil || string(stored) == "null" {
		return string(wanted) != "null"
	}
	var has, wants map[string]json.RawMessage
	if json.Unmarshal(stored, &has) == nil && json.Unmarshal(wanted, &wants) == nil {
		for name, value := range wants {
			if lacksField(has[name], value) {
				return true
			}
		}
	}
	return false
}

// Delete deletes a row, and reports whether it existed.
func (t Table[T]) Delete(ctx context.Context, c *Client, id any) (existed bool, err error) {
	stored, err := t.storedID(nil, id)
	if err != nil {
		return false, err
	}
	return c.Delete(ctx, t.keyOf(stored))
}

// DeleteTx is [Table.Delete] in a transaction.
func (t Table[T]) DeleteTx(tx *Tx, id any) {
	stored, err := t.storedID(tx, id)
	tx.fail(err)
	tx.Delete(t.keyOf(stored))
}
