package keel

import (
	"bytes"
	"encoding"
	"encoding/json"
	"fmt"
	"reflect"
	"strconv"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"
)

const changed = " would read back with another value"

// findChange compares a value with the copy that was read from its JSON. It returns the path and
// the kind of the first change, or "". It shows no value, because that may be a secret.
func findChange(value, copied reflect.Value, inStruct bool) string {
	if value.Kind() == reflect.Interface || copied.Kind() == reflect.Interface {
		return findUntypedChange(indirect(value), indirect(copied), inStruct)
	}
	switch value.Kind() {
	case reflect.Pointer:
		if value.IsNil() || copied.IsNil() {
			return changedUnless(value.IsNil() == copied.IsNil())
		}
		if value.CanInterface() {
			if message, ok := value.Interface().(proto.Message); ok {
				return changedUnless(proto.Equal(message, copied.Interface().(proto.Message)))
			}
		}
		return findChange(value.Elem(), copied.Elem(), inStruct)
	case reflect.Struct:
		return findFieldChange(value, copied)
	case reflect.Slice, reflect.Array, reflect.Map:
		return findItemChange(value, copied, inStruct)
	case reflect.Func:
		return changedUnless(value.IsNil() == copied.IsNil())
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
func findUntypedChange(value, copied reflect.Value, inStruct bool) string {
	if !value.IsValid() || !copied.IsValid() {
		return changedUnless(!copied.IsValid() && (!value.IsValid() || value.IsZero()))
	}
	t := value.Type()
	switch {
	case t == copied.Type():
		return findChange(value, copied, inStruct)
	case t == reflect.TypeFor[Number](), t == reflect.TypeFor[json.RawMessage]():
		return ""
	case t == reflect.TypeFor[json.Number]() && copied.CanFloat():
		return findRounding(value.String(), copied.Float())
	case !inStruct:
		// The reader of a plain slice or map can name the type of its elements.
		if _, err := encodeJSON(value); err != nil {
			return ": " + err.Error()
		}
		return ""
	case copied.CanFloat() && (value.CanInt() || value.CanUint() || value.CanFloat()):
		return "" // decodeJSON has looked for rounded integers.
	case t.Kind() == reflect.String && copied.Kind() == reflect.String:
		return changedUnless(value.String() == copied.String())
	case t.Kind() == copied.Kind() && (t.Kind() == reflect.Slice || t.Kind() == reflect.Map && t.Key() == copied.Type().Key()):
		return findItemChange(value, copied, inStruct)
	}
	return fmt.Sprintf(" would read back as %v, not %v", copied.Type(), t)
}

const rounded = " has an integer that a float64 would round, so it needs an integer type in the place of any"

func findRounding(number string, read float64) string {
	if strings.ContainsAny(number, ".eE") || number == strconv.FormatFloat(read, 'f', 0, 64) {
		return ""
	}
	return rounded
}

func findItemChange(value, copied reflect.Value, inStruct bool) string {
	if value.Kind() == reflect.Slice && value.Type() == copied.Type() && value.Type().Elem().Kind() == reflect.Uint8 {
		// A net.IP or a json.RawMessage has several spellings.
		return changedUnless(bytes.Equal(value.Bytes(), copied.Bytes()) || decodesItself(value.Type()) && haveSameJSON(value, copied))
	}
	if value.Len() != copied.Len() {
		return changed
	}
	if value.Kind() != reflect.Map {
		for i := range value.Len() {
			if change := findChange(value.Index(i), copied.Index(i), inStruct); change != "" {
				return fmt.Sprintf("[%d]%s", i, change)
			}
		}
		return ""
	}
	for item := value.MapRange(); item.Next(); {
		other := copied.MapIndex(item.Key())
		if !other.IsValid() {
			return " would read back with other keys"
		}
		if change := findChange(item.Value(), other, inStruct); change != "" {
			return fmt.Sprintf("[%v]%s", item.Key(), change)
		}
	}
	return ""
}

func findFieldChange(value, copied reflect.Value) string {
	t := value.Type()
	if t == reflect.TypeFor[time.Time]() && value.CanInterface() {
		return changedUnless(value.Interface().(time.Time).Equal(copied.Interface().(time.Time)))
	}
	if t == reflect.TypeFor[Number]() {
		return ""
	}
	// Only a type such as big.Int knows what its hidden fields mean.
	isOpaque := decodesItself(t)
	for i := range t.NumField() {
		field := t.Field(i)
		isEmbedded := field.Anonymous && indirect(value.Field(i)).Kind() == reflect.Struct
		change := ""
		switch {
		case field.Type.PkgPath() == "sync", field.Tag.Get("keel") == "transient":
		case (field.IsExported() || isEmbedded) && field.Tag.Get("json") != "-":
			change = findChange(value.Field(i), copied.Field(i), true)
		case !isOpaque && !value.Field(i).IsZero():
			change = " would be lost: let JSON store the field, or tag it with `keel:\"transient\"`"
		}
		if change != "" {
			return "." + field.Name + change
		}
	}
	return changedUnless(!isOpaque || !value.CanInterface() || haveSameJSON(value, copied))
}

func decodesItself(t reflect.Type) bool {
	pointer := reflect.PointerTo(t)
	return pointer.Implements(reflect.TypeFor[json.Unmarshaler]()) || pointer.Implements(reflect.TypeFor[encoding.TextUnmarshaler]())
}

func haveSameJSON(value, copied reflect.Value) bool {
	first, _ := json.Marshal(addressOf(value))
	second, err := json.Marshal(addressOf(copied))
	return err == nil && bytes.Equal(first, second)
}
