package keel_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"time"

	keel "keel/client"
)

type User struct {
	Name  string `json:"name"`
	Email string `json:"email"`
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

// connect reads the endpoints from the environment.
func connect() (context.Context, *keel.Client) {
	client, err := keel.New(keel.Config{})
	check(err)
	return context.Background(), client
}

func ExampleNew() {
	client, err := keel.New(keel.Config{
		Endpoints: []string{"10.0.0.1:2379", "10.0.0.2:2379"},
		CAFile:    "ca.pem",
		CertFile:  "client.pem",
		KeyFile:   "client.key",
	})
	check(err)
	defer client.Close()
}

func ExampleGet() {
	ctx, client := connect()
	defer client.Close()

	_, err := client.Put(ctx, "people/ann", User{Name: "Ann", Email: "ann@example.com"})
	check(err)
	ann, err := keel.Get[User](ctx, client, "people/ann")
	check(err)
	_, err = keel.Get[User](ctx, client, "people/bob")
	fmt.Println(ann.Email, errors.Is(err, keel.ErrNotFound))
	// Output: ann@example.com true
}

// A second key keeps each e-mail unique, and finds its user.
func ExampleClient_Transact_index() {
	ctx, client := connect()
	defer client.Close()

	save := func(user User) error {
		return client.Transact(ctx, func(ctx context.Context, tx *keel.Tx) error {
			old, err := keel.Get[User](ctx, tx, "users/"+user.Name)
			if err == nil {
				tx.Delete("users.email/" + old.Email)
			} else if !errors.Is(err, keel.ErrNotFound) {
				return err
			}
			tx.Put("users.email/"+user.Email, user.Name, keel.CreateOnly())
			tx.Put("users/"+user.Name, user)
			return nil
		})
	}
	check(save(User{Name: "ann", Email: "a@example.com"}))
	fmt.Println(errors.Is(save(User{Name: "bob", Email: "a@example.com"}), keel.ErrAlreadyExists))
	check(save(User{Name: "ann", Email: "ann@example.com"}))
	fmt.Println(save(User{Name: "bob", Email: "a@example.com"}))
	// Output:
	// true
	// <nil>
}

// Buyers of the same product have no conflicts, and the order numbers have no gaps.
func ExampleTx_Add() {
	ctx, client := connect()
	defer client.Close()

	_, err := client.Add(ctx, "stock/tea", 2)
	check(err)
	for _, buyer := range []string{"ann", "bob", "eve"} {
		var number *keel.Number
		err := client.Transact(ctx, func(ctx context.Context, tx *keel.Tx) error {
			tx.Add("stock/tea", -1, keel.Min(0))
			number = tx.Add("orders.counter", 1)
			tx.Put("orders/"+number.Text(), buyer)
			return nil
		})
		if errors.Is(err, keel.ErrOutOfRange) {
			fmt.Println("sold out")
			continue
		}
		check(err)
		fmt.Println("order", number.Value())
	}
	for order, err := range keel.List[string](ctx, client, "orders/", keel.Descending()) {
		check(err)
		fmt.Println(order.Key, order.Value)
	}
	// Output:
	// order 1
	// order 2
	// sold out
	// orders/00000000000000000002 bob
	// orders/00000000000000000001 ann
}

func ExampleTTL() {
	ctx, client := connect()
	defer client.Close()

	_, err := client.Put(ctx, "logins/f3a9", "ann", keel.TTL(30*time.Minute))
	check(err)
	check(client.Renew(ctx, "logins/f3a9", 2*time.Hour))
	left, _, err := client.TimeToLive(ctx, "logins/f3a9")
	check(err)
	fmt.Println(left.Round(time.Hour))
	// Output: 2h0m0s
}

// The listing and the watch together miss no worker, and report none twice.
func ExampleClient_Watch() {
	ctx, client := connect()
	defer client.Close()

	lease, err := client.Grant(ctx, time.Minute)
	check(err)
	_, err = client.Put(ctx, "workers/a", "10.0.0.7", keel.WithLease(lease.ID()))
	check(err)

	var revision int64
	for worker, err := range client.List(ctx, "workers/", keel.RevisionInto(&revision)) {
		check(err)
		fmt.Println(worker.Key, "is here")
	}
	check(lease.Revoke(ctx))

	watcher, err := client.Watch(ctx, keel.Prefix("workers/"), keel.FromRevision(revision+1))
	check(err)
	defer watcher.Close()
	for event, err := range watcher.Events() {
		check(err)
		if event.IsDelete {
			fmt.Println(event.Key, "has left")
			break
		}
	}
	// Output:
	// workers/a is here
	// workers/a has left
}

func ExampleClient_Lock() {
	ctx, client := connect()
	defer client.Close()

	lock, err := client.Lock(ctx, "report", time.Minute)
	check(err)
	fenced := keel.Txn{If: []keel.Condition{lock.Held()}, Then: []keel.Op{keel.OpPut("report", "done")}}
	held, err := client.Commit(ctx, fenced)
	check(err)
	check(lock.Unlock(ctx))
	released, err := client.Commit(ctx, fenced)
	check(err)
	fmt.Println(held.Succeeded, released.Succeeded)
	// Output: true false
}

func ExampleClient_Campaign() {
	ctx, client := connect()
	defer client.Close()

	leadership, err := client.Campaign(ctx, "scheduler", "10.0.0.7", time.Minute)
	check(err)
	defer leadership.Resign(ctx)
	// A real leader works until leadership.Done() is closed.
	leader, err := client.Leader(ctx, "scheduler")
	check(err)
	fmt.Printf("%s leads\n", leader.Value)
	// Output: 10.0.0.7 leads
}
