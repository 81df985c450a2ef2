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
		Expect("price", int64(math.MaxInt64)), Set("user", "bob"), Remove("mail"), Increment("price", -1)))
	succeeds(t, orders.Update(background, client, "a", Expect("mail", nil), Set("user", "bob")))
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
	equal(t, page.Rows, []Row[order]{{int64(7), order{User: "ann", Price: 6}, nil}, {int64(5), order{User: "ann", Price: 4}, nil}})
	query.Cursor = page.Cursor
	page = must(orders.Query(background, client, query))
	equal(t, []any{numbersOf(page), page.Cursor == ""}, []any{[]int64{3}, true})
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
		Fields{"price": int64(9007199254740993), "note": "", "address": Fields{"city": "Bonn", "zip": "89073"}})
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

func TestAMisusedReferenceWritesNothing(t *testing.T) {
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
		func(tx *Tx, ref Ref) { rows.UpdateTx(tx, stale, Set("a", 1)) },
		func(tx *Tx, ref Ref) { NewTable[order](rows.name).UpdateTx(tx, ref, Set("price", ref)) },
		func(tx *Tx, ref Ref) { must(rows.Query(background, tx, Query{})).Rows[0].Number() },
		func(tx *Tx, ref Ref) { tx.Put("plain", shipment{ref}) },
		func(tx *Tx, ref Ref) { ref.Value() },
	} {
		failsWith(t, client.Transact(background, func(_ context.Context, tx *Tx) error {
			misuse(tx, rows.InsertTx(tx, Fields{}))
			return nil
		}), ErrInvalidArgument)
	}
	equal(t, listAll(t, client, t.Name()+"/"), nil)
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

func TestATransactionSeesItsInsertsByTheirReferences(t *testing.T) {
	type line struct {
		Order  Ref  `json:"order"`
		Parent *Ref `json:"parent,omitempty"`
		Count  int  `json:"count"`
	}
	client := newClient(t, Config{})
	orders, lines := newTable[order](t, client, ""), newTable[line](t, client, "-lines", IndexOn("order"))
	runs := 0
	succeeds(t, client.Transact(background, func(ctx context.Context, tx *Tx) error {
		runs++
		cart := orders.InsertTx(tx, order{User: "ann"})
		ofCart := Query{Equal: Fields{"order": cart}}
		equal(t, must(lines.Count(ctx, tx, ofCart)), 0)
		first, second := lines.InsertTx(tx, line{cart, &cart, 1}), lines.InsertTx(tx, line{Order: cart})
		lines.UpdateTx(tx, first, Increment("count", 1))
		lines.DeleteTx(tx, second)
		equal(t, must(lines.Query(ctx, tx, ofCart)).Rows, []Row[line]{{first, line{cart, &cart, 2}, nil}})
		equal(t, must(NewTable[Fields](lines.name).Get(ctx, tx, first, "order")), Fields{"order": cart})
		failsWith(t, errorOf(NewTable[map[string]int](lines.name).Get(ctx, tx, first)), ErrInvalidArgument)
		succeeds(t, lines.ModifyTx(ctx, tx, first, func(row *line) error { row.Parent = nil; return nil }))
		equal(t, must(lines.GetMany(ctx, tx, first, second)), []*line{{cart, nil, 2}, nil})
		// An insert of another client changes the numbers, but nothing that the function has seen.
		return errorOf(orders.Insert(ctx, client, order{}))
	}))
	equal(t, []any{runs, must(lines.Get(background, client, 1))}, []any{1, line{RefTo(2), nil, 2}})
}

func TestATransactionSeesTheCounterOfItsInsert(t *testing.T) {
	client := newClient(t, Config{})
	orders := newTable[order](t, client, "")
	succeeds(t, client.Transact(background, func(ctx context.Context, tx *Tx) error {
		orders.InsertTx(tx, order{})
		return errorOf(tx.GetMany(ctx, "__keel/counters/"+t.Name()))
	}))
}

func TestAReadOfSomeFieldsConflictsOnlyWithThem(t *testing.T) {
	client := newClient(t, Config{})
	orders := newTable[order](t, client, "")
	must(orders.Insert(background, client, order{"ann", 1, "a"}))
	equal(t, must(orders.Get(background, client, 1, "price", "mail")), order{Price: 1, Mail: "a"})
	for field, want := range map[string]int{"user": 2, "mail": 1} {
		runs := 0
		succeeds(t, client.Transact(background, func(ctx context.Context, tx *Tx) error {
			row := must(orders.Get(ctx, tx, 1, "user"))
			equal(t, row.Mail, "")
			equal(t, must(must(orders.Query(ctx, tx, Query{Fields: []string{"user"}})).Rows[0].Value()), row)
			tx.Put(t.Name(), row.User)
			if runs++; runs == 1 {
				return orders.Update(ctx, client, 1, Set(field, "changed"))
			}
			return nil
		}))
		equal(t, runs, want)
	}
}

func TestAnUpdateReturnsItsRow(t *testing.T) {
	client := newClient(t, Config{})
	orders := newTable[order](t, client, "")
	must(orders.Insert(background, client, order{User: "ann"}))
	equal(t, must(orders.UpdateAndGet(background, client, "1", Increment("price", 2))), Row[order]{int64(1), order{"ann", 2, ""}, nil})
	var row *Row[order]
	succeeds(t, client.Transact(background, func(ctx context.Context, tx *Tx) error {
		must(orders.Count(ctx, tx, Query{}))
		row = orders.UpdateAndGetTx(tx, 1, Increment("price", 3))
		failsWith(t, errorOf(row.Value()), ErrInvalidArgument)
		return nil
	}))
	equal(t, must(row.Value()), order{"ann", 5, ""})
}

