package main

import (
	"context"
	"errors"
	"log"

	keel "keel/client"
)

type order struct {
	User string `json:"user"`
	Item string `json:"item"`
}

type shipment struct {
	Order keel.Ref `json:"order"`
}

type narrow struct {
	Count   int64 `json:"count"`
	Address struct {
		City string `json:"city"`
	} `json:"address"`
}

func insert(client *keel.Client, r *request) (object, error) {
	number, err := keel.NewTable[order](r.Table).Insert(background, client, order{r.User, r.Item})
	return object{"number": number}, err
}

func placeOrder(client *keel.Client, r *request) (object, error) {
	orders := keel.NewTable[order](r.Table)
	var number any
	err := client.Transact(background, func(ctx context.Context, tx *keel.Tx) error {
		number = nil
		if r.Most != nil {
			page, err := orders.Query(ctx, tx, keel.Query{Equal: keel.Fields{"user": r.User}})
			if err != nil || len(page.Rows) >= *r.Most {
				return err
			}
		}
		ref := orders.InsertTx(tx, order{r.User, r.Item})
		keel.NewQueue[shipment](r.Queue).EnqueueTx(tx, shipment{ref})
		number = ref
		return nil
	})
	return object{"number": number}, err
}

func modify(client *keel.Client, r *request) (object, error) {
	return nil, keel.NewTable[narrow](r.Table).Modify(background, client, r.Row, func(row *narrow) error {
		row.Count++
		if r.City != nil {
			row.Address.City = *r.City
		}
		return nil
	})
}

func finishTwice(client *keel.Client, r *request) (object, error) {
	task, err := keel.NewQueue[shipment](r.Queue).Claim(background, client, keel.ClaimOptions{})
	if err != nil {
		return nil, err
	}
	if err := task.Finish(background, client); err != nil {
		return nil, err
	}
	return nil, task.Finish(background, client)
}

func work(client *keel.Client, r *request) (object, error) {
	ctx, stop := context.WithCancel(background)
	running := stream{cancel: stop, done: make(chan struct{})}
	named.Store(r.Name, running)
	ship := func(_ context.Context, tx *keel.Tx, task *keel.Task[shipment]) error {
		keel.NewTable[object](r.Table).UpdateTx(tx, task.Body.Order, keel.Increment("shipped", 1))
		return nil
	}
	go func() {
		defer close(running.done)
		options := keel.WorkOptions{Workers: r.Workers, ClaimDuration: milliseconds(r.ClaimMs)}
		if err := keel.NewQueue[shipment](r.Queue).Work(ctx, client, options, ship); err != nil && !errors.Is(err, keel.ErrClosed) {
			log.Fatalf("the worker loop has ended: %v", err)
		}
	}()
	return nil, nil
}
