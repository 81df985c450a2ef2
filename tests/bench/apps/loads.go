package main

import (
	"fmt"
	"math/rand/v2"
	"strconv"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
)

const (
	userCount  = 20_000
	valueBytes = 1024
	eventsKey  = "app/events/"
)

type Load struct {
	// Prepare runs once, before the time starts. It may start other work, and measure it in `others`.
	Prepare func(client *clientv3.Client, others *Latencies)
	// NewCaller returns the operation of one caller.
	NewCaller func(client *clientv3.Client) func()
	// Check runs after the measurement, with the number of operations.
	Check func(client *clientv3.Client, count int)
	// A steady load starts its operations at a fixed rate, without waiting for earlier ones.
	IsSteady bool
}

var loads = map[string]Load{
	"fill":    {Prepare: createUsers, NewCaller: getUser},
	"put":     {NewCaller: putUser},
	"get":     {NewCaller: getUser},
	"update":  {NewCaller: updateUser},
	"steady":  {Prepare: watchEvents, NewCaller: putEvent, IsSteady: true},
	"hot":     {Prepare: createStock, NewCaller: orderInLoop, Check: checkBooks},
	"orders":  {Prepare: createStock, NewCaller: orderInOneCall, Check: checkBooks},
	"lock":    {NewCaller: takeLock},
	"listed":  {Prepare: listUsers, NewCaller: putUser},
	"watched": {Prepare: watchUsers, NewCaller: putUser},
}

func userKey(number int) string { return fmt.Sprintf("app/users/%05d", number) }

func put(client *clientv3.Client, key, value string) {
	_, err := client.Put(background, key, value)
	check(err)
}

func get(client *clientv3.Client, key string, options ...clientv3.OpOption) *clientv3.GetResponse {
	reply, err := client.Get(background, key, options...)
	check(err)
	return reply
}

func ifUnchanged(client *clientv3.Client, key string, revision int64, write clientv3.Op) {
	isUnchanged := clientv3.Compare(clientv3.ModRevision(key), "=", revision)
	_, err := client.Txn(background).If(isUnchanged).Then(write).Else(clientv3.OpGet(key)).Commit()
	check(err)
}

func createUsers(client *clientv3.Client, _ *Latencies) {
	for first := 0; first < userCount; first += 100 {
		var puts []clientv3.Op
		for number := range 100 {
			puts = append(puts, clientv3.OpPut(userKey(first+number), randomValue(valueBytes)))
		}
		_, err := client.Txn(background).Then(puts...).Commit()
		check(err)
	}
}

func putUser(client *clientv3.Client) func() {
	return func() { put(client, userKey(rand.IntN(userCount)), randomValue(valueBytes)) }
}

func getUser(client *clientv3.Client) func() {
	return func() { get(client, userKey(rand.IntN(userCount))) }
}

func updateUser(client *clientv3.Client) func() {
	return func() {
		key := userKey(rand.IntN(userCount))
		ifUnchanged(client, key, get(client, key).Kvs[0].ModRevision, clientv3.OpPut(key, randomValue(valueBytes)))
	}
}

func takeLock(client *clientv3.Client) func() {
	session, err := concurrency.NewSession(client)
	check(err)
	mutex := concurrency.NewMutex(session, "app/lock")
	return func() {
		check(mutex.Lock(background))
		check(mutex.Unlock(background))
	}
}

// The key of an event is the time at which its put began.
func putEvent(client *clientv3.Client) func() {
	return func() { put(client, fmt.Sprint(eventsKey, time.Now().UnixNano()), randomValue(valueBytes)) }
}

// watch returns when the watch exists, and then passes the key of each event to `onEvent`.
func watch(client *clientv3.Client, key string, onEvent func(string), options ...clientv3.OpOption) {
	replies := client.Watch(background, key, append(options, clientv3.WithCreatedNotify())...)
	created := <-replies
	check(created.Err())
	go func() {
		for reply := range replies {
			check(reply.Err())
			for _, event := range reply.Events {
				onEvent(string(event.Kv.Key))
			}
		}
	}()
}

func watchEvents(client *clientv3.Client, delays *Latencies) {
	watch(client, eventsKey, func(key string) {
		beganNs, err := strconv.ParseInt(key[len(eventsKey):], 10, 64)
		check(err)
		delays.AddSince(time.Unix(0, beganNs))
	}, clientv3.WithPrefix())
}

func watchUsers(client *clientv3.Client, _ *Latencies) {
	for number := 0; number < userCount; number += 4 {
		watch(client, userKey(number), func(string) {})
	}
}

func listUsers(client *clientv3.Client, lists *Latencies) {
	go func() {
		for {
			began := time.Now()
			get(client, "app/users/", clientv3.WithPrefix())
			lists.AddSince(began)
		}
	}()
}

// The pauses are distributed exponentially, like those between independent users.
func startAtRandomTimes(operation func(), latencies *Latencies) {
	var group sync.WaitGroup
	first := time.Now()
	for due := first; due.Sub(first) < *duration; {
		time.Sleep(time.Until(due))
		group.Go(func() {
			defer latencies.AddSince(time.Now())
			operation()
		})
		due = due.Add(time.Duration(rand.ExpFloat64() / *perSecond * float64(time.Second)))
	}
	group.Wait()
}
