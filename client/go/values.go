package keel

import (
	"bytes"
	"context"
	"encoding"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"math"
	"reflect"
	"regexp"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	fastjson "github.com/goccy/go-json"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/protoadapt"
)

// A Reader is a [*Client] or a [*Tx].
type Reader interface {
	Get(ctx context.Context, key string) (KeyValue, error)
	GetMany(ctx context.Context, keys ...string) ([]*KeyValue, error)
	List(ctx context.Context, prefix string, options ...ListOption) iter.Seq2[KeyValue, error]
	query(ctx context.Context, queries ...query) ([]fields, error)
	// transaction returns nil for a client. It is a method, because a type may embed a *Tx.
	transaction() *Tx
	// atOneRevision returns a Reader whose queries all see the revision of the first one.
	atOneRevision() Reader
}

func (c *Client) transaction() *Tx { return nil }

func (tx *Tx) transaction() *Tx { return tx }

func insertsOf(from Reader) []Ref {
	if tx := from.transaction(); tx != nil {
		return tx.inserts
	}
	return nil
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

// GetMany returns the values of keys as Ts, at one revision. The result has the order of the keys,
// with nil for a missing one.
func GetMany[T any](ctx context.Context, from Reader, keys ...string) ([]*T, error) {
	found, err := from.GetMany(ctx, keys...)
	if err != nil {
		return nil, err
	}
	values := make([]*T, len(found))
	for i, kv := range found {
		if kv == nil {
			continue
		}
		value, err := Decode[T](*kv)
		if err != nil {
			return nil, err
		}
		values[i] = &value
	}
	return values, nil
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
		return zero, decodingError[T](kv.Key, err)
	}
	return value, nil
}

func decodingError[T any](key string, err error) error {
	return errorf(ErrInvalidArgument, "the value of %q is not a valid %v: %w", key, reflect.TypeFor[T](), err)
}

// A Codec is a type that chooses its own bytes when it is the whole value of a key. The client
// does not check that they read back. A pointer to the type must have both methods.
type Codec interface {
	MarshalKeel() ([]byte, error)
	UnmarshalKeel(data []byte) error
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
	asCodec
	asPointer
)

func formatOf(t reflect.Type) format {
	pointer := reflect.PointerTo(t)
	switch {
	case pointer.Implements(reflect.TypeFor[Codec]()):
		return asCodec
	case pointer.Implements(reflect.TypeFor[proto.Message]()), pointer.Implements(reflect.TypeFor[message]()):
		return asProtobuf
	case pointer.Implements(reflect.TypeFor[json.Marshaler]()), pointer.Implements(reflect.TypeFor[encoding.TextMarshaler]()):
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
		return asPointer
	}
	return asJSON
}

// addressOf returns a pointer to the value or to a copy, which has all methods of the type.
func addressOf(value reflect.Value) any {
	if !value.CanAddr() {
		copied := reflect.New(value.Type()).Elem()
		copied.Set(value)
		value = copied
	}
	return value.Addr().Interface()
}

// protobufAt returns the message at the address of a value.
func protobufAt(value reflect.Value) proto.Message {
	if current, ok := addressOf(value).(proto.Message); ok {
		return current
	}
	return protoadapt.MessageV2Of(addressOf(value).(message))
}

// encode returns the bytes for a key's value, which share no memory with it.
func encode(key string, value any) ([]byte, error) {
	switch value := value.(type) {
	case string:
		return []byte(value), nil
	case []byte:
		return bytes.Clone(value), nil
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
	case asCodec:
		data, err := addressOf(value).(Codec).MarshalKeel()
		return bytes.Clone(data), err
	case asPointer:
		return encodeValue(value.Elem())
	}
	data, err := encodeJSON(value, isDocument(value.Type()))
	if string(data) != "null" {
		return data, err
	}
	if empty := map[reflect.Kind]string{reflect.Slice: "[]", reflect.Map: "{}"}[value.Kind()]; empty != "" && !decodesItself(value.Type()) {
		return []byte(empty), nil
	}
	return nil, errors.New("the value is null; delete the key instead")
}

