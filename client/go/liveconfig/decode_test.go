package liveconfig

import (
	"encoding/json"
	"log/slog"
	"net/netip"
	"reflect"
	"strings"
	"testing"
	"time"
)

type values = map[string]string

type database struct {
	Host    string
	Port    uint16
	Timeout time.Duration
}

type everything struct {
	Text     string
	Optional *string
	Bytes    []byte
	Count    int `json:"number,string"`
	Limit    *int
	Ratio    float64
	IsOn     bool `json:"on,omitempty"`
	Hidden   int  `json:"-"`
	Wait     time.Duration
	Waits    []time.Duration
	Pair     [2]int
	Address  netip.Addr
	Level    slog.Level
	Since    time.Time
	Any      any
	Raw      json.RawMessage
	DB       database
	Replicas []*database
	Ports    map[int]string
}

func equal[T any](t *testing.T, got, want T) {
	t.Helper()
	if !reflect.DeepEqual(got, want) {
		t.Fatalf("got %#v, want %#v", got, want)
	}
}

func decoded[T any](t *testing.T, from values) (value T) {
	t.Helper()
	equal(t, decodeValues("app/", from, &value), nil)
	return value
}

func TestTheFieldDecidesHowAValueIsRead(t *testing.T) {
	null := "null"
	equal(t, decoded[everything](t, values{
		"text": "1.10", "optional": "null", "bytes": "\xff", "number": "7", "limit": "null", "ratio": "1.10", "on": "true",
		"hidden": "1", "-": "1", "wait": "1m30s", "waits": `["1s"]`, "pair": "[1, 2]", "address": "10.0.0.1", "level": "warn",
		"since": "2020-01-02T00:00:00Z", "any/a": "007", "any/b": "[1]", "raw": "text", "unknown/key": "\xff",
		"db": `{"host": "a", "port": 2}`, "NUMBER": "x", "ON": "x", "replicas": `[{"timeout": "2s"}, null]`, "ports/80": "http",
	}), everything{
		Text: "1.10", Optional: &null, Bytes: []byte{0xff}, Count: 7, Ratio: 1.1, IsOn: true,
		Wait: 90 * time.Second, Waits: []time.Duration{time.Second}, Pair: [2]int{1, 2}, Address: netip.MustParseAddr("10.0.0.1"),
		Level: slog.LevelWarn, Since: time.Date(2020, 1, 2, 0, 0, 0, 0, time.UTC),
		Any: map[string]any{"a": "007", "b": []any{1.0}}, Raw: json.RawMessage(`"text"`),
		DB: database{Host: "a", Port: 2}, Replicas: []*database{{Timeout: 2 * time.Second}, nil}, Ports: map[int]string{80: "http"},
	})
}

func TestAMisfitNamesItsKeyButNotItsValue(t *testing.T) {
	for _, pair := range [][2]string{
		{"text", "4242\xff"}, {"number", "4242.5"}, {"number", ""}, {"number", "null"}, {"on", "4242"}, {"db/port", "424242"},
		{"wait", "4242"}, {"waits", "[4242]"}, {"pair", "[4242]"}, {"address", "4242"}, {"level", "4242x"}, {"since", "4242"},
		{"db", "4242"}, {"db", "null"}, {"waits", "null"}, {"ports", "null"}, {"db", `{"host": 4242}`}, {"replicas", `[{"port": "4242"}]`}, {"ports/http", "4242"},
	} {
		err := decodeValues("app/", values{pair[0]: pair[1]}, new(everything))
		if err == nil || !strings.Contains(err.Error(), `"app/`+pair[0]+`"`) || strings.Contains(err.Error(), "4242") {
			t.Errorf("%q causes the error %v", pair, err)
		}
	}
	equal(t, decodeValues("app/", values{"text/a/b": "1"}, new(everything)).Error(),
		`there are keys under "app/text/", but the program wants one value of the type string`)
}

func TestAKeyWithAValueAndKeysBelowItIsAMisfit(t *testing.T) {
	for _, name := range []string{"db", "text", "any/a"} {
		equal(t, decodeValues("app/", values{name: "{}", name + "/port": "1"}, new(everything)).Error(),
			`the key "app/`+name+`" has both a value and keys below it`)
	}
}

func TestAMisfitDoesNotSpellOutAStruct(t *testing.T) {
	equal(t, decodeValues("app/", values{"db": "x"}, new(struct{ DB struct{ Port int } })).Error(),
		`the value of "app/db" is not a valid JSON object`)
}

type base struct{ Shared, Shadowed, Ambiguous, Contested int }

type Extra struct {
	*Extra
	Ambiguous int
	Other     int `json:"Contested"`
}

type embedding struct {
	base
	*Extra
	Shadowed int
	Lower    int `json:"name"`
	Upper    int `json:"NAME"`
	Quoted   int `json:",string"`
}

func TestFieldsAreMatchedAsInEncodingJSON(t *testing.T) {
	const text = `{"shared": 1, "Shadowed": 2, "Ambiguous": 3, "Contested": 4, "name": 5, "NAME": 6, "quoted": "7"}`
	var want embedding
	equal(t, json.Unmarshal([]byte(text), &want), nil)
	equal(t, decoded[map[string]embedding](t, values{"one": text})["one"], want)
	equal(t, decoded[embedding](t, values{
		"shared": "1", "Shadowed": "2", "Ambiguous": "3", "Contested": "4", "name": "5", "NAME": "6", "quoted": "7",
	}), want)
	equal(t, decoded[database](t, values{"HOST": "a", "Host": "b", "host": "c"}).Host, "b")
}

func TestAVeryDeepKeyIsHarmless(t *testing.T) {
	equal(t, len(decoded[map[string]any](t, values{strings.Repeat("/", 100_000): "1"})), 1)
}
