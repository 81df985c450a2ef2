package keel

import (
	"encoding/json"
	"errors"
	"math/big"
	"net/netip"
	"reflect"
	"strings"
	"testing"
	"time"
	"unicode/utf8"
)

// A verbatim keeps the bytes that the decoder has passed to it.
type verbatim struct{ text string }

func (v *verbatim) UnmarshalJSON(data []byte) error {
	v.text = string(data)
	return nil
}

// The fields of Promoted and shadowed test the rules for embedded structs.
type Promoted struct {
	Promoted int `json:"promoted"`
	Twice    int
}

type shadowed struct {
	Int   string `json:"int"`
	Twice int
}

// A specimen has a field for each way in which a decoder treats a type.
type specimen struct {
	*Promoted
	shadowed
	Int      int64                     `json:"int"`
	Small    int8                      `json:"small"`
	Unsigned uint64                    `json:"unsigned"`
	Float    float64                   `json:"float"`
	Single   float32                   `json:"single"`
	Text     string                    `json:"text"`
	Upper    string                    `json:"TEXT"`
	Flag     bool                      `json:"flag"`
	Bytes    []byte                    `json:"bytes"`
	Time     time.Time                 `json:"time"`
	Pointer  *specimen                 `json:"pointer"`
	List     []specimen                `json:"list"`
	Array    [2]int                    `json:"array"`
	Map      map[int16]*string         `json:"map"`
	Hosts    map[netip.Addr]netip.Addr `json:"hosts"`
	Any      any                       `json:"any"`
	Raw      json.RawMessage           `json:"raw"`
	Number   json.Number               `json:"number"`
	Big      *big.Int                  `json:"big"`
	Ref      Ref                       `json:"ref"`
	Own      verbatim                  `json:"own"`
	Quoted   int                       `json:"quoted,string"`
	Skipped  int                       `json:"-"`
	Untagged int
	hidden   int
}

var (
	seedNames = strings.Fields(`promoted Twice int small unsigned float single text TEXT Text flag bytes time pointer list array map
		hosts any raw number big ref own quoted - Skipped untagged hidden unknown ſmall \u0069nt`)
	seedValues = append(strings.Fields(`null true tru 0 -0 01 - 1. 1.0 1.5 1e2 0.1 1e39 1e999 128 -129 9007199254740993
		9223372036854775808 -9223372036854775809 18446744073709551616 28446744073709551616
		"" "1" "01" "null" "ä\n" "\ud800" "\ud83d\ude00" "\x" "AQ==" "AQ" "::1" "2024-05-06T07:08:09.5+02:00" "2024-05-06"
		[] [1] [1,2,3] [1,] [null] [{"int":1}] {} {"1":"a"} {"01":null} {"::1":"::2"} {"int":1,"INT":2} {"a":} 1}`),
		"\"\n\"", "1\x00", " 1 ", `"`+strings.Repeat("long text ", 20)+`"`)
)

func readsLikePackageJSON[T any](t *testing.T, data []byte) {
	t.Helper()
	var got, want T
	err, wantedErr := unmarshalJSON(reflect.ValueOf(&got).Elem(), data), json.Unmarshal(data, &want)
	if (err == nil) != (wantedErr == nil) || !reflect.DeepEqual(got, want) {
		t.Fatalf("%.200q as %T: got %+v and the error %v, want %+v and %v", data, got, got, err, want, wantedErr)
	}
}

func checkDecoder(t *testing.T, text string) {
	// The client refuses invalid UTF-8 before it reaches the decoder. With the tag option string, the decoder
	// accepts "+1" and keeps the inner quotes for a TextUnmarshaler. It also lets an unnamed struct inherit UnmarshalJSON.
	if data := []byte(text); utf8.Valid(data) && !strings.Contains(text, `"+`) {
		readsLikePackageJSON[specimen](t, data)
		readsLikePackageJSON[any](t, data)
		readsLikePackageJSON[map[string]string](t, data)
		readsLikePackageJSON[[]float64](t, data)
		readsLikePackageJSON[string](t, data)
	}
}

func TestTheDecoderAgreesWithPackageJSONOnEachPairOfTypeAndValue(t *testing.T) {
	for _, name := range seedNames {
		for _, value := range seedValues {
			checkDecoder(t, `{"`+name+`":`+value+`}`)
		}
	}
}

// Without a limit, a hostile value could overflow the stack.
func TestDeepNestingIsAnError(t *testing.T) {
	const depth = 10_001
	for opening, closing := range map[string]string{`[`: `]`, `{"pointer":`: `}`, `{"list":[`: `]}`, `{"raw":`: `}`, `{"unknown":`: `}`} {
		data := []byte(strings.Repeat(opening, depth) + "null" + strings.Repeat(closing, depth))
		failsWith(t, errorOf(Decode[specimen](KeyValue{Value: data})), ErrInvalidArgument)
		failsWith(t, errorOf(Decode[map[string]any](KeyValue{Value: data})), ErrInvalidArgument)
	}
}

func TestAValueOfAnotherTypeHasTheErrorOfPackageJSON(t *testing.T) {
	_, err := Decode[specimen](KeyValue{Value: []byte(`{"int":1.5}`)})
	equal(t, errors.As(err, new(*json.UnmarshalTypeError)), true)
}

// Before you take another version of the decoder, run go test -run '^$' -fuzz . -fuzztime 1m.
func FuzzTheDecoderAgreesWithPackageJSON(f *testing.F) {
	for i, value := range seedValues {
		f.Add(value)
		f.Add(`{"` + seedNames[i%len(seedNames)] + `":` + value + `}`)
	}
	f.Add(`{"promoted":1,"int":-1,"small":1,"unsigned":1,"float":1.5e3,"single":0.1,"text":"a\u00e4","flag":true,"quoted":"1"}`)
	f.Add(`{"bytes":"AQ==","time":"2024-05-06T07:08:09Z","array":[1,2],"map":{"1":"a"},"hosts":{"::1":"::2"},"number":1,"big":1,"ref":1}`)
	f.Add(`{"list":[{"int":1},{}],"list":[{"small":1}],"pointer":{"any":[{"a":null}]},"pointer":{"raw":[ 1 ]},"own":{"a": "b"}}`)
	f.Fuzz(checkDecoder)
}