// encodeJSON reads its result back, because package json drops or replaces what it cannot write.
func encodeJSON(value reflect.Value, keepsQuotes bool) (_ []byte, err error) {
	defer func() {
		// For example, package json calls the methods of an embedded pointer that is still nil.
		if cause := recover(); cause != nil {
			err = fmt.Errorf("a method panicked (%v); change its type, or implement keel.Codec", cause)
		}
	}()
	data, err := marshalJSON(value, keepsQuotes)
	if all, ok := value.Interface().(Fields); err != nil || ok && hasOnlyScalars(all) {
		return data, err
	}
	copied := reflect.New(value.Type()).Elem()
	if err := decodeJSON(copied, data); err != nil {
		return nil, fmt.Errorf("it would not read back (%w); change its type, or implement keel.Codec", err)
	}
	if change := findChange(value, copied, scope{}); change != "" {
		return nil, fmt.Errorf("value%s; for another format, implement keel.Codec", change)
	}
	if nanoseconds.Match(data) {
		return marshalJSON(cutTimes(value), keepsQuotes)
	}
	return data, nil
}

func marshalJSON(value reflect.Value, keepsQuotes bool) ([]byte, error) {
	var buffer bytes.Buffer
	encoder := json.NewEncoder(&buffer)
	encoder.SetEscapeHTML(false)
	if err := encoder.Encode(addressOf(value)); err != nil {
		return nil, err
	}
	data := bytes.TrimSuffix(buffer.Bytes(), []byte("\n"))
	var text string
	if data[0] == '"' && !keepsQuotes && json.Unmarshal(data, &text) == nil {
		return []byte(text), nil
	}
	return data, nil
}

// JSON without this pattern has no time that cutTimes would change.
var nanoseconds = regexp.MustCompile(`\.\d{7,9}[Z+-]`)

// cutTimes returns a copy of the value whose times have whole microseconds, as in all languages.
// The keys of maps stay, because two of them could become the same.
func cutTimes(value reflect.Value) reflect.Value {
	t, timeType := value.Type(), reflect.TypeFor[time.Time]()
	copied := reflect.New(t).Elem()
	copied.Set(value)
	switch kind := t.Kind(); {
	case value.IsZero():
	case t.ConvertibleTo(timeType):
		copied.Set(reflect.ValueOf(value.Convert(timeType).Interface().(time.Time).Truncate(time.Microsecond)).Convert(t))
	case kind == reflect.Interface:
		copied.Set(cutTimes(value.Elem()))
	case kind == reflect.Pointer:
		copied.Set(cutTimes(value.Elem()).Addr())
	case kind == reflect.Struct:
		for i := range t.NumField() {
			if field := t.Field(i); (field.IsExported() || field.Anonymous) && field.Tag.Get("json") != "-" {
				fieldOf(copied, i).Set(cutTimes(fieldOf(copied, i)))
			}
		}
	case kind == reflect.Map:
		copied.Set(reflect.MakeMap(t))
		for item := value.MapRange(); item.Next(); {
			copied.SetMapIndex(item.Key(), cutTimes(item.Value()))
		}
	case kind == reflect.Slice:
		copied.Set(reflect.MakeSlice(t, value.Len(), value.Len()))
		fallthrough
	case kind == reflect.Array:
		for i := range value.Len() {
			copied.Index(i).Set(cutTimes(value.Index(i)))
		}
	}
	return copied
}

// hasOnlyScalars finds the usual Fields of queries and updates, which certainly read back.
func hasOnlyScalars(all Fields) bool {
	for name, item := range all {
		switch item.(type) {
		case string, int, int64, bool:
			if text, _ := item.(string); utf8.ValidString(name) && utf8.ValidString(text) {
				continue
			}
		}
		return false
	}
	return true
}

