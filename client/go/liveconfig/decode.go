package liveconfig

import (
	"encoding"
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"time"
	"unicode/utf8"
)

// A node is one level of the names of a config, or a part of a value that is JSON.
type node struct {
	key      string // the key, or the prefix of the children, for errors
	text     string
	hasText  bool
	isJSON   bool // The text is a part of a JSON value, so a string has quotes.
	children map[string]*node
}

// Levels beyond these stay in the name, so that a key of a million slashes cannot fill the stack.
const levelsMax = 100

// decodeValues fills the variable at a pointer.
func decodeValues(prefix string, values map[string]string, into any) error {
	root := &node{key: prefix, children: map[string]*node{}}
	for name, value := range values {
		n, key, end := root, prefix+name, len(prefix)
		for _, level := range strings.SplitN(name, "/", levelsMax) {
			end += len(level) + 1
			if n.children == nil {
				n.children = map[string]*node{}
			}
			if n.children[level] == nil {
				n.children[level] = &node{key: key[:min(end, len(key))]}
			}
			n = n.children[level]
		}
		n.key, n.text, n.hasText = key, value, true
	}
	return root.decode(reflect.ValueOf(into).Elem())
}

// misfit never has the value or the error of a parser, because they may show a secret.
func (n *node) misfit(t reflect.Type) error {
	want := t.String()
	if t.Kind() == reflect.Struct && t.Name() == "" {
		want = "JSON object"
	} else if strings.Contains(want, "struct {") {
		want = t.Kind().String() + " of objects"
	}
	if t == reflect.TypeFor[time.Duration]() {
		want += " with a unit, such as 30s"
	}
	switch {
	case !n.hasText:
		return fmt.Errorf("there are keys under %q, but the program wants one value of the type %s", n.key, want)
	case n.isJSON:
		return fmt.Errorf("a part of the value of %q is not a valid %s", n.key, want)
	}
	return fmt.Errorf("the value of %q is not a valid %s", n.key, want)
}

func (n *node) bothError() error {
	return fmt.Errorf("the key %q has both a value and keys below it", n.key)
}

// checkShape looks at all levels, for a type that takes them as a whole.
func (n *node) checkShape() error {
	if n.hasText && n.children != nil {
		return n.bothError()
	}
	for _, name := range slices.Sorted(maps.Keys(n.children)) {
		if err := n.children[name].checkShape(); err != nil {
			return err
		}
	}
	return nil
}

func (n *node) decode(v reflect.Value) error {
	if n.hasText && n.children != nil {
		return n.bothError()
	}
	var fits bool
	isBytes := v.Kind() == reflect.Slice && v.Type().Elem().Kind() == reflect.Uint8
	switch target := v.Addr().Interface(); {
	case v.Kind() == reflect.Pointer:
		if n.isNull() && (n.isJSON || v.Type().Elem().Kind() != reflect.String) {
			v.SetZero()
			return nil
		}
		if v.IsNil() {
			v.Set(reflect.New(v.Type().Elem()))
		}
		return n.decode(v.Elem())
	case !utf8.ValidString(n.text) && !isBytes:
	case is[*time.Duration](target):
		text, isText := n.asString()
		duration, err := time.ParseDuration(text)
		v.SetInt(int64(duration))
		fits = isText && err == nil
	case is[json.Unmarshaler](target) && (n.isJSON || !is[encoding.TextUnmarshaler](target)):
		fits = json.Unmarshal(n.asJSON(), target) == nil
	case is[encoding.TextUnmarshaler](target):
		text, isText := n.asString()
		fits = isText && target.(encoding.TextUnmarshaler).UnmarshalText([]byte(text)) == nil
	case v.Kind() == reflect.Interface:
		fits = json.Unmarshal(n.asJSON(), target) == nil
	case v.Kind() == reflect.Struct, v.Kind() == reflect.Map:
		return n.decodeObject(v)
	case !n.hasText:
	case v.Kind() == reflect.String && !n.isJSON:
		v.SetString(n.text)
		fits = true
	case isBytes:
		v.SetBytes([]byte(n.text))
		fits = !n.isJSON || (!n.isNull() && json.Unmarshal([]byte(n.text), target) == nil)
	case v.Kind() == reflect.Slice, v.Kind() == reflect.Array:
		return n.decodeList(v)
	default:
		fits = strings.TrimSpace(n.text) != "null" && json.Unmarshal([]byte(n.text), target) == nil
	}
	if !fits {
		return n.misfit(v.Type())
	}
	return n.checkShape()
}

