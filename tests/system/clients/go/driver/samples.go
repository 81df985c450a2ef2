package main

import (
	"errors"
	"math"
	"math/big"
	"reflect"
	"slices"
	"time"

	keel "keel/client"
)

type colour int

const green colour = 1

var colourNames = []string{"RED", "GREEN"}

func (c colour) MarshalText() ([]byte, error) { return []byte(colourNames[c]), nil }

func (c *colour) UnmarshalText(name []byte) error {
	if *c = colour(slices.Index(colourNames, string(name))); *c < 0 {
		return errors.New("unknown colour")
	}
	return nil
}

// A record holds the samples of ../../values_test.py in Go's types.
type record struct {
	Text     string         `json:"text"`
	Flag     bool           `json:"flag"`
	Integer  int64          `json:"integer"`
	Big      big.Int        `json:"big"`
	Real     float64        `json:"real"`
	Decimal  string         `json:"decimal"`
	Bytes    []byte         `json:"bytes"`
	Colour   colour         `json:"colour"`
	Time     time.Time      `json:"time"`
	UTC      time.Time      `json:"utc"`
	Date     string         `json:"date"`
	Duration time.Duration  `json:"duration"`
	UUID     string         `json:"uuid"`
	List     []string       `json:"list"`
	Empty    []string       `json:"empty"`
	Map      map[int]colour `json:"map"`
	Nothing  *int           `json:"nothing"`
}

type sample struct {
	value any
	read  func(*keel.Client, string) (any, error)
}

func of[T any](value T) sample {
	return sample{value, func(client *keel.Client, key string) (any, error) { return keel.Get[T](background, client, key) }}
}

func findSample(name string) sample {
	r := record{
		Text: `"é" <😀>`, Flag: true, Integer: 1<<53 + 1, Real: 0.1, Decimal: "12345678901234567890.10",
		Bytes: []byte{0xff, 0, 0xfe}, Colour: green, Date: "2024-05-06", Duration: 90500 * time.Millisecond,
		UUID: "123e4567-e89b-12d3-a456-426614174000", List: []string{"a", "b"}, Map: map[int]colour{7: green},
		UTC: time.Date(2024, 5, 6, 7, 8, 0, 0, time.UTC),
	}
	r.Big.SetUint64(math.MaxUint64)
	r.Time, _ = time.Parse(time.RFC3339, "2024-05-06T07:08:09.123456+02:00")
	return map[string]sample{
		"record": of(r), "text": of(r.Text), "flag": of(r.Flag), "integer": of(r.Integer), "big": of(&r.Big),
		"real": of(r.Real), "decimal": of(r.Decimal), "bytes": of(r.Bytes), "colour": of(r.Colour), "time": of(r.Time),
		"utc": of(r.UTC), "date": of(r.Date), "duration": of(r.Duration), "uuid": of(r.UUID), "list": of(r.List),
		"empty": of([]string{}), "map": of(r.Map), "nothing": of(r.Nothing), "now": of(time.Now()),
		"nan": of(math.NaN()), "nested_nan": of([]float64{math.NaN()}), "nested_broken_text": of([]string{"\xff"}),
	}[name]
}

func putSample(client *keel.Client, r *request) (object, error) {
	_, err := client.Put(background, r.key(), findSample(r.Sample).value)
	return nil, err
}

func getSample(client *keel.Client, r *request) (object, error) {
	want := findSample(r.Sample)
	value, err := want.read(client, r.key())
	if read, ok := value.(record); ok && len(read.Empty) == 0 {
		read.Empty = nil
		value = read
	}
	return object{"is_equal": reflect.DeepEqual(value, want.value)}, err
}
