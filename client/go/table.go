package keel

import (
	"bytes"
	"cmp"
	"context"
	"reflect"
	"slices"
	"strings"
	"time"
)

// A Table names the keys under NAME/, whose values are JSON objects, and reads them as Ts. A T needs
// only the fields that your program uses: no call here erases the others. Each field needs its name in
// a json tag. A Table has no state, so it can be a global variable.
//
// The id of a row is an integer, a [Ref] that has its number, or a string. In a [Tx], read a row or
// query its table before you insert into that table or update the row.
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

// Create creates the table, or adds the indexes that it lacks, and waits until they are complete. A
// program can call it at each start. If the rows do not fit an index, the error is [ErrInvalidArgument].
func (t Table[T]) Create(ctx context.Context, c *Client) error {
	if err := checkTags(reflect.TypeFor[T](), nil); err != nil {
		return err
	}
	request := fields{}.withText(fieldCreateName, t.name)
	for _, index := range t.indexes {
		encoded := fields{}.withFlag(fieldIndexUnique, index.isUnique)
		for _, field := range index.fields {
			encoded = encoded.withText(fieldIndexFields, field)
		}
		request = request.withBytes(fieldCreateIndexes, encoded)
	}
	reply, err := c.callFields(ctx, methodCreateTable, request)
	for pauses := 0; err == nil; pauses++ {
		if isBuilding, err := t.checkIndexes(reply.nested(fieldTables)); !isBuilding {
			return err
		}
		c.tasks.sleep(ctx, backoffAfter(pauses))
		reply, err = c.callFields(ctx, methodListTables, fields{}.withText(fieldListName, t.name))
	}
	return err
}

// checkTags refuses a field such as Status without a tag. It would read the field "status" of other
// programs, but write another one, which no index sees. With a set for the types that it has seen, it
// checks nested types too, and refuses a struct that its tag would remove with all its unknown fields.
func checkTags(t reflect.Type, seen map[reflect.Type]bool) error {
	if seen[t] || decodesItself(t) {
		return nil
	}
	if seen != nil {
		seen[t] = true
	}
	switch t.Kind() {
	case reflect.Pointer:
		return checkTags(t.Elem(), seen)
	case reflect.Slice, reflect.Array, reflect.Map:
		if seen != nil {
			return checkTags(t.Elem(), seen)
		}
	case reflect.Struct:
		for i := range t.NumField() {
			if err := checkTag(t, t.Field(i), seen); err != nil {
				return err
			}
		}
	}
	return nil
}

func checkTag(owner reflect.Type, field reflect.StructField, seen map[reflect.Type]bool) error {
	name, options, _ := strings.Cut(field.Tag.Get("json"), ",")
	switch {
	case name == "-" || !field.IsExported() && !field.Anonymous:
		return nil
	case name == "" && field.Anonymous:
		return checkTags(field.Type, seen)
	case name == "":
		return errorf(ErrInvalidArgument, "the field %s of %v needs its name in a tag, such as `json:%q`",
			field.Name, owner, strings.ToLower(field.Name))
	case seen == nil:
		return nil
	case field.Type.Kind() == reflect.Struct && !decodesItself(field.Type) && strings.Contains(options, "omitzero"):
		return errorf(ErrInvalidArgument, "omitzero could erase fields of other programs in the field %s of %v: use a pointer",
			field.Name, owner)
	}
	return checkTags(field.Type, seen)
}

// checkIndexes ignores the indexes that only other programs have asked for.
func (t Table[T]) checkIndexes(table fields) (isBuilding bool, err error) {
	for index := range table.each(fieldTableIndexes) {
		var names []string
		for name := range index.each(fieldIndexFields) {
			names = append(names, string(name))
		}
		if !slices.ContainsFunc(t.indexes, func(own Index) bool { return slices.Equal(own.fields, names) }) {
			continue
		}
		switch index.int(fieldIndexState) {
		case stateFailed:
			return false, errorf(ErrInvalidArgument, "the index on %q of the table %q has failed: %s",
				names, t.name, index.nested(fieldIndexFailure))
		case stateBuilding:
			isBuilding = true
		}
	}
	return isBuilding, nil
}

func (t Table[T]) rows() Range { return Prefix(t.name + "/") }

