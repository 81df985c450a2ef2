package keel

import (
	"cmp"
	"reflect"
	"slices"
	"strconv"
	"strings"
)

// A Row is a decoded row with its id.
type Row[T any] struct {
	// ID is an int64 or a string, or the [Ref] of a row that the transaction has inserted.
	ID any

	value T
	err   error
}

// Value returns the row, or [ErrInvalidArgument] if it is no T. [Table.Update] can repair such a row.
func (r Row[T]) Value() (T, error) { return r.value, r.err }

// Number returns the id if it is a number, and otherwise 0. For a Ref, it returns [Ref.Value].
func (r Row[T]) Number() int64 {
	if ref, ok := r.ID.(Ref); ok {
		return ref.Value()
	}
	number, _ := r.ID.(int64)
	return number
}

// parseDecimal accepts only the text that a number of at least 0 prints as.
func parseDecimal(text string) (number int64, ok bool) {
	number, err := strconv.ParseInt(text, 10, 64)
	// ParseInt also accepts a sign and leading zeros.
	return number, err == nil && (text[0] > '0' || text == "0")
}

// storedID returns an id as it appears in the key. It can be a pending Ref of the transaction.
func (t Table[T]) storedID(tx *Tx, id any) (string, error) {
	if ref, ok := id.(Ref); ok && !ref.isPending() {
		id = ref.Value()
	} else if ok && ref.pending.tx == tx {
		return pendingMark + strconv.FormatInt(ref.insert, 10), nil
	}
	switch value := reflect.ValueOf(id); {
	case value.Kind() == reflect.String && value.Len() > 0:
		text := value.String()
		if number, ok := parseDecimal(strings.TrimLeft(text, "=")); !ok {
			return text, nil
		} else if text[0] != '=' {
			return Pad(number), nil
		}
		return text[1:], nil
	case value.CanInt() && value.Int() >= 0:
		return Pad(value.Int()), nil
	case value.CanUint() && int64(value.Uint()) >= 0:
		return Pad(int64(value.Uint())), nil
	}
	return "", errorf(ErrInvalidArgument, "this %T is no id in the table %q: want a string that is not empty, "+
		"a number of at least 0, or a keel.Ref from this run of the transaction", id, t.name)
}

// parseID is the inverse of storedID.
func parseID(stored string, inserts []Ref) any {
	if number, ok := parseDecimal(cmp.Or(strings.TrimLeft(stored, "0"), "0")); ok && len(stored) == numberDigits {
		return number
	}
	if _, ok := parseDecimal(strings.TrimLeft(stored, "=")); ok {
		return "=" + stored
	}
	if position, isPending := strings.CutPrefix(stored, pendingMark); isPending {
		if insert, ok := parseDecimal(position); ok && insert < int64(len(inserts)) {
			return inserts[insert]
		}
	}
	return stored
}

// decode reads JSON, even if T has another format as the value of a plain key.
func (r *Row[T]) decode(table string, data []byte) {
	if r.err = decodeJSON(reflect.ValueOf(&r.value).Elem(), data); r.err != nil {
		r.fail(table, r.err)
	}
}

func (r *Row[T]) fail(table string, cause error) {
	id := r.ID
	if ref, ok := id.(Ref); ok && ref.isPending() {
		id = "(not yet numbered)"
	}
	*r = Row[T]{ID: r.ID, err: errorf(ErrInvalidArgument, "the row %s/%v is not a valid %v: %w", table, id, reflect.TypeFor[T](), cause)}
}

// rowsOf decodes the reply to a query, which may refer to these inserts.
func (t Table[T]) rowsOf(reply fields, inserts []Ref) []Row[T] {
	// Each row is decoded from the reply straight into its place.
	encoded := slices.Collect(reply.each(fieldQueryResponseRows))
	rows := make([]Row[T], len(encoded))
	for i, kv := range encoded {
		rows[i].ID = parseID(strings.TrimPrefix(string(kv.nested(fieldKeyValueKey)), t.name+"/"), inserts)
		rows[i].decode(t.name, kv.nested(fieldKeyValueValue))
	}
	for pending := range reply.each(fieldQueryResponsePendingFields) {
		row := &rows[pending.int(fieldQueryResponsePendingFieldRow)]
		reference := pending.nested(fieldQueryResponsePendingFieldReference)
		name := string(reference.nested(fieldReferenceField))
		if row.err == nil && !setRef(indirect(reflect.ValueOf(&row.value)), name, inserts[reference.int(fieldReferenceInsert)]) {
			row.fail(t.name, refFieldError(name))
		}
	}
	return rows
}
