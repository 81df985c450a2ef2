package keel

import (
	"encoding/json"
	"math"
	"math/big"
	"net"
	"net/netip"
	"sync"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/protobuf/types/known/durationpb"
)

// roundTrip checks how a value is stored, and that it comes back with the same bytes.
func roundTrip[T any](t *testing.T, value T, want string) {
	t.Helper()
	encoded, err := encode("key", value)
	succeeds(t, err)
	equal(t, string(encoded), want)
	decoded, err := Decode[T](KeyValue{Value: encoded})
	succeeds(t, err)
	encoded, err = encode("key", decoded)
	succeeds(t, err)
	equal(t, string(encoded), want)
}

func TestValuesAreStoredAsInOtherLanguages(t *testing.T) {
	type name string
	text := "<ä>"
	roundTrip(t, text, "<ä>")
	roundTrip(t, &text, "<ä>")
	roundTrip(t, name("ann"), "ann")
	roundTrip(t, []byte{0xff, 0}, "\xff\x00")
	roundTrip(t, int64(math.MinInt64), "-9223372036854775808")
	roundTrip(t, uint64(math.MaxUint64), "18446744073709551615")
	roundTrip(t, 1.5, "1.5")
	roundTrip(t, true, "true")
	roundTrip(t, time.Unix(0, 0).UTC(), "1970-01-01T00:00:00Z")
	roundTrip(t, &struct{ A []string }{[]string{text}}, `{"A":["<ä>"]}`)
	roundTrip(t, &durationpb.Duration{Seconds: 5}, "\x08\x05")
	roundTrip(t, &mvccpb.KeyValue{Version: 5}, "\x20\x05")
}

func TestAValueOfAnotherTypeIsAnInvalidArgument(t *testing.T) {
	_, err := Decode[int8](KeyValue{Value: []byte("128")})
	failsWith(t, err, ErrInvalidArgument)
	_, err = Decode[struct{}](KeyValue{Value: []byte("text")})
	failsWith(t, err, ErrInvalidArgument)
	for _, value := range []any{nil, (*durationpb.Duration)(nil), make(chan int), math.NaN()} {
		_, err = encode("key", value)
		failsWith(t, err, ErrInvalidArgument)
	}
}

func TestAStructWithoutExportedFieldsIsRefused(t *testing.T) {
	type hidden struct{ name string }
	for _, value := range []any{hidden{"ann"}, &hidden{"ann"}, []hidden{{"ann"}}, map[string]*hidden{"a": {"ann"}}} {
		_, err := encode("key", value)
		failsWith(t, err, ErrInvalidArgument)
	}
	type named struct{ Name string }
	roundTrip(t, struct{ named }{named{"ann"}}, `{"Name":"ann"}`)
	roundTrip(t, netip.IPv6Loopback(), "::1")
	roundTrip(t, struct{}{}, "{}")
}

type masked string

func (masked) MarshalText() ([]byte, error) { return []byte("***"), nil }

func TestAValueThatWouldChangeIsRefused(t *testing.T) {
	type refund struct{ Cents int }
	type excluded struct {
		Hash string `json:"-"`
	}
	type stamped struct {
		time.Time // Its MarshalJSON hides the other field.
		Name      string
	}
	for _, value := range []any{
		struct{ Name, note string }{"ann", "lost"}, excluded{"lost"}, stamped{time.Now(), "lost"}, masked("secret"),
		struct{ Event any }{refund{5}}, struct{ ID any }{int64(1<<53 + 1)}, map[string]int{"\xff": 1},
		map[string]big.Int{"a": *big.NewInt(1)},
	} {
		for _, each := range []any{value, map[string]any{"nested": value}} {
			_, err := encode("key", each)
			failsWith(t, err, ErrInvalidArgument)
		}
	}
	for _, data := range []string{`{"id":9007199254740993}`, "{\"a\":\"\xff\"}"} {
		_, err := Decode[map[string]any](KeyValue{Value: []byte(data)})
		failsWith(t, err, ErrInvalidArgument)
	}
}

func TestOrdinaryValuesPassTheCheck(t *testing.T) {
	type cached struct {
		sync.Mutex
		Extra any
		sum   int `keel:"transient"`
	}
	locked := &cached{Extra: map[string][]int{"a": {1}, "b": nil}, sum: 1}
	locked.Lock()
	roundTrip(t, locked, `{"Extra":{"a":[1],"b":null}}`)
	roundTrip(t, []any{1, nil, []byte{1}, time.Unix(0, 0).UTC(), struct{ A int }{1}}, `[1,null,"AQ==","1970-01-01T00:00:00Z",{"A":1}]`)
	roundTrip(t, []int(nil), "[]")
	roundTrip(t, net.IP{10, 0, 0, 1}, "10.0.0.1")
	roundTrip(t, json.RawMessage(` "1"`), `"1"`)
	roundTrip(t, []*durationpb.Duration{{Seconds: 5}}, `[{"seconds":5}]`)
	number := &Number{}
	roundTrip(t, struct{ N *Number }{number}, `{"N":"`+number.Text()+`"}`)
}

type ownFormat struct{ text string }

func (o ownFormat) MarshalKeel() ([]byte, error) { return []byte(o.text), nil }

func (o *ownFormat) UnmarshalKeel(data []byte) error {
	o.text = string(data)
	return nil
}

func TestACodecChoosesItsBytes(t *testing.T) {
	roundTrip(t, ownFormat{"\xff"}, "\xff")
	roundTrip(t, &ownFormat{"\xff"}, "\xff")
}

func TestAPaddedNumberIsAnInteger(t *testing.T) {
	equal(t, Pad(42), "00000000000000000042")
	number, err := Decode[int](KeyValue{Value: []byte(Pad(42))})
	succeeds(t, err)
	equal(t, number, 42)
}