func is[T any](value any) bool {
	_, ok := value.(T)
	return ok
}

func (n *node) isNull() bool { return n.children == nil && strings.TrimSpace(n.text) == "null" }

func (n *node) asString() (text string, isText bool) {
	if !n.isJSON {
		return n.text, n.hasText
	}
	err := json.Unmarshal([]byte(n.text), &text)
	return text, err == nil && !n.isNull()
}

// asJSON is for types that do not say what they want.
func (n *node) asJSON() json.RawMessage {
	if n.children == nil && json.Valid([]byte(n.text)) {
		return json.RawMessage(n.text)
	}
	var value any = n.text
	if n.children != nil {
		object := map[string]json.RawMessage{}
		for name, child := range n.children {
			object[name] = child.asJSON()
		}
		value = object
	}
	// Strings and valid JSON cannot fail.
	text, _ := json.Marshal(value)
	return text
}

func (n *node) part(text json.RawMessage) *node {
	return &node{key: n.key, text: string(text), hasText: true, isJSON: true}
}

func (n *node) decodeList(v reflect.Value) error {
	var elements []json.RawMessage
	if json.Unmarshal([]byte(n.text), &elements) != nil || elements == nil || (v.Kind() == reflect.Array && len(elements) != v.Len()) {
		return n.misfit(v.Type())
	}
	if v.Kind() == reflect.Slice {
		v.Set(reflect.MakeSlice(v.Type(), len(elements), len(elements)))
	}
	for i, element := range elements {
		if err := n.part(element).decode(v.Index(i)); err != nil {
			return err
		}
	}
	return nil
}

// decodeObject fills a struct or map from the node's own value, or from the keys below it.
func (n *node) decodeObject(v reflect.Value) error {
	var members map[string]json.RawMessage
	if n.hasText && (json.Unmarshal([]byte(n.text), &members) != nil || members == nil) {
		return n.misfit(v.Type())
	}
	if v.Kind() == reflect.Map && v.IsNil() {
		v.Set(reflect.MakeMap(v.Type()))
	}
	children := n.children
	if n.hasText {
		children = map[string]*node{}
	}
	for name, text := range members {
		children[name] = n.part(text)
	}
	decodeMember := decodeField
	if v.Kind() == reflect.Map {
		decodeMember = decodeEntry
	}
	// With this order, all instances give the same reason for a rejection.
	for _, name := range slices.Sorted(maps.Keys(children)) {
		if err := decodeMember(v, children, name); err != nil {
			return err
		}
	}
	return nil
}

func decodeEntry(v reflect.Value, children map[string]*node, name string) error {
	key, element := reflect.New(v.Type().Key()).Elem(), reflect.New(v.Type().Elem()).Elem()
	if (&node{text: name, hasText: true}).decode(key) != nil {
		return fmt.Errorf("a name in %q is not a valid %v", children[name].key, key.Type())
	}
	if err := children[name].decode(element); err != nil {
		return err
	}
	v.SetMapIndex(key, element)
	return nil
}

func decodeField(v reflect.Value, children map[string]*node, name string) error {
	f := findField(v.Type(), name)
	// The key with the exact name of a field comes before one that differs in case.
	if f == nil || (f.name != name && children[f.name] != nil) {
		return nil
	}
	child := children[name]
	if f.isQuoted && child.isJSON {
		if text, isText := child.asString(); isText {
			child = child.part(json.RawMessage(text))
		}
	}
	return child.decode(f.in(v))
}