func (t Table[T]) keyOf(id any) (string, error) {
	if ref, ok := id.(Ref); ok && !ref.isPending() {
		id = ref.Value()
	}
	switch value := reflect.ValueOf(id); {
	case value.Kind() == reflect.String && value.Len() > 0:
		return t.name + "/" + value.String(), nil
	case value.CanInt() && value.Int() >= 0:
		return t.name + "/" + Pad(value.Int()), nil
	case value.CanUint() && int64(value.Uint()) >= 0:
		return t.name + "/" + Pad(int64(value.Uint())), nil
	}
	return t.name + "/", errorf(ErrInvalidArgument,
		"this %T is no id in the table %q: want a string that is not empty, or a known number of at least 0", id, t.name)
}

func (t Table[T]) idOf(key string) string { return key[min(len(key), len(t.name)+1):] }

// decodeRow reads JSON, even if T has another format as the value of a plain key.
func decodeRow[T any](kv KeyValue) (row T, err error) {
	if err := decodeJSON(reflect.ValueOf(&row).Elem(), kv.Value); err != nil {
		var zero T
		return zero, decodingError[T](kv.Key, err)
	}
	return row, nil
}

// Get returns a row, or [ErrNotFound].
func (t Table[T]) Get(ctx context.Context, from Reader, id any) (row T, err error) {
	key, err := t.keyOf(id)
	if err != nil {
		return row, err
	}
	kv, err := from.Get(ctx, key)
	if err != nil {
		return row, err
	}
	return decodeRow[T](kv)
}

// GetMany reads rows at one revision. The result has the order of the ids, with nil for a missing row.
func (t Table[T]) GetMany(ctx context.Context, from Reader, ids ...any) (rows []*T, err error) {
	keys := make([]string, len(ids))
	for i, id := range ids {
		if keys[i], err = t.keyOf(id); err != nil {
			return nil, err
		}
	}
	return getMany(ctx, from, keys, decodeRow[T])
}

// Insert adds a row, and returns its number, which is the table's next one. The only option is [TTL].
func (t Table[T]) Insert(ctx context.Context, c *Client, row T, options ...PutOption) (number int64, err error) {
	result, err := c.commitOne(ctx, t.opInsert(nil, "", row, options))
	return result.insertedNumber(), err
}

// InsertTx is [Table.Insert] in a transaction.
func (t Table[T]) InsertTx(tx *Tx, row T, options ...PutOption) Ref {
	ref := Ref{pending: &Number{tx: tx, name: t.name}, insert: tx.inserts}
	tx.recordOp(t.opInsert(tx, "", row, options), t.rows(), ref.pending)
	tx.inserts++
	return ref
}

// InsertWithID adds a row under an id of your choice, or returns [ErrAlreadyExists].
func (t Table[T]) InsertWithID(ctx context.Context, c *Client, id any, row T, options ...PutOption) error {
	key, err := t.keyOf(id)
	if err == nil {
		_, err = c.commitOne(ctx, t.opInsert(nil, t.idOf(key), row, options))
	}
	return err
}

// InsertWithIDTx is [Table.InsertWithID] in a transaction.
func (t Table[T]) InsertWithIDTx(tx *Tx, id any, row T, options ...PutOption) {
	key, err := t.keyOf(id)
	tx.fail(err)
	tx.recordOp(t.opInsert(tx, t.idOf(key), row, options), Key(key), nil)
	tx.inserts++
}

func (t Table[T]) opInsert(tx *Tx, id string, row T, options []PutOption) Op {
	value, err := newDocument(tx, t.name, row)
	err = cmp.Or(err, checkTags(reflect.TypeFor[T](), nil))
	request := value.appendTo(fields{}.withText(fieldInsertTable, t.name).withText(fieldInsertID, id), fieldInsertValue, fieldInsertReferences)
	switch settings := apply(putSettings{}, options); {
	case settings.expiries > 1 || settings.lease != 0:
		err = errorf(ErrInvalidArgument, "an insert into %q can have one TTL, and no lease", t.name)
	case settings.ttl != nil && *settings.ttl < time.Millisecond:
		err = tooShortError("the TTL of a row", *settings.ttl)
	case settings.ttl != nil:
		request = request.withInt(fieldInsertTTL, roundUp(*settings.ttl, time.Millisecond))
	}
	return keelOp(fieldRequestInsert, request, err)
}

