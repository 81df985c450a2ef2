package keel

import (
	"encoding/json"
	"fmt"
	"math"
	"math/big"
	"net"
	"net/netip"
	"strings"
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

type secret struct{ text string }

func (secret) MarshalText() ([]byte, error) { return []byte("***"), nil }

func (s *secret) UnmarshalText(data []byte) error {
	s.text = string(data)
	return nil
}

type account struct {
	ID       any
	Password string `json:"-"`
}

func (a *account) UnmarshalJSON(data []byte) error {
	type plain account
	return json.Unmarshal(data, (*plain)(a))
}

func TestAValueThatWouldChangeIsRefused(t *testing.T) {
	type refund struct{ Cents int }
	type excluded struct {
		Hash string `json:"-"`
	}
	type stamped struct {
		time.Time // Its MarshalJSON hides the other field.
		Name      string
	}
	type event struct {
		time.Time
		name string
	}
	filled := &struct{ Items sync.Map }{}
	filled.Items.Store(1, 2)
	for _, value := range []any{
		struct{ Name, note string }{"ann", "lost"}, excluded{"lost"}, stamped{time.Now(), "lost"}, masked("secret"),
		struct{ Event any }{refund{5}}, map[string]int{"\xff": 1},
		map[string]big.Int{"a": *big.NewInt(1)}, secret{"a"}, secret{}, account{Password: "lost"}, account{ID: int64(1<<53 + 1)},
		event{time.Now(), "lost"}, filled, map[secret]int{{"a"}: 1}, struct{ *big.Int }{big.NewInt(1)},
	} {
		for _, each := range []any{value, map[string]any{"nested": value}} {
			_, err := encode("key", each)
			failsWith(t, err, ErrInvalidArgument)
		}
	}
	_, err := Decode[map[string]any](KeyValue{Value: []byte("{\"a\":\"\xff\"}")})
	failsWith(t, err, ErrInvalidArgument)
}

func TestAnInterfaceKeepsTextsAndLargeNumbers(t *testing.T) {
	numbers := []any{1.0, int64(1<<53 + 1), uint64(math.MaxUint64), 6.02214076e20, json.Number("123456789012345678901")}
	for _, value := range []any{"text", "", numbers, map[string]any{"t": time.Now().UnixNano(), "nil": nil}} {
		data, err := encode("key", value)
		succeeds(t, err)
		decoded, err := Decode[any](KeyValue{Value: data})
		succeeds(t, err)
		equal(t, decoded, value)
	}
	roundTrip(t, struct{ A, B any }{1<<53 + 1, 6.02214076e20}, `{"A":9007199254740993,"B":602214076000000000000}`)
}

// A fraction reads back in another form, as decimal types do.
type fraction struct{ top, bottom int64 }

func (f fraction) Equal(other fraction) bool { return f.top*other.bottom == other.top*f.bottom }

func (f fraction) MarshalText() ([]byte, error) { return big.NewRat(f.top, f.bottom).MarshalText() }

func (f *fraction) UnmarshalText(data []byte) error {
	_, err := fmt.Sscanf(string(data), "%d/%d", &f.top, &f.bottom)
	return err
}

type ring struct {
	next *ring
	at   time.Time
}

func (r *ring) MarshalText() ([]byte, error) { return r.at.MarshalText() }

func (r *ring) UnmarshalText(data []byte) error {
	r.next = r
	return r.at.UnmarshalText(data)
}

func TestHiddenFieldsThatComeBackPassTheCheck(t *testing.T) {
	type guarded struct {
		mutex *sync.Mutex
		cache sync.Map
		Count json.Number
	}
	cycle := &ring{at: time.Now()}
	cycle.next = cycle
	for _, value := range []any{
		fraction{2, 4}, cycle, big.NewInt(5), big.NewFloat(0.1), netip.MustParsePrefix("10.0.0.0/8"),
		&guarded{mutex: &sync.Mutex{}}, map[time.Time]int{time.Now(): 1},
	} {
		_, err := encode("key", value)
		succeeds(t, err)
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
	roundTrip(t, struct{ Row Ref }{RefTo(math.MaxInt64)}, `{"Row":9223372036854775807}`)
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

func TestALongNumberIsFoundAtEveryPlace(t *testing.T) {
	for before := range 40 {
		for digits := range 20 {
			for _, after := range []string{"", "}", ",1234"} {
				text := strings.Repeat("7,", 20)[40-before:] + strings.Repeat("1", digits) + after
				if got := hasLongNumber([]byte(text)); got != (digits > 15) {
					t.Errorf("hasLongNumber(%q) = %v", text, got)
				}
			}
		}
	}
}

func TestTimesAreCutToMicroseconds(t *testing.T) {
	type stamp struct{ At time.Time }
	type event struct {
		stamp
		Text    string
		Pointer *time.Time
		List    []time.Time
		Map     map[string][1]time.Time
	}
	const exact, cut = "2024-05-06T07:08:09.123456789+02:00", "2024-05-06T07:08:09.123456+02:00"
	at := must(time.Parse(time.RFC3339, exact))
	roundTrip(t, at, cut)
	roundTrip(t, Fields{"at": &at, "nil": nil}, `{"at":"`+cut+`","nil":null}`)
	value := &event{stamp{at}, exact, &at, []time.Time{at}, map[string][1]time.Time{"a": {at}}}
	roundTrip(t, value, fmt.Sprintf(`{"At":%[1]q,"Text":%[2]q,"Pointer":%[1]q,"List":[%[1]q],"Map":{"a":[%[1]q]}}`, cut, exact))
	equal(t, strings.Count(string(must(json.Marshal(value))), exact), 5)
}
