package keel

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"strconv"
	"strings"

	"google.golang.org/protobuf/encoding/protowire"
)

// A Number is the new value of a counter in a [Tx], which only the commit will tell.
type Number struct {
	tx          *Tx
	name        string // of the counter or table
	value       int64
	isCommitted bool
}

// Value returns the number after [Client.Transact] has succeeded. An earlier call returns 0, and
// makes the transaction fail.
func (n *Number) Value() int64 {
	if n.isCommitted {
		return n.value
	}
	tx := n.tx
	for tx.next != nil {
		tx = tx.next
	}
	tx.fail(errorf(ErrInvalidArgument, "the new number of %q is not known before the commit: use it afterwards", n.name))
	return 0
}

func (n *Number) resolve(value int64) { n.value, n.isCommitted = value, true }

// Format prints [Number.Value].
func (n *Number) Format(state fmt.State, verb rune) { Ref{pending: n}.Format(state, verb) }

// MarshalJSON always fails, so that no value is stored with a number that is not known yet.
func (n Number) MarshalJSON() ([]byte, error) {
	return nil, errors.New("a keel.Number cannot be stored; store its Value after the commit")
}

// A Ref is the number of a row. In JSON it is an integer, so other programs can read it as one.
//
// The Ref from [Table.InsertTx] has no number before the commit. Until then, the same [Tx] takes it as
// an id, as a top-level field of a row or a task, and as a value in [Query.Equal]. Its reads return the
// Ref in these places, so such a field needs the type Ref, *Ref or any. Any other use is an error.
type Ref struct {
	number  int64
	pending *Number
	insert  int64 // counts the earlier inserts of the transaction
}

// RefTo returns a Ref to a row whose number is known.
func RefTo(number int64) Ref { return Ref{number: number} }

// Value returns the number. Before the commit it returns 0, and makes the transaction fail.
func (r Ref) Value() int64 {
	if r.pending != nil {
		return r.pending.Value()
	}
	return r.number
}

func (r Ref) isPending() bool { return r.pending != nil && !r.pending.isCommitted }

// Format prints [Ref.Value].
func (r Ref) Format(state fmt.State, verb rune) {
	if verb == 's' {
		verb = 'd'
	}
	fmt.Fprintf(state, fmt.FormatString(state, verb), r.Value())
}

var errPendingRef = errors.New("before the commit, a keel.Ref can be only an id, a top-level field " +
	"or a value in Equal, in the same run of the transaction")

// MarshalJSON writes the number, and fails before the commit.
func (r Ref) MarshalJSON() ([]byte, error) {
	if r.isPending() {
		return nil, errPendingRef
	}
	return strconv.AppendInt(nil, r.Value(), 10), nil
}

// UnmarshalJSON reads an integer.
func (r *Ref) UnmarshalJSON(data []byte) error {
	*r = Ref{}
	return json.Unmarshal(data, &r.number)
}

// A document is the JSON of a row, a task or some fields, with the pending Refs at its top level.
type document struct {
	tx         *Tx // the transaction whose Refs it may have, or nil
	text       []byte
	references []fields
}

func newDocument(tx *Tx, table string, value any) (document, error) {
	d := document{tx: tx, text: []byte("null")}
	content := indirect(reflect.ValueOf(value))
	if !content.IsValid() {
		return d, nil
	}
	if tx != nil && len(tx.inserts) > 0 {
		content = d.takeRefs(content)
	}
	var err error
	if d.text, err = encodeJSON(content, true); err != nil {
		err = errorf(ErrInvalidArgument, "cannot use a %T in %q: %w", value, table, err)
	}
	return d, err
}

// takeRefs returns a copy of the value without its pending Refs. Those that it does not find make
// the encoding fail.
func (d *document) takeRefs(value reflect.Value) reflect.Value {
	t := value.Type()
	switch {
	case reflect.PointerTo(t).Implements(reflect.TypeFor[json.Marshaler]()):
	case t.Kind() == reflect.Struct:
		copied := reflect.New(t).Elem()
		copied.Set(value)
		d.takeFromStruct(copied)
		return copied
	case t.Kind() == reflect.Map && t.Key().Kind() == reflect.String:
		copied := reflect.MakeMap(t)
		for item := value.MapRange(); item.Next(); {
			if !d.take(item.Key().String(), item.Value()) {
				copied.SetMapIndex(item.Key(), item.Value())
			}
		}
		return copied
	}
	return value
}

func (d *document) takeFromStruct(value reflect.Value) {
	for i := range value.NumField() {
		field := value.Type().Field(i)
		name, _, _ := strings.Cut(field.Tag.Get("json"), ",")
		if field.Anonymous && name == "" && field.Type.Kind() == reflect.Struct {
			d.takeFromStruct(fieldOf(value, i))
		} else if field.IsExported() && name != "-" && d.take(cmp.Or(name, field.Name), value.Field(i)) {
			value.Field(i).SetZero()
		}
	}
}

// take reports whether the value is a pending Ref of the document's transaction.
func (d *document) take(field string, value reflect.Value) bool {
	if value = indirect(value); !value.IsValid() || value.Type() != reflect.TypeFor[Ref]() {
		return false
	}
	ref := value.Interface().(Ref)
	if !ref.isPending() || ref.pending.tx != d.tx {
		return false
	}
	d.references = append(d.references, fields{}.withText(fieldReferenceField, field).withInt(fieldReferenceInsert, ref.insert))
	return true
}

// appendTo adds the text and the references to a request, as the fields with these numbers.
func (d document) appendTo(request fields, text, references protowire.Number) fields {
	request = request.withBytes(text, d.text)
	for _, reference := range d.references {
		request = request.withBytes(references, reference)
	}
	return request
}
