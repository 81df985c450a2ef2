package liveconfig

import (
	"reflect"
	"slices"
	"strings"
	"sync"
)

// A field is a field of a struct, or of one that is embedded in it, as encoding/json sees it.
type field struct {
	name     string
	index    []int
	isTagged bool
	isQuoted bool // It has the option string.
}

// in returns the field of a struct, and creates the embedded structs on the way to it.
func (f *field) in(v reflect.Value) reflect.Value {
	for _, i := range f.index {
		if v.Kind() == reflect.Pointer {
			if v.IsNil() {
				v.Set(reflect.New(v.Type().Elem()))
			}
			v = v.Elem()
		}
		v = v.Field(i)
	}
	return v
}

// findField returns the field with this name, or else an untagged one that differs only in case, or nil.
func findField(t reflect.Type, name string) *field {
	fields := fieldsOf(t)
	at := slices.IndexFunc(fields, func(f field) bool { return f.name == name })
	if at < 0 {
		at = slices.IndexFunc(fields, func(f field) bool { return !f.isTagged && strings.EqualFold(f.name, name) })
	}
	if at < 0 {
		return nil
	}
	return &fields[at]
}

// knownFields has the result of fieldsOf for each reflect.Type.
var knownFields sync.Map

// fieldsOf leaves out each field that has a rival with the same name which is nearer to the top, or
// as near and no worse in having a tag.
func fieldsOf(t reflect.Type) []field {
	if known, isKnown := knownFields.Load(t); isKnown {
		return known.([]field)
	}
	all := collectFields(nil, []reflect.Type{t})
	var visible []field
	for _, f := range all {
		hides := func(rival field) bool {
			if rival.name != f.name || slices.Equal(rival.index, f.index) {
				return false
			}
			return len(rival.index) < len(f.index) || (len(rival.index) == len(f.index) && (rival.isTagged || !f.isTagged))
		}
		if !slices.ContainsFunc(all, hides) {
			visible = append(visible, f)
		}
	}
	knownFields.Store(t, visible)
	return visible
}

// collectFields returns the fields of the last struct of a chain in which each embeds the next.
func collectFields(index []int, chain []reflect.Type) (fields []field) {
	t := chain[len(chain)-1]
	for i := range t.NumField() {
		declared := t.Field(i)
		tag := declared.Tag.Get("json")
		name, options, _ := strings.Cut(tag, ",")
		f := field{name: name, index: append(slices.Clone(index), i), isTagged: name != ""}
		inner := pointee(declared.Type)
		switch {
		case tag == "-":
		case !declared.IsExported() && (!declared.Anonymous || declared.Type.Kind() != reflect.Struct || f.isTagged):
		case declared.Anonymous && !f.isTagged && inner.Kind() == reflect.Struct:
			if !slices.Contains(chain, inner) {
				fields = append(fields, collectFields(f.index, append(slices.Clone(chain), inner))...)
			}
		default:
			if !f.isTagged {
				f.name = declared.Name
			}
			f.isQuoted = slices.Contains(strings.Split(options, ","), "string")
			fields = append(fields, f)
		}
	}
	return fields
}

func pointee(t reflect.Type) reflect.Type {
	if t.Kind() == reflect.Pointer {
		return t.Elem()
	}
	return t
}

// checkType refuses a type that no keys could fill.
func checkType(t reflect.Type) error {
	switch t = pointee(t); {
	case t.Kind() == reflect.Map, t.Kind() == reflect.Interface && t.NumMethod() == 0:
	case t.Kind() != reflect.Struct:
		return invalidf("a config cannot have the type %v: want a struct or a map", t)
	case t.NumField() > 0 && !slices.ContainsFunc(reflect.VisibleFields(t), reflect.StructField.IsExported):
		return invalidf("%v has no exported fields, so no key could fill it; begin their names with capitals", t)
	}
	return nil
}
