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

func queryOrders(client *keel.Client, r *request) (object, error) {
	page, err := keel.NewTable[order](r.Table).Query(background, client, keel.Query{Equal: keel.Fields{"user": r.User}})
	numbers := []any{}
	for _, row := range page.Rows {
		numbers = append(numbers, row.ID)
	}
	return object{"numbers": numbers}, err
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

type stockRow struct {
	Count int64 `json:"count"`
}

func sell(client *keel.Client, r *request) (object, error) {
	stock, isSold := keel.NewTable[stockRow](r.Table), false
	err := client.Transact(background, func(ctx context.Context, tx *keel.Tx) error {
		stock.UpdateTx(tx, 1, keel.Increment("count", -1, keel.Min(0)))
		_, err := stock.Get(ctx, tx, 1)
		if isSold = err == nil; isSold {
			return nil
		}
		return stock.Update(ctx, client, 1, keel.Increment("count", 1))
	})
	return object{"sold": isSold}, err
}

func placeNewOrder(client *keel.Client, r *request) (object, error) {
	type numbers = map[string]int64
	table := func(name string) keel.Table[numbers] { return keel.NewTable[numbers](name) }
	warehouses, districts, stock := table("warehouses"), table("districts"), keel.NewTable[stockRow]("stock")
	runs := 0
	err := client.Transact(background, func(ctx context.Context, tx *keel.Tx) (err error) {
		var warehouse, district, customer *numbers
		goods, counts := make([]*numbers, len(r.Items)), make([]*stockRow, len(r.Items))
		reads := []keel.RowRead{
			warehouses.ByID(&warehouse, 1, "tax"),
			districts.ByID(&district, 1, "tax", "next_order"),
			table("customers").ByID(&customer, 1, "discount"),
		}
		for i, id := range r.Items {
			reads = append(reads, table("items").ByID(&goods[i], id), stock.ByID(&counts[i], id))
		}
		if err := keel.Read(ctx, tx, reads...); err != nil {
			return err
		}
		if runs++; runs <= r.Conflicts {
			err = districts.Update(ctx, client, 1, keel.Increment("next_order", 1))
		}
		total := (*warehouse)["tax"] + (*district)["tax"] - (*customer)["discount"]
		for i, id := range r.Items {
			total += (*goods[i])["price"]
			stock.UpdateTx(tx, id, keel.Set("count", counts[i].Count-1))
		}
		warehouses.UpdateTx(tx, 1, keel.Increment("orders", 1))
		districts.UpdateTx(tx, 1, keel.Increment("next_order", 1))
		table("orders").InsertWithIDTx(tx, (*district)["next_order"], numbers{"total": total})
		return err
	})
	return object{"runs": runs}, err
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
