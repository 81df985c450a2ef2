package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	keel "keel/client"
)

var background = context.Background()

func milliseconds(count int64) time.Duration { return time.Duration(count) * time.Millisecond }

func handleWithKeel(r *request) (object, error) {
	switch r.Op {
	case "open":
		client, err := keel.New(keel.Config{
			Endpoints: r.Endpoints, CAFile: r.CA, CertFile: r.Cert, KeyFile: r.key(),
			User: r.User, Password: r.Password, Timeout: milliseconds(r.TimeoutMs), EtcdLocks: r.EtcdLocks,
			SingleCalls: r.SingleCalls,
		})
		if err == nil {
			named.Store(r.Name, client)
		}
		return nil, err
	case "close":
		return nil, closeNamed(r.Name)
	case "alive":
		if err := lookUp[interface{ Err() error }](r.Name).Err(); err != nil {
			return object{"alive": false, "loss": errorReply(err)}, nil
		}
		return object{"alive": true}, nil
	case "proclaim":
		return nil, lookUp[*keel.Leadership](r.Name).Proclaim(background, r.value())
	case "current":
		return currentConfig(r), nil
	case "instances":
		return listInstances(r), nil
	case "pick":
		return pick(r)
	}
	handle := clientOps[r.Op]
	if handle == nil {
		return nil, fmt.Errorf("unknown op %q", r.Op)
	}
	return handle(lookUp[*keel.Client](r.Client), r)
}

var clientOps = map[string]func(*keel.Client, *request) (object, error){
	"get": get, "put": put, "delete": deleteKeys, "list": list, "add": add, "ttl": timeToLive, "renew": renew,
	"put_typed": putTyped, "get_typed": getTyped, "txn": commit, "transact": transact,
	"watch": watch, "lease": grant, "lock": lock, "campaign": campaign, "leader": leader, "observe": observe,
	"load_config": loadConfig, "register": register, "resolve": resolve, "put_sample": putSample, "get_sample": getSample,
	"insert": insert, "order": placeOrder, "modify": modify, "work": work, "steps": runProgram,
	"finish_twice": finishTwice, "query": queryOrders, "sell": sell, "new_order": placeNewOrder,
}

// optional returns a reply with one field, which is null if the library has found nothing.
func optional(field string, value any, err error) (object, error) {
	if errors.Is(err, keel.ErrNotFound) {
		return object{field: nil}, nil
	}
	return object{field: value}, err
}

func get(client *keel.Client, r *request) (object, error) {
	kv, err := client.Get(background, r.key())
	return optional("kv", kvObject(kv), err)
}

func (r *request) putOptions() (options []keel.PutOption) {
	if r.TTLMs != nil {
		options = append(options, keel.TTL(milliseconds(*r.TTLMs)))
	}
	if r.Lease != 0 {
		options = append(options, keel.WithLease(keel.LeaseID(r.Lease)))
	}
	if r.CreateOnly {
		options = append(options, keel.CreateOnly())
	}
	return options
}

func put(client *keel.Client, r *request) (object, error) {
	revision, err := client.Put(background, r.key(), r.value(), r.putOptions()...)
	return object{"revision": revision}, err
}

func deleteKeys(client *keel.Client, r *request) (object, error) {
	if r.Prefix != nil {
		deleted, err := client.DeletePrefix(background, string(*r.Prefix))
		return object{"deleted": deleted}, err
	}
	existed, err := client.Delete(background, r.key())
	if existed {
		return object{"deleted": 1}, err
	}
	return object{"deleted": 0}, err
}

func (r *request) listOptions() []keel.ListOption {
	options := []keel.ListOption{keel.Limit(r.Limit), keel.After(string(r.After))}
	if r.Descending {
		options = append(options, keel.Descending())
	}
	if r.PageSize != nil {
		options = append(options, keel.PageSize(*r.PageSize))
	}
	return options
}

func list(client *keel.Client, r *request) (object, error) {
	var revision int64
	kvs := []object{}
	for kv, err := range client.List(background, string(*r.Prefix), append(r.listOptions(), keel.RevisionInto(&revision))...) {
		if err != nil {
			return nil, err
		}
		kvs = append(kvs, kvObject(kv))
	}
	return object{"kvs": kvs, "revision": revision}, nil
}

func (r *request) addOptions() (options []keel.AddOption) {
	if r.Min != nil {
		options = append(options, keel.Min(*r.Min))
	}
	if r.Max != nil {
		options = append(options, keel.Max(*r.Max))
	}
	return options
}

func add(client *keel.Client, r *request) (object, error) {
	value, err := client.Add(background, r.key(), r.Delta, r.addOptions()...)
	return object{"value": value}, err
}

func timeToLive(client *keel.Client, r *request) (object, error) {
	left, hasTTL, err := client.TimeToLive(background, r.key())
	if !hasTTL {
		return optional("ttl_ms", nil, err)
	}
	return object{"ttl_ms": left.Milliseconds()}, nil
}

func renew(client *keel.Client, r *request) (object, error) {
	err := client.Renew(background, r.key(), milliseconds(*r.TTLMs))
	if errors.Is(err, keel.ErrNotFound) {
		return object{"renewed": false}, nil
	}
	return object{"renewed": true}, err
}

type person struct {
	Name string   `json:"name"`
	Age  int64    `json:"age"`
	Tags []string `json:"tags"`
}

func putTyped(client *keel.Client, r *request) (object, error) {
	var value any
	switch r.Type {
	case "text":
		value = r.value()
	case "int":
		value = parse[int64](r.Value)
	case "bytes":
		value = []byte(r.value())
	case "json":
		value = parse[person](r.Value)
	case "proto":
		value = &durationpb.Duration{Seconds: parse[int64](r.Value)}
	}
	_, err := client.Put(background, r.key(), value)
	return nil, err
}

func getTyped(client *keel.Client, r *request) (object, error) {
	switch r.Type {
	case "text":
		value, err := keel.Get[string](background, client, r.key())
		return optional("value", text(value), err)
	case "int":
		value, err := keel.Get[int64](background, client, r.key())
		return optional("value", value, err)
	case "bytes":
		value, err := keel.Get[[]byte](background, client, r.key())
		return optional("value", text(value), err)
	case "json":
		value, err := keel.Get[person](background, client, r.key())
		return optional("value", value, err)
	}
	value, err := keel.Get[*durationpb.Duration](background, client, r.key())
	return optional("value", value.GetSeconds(), err)
}
