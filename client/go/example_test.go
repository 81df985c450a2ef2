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

// A unique index refuses a second user with the same e-mail, and finds the first one.
func ExampleTable() {
	ctx, client := connect()
	defer client.Close()

	users := keel.NewTable[User]("users", keel.UniqueOn("email"))
	check(users.Create(ctx, client))
	check(users.InsertWithID(ctx, client, "ann", User{Name: "Ann", Email: "a@example.com"}))
	err := users.InsertWithID(ctx, client, "bob", User{Name: "Bob", Email: "a@example.com"})
	fmt.Println(errors.Is(err, keel.ErrAlreadyExists))

	check(users.Update(ctx, client, "ann", keel.Set("email", "ann@example.com")))
	page, err := users.Query(ctx, client, keel.Query{Equal: keel.Fields{"email": "ann@example.com"}})
	check(err)
	user, err := page.Rows[0].Value()
	check(err)
	fmt.Println(page.Rows[0].ID, user.Name)
	// Output:
	// true
	// ann Ann
}

// An order that is not paid in time is cancelled, and its item returns to the stock.
func ExampleQueue_Work() {
	ctx, client := connect()
	defer client.Close()

	type Order struct {
		Item   string `json:"item"`
		Status string `json:"status"`
	}
	type Reminder struct {
		Order keel.Ref `json:"order"`
	}
	orders, unpaid := keel.NewTable[Order]("cafe/orders"), keel.NewQueue[Reminder]("cafe/unpaid")
	check(errors.Join(orders.Create(ctx, client), unpaid.Create(ctx, client)))
	_, err := client.Add(ctx, "stock/tea", 5)
	check(err)

	check(client.Transact(ctx, func(ctx context.Context, tx *keel.Tx) error {
		tx.Add("stock/tea", -1, keel.Min(0))
		order := orders.InsertTx(tx, Order{Item: "tea", Status: "new"})
		unpaid.EnqueueTx(tx, Reminder{order}, keel.Delay(10*time.Millisecond))
		return nil
	}))

	working, stop := context.WithCancel(ctx)
	defer stop()
	check(unpaid.Work(working, client, keel.WorkOptions{}, func(ctx context.Context, tx *keel.Tx, task *keel.Task[Reminder]) error {
		stop() // A real worker goes on.
		return orders.ModifyTx(ctx, tx, task.Body.Order, func(order *Order) error {
			if order.Status == "new" {
				order.Status = "cancelled"
				tx.Add("stock/"+order.Item, 1)
			}
			return nil
		})
	}))
	fmt.Println(orders.Get(ctx, client, 1))
	fmt.Println(keel.Get[int](ctx, client, "stock/tea"))
	// Output:
	// {tea cancelled} <nil>
	// 5 <nil>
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
