// A nightly job creates a key as its lock, and deletes it at the end. If the job dies, the key stays
// for ever, and no later job does the work.
package main

import (
	"context"
	"errors"
	"log"
	"os"
	"time"

	keel "keel/client"
)

func buggy(ctx context.Context, client *keel.Client) error {
	_, err := client.Put(ctx, "locks/report", "taken", keel.CreateOnly())
	if errors.Is(err, keel.ErrAlreadyExists) {
		return nil // another job is at work
	} else if err != nil {
		return err
	}
	defer client.Delete(ctx, "locks/report")
	_, err = client.Put(ctx, "report", "done")
	return err
}

// The library's lock has a lease, which ends when its holder no longer renews it.
func fixed(ctx context.Context, client *keel.Client) error {
	lock, err := client.Lock(ctx, "report", 3*time.Second)
	if err != nil {
		return err
	}
	defer lock.Unlock(ctx)
	return client.Transact(ctx, func(ctx context.Context, tx *keel.Tx) error {
		tx.Put("report", "done")
		return lock.Check(ctx, tx)
	})
}

func main() {
	client, err := keel.New(keel.Config{Timeout: 3 * time.Second})
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()
	run := buggy
	if os.Args[1] == "fixed" {
		run = fixed
	}
	if err := run(context.Background(), client); err != nil {
		log.Fatal(err)
	}
}
