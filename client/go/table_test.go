package keel

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strings"
	"testing"
	"time"
)

type order struct {
	User  string `json:"user"`
	Price int64  `json:"price"`
	Mail  string `json:"mail,omitempty"`
}

type shipment struct {
	Order Ref `json:"order"`
}

func newTable[T any](t *testing.T, client *Client, suffix string, indexes ...Index) Table[T] {
	t.Helper()
	table := NewTable[T](t.Name()+suffix, indexes...)
	succeeds(t, table.Create(background, client))
	return table
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func errorOf[T any](_ T, err error) error { return err }

func numbersOf[T any](page Page[T]) (numbers []int64) {
	for _, row := range page.Rows {
		numbers = append(numbers, row.Number())
	}
	return numbers
}

func TestTheRefusalsOfATableHaveTheirKinds(t *testing.T) {
	client := newClient(t, Config{})
	orders := newTable[order](t, client, "", UniqueOn("mail"))
	equal(t, must(orders.Insert(background, client, order{Mail: "a"})), 1)
	failsWith(t, errorOf(NewTable[order]("missing").Insert(background, client, order{})), ErrNotFound)
	failsWith(t, errorOf(orders.Insert(background, client, order{Mail: "a"})), ErrAlreadyExists)
	failsWith(t, orders.InsertWithID(background, client, 1, order{}), ErrAlreadyExists)
	failsWith(t, orders.InsertWithID(background, client, "", order{}), ErrInvalidArgument)
	failsWith(t, errorOf(orders.Get(background, client, 2)), ErrNotFound)
	type untagged struct{ Mail string }
	others := NewTable[untagged](t.Name())
	failsWith(t, others.Create(background, client), ErrInvalidArgument)
	failsWith(t, errorOf(others.Insert(background, client, untagged{"a"})), ErrInvalidArgument)
	failsWith(t, others.Modify(background, client, 1, func(*untagged) error { return nil }), ErrInvalidArgument)
	type nested struct {
		List []untagged `json:"list"`
	}
	type vanishing struct {
		Order order `json:"order,omitzero"`
	}
	failsWith(t, NewTable[nested](t.Name()).Modify(background, client, 1, nil), ErrInvalidArgument)
	failsWith(t, NewTable[vanishing](t.Name()).Modify(background, client, 1, nil), ErrInvalidArgument)
	failsWith(t, errorOf(orders.Query(background, client, Query{OrderBy: "user"})), ErrInvalidArgument)
	failsWith(t, orders.Update(background, client, 2, Set("user", "")), ErrNotFound)
	for _, c := range []struct {
		option UpdateOption
		kind   error
	}{
		{Expect("user", "permission denied"), ErrNotAsExpected},
		{Increment("price", -1, Min(0)), ErrOutOfRange},
		{Set("mail", 1.5), ErrInvalidArgument},
	} {
		failsWith(t, orders.Update(background, client, 1, c.option), c.kind)
		failsWith(t, client.Transact(background, func(_ context.Context, tx *Tx) error {
			orders.UpdateTx(tx, 1, c.option)
			return nil
		}), c.kind)
	}
}

func TestRowsAreUpdatedReadAndDeleted(t *testing.T) {
	client := newClient(t, Config{})
	orders := newTable[order](t, client, "")
	succeeds(t, orders.InsertWithID(background, client, "a", order{"ann", math.MaxInt64, "old"}, TTL(time.Hour)))
	succeeds(t, orders.Update(background, client, "a",
		Expect("price", int64(math.MaxInt64)), Expect("other", nil), Set("user", "bob"), Remove("mail"), Increment("price", -1)))
	equal(t, must(orders.GetMany(background, client, 7, "a")), []*order{nil, {User: "bob", Price: math.MaxInt64 - 1}})
	equal(t, must(client.Get(background, t.Name()+"/a")).ExpiresAt.IsZero(), false)
	equal(t, must(orders.Delete(background, client, "a")), true)
}

func TestCreateWaitsForItsOwnIndexes(t *testing.T) {
	client := newClient(t, Config{})
	orders := newTable[order](t, client, "")
	for range 6 {
		succeeds(t, client.Transact(background, func(_ context.Context, tx *Tx) error {
			for range 100 {
				orders.InsertTx(tx, order{User: "ann"})
			}
			return nil
		}))
	}
	failsWith(t, NewTable[order](t.Name(), UniqueOn("user")).Create(background, client), ErrInvalidArgument)
	newTable[order](t, client, "", IndexOn("price"))
	equal(t, len(must(orders.Query(background, client, Query{OrderBy: "price"})).Rows), 600)
}

func TestAQueryHasBoundsAndPages(t *testing.T) {
	client := newClient(t, Config{})
	orders := newTable[order](t, client, "", IndexOn("user", "price"))
	for i := range 10 {
		must(orders.Insert(background, client, order{User: []string{"ann", "bob"}[i%2], Price: int64(i)}))
	}
	query := Query{Equal: Fields{"user": "ann"}, OrderBy: "price", Above: 0, AtMost: 6, Descending: true, Limit: 2}
	page := must(orders.Query(background, client, query))
	equal(t, page.Rows, []Row[order]{{Pad(7), order{User: "ann", Price: 6}}, {Pad(5), order{User: "ann", Price: 4}}})
	query.Cursor = page.Cursor
	page = must(orders.Query(background, client, query))
	equal(t, []any{numbersOf(page), page.Cursor == nil}, []any{[]int64{3}, true})
	equal(t, numbersOf(must(orders.Query(background, client, Query{OrderBy: "user", AtLeast: "b", Below: "c"}))), []int64{2, 4, 6, 8, 10})
}

func TestOnlyAChangeOfTheResultOfAQueryIsAConflict(t *testing.T) {
	client := newClient(t, Config{})
	for other, want := range map[string]int{"ann": 2, "bob": 1} {
		orders, runs := newTable[order](t, client, other, IndexOn("user")), 0
		succeeds(t, client.Transact(background, func(ctx context.Context, tx *Tx) error {
			page := must(orders.Query(ctx, tx, Query{Equal: Fields{"user": "ann"}}))
			if runs++; runs == 1 {
				must(orders.Insert(ctx, client, order{User: other}))
				equal(t, must(orders.Query(ctx, tx, Query{Equal: Fields{"user": "ann"}})), page)
			}
			tx.Put(t.Name(), len(page.Rows))
			return nil
		}))
		equal(t, runs, want)
	}
}

func TestModifyKeepsTheFieldsThatItsTypeLacks(t *testing.T) {
	type narrow struct {
		Status  string `json:"status,omitempty"`
		Note    string `json:"note"`
		Address struct {
			City string `json:"city"`
		} `json:"address"`
	}
	client := newClient(t, Config{})
	orders := newTable[narrow](t, client, "")
	must(client.Put(background, t.Name()+"/a", `{"status":"new","price":9007199254740993,"address":{"city":"Ulm","zip":"89073"}}`))
	succeeds(t, orders.Modify(background, client, "a", func(row *narrow) error {
		row.Status, row.Address.City = "", "Bonn"
		return nil
	}))
	equal(t, must(Get[Fields](background, client, t.Name()+"/a")),
		Fields{"price": int64(9007199254740993), "address": Fields{"city": "Bonn", "zip": "89073"}})
}

func TestAReferenceBecomesTheNumberOfItsRow(t *testing.T) {
	type embedding struct {
		shipment
		Other *Ref
	}
	client := newClient(t, Config{})
	orders, links := newTable[order](t, client, ""), newTable[any](t, client, "-links")
	must(orders.Insert(background, client, order{}))
	must(links.Insert(background, client, Fields{}))
	must(links.Insert(background, client, Fields{}))
	var first, second Ref
	succeeds(t, client.Transact(background, func(ctx context.Context, tx *Tx) error {
		succeeds(t, NewTable[shipment](links.name).ModifyTx(ctx, tx, 1, func(row *shipment) error {
			orders.InsertWithIDTx(tx, "named", order{})
			first, second = orders.InsertTx(tx, order{}), orders.InsertTx(tx, order{})
			row.Order = second
			return nil
		}))
		links.UpdateTx(tx, 2, Set("order", first))
		links.InsertTx(tx, &embedding{shipment{first}, &second})
		return nil
	}))
	equal(t, fmt.Sprintf("%v %03d", first, second), "2 003")
	equal(t, must(links.GetMany(background, client, 1, 2, 3)), []*any{
		pointerTo(Fields{"order": 3.0}), pointerTo(Fields{"order": 2.0}), pointerTo(Fields{"order": 2.0, "Other": 3.0}),
	})
	succeeds(t, errorOf(orders.Get(background, client, second)))
}

func pointerTo(value any) *any { return &value }

func TestAMisusedReferenceOrALateReadWritesNothing(t *testing.T) {
	client := newClient(t, Config{})
	rows := newTable[any](t, client, "")
	var stale Ref
	abandoned := errors.New("abandoned")
	failsWith(t, client.Transact(background, func(_ context.Context, tx *Tx) error {
		stale = rows.InsertTx(tx, Fields{})
		return abandoned
	}), abandoned)
	for _, misuse := range []func(*Tx, Ref){
		func(tx *Tx, ref Ref) { rows.InsertTx(tx, Fields{"nested": shipment{ref}}) },
		func(tx *Tx, ref Ref) { rows.InsertTx(tx, Fields{"text": fmt.Sprintf("INV-%d", ref)}) },
		func(tx *Tx, ref Ref) { rows.InsertTx(tx, shipment{stale}) },
		func(tx *Tx, ref Ref) { rows.UpdateTx(tx, ref, Set("a", 1)) },
		func(tx *Tx, ref Ref) { tx.Put("plain", shipment{ref}) },
		func(tx *Tx, ref Ref) { ref.Value() },
		func(tx *Tx, ref Ref) { rows.Get(background, tx, 1) },
		func(tx *Tx, ref Ref) { rows.Query(background, tx, Query{}) },
		func(tx *Tx, ref Ref) { tx.List(background, "")(func(KeyValue, error) bool { return true }) },
	} {
		failsWith(t, client.Transact(background, func(_ context.Context, tx *Tx) error {
			misuse(tx, rows.InsertTx(tx, Fields{}))
			return nil
		}), ErrInvalidArgument)
	}
	equal(t, listAll(t, client, t.Name()+"/"), nil)

	err := client.Transact(background, func(ctx context.Context, tx *Tx) error {
		rows.UpdateTx(tx, 1, Set("a", 1))
		failsWith(t, errorOf(rows.Get(ctx, tx, 2)), ErrNotFound)
		return errorOf(rows.Get(ctx, tx, 1))
	})
	equal(t, strings.HasSuffix(err.Error(), "read first"), true)
}

func TestTheTextOfAReferenceFromAnEarlierRunFailsTheTransaction(t *testing.T) {
	client := newClient(t, Config{})
	orders := newTable[order](t, client, "")
	var refs []Ref
	failsWith(t, client.Transact(background, func(ctx context.Context, tx *Tx) error {
		tx.Get(ctx, t.Name())
		if refs = append(refs, orders.InsertTx(tx, order{})); len(refs) == 1 {
			return errorOf(client.Put(ctx, t.Name(), ""))
		}
		tx.Put("invoice", fmt.Sprint(refs[0]))
		return nil
	}), ErrInvalidArgument)
}
