package keel

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
)

// This file checks the type of a table, and the names and values of a request against that type.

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

func dereference(t reflect.Type) reflect.Type {
	if t.Kind() == reflect.Pointer {
		return t.Elem()
	}
	return t
}

// hasFields reports whether a type tells the fields of its JSON. A map does not, nor does a type that
// writes its own JSON.
func hasFields(t reflect.Type) bool {
	return t.Kind() == reflect.Struct && !reflect.PointerTo(t).Implements(reflect.TypeFor[json.Marshaler]())
}

// findField returns the field of a struct that has this name in JSON. Its Index leads through
// embedded structs, and the shortest one wins, as in package json.
func findField(t reflect.Type, name string) (found reflect.StructField, ok bool) {
	for i := range t.NumField() {
		field := t.Field(i)
		tag, _, _ := strings.Cut(field.Tag.Get("json"), ",")
		if embedded := dereference(field.Type); field.Anonymous && tag == "" && embedded.Kind() == reflect.Struct {
			if inner, has := findField(embedded, name); has && (!ok || len(inner.Index)+1 < len(found.Index)) {
				inner.Index = append([]int{i}, inner.Index...)
				found, ok = inner, true
			}
		} else if field.IsExported() && tag != "-" && (tag == name || tag == "" && field.Name == name) {
			return field, true
		}
	}
	return found, ok
}

// checkFields refuses a name that T lacks, and a value that its field cannot hold. nil stands for a
// missing field, and fits all of them.
func (t Table[T]) checkFields(values Fields, names ...string) error {
	row := dereference(reflect.TypeFor[T]())
	if !hasFields(row) {
		return nil
	}
	for _, name := range slices.AppendSeq(slices.Clip(names), maps.Keys(values)) {
		field, ok := findField(row, name)
		if !ok {
			return errorf(ErrInvalidArgument, "%v, the type of the table %q, has no field %q in JSON", row, t.name, name)
		}
		if err := checkValue(field, name, values[name]); err != nil {
			return errorf(ErrInvalidArgument, "a %T does not fit the field %q of the table %q: %w", values[name], name, t.name, err)
		}
	}
	return nil
}

func checkValue(field reflect.StructField, name string, value any) error {
	content := indirect(reflect.ValueOf(value))
	if !content.IsValid() {
		return nil
	}
	if ref, ok := content.Interface().(Ref); ok && ref.isPending() {
		if !holdsRef(field.Type) {
			return refFieldError(name)
		}
		return nil
	}
	switch value.(type) {
	case string, int, int64, bool:
		// The usual values fit a field of their own type, unless its tag wants them in quotes.
		if content.Type() == field.Type && !strings.Contains(field.Tag.Get("json"), ",string") {
			return nil
		}
	}
	data, err := json.Marshal(Fields{name: addressOf(content)})
	if err != nil {
		return err
	}
	// A struct with only this field applies the options of its tag, and no method of the whole row.
	alone := reflect.StructOf([]reflect.StructField{{Name: field.Name, Type: field.Type, Tag: field.Tag}})
	decoder := json.NewDecoder(bytes.NewReader(data))
	decoder.DisallowUnknownFields()
	return decoder.Decode(reflect.New(alone).Interface())
}

func holdsRef(t reflect.Type) bool {
	return reflect.TypeFor[Ref]().AssignableTo(t) || t == reflect.TypeFor[*Ref]()
}

func refFieldError(name string) error {
	return fmt.Errorf("the field %q needs the type keel.Ref for a number that only the commit will tell", name)
}

// setRef puts a Ref into a field of a decoded row. It fails if the row would show a 0 instead.
func setRef(row reflect.Value, name string, ref Ref) bool {
	value := func(t reflect.Type) reflect.Value {
		if t.Kind() == reflect.Pointer {
			return reflect.ValueOf(&ref)
		}
		return reflect.ValueOf(ref)
	}
	switch t := row.Type(); {
	case t.Kind() == reflect.Map && t.Key().Kind() == reflect.String && holdsRef(t.Elem()):
		row.SetMapIndex(reflect.ValueOf(name).Convert(t.Key()), value(t.Elem()))
		return true
	case hasFields(t):
		field, ok := findField(t, name)
		if ok && holdsRef(field.Type) {
			row.FieldByIndex(field.Index).Set(value(field.Type))
		}
		return !ok || holdsRef(field.Type)
	}
	return false
}
