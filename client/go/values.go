package keel

import (
	"bytes"
	"context"
	"encoding"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"reflect"
	"slices"
	"strconv"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/protoadapt"
)

// A Reader is a [*Client] or a [*Tx].
type Reader interface {
	Get(ctx context.Context, key string) (KeyValue, error)
	List(ctx context.Context, prefix string, options ...ListOption) iter.Seq2[KeyValue, error]
}

// Get returns the value of a key as a T, or [ErrNotFound].
func Get[T any](ctx context.Context, from Reader, key string) (T, error) {
	kv, err := from.Get(ctx, key)
	if err != nil {
		var zero T
		return zero, err
	}
	return Decode[T](kv)
}

// An Entry is a key with its decoded value.
type Entry[T any] struct {
	Key   string
	Value T
}

// List iterates over the keys with a prefix, and their values as Ts. An error is the last element.
func List[T any](ctx context.Context, from Reader, prefix string, options ...ListOption) iter.Seq2[Entry[T], error] {
	return func(yield func(Entry[T], error) bool) {
		for kv, err := range from.List(ctx, prefix, options...) {
			entry := Entry[T]{Key: kv.Key}
			if err == nil {
				entry.Value, err = Decode[T](kv)
			}
			if !yield(entry, err) || err != nil {
				return
			}
		}
	}
}

// Decode returns the value of a key as a T, or [ErrInvalidArgument] if it is none.
func Decode[T any](kv KeyValue) (T, error) {
	var value T
	if err := decodeInto(reflect.ValueOf(&value).Elem(), kv.Value); err != nil {
		var zero T
		return zero, errorf(ErrInvalidArgument, "the value of %q is not a valid %v: %w", kv.Key, reflect.TypeFor[T](), err)
	}
	return value, nil
}

// A format is a way to store values.
type format uint8

const (
	asJSON format = iota
	asText
	asBytes
	asSigned
	asUnsigned
	asProtobuf
	asPointer // to a value in any other format than JSON
)

func formatOf(t reflect.Type) format {
	pointer := reflect.PointerTo(t)
	switch {
	case pointer.Implements(reflect.TypeFor[proto.Message]()), pointer.Implements(reflect.TypeFor[message]()):
		return asProtobuf
	case pointer.Implements(reflect.TypeFor[json.Marshaler]()):
		return asJSON
	}
	switch t.Kind() {
	case reflect.String:
		return asText
	case reflect.Int, reflect.Int8, reflect.Int16, reflect.Int32, reflect.Int64:
		return asSigned
	case reflect.Uint, reflect.Uint8, reflect.Uint16, reflect.Uint32, reflect.Uint64:
		return asUnsigned
	case reflect.Slice:
		if t.Elem().Kind() == reflect.Uint8 {
			return asBytes
		}
	case reflect.Pointer:
		if formatOf(t.Elem()) != asJSON {
			return asPointer
		}
	}
	return asJSON
}

// protobufAt returns the message at the address of a value.
func protobufAt(value reflect.Value) proto.Message {
	if !value.CanAddr() {
		copied := reflect.New(value.Type()).Elem()
		copied.Set(value)
		value = copied
	}
	if current, ok := value.Addr().Interface().(proto.Message); ok {
		return current
	}
	return protoadapt.MessageV2Of(value.Addr().Interface().(message))
}

// encode returns the bytes for a key's value, which share no memory with it.
func encode(key string, value any) ([]byte, error) {
	switch value := value.(type) {
	case string:
		return []byte(value), nil
	case []byte:
		return bytes.Clone(value), nil
	case *Number:
		return []byte(value.Text()), nil
	}
	encoded, err := encodeValue(reflect.ValueOf(value))
	if err != nil {
		return nil, errorf(ErrInvalidArgument, "cannot store a %T in %q: %w", value, key, err)
	}
	return encoded, nil
}

func encodeValue(value reflect.Value) ([]byte, error) {
	if !value.IsValid() || (value.Kind() == reflect.Pointer && value.IsNil()) {
		return nil, errors.New("the value is nil; put an empty string, or delete the key")
	}
	switch formatOf(value.Type()) {
	case asText:
		return []byte(value.String()), nil
	case asBytes:
		return bytes.Clone(value.Bytes()), nil
	case asSigned:
		return strconv.AppendInt(nil, value.Int(), 10), nil
	case asUnsigned:
		return strconv.AppendUint(nil, value.Uint(), 10), nil
	case asProtobuf:
		return proto.Marshal(protobufAt(value))
	case asPointer:
		return encodeValue(value.Elem())
	}
	if hidden := findHiddenStruct(value.Type()); hidden != nil {
		return nil, fmt.Errorf("%v has no exported fields, so its JSON would be empty; begin their names with capitals", hidden)
	}
	var text bytes.Buffer
	encoder := json.NewEncoder(&text)
	encoder.SetEscapeHTML(false)
	err := encoder.Encode(value.Interface())
	return bytes.TrimSuffix(text.Bytes(), []byte("\n")), err
}

// findHiddenStruct returns the type, or that of its elements, if JSON would omit all its fields.
func findHiddenStruct(t reflect.Type) reflect.Type {
	// A type can be its own element, so the search needs a limit.
	const depthMax = 8
	for depth := range depthMax {
		if encodesItself(t) || depth > 0 && encodesItself(reflect.PointerTo(t)) {
			return nil
		}
		switch t.Kind() {
		case reflect.Pointer, reflect.Slice, reflect.Array, reflect.Map:
			t = t.Elem()
			continue
		case reflect.Struct:
			if t.NumField() > 0 && !slices.ContainsFunc(reflect.VisibleFields(t), reflect.StructField.IsExported) {
				return t
			}
		}
		return nil
	}
	return nil
}

func encodesItself(t reflect.Type) bool {
	return t.Implements(reflect.TypeFor[json.Marshaler]()) || t.Implements(reflect.TypeFor[encoding.TextMarshaler]())
}

func decodeInto(value reflect.Value, data []byte) error {
	switch formatOf(value.Type()) {
	case asText:
		value.SetString(string(data))
		return nil
	case asBytes:
		value.SetBytes(bytes.Clone(data))
		return nil
	case asSigned:
		number, err := strconv.ParseInt(string(data), 10, value.Type().Bits())
		value.SetInt(number)
		// The full error would quote the value, which may be large or secret.
		return errors.Unwrap(err)
	case asUnsigned:
		number, err := strconv.ParseUint(string(data), 10, value.Type().Bits())
		value.SetUint(number)
		return errors.Unwrap(err)
	case asProtobuf:
		return proto.Unmarshal(data, protobufAt(value))
	case asPointer:
		value.Set(reflect.New(value.Type().Elem()))
		return decodeInto(value.Elem(), data)
	}
	return json.Unmarshal(data, value.Addr().Interface())
}
