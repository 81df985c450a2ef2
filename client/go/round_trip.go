package keel

import (
	"bytes"
	"encoding"
	"encoding/json"
	"fmt"
	"reflect"
	"strings"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"
)

const changed = " would read back with another value"

const lost = " would be lost: let JSON store the field, or tag it with `keel:\"transient\"`"

// A scope says where in a value the comparison is.
type scope struct {
	isField bool
	// visited is set below a field that only its type's own methods store. It holds pointers to the
	// structs there, which may form a cycle.
	visited map[any]bool
}

// findChange compares a value with the copy that was read from its JSON. It returns the path and
// the kind of the first change, or "". It shows no value, because that may be a secret.
func findChange(value, copied reflect.Value, in scope) string {
	if value.Kind() == reflect.Interface || copied.Kind() == reflect.Interface {
		return findUntypedChange(indirect(value), indirect(copied), in)
	}
	switch value.Kind() {
	case reflect.Pointer:
		if value.IsNil() || copied.IsNil() {
			return changedUnless(value.IsNil() == copied.IsNil())
		}
		if message, ok := value.Interface().(proto.Message); ok {
			return changedUnless(proto.Equal(message, copied.Interface().(proto.Message)))
		}
		return findChange(value.Elem(), copied.Elem(), in)
	case reflect.Struct:
		return findFieldChange(reflect.ValueOf(addressOf(value)).Elem(), reflect.ValueOf(addressOf(copied)).Elem(), in)
	case reflect.Slice, reflect.Array, reflect.Map:
		return findItemChange(value, copied, in)
	case reflect.Func:
		return changedUnless(value.IsNil() == copied.IsNil())
	}
	if value.Type() == reflect.TypeFor[json.Number]() && value.IsZero() {
		return "" // It is written as 0.
	}
	return changedUnless(value.Equal(copied))
}

func changedUnless(isSame bool) string {
	if isSame {
		return ""
	}
	return changed
}

func indirect(value reflect.Value) reflect.Value {
	for value.Kind() == reflect.Interface || value.Kind() == reflect.Pointer {
		value = value.Elem()
	}
	return value
}

// findUntypedChange compares the contents of interfaces, which come back with the types of JSON.
func findUntypedChange(value, copied reflect.Value, in scope) string {
	if !value.IsValid() || !copied.IsValid() {
		return changedUnless(!copied.IsValid() && (!value.IsValid() || value.IsZero()))
	}
	t := value.Type()
	switch {
	case t == copied.Type():
		return findChange(value, copied, in)
	case t == reflect.TypeFor[Ref](), t == reflect.TypeFor[json.RawMessage]():
		return ""
	case t == reflect.TypeFor[json.Number]() && isNumber(copied):
		return changedUnless(strings.ContainsAny(value.String(), ".eE") || haveSameJSON(value, copied))
	case !in.isField:
		// The reader of a plain slice or map can name the type of its elements.
		if _, err := encodeJSON(value, isDocument(t)); err != nil {
			return ": " + err.Error()
		}
		return ""
	case isNumber(value) && isNumber(copied):
		return changedUnless(haveSameJSON(value, copied))
	case t.Kind() == reflect.String && copied.Kind() == reflect.String:
		return changedUnless(value.String() == copied.String())
	case t.Kind() == copied.Kind() && (t.Kind() == reflect.Slice || t.Kind() == reflect.Map && t.Key() == copied.Type().Key()):
		return findItemChange(value, copied, in)
	}
	return fmt.Sprintf(" would read back as %v, not %v", copied.Type(), t)
}

func isNumber(value reflect.Value) bool {
	return value.CanInt() || value.CanUint() || value.CanFloat()
}

func findItemChange(value, copied reflect.Value, in scope) string {
	if value.Kind() == reflect.Slice && value.Type() == copied.Type() && value.Type().Elem().Kind() == reflect.Uint8 {
		// A net.IP or a json.RawMessage has several spellings.
		return changedUnless(bytes.Equal(value.Bytes(), copied.Bytes()) || decodesItself(value.Type()) && haveSameJSON(value, copied))
	}
	if value.Len() != copied.Len() {
		return changed
	}
	if value.Kind() != reflect.Map {
		for i := range value.Len() {
			if change := findChange(value.Index(i), copied.Index(i), in); change != "" {
				return fmt.Sprintf("[%d]%s", i, change)
			}
		}
		return ""
	}
	var keys map[string]reflect.Value
	for item := value.MapRange(); item.Next(); {
		other := copied.MapIndex(item.Key())
		if !other.IsValid() {
			// Keys such as times can be the same although == tells them apart.
			if keys == nil {
				keys = map[string]reflect.Value{}
				for _, key := range copied.MapKeys() {
					keys[jsonOf(key)] = key
				}
			}
			key, ok := keys[jsonOf(item.Key())]
			if !ok || findChange(item.Key(), key, in) != "" || !copied.MapIndex(key).IsValid() {
				return " would read back with other keys"
			}
			other = copied.MapIndex(key)
		}
		if change := findChange(item.Value(), other, in); change != "" {
			return fmt.Sprintf("[%v]%s", item.Key(), change)
		}
	}
	return ""
}