// An UpdateOption is one part of an update. In any order of the options, the server first checks,
// and then sets, removes and adds.
type UpdateOption func(*update)

type update struct {
	expected, set Fields
	others        fields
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
	return func(u *update) { u.others = u.others.withText(fieldUpdateRemove, field) }
}

// Increment adds to an integer field, within the bounds [Min] and [Max]. A missing field counts as 0.
func Increment(field string, delta int64, options ...AddOption) UpdateOption {
	bounds := apply(unbounded, options)
	add := fields{}.withText(fieldIncrementField, field).withInt(fieldIncrementDelta, delta)
	if bounds.min != unbounded.min {
		add = add.withInt(fieldIncrementMin, bounds.min)
	}
	if bounds.max != unbounded.max {
		add = add.withInt(fieldIncrementMax, bounds.max)
	}
	return func(u *update) { u.others = u.others.withBytes(fieldUpdateAdd, add) }
}

// Update changes some fields of a row without reading it, so it has no conflicts. The row keeps all
// other fields, and its TTL. If it is missing, the error is [ErrNotFound].
func (t Table[T]) Update(ctx context.Context, c *Client, id any, options ...UpdateOption) error {
	op, _ := t.opUpdate(nil, id, options)
	_, err := c.commitOne(ctx, op)
	return err
}

// UpdateTx is [Table.Update] in a transaction.
func (t Table[T]) UpdateTx(tx *Tx, id any, options ...UpdateOption) {
	op, key := t.opUpdate(tx, id, options)
	tx.recordOp(op, Key(key), nil)
}

func (t Table[T]) newUpdate(key string) fields {
	return fields{}.withText(fieldUpdateTable, t.name).withText(fieldUpdateID, t.idOf(key))
}

func (t Table[T]) opUpdate(tx *Tx, id any, options []UpdateOption) (op Op, key string) {
	key, err := t.keyOf(id)
	u := apply(update{expected: Fields{}, set: Fields{}}, options)
	request := append(t.newUpdate(key), u.others...)
	if len(u.expected) > 0 {
		expected, failure := newDocument(nil, t.name, u.expected)
		request, err = request.withBytes(fieldUpdateExpected, expected.text), cmp.Or(err, failure)
	}
	if len(u.set) > 0 {
		set, failure := newDocument(tx, t.name, u.set)
		request, err = set.appendTo(request, fieldUpdateSet, fieldUpdateReferences), cmp.Or(err, failure)
	}
	return keelOp(fieldRequestUpdate, request, err), key
}

// Modify reads a row, lets a function change it, and writes only the differences. So the row keeps
// the fields that T lacks. After a conflict, the function runs again, as in [Client.Transact].
func (t Table[T]) Modify(ctx context.Context, c *Client, id any, change func(row *T) error) error {
	return c.Transact(ctx, func(ctx context.Context, tx *Tx) error { return t.ModifyTx(ctx, tx, id, change) })
}

// ModifyTx is [Table.Modify] in a transaction.
func (t Table[T]) ModifyTx(ctx context.Context, tx *Tx, id any, change func(row *T) error) error {
	row, err := t.Get(ctx, tx, id)
	if err = cmp.Or(err, checkTags(reflect.TypeFor[T](), map[reflect.Type]bool{})); err != nil {
		return err
	}
	before, err := newDocument(nil, t.name, &row)
	if err == nil {
		err = change(&row)
	}
	if err != nil {
		return err
	}
	after, err := newDocument(tx, t.name, &row)
	if err != nil || len(after.references) > 0 || !bytes.Equal(before.text, after.text) {
		key, _ := t.keyOf(id)
		request := after.appendTo(t.newUpdate(key).withBytes(fieldUpdateBase, before.text), fieldUpdateSet, fieldUpdateReferences)
		tx.recordOp(keelOp(fieldRequestUpdate, request, err), Key(key), nil)
	}
	return err
}

// Delete deletes a row, and reports whether it existed.
func (t Table[T]) Delete(ctx context.Context, c *Client, id any) (existed bool, err error) {
	key, err := t.keyOf(id)
	if err != nil {
		return false, err
	}
	return c.Delete(ctx, key)
}

// DeleteTx is [Table.Delete] in a transaction.
func (t Table[T]) DeleteTx(tx *Tx, id any) {
	key, err := t.keyOf(id)
	tx.fail(err)
	tx.Delete(key)
}
