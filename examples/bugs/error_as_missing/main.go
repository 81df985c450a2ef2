// A login opens an account for a new customer. It takes every failed read for a missing account, so a
// short outage empties the account of an old customer.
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
	_, err := client.Get(ctx, "balances/ann")
	if err != nil {
		_, err = client.Put(ctx, "balances/ann", 0)
	}
	return err
}

// Only one error means that the key is missing. And the put cannot overwrite a key that has appeared since.
func fixed(ctx context.Context, client *keel.Client) error {
	_, err := client.Get(ctx, "balances/ann")
	if errors.Is(err, keel.ErrNotFound) {
		_, err = client.Put(ctx, "balances/ann", 0, keel.CreateOnly())
	}
	return err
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