// findFieldChange compares two addressable structs.
func findFieldChange(value, copied reflect.Value, in scope) string {
	t := value.Type()
	switch timeType := reflect.TypeFor[time.Time](); {
	case t.ConvertibleTo(timeType):
		return changedUnless(value.Convert(timeType).Interface().(time.Time).Equal(copied.Convert(timeType).Interface().(time.Time)))
	case t == reflect.TypeFor[Ref](), in.visited[addressOf(value)]:
		return ""
	case t.PkgPath() == "math/big":
		return changedUnless(haveSameJSON(value, copied))
	case in.visited != nil:
		in.visited[addressOf(value)] = true
	}
	in.isField = true
	hasMethods := decodesItself(t)
	for i := range t.NumField() {
		field, first, second := t.Field(i), fieldOf(value, i), fieldOf(copied, i)
		isEmbedded := field.Anonymous && indirect(first).Kind() == reflect.Struct
		target := field.Type
		if target.Kind() == reflect.Pointer {
			target = target.Elem()
		}
		change := ""
		switch {
		case field.Tag.Get("keel") == "transient":
		case target == reflect.TypeFor[sync.Map]():
			if findHiddenChange(itemsOf(first), itemsOf(second), in) != "" {
				change = lost
			}
		case target.PkgPath() == "sync":
		case (field.IsExported() || isEmbedded) && field.Tag.Get("json") != "-":
			change = findChange(first, second, in)
		case first.IsZero() && (t.NumField() > 1 || first.Kind() != reflect.String):
			// Decoding may fill a cache, but must not put a mask in the place of an empty text.
		case !hasMethods && in.visited == nil:
			if !first.IsZero() {
				change = lost
			}
		case findHiddenChange(first, second, in) != "" && (field.IsExported() || !claimsEqual(value, copied)):
			change = lost
		}
		if change != "" {
			return "." + field.Name + change
		}
	}
	return changedUnless(!hasMethods || in.visited != nil || haveSameJSON(value, copied))
}

func findHiddenChange(value, copied reflect.Value, in scope) string {
	if in.visited == nil {
		in.visited = map[any]bool{}
	}
	return findChange(value, copied, in)
}

// fieldOf returns a field whose methods can be called even if it is not exported.
func fieldOf(value reflect.Value, i int) reflect.Value {
	field := value.Field(i)
	if field.CanInterface() {
		return field
	}
	return reflect.NewAt(field.Type(), field.Addr().UnsafePointer()).Elem()
}

func itemsOf(syncMap reflect.Value) reflect.Value {
	items := map[any]any{}
	if syncMap = indirect(syncMap); syncMap.IsValid() {
		for key, item := range addressOf(syncMap).(*sync.Map).Range {
			items[key] = item
		}
	}
	return reflect.ValueOf(items)
}

// claimsEqual asks the type itself, because one such as a decimal has several forms of a value.
func claimsEqual(value, copied reflect.Value) bool {
	for _, method := range []reflect.Value{value.Addr().MethodByName("Equal"), value.Addr().MethodByName("Cmp")} {
		if !method.IsValid() || method.Type().NumIn() != 1 || method.Type().NumOut() != 1 {
			continue
		}
		for _, other := range []reflect.Value{copied, copied.Addr()} {
			if method.Type().In(0) == other.Type() {
				result := method.Call([]reflect.Value{other})[0].Interface()
				return result == true || result == 0
			}
		}
	}
	return false
}

func decodesItself(t reflect.Type) bool {
	pointer := reflect.PointerTo(t)
	return pointer.Implements(reflect.TypeFor[json.Unmarshaler]()) || pointer.Implements(reflect.TypeFor[encoding.TextUnmarshaler]())
}

func haveSameJSON(value, copied reflect.Value) bool {
	text := jsonOf(value)
	return text != "" && text == jsonOf(copied)
}

// jsonOf returns "" for a value that has no JSON.
func jsonOf(value reflect.Value) string {
	data, _ := json.Marshal(addressOf(value))
	return string(data)
}
