package main

import (
	"encoding/hex"
	"encoding/json"
	"log"
	"unicode/utf8"

	keel "keel/client"
)

type object = map[string]any

// A request has the fields of all requests and steps.
type request struct {
	ID           int64
	Op           string
	Name, Client string

	Endpoints                []string
	CA, Cert, User, Password string
	TimeoutMs                int64 `json:"timeout_ms"`
	EtcdLocks                bool  `json:"etcd_locks"`
	SingleCalls              bool  `json:"single_calls"`

	Key, After text
	Prefix     *text
	Value      json.RawMessage
	Type       string
	Sample     string
	TTLMs      *int64 `json:"ttl_ms"`
	Lease      int64
	CreateOnly bool `json:"create_only"`

	Descending bool
	Limit      int
	PageSize   *int `json:"page_size"`

	Delta    int64
	Min, Max *int64

	If                []condition
	Then, Else, Steps []*request
	Runs              int
	Program           json.RawMessage

	Table, Queue, Item string
	Row                int64
	Most               *int
	City               *string
	Items              []int64
	Conflicts          int
	Workers            int
	ClaimMs            int64 `json:"claim_ms"`

	Start    int64
	Previous bool

	Lock, Election text
	TTLSeconds     int64  `json:"ttl_s"`
	WaitMs         *int64 `json:"wait_ms"`

	Instance, Reason string
	Labels           map[string]string
	CacheDirectory   string `json:"cache_directory"`
	AllowEmpty       bool   `json:"allow_empty"`
	IllFile          string `json:"ill_file"`
	Reject           *int64

	Service, Address string
	Weight           *int
	Count            int
	RoundRobin       bool `json:"round_robin"`
}

type condition struct {
	Held, Target, Is string
	Key              text
	To               json.RawMessage
}

func parse[T any](raw json.RawMessage) T {
	var value T
	if err := json.Unmarshal(raw, &value); err != nil {
		log.Fatalf("cannot read %s: %v", raw, err)
	}
	return value
}

func (r *request) key() string { return string(r.Key) }

func (r *request) value() string { return string(parse[text](r.Value)) }

// A text is a string in JSON, or an object with its bytes in hexadecimal if it is not valid UTF-8.
type text string

func (t text) MarshalJSON() ([]byte, error) {
	if utf8.ValidString(string(t)) {
		return json.Marshal(string(t))
	}
	return json.Marshal(object{"hex": hex.EncodeToString([]byte(t))})
}

func (t *text) UnmarshalJSON(data []byte) error {
	if data[0] != '{' {
		return json.Unmarshal(data, (*string)(t))
	}
	decoded, err := hex.DecodeString(parse[struct{ Hex string }](data).Hex)
	*t = text(decoded)
	return err
}

func kvObject(kv keel.KeyValue) object {
	converted := object{
		"key": text(kv.Key), "value": text(kv.Value), "create_revision": kv.CreateRevision,
		"mod_revision": kv.ModRevision, "version": kv.Version, "lease": kv.Lease, "expires_at_ms": 0,
	}
	if !kv.ExpiresAt.IsZero() {
		converted["expires_at_ms"] = kv.ExpiresAt.UnixMilli()
	}
	return converted
}