func TestAQueryFindsAndCountsTheRowsThatLackAField(t *testing.T) {
	client := newClient(t, Config{})
	orders := newTable[order](t, client, "", IndexOn("mail"))
	for _, mail := range []string{"", "a", ""} {
		must(orders.Insert(background, client, order{Mail: mail}))
	}
	lacking := Query{Equal: Fields{"mail": nil}}
	equal(t, numbersOf(must(orders.Query(background, client, lacking))), []int64{1, 3})
	equal(t, must(orders.Count(background, client, Query{})), 3)
	succeeds(t, client.Transact(background, func(ctx context.Context, tx *Tx) error {
		equal(t, must(orders.Count(ctx, tx, lacking)), 2)
		orders.UpdateTx(tx, 2, Remove("mail"))
		equal(t, must(orders.Count(ctx, tx, lacking)), 3)
		return nil
	}))
}

func TestATypedTableRefusesWrongNamesAndValuesWithoutACall(t *testing.T) {
	type wide struct {
		*order
		Quoted int       `json:"quoted,string"`
		At     time.Time `json:"at"`
		Nested shipment  `json:"nested"`
		Hidden string    `json:"-"`
	}
	client, calls := newCountingClient(t)
	rows := NewTable[*wide](t.Name(), UniqueOn("emial"))
	failsWith(t, rows.Create(background, client), ErrInvalidArgument)
	failsWith(t, errorOf(rows.Get(background, client, 1, "emial")), ErrInvalidArgument)
	for _, option := range []UpdateOption{
		Set("stauts", ""), Set("User", ""), Set("Hidden", ""), Set("user", 3), Set("price", 1.5), Set("quoted", 1), Set("at", "noon"),
		Set("nested", Fields{"odrer": 1}), Expect("stauts", nil), Expect("price", "1"), Remove("stauts"), Increment("user", 1),
	} {
		failsWith(t, rows.Update(background, client, 1, option), ErrInvalidArgument)
	}
	for _, query := range []Query{
		{Equal: Fields{"emial": nil}}, {Equal: Fields{"user": 1}}, {OrderBy: "emial"}, {OrderBy: "price", Below: "1"}, {Fields: []string{"emial"}},
	} {
		failsWith(t, errorOf(rows.Query(background, client, query)), ErrInvalidArgument)
	}
	equal(t, calls.Load(), 0)
	failsWith(t, rows.Update(background, client, 1, Set("user", nil), Set("price", RefTo(1)), Set("quoted", "1"), Set("at", time.Now())), ErrNotFound)
}

func TestARowOfAnotherTypeFailsAloneAndCanBeRepaired(t *testing.T) {
	client := newClient(t, Config{})
	orders := newTable[order](t, client, "")
	for _, user := range []any{3, "ann"} {
		must(NewTable[Fields](t.Name()).Insert(background, client, Fields{"user": user}))
	}
	rows := must(orders.Query(background, client, Query{})).Rows
	err := errorOf(rows[0].Value())
	failsWith(t, err, ErrInvalidArgument)
	equal(t, strings.Contains(err.Error(), t.Name()+"/1 "), true)
	equal(t, must(rows[1].Value()).User, "ann")
	succeeds(t, orders.Update(background, client, rows[0].ID, Set("user", "bob")))
	equal(t, must(orders.Get(background, client, 1)).User, "bob")
}

func TestModifyStoresAZeroThatTheRowLacks(t *testing.T) {
	client := newClient(t, Config{})
	orders := newTable[order](t, client, "")
	for _, stored := range []string{`{"user":"ann"}`, `{"user":"ann","price":null}`} {
		key := t.Name() + "/a"
		must(client.Put(background, key, stored))
		version := must(client.Get(background, key)).Version
		// The second call has nothing to write.
		for range 2 {
			succeeds(t, orders.Modify(background, client, "a", func(row *order) error { row.Price, row.Mail = 0, ""; return nil }))
		}
		equal(t, must(Get[Fields](background, client, key)), Fields{"user": "ann", "price": 0.0})
		equal(t, must(client.Get(background, key)).Version, version+1)
	}
}

func TestOnlyRebuildIndexesRevivesAnIndex(t *testing.T) {
	client := newClient(t, Config{})
	orders, reports := newTable[order](t, client, "", UniqueOn("user"), IndexOn("user")), countWarnings(t, "an index was dropped")
	succeeds(t, orders.DropIndex(background, client, UniqueOn("user")))
	succeeds(t, orders.Create(background, client))
	equal(t, reports.Load(), 1)
	for range 2 {
		must(orders.Insert(background, client, order{User: "ann"}))
	}
	failsWith(t, orders.RebuildIndexes(background, client), ErrInvalidArgument)
	must(orders.Delete(background, client, 2))
	equal(t, strings.Contains(fmt.Sprint(orders.Create(background, client)), "call RebuildIndexes"), true)
	succeeds(t, orders.RebuildIndexes(background, client))
	failsWith(t, errorOf(orders.Insert(background, client, order{User: "ann"})), ErrAlreadyExists)
}

func TestEachIDHasOneTextForm(t *testing.T) {
	for stored, id := range map[string]any{
		Pad(0): int64(0), Pad(42): int64(42), Pad(math.MaxInt64): int64(math.MaxInt64), "42": "=42", "=42": "==42", "0": "=0",
		"042": "042", "=042": "=042", "-1": "-1", "+1": "+1", "=": "=", "ann": "ann", "=" + Pad(1): "=" + Pad(1),
		"9223372036854775808": "9223372036854775808", "09223372036854775808": "09223372036854775808",
	} {
		equal(t, parseID(stored, nil), id)
		equal(t, must(Table[order]{}.storedID(nil, id)), stored)
		equal(t, must(Table[order]{}.storedID(nil, fmt.Sprint(id))), stored)
	}
}