// isDocument reports whether a type holds any JSON. Only then does a string keep its quotes.
func isDocument(t reflect.Type) bool {
	return t == reflect.TypeFor[json.RawMessage]() || t.Kind() == reflect.Interface
}

// unmarshalJSON reads a row several times as fast as package json. That package still decides about
// the data that the faster one refuses, so that callers get its types of errors.
func unmarshalJSON(value reflect.Value, data []byte) error {
	if fastjson.Unmarshal(data, addressOf(value)) == nil {
		return nil
	}
	value.SetZero()
	return json.Unmarshal(data, addressOf(value))
}

func decodeJSON(value reflect.Value, data []byte) error {
	if !utf8.Valid(data) {
		return errors.New("it is not UTF-8")
	}
	if err := unmarshalJSON(value, data); err != nil {
		value.SetZero()
		if quoted, _ := json.Marshal(string(data)); value.Type() == reflect.TypeFor[json.RawMessage]() || json.Unmarshal(quoted, addressOf(value)) != nil {
			return err
		}
		return nil
	}
	if !hasLongNumber(data) {
		return nil
	}
	// A number in an interface has become a float64. A second reading keeps all its digits.
	value.SetZero()
	decoder := json.NewDecoder(bytes.NewReader(data))
	decoder.UseNumber()
	if err := decoder.Decode(addressOf(value)); err != nil {
		return err
	}
	convertNumbers(value)
	return nil
}

// convertNumbers replaces each json.Number that the decoder has put into an interface.
func convertNumbers(value reflect.Value) {
	if !value.IsValid() || decodesItself(value.Type()) {
		return
	}
	switch value.Kind() {
	case reflect.Interface, reflect.Pointer:
		if number, ok := value.Interface().(json.Number); ok {
			value.Set(reflect.ValueOf(convertNumber(number)))
		} else {
			convertNumbers(value.Elem())
		}
	case reflect.Struct:
		for i := range value.NumField() {
			convertNumbers(fieldOf(value, i))
		}
	case reflect.Slice, reflect.Array:
		for i := range value.Len() {
			convertNumbers(value.Index(i))
		}
	case reflect.Map:
		for entry := value.MapRange(); entry.Next(); {
			item := reflect.ValueOf(addressOf(entry.Value())).Elem()
			convertNumbers(item)
			value.SetMapIndex(entry.Key(), item)
		}
	}
}

// convertNumber returns a float64, as package json does, except for an integer beyond its precision.
func convertNumber(number json.Number) any {
	text := number.String()
	float, _ := number.Float64()
	if strings.ContainsAny(text, ".eE") || math.Abs(float) < 1<<53 {
		return float
	}
	if signed, err := number.Int64(); err == nil {
		return signed
	}
	if unsigned, err := strconv.ParseUint(text, 10, 64); err == nil {
		return unsigned
	}
	if text == strconv.FormatFloat(float, 'f', -1, 64) {
		return float
	}
	return number
}

// hasLongNumber reports whether the data has more digits in a row than a float64 always keeps.
func hasLongNumber(data []byte) bool {
	const digits = 16
	// A window is read from its end, so that one look passes 16 bytes of text.
	for begin := 0; begin+digits <= len(data); {
		end := begin + digits
		for end > begin && '0' <= data[end-1] && data[end-1] <= '9' {
			end--
		}
		if end == begin {
			return true
		}
		begin = end
	}
	return false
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
	case asCodec:
		return addressOf(value).(Codec).UnmarshalKeel(bytes.Clone(data))
	case asPointer:
		if string(data) == "null" && formatOf(value.Type().Elem()) == asJSON {
			return nil
		}
		value.Set(reflect.New(value.Type().Elem()))
		return decodeInto(value.Elem(), data)
	}
	return decodeJSON(value, data)
}
