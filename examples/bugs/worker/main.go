// A worker pays refunds from a queue. It pays with the client instead of the task's transaction, so
// if it dies before the task is finished, the next worker pays again.
package main

import (
	"context"
	"log"
	"os"
	"time"

	keel "keel/client"
)

type Refund struct {
	Amount int64 `json:"amount"`
}

var client *keel.Client

func buggy(ctx context.Context, _ *keel.Tx, task *keel.Task[Refund]) error {
	_, err := client.Add(ctx, "balances/ann", task.Body.Amount)
	return err
}

// The transaction that pays also finishes the task.
func fixed(_ context.Context, tx *keel.Tx, task *keel.Task[Refund]) error {
	tx.Add("balances/ann", task.Body.Amount)
	return nil
}

func main() {
	var err error
	if client, err = keel.New(keel.Config{Timeout: 3 * time.Second}); err != nil {
		log.Fatal(err)
	}
	pay := buggy
	if os.Args[1] == "fixed" {
		pay = fixed
	}
	options := keel.WorkOptions{ClaimDuration: 3 * time.Second}
	log.Fatal(keel.NewQueue[Refund]("refunds").Work(context.Background(), client, options, pay))
}
