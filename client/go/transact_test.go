package keel

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

func listAll(t *testing.T, from Reader, prefix string, options ...ListOption) (rows []string) {
	t.Helper()
	for kv, err := range from.List(background, prefix, options...) {
		succeeds(t, err)
		rows = append(rows, kv.Key+"="+string(kv.Value))
	}
	return rows
}

// A model is a store that executes each step at once.
type model map[string]string

func (m model) list(prefix, after string, isDescending bool, limit int) (rows []string) {
	keys := slices.Sorted(maps.Keys(m))
	if isDescending {
		slices.Reverse(keys)
	}
	for _, key := range keys {
		isAfter := after == "" || (key != after && (key < after) == isDescending)
		if strings.HasPrefix(key, prefix) && isAfter && (limit == 0 || len(rows) < limit) {
			rows = append(rows, key+"="+m[key])
		}
	}
	return rows
}

// A modelRun does the same random steps with a transaction and with a model.
type modelRun struct {
	*testing.T
	random  *rand.Rand
	prefix  string
	model   model
	numbers map[*Number]int64
}

func (r *modelRun) pickKey() string {
	return r.prefix + []string{"a/", "b/"}[r.random.IntN(2)] + strconv.Itoa(r.random.IntN(4))
}

func (r *modelRun) step(tx *Tx) {
	key := r.pickKey()
	switch r.random.IntN(8) {
	case 0, 1:
		r.model[key] = strconv.Itoa(r.random.IntN(100))
		tx.Put(key, r.model[key])
	case 2:
		tx.Delete(key)
		delete(r.model, key)
	case 3, 4:
		sum, _ := strconv.ParseInt(r.model[key], 10, 64)
		r.numbers[tx.Add(key, 1)], r.model[key] = sum+1, strconv.FormatInt(sum+1, 10)
	case 7:
		keys := []string{key, r.pickKey(), r.pickKey()}
		values, err := GetMany[string](background, tx, keys...)
		succeeds(r.T, err)
		for i, value := range values {
			equal(r.T, *cmp.Or(value, new(string)), r.model[keys[i]])
		}
	case 5:
		kv, err := tx.Get(background, key)
		equal(r.T, errors.Is(err, ErrNotFound), r.model[key] == "")
		equal(r.T, string(kv.Value), r.model[key])
	case 6:
		prefix, limit, isDescending := r.prefix+[]string{"", "a/"}[r.random.IntN(2)], r.random.IntN(3), r.random.IntN(2) == 0
		if r.random.IntN(2) == 0 || !strings.HasPrefix(key, prefix) {
			key = ""
		}
		options := []ListOption{After(key), Limit(limit)}
		if isDescending {
			options = append(options, Descending())
		}
		equal(r.T, listAll(r.T, tx, prefix, options...), r.model.list(prefix, key, isDescending, limit))
	}
}

func TestRandomTransactionsAgreeWithAModel(t *testing.T) {
	client := newClient(t, Config{})
	for seed := range 100 {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			r := modelRun{T: t, random: rand.New(rand.NewPCG(uint64(seed), 0)), prefix: t.Name() + "/", model: model{}}
			for range 4 {
				r.numbers = map[*Number]int64{}
				succeeds(t, client.Transact(background, func(_ context.Context, tx *Tx) error {
					for range r.random.IntN(10) {
						r.step(tx)
					}
					return nil
				}))
				for number, want := range r.numbers {
					equal(t, number.Value(), want)
				}
				equal(t, listAll(t, client, r.prefix, PageSize(3), Descending()), r.model.list(r.prefix, "", true, 0))
			}
		})
	}
}

func TestOnlyAChangeInTheListedPartIsAConflict(t *testing.T) {
	client := newClient(t, Config{})
	for name, c := range map[string]struct {
		change func(prefix string) Op
		runs   int
	}{
		"put within":    {func(prefix string) Op { return OpPut(prefix+"2", "") }, 2},
		"delete within": {func(prefix string) Op { return OpDelete(Key(prefix + "1")) }, 2},
		"put beyond":    {func(prefix string) Op { return OpPut(prefix+"4", "") }, 1},
	} {
		prefix := fmt.Sprint(t.Name(), name, "/")
		_, err := client.Commit(background, Txn{Then: []Op{OpPut(prefix+"1", ""), OpPut(prefix+"3", ""), OpPut(prefix+"5", "")}})
		succeeds(t, err)
		runs := 0
		succeeds(t, client.Transact(background, func(ctx context.Context, tx *Tx) (err error) {
			tx.Put("seen", listAll(t, tx, prefix, Limit(2)))
			if runs++; runs == 1 {
				_, err = client.Commit(ctx, Txn{Then: []Op{c.change(prefix)}})
			}
			return err
		}))
		equal(t, runs, c.runs)
	}
}

func TestAPutInATransactionKeepsTheTTL(t *testing.T) {
	client := newClient(t, Config{})
	for name, c := range map[string]struct {
		write func(tx *Tx, key string)
		keeps bool
	}{
		"unread":   {func(tx *Tx, key string) { tx.Put(key, "2") }, true},
		"large":    {func(tx *Tx, key string) { tx.Put(key, make([]byte, 1<<20)) }, true},
		"read":     {func(tx *Tx, key string) { tx.Get(background, key); tx.Put(key, "2") }, true},
		"added":    {func(tx *Tx, key string) { tx.Add(key, 1); tx.Add(key, 1) }, true},
		"counted":  {func(tx *Tx, key string) { tx.Add(key, 1); tx.Get(background, key) }, true},
		"deleted":  {func(tx *Tx, key string) { tx.Delete(key); tx.Put(key, "2") }, false},
		"explicit": {func(tx *Tx, key string) { tx.Put(key, "2", NoExpiry()) }, false},
	} {
		key := t.Name() + name
		_, err := client.Put(background, key, 1, TTL(time.Hour))
		succeeds(t, err)
		succeeds(t, client.Transact(background, func(_ context.Context, tx *Tx) error { c.write(tx, key); return nil }))
		kv, err := client.Get(background, key)
		succeeds(t, err)
		equal(t, []any{name, kv.Version, !kv.ExpiresAt.IsZero()}, []any{name, int64(2), c.keeps})
	}
}

func TestRepeatedAdditionsReadNothing(t *testing.T) {
	client := newClient(t, Config{})
	var first, second *Number
	succeeds(t, client.Transact(background, func(ctx context.Context, tx *Tx) error {
		equal(t, first, nil) // There is no second run.
		first, second = tx.Add(t.Name(), 1), tx.Add(t.Name(), 2, Max(13))
		_, err := client.Add(ctx, t.Name(), 10)
		return err
	}))
	equal(t, []int64{first.Value(), second.Value()}, []int64{11, 13})
}

func TestGetManyReadsMoreKeysThanOneCallTakes(t *testing.T) {
	client := newClient(t, Config{})
	keys := make([]string, 2100)
	for i := range keys {
		keys[i] = fmt.Sprint(t.Name(), i)
	}
	_, err := client.Commit(background, Txn{Then: []Op{OpPut(keys[1], 1), OpPut(keys[2099], 2099)}})
	succeeds(t, err)
	check := func(from Reader) {
		values := must(GetMany[int](background, from, keys...))
		equal(t, []any{len(values), values[0] == nil, *values[1], *values[2099]}, []any{2100, true, 1, 2099})
	}
	check(client)
	succeeds(t, client.Transact(background, func(_ context.Context, tx *Tx) error { check(tx); return nil }))
}

func TestATransactionCanHave2000Steps(t *testing.T) {
	client := newClient(t, Config{})
	write := func(count int) error {
		return client.Transact(background, func(ctx context.Context, tx *Tx) error {
			for i := range count - 1 {
				tx.Put(fmt.Sprint(t.Name(), i), i)
			}
			for _, err := range tx.List(ctx, t.Name(), Limit(1)) {
				return err
			}
			return nil
		})
	}
	succeeds(t, write(2000))
	failsWith(t, write(2001), ErrInvalidArgument)
}

func TestATransactionMakesOnlyTheCallsThatItNeeds(t *testing.T) {
	client, calls := newCountingClient(t)
	orders := newTable[order](t, client, "")
	a, b := t.Name()+"a", t.Name()+"b"
	for name, c := range map[string]struct {
		run   func(tx *Tx)
		calls int64
	}{
		"writes":     {func(tx *Tx) { tx.Put(a, 1); tx.Add(a, 1); orders.InsertTx(tx, order{}) }, 1},
		"reads":      {func(tx *Tx) { tx.GetMany(background, a, b, a); tx.Get(background, b) }, 1},
		"own writes": {func(tx *Tx) { tx.Put(a, 1); tx.Delete(b); tx.GetMany(background, a, b) }, 1},
		"untouched":  {func(tx *Tx) { tx.Get(background, a); tx.Put(b, 1); tx.Get(background, a) }, 2},
		"touched":    {func(tx *Tx) { tx.Get(background, a); tx.Add(a, 1); tx.Get(background, a); tx.Get(background, a) }, 3},
	} {
		calls.Store(0)
		succeeds(t, client.Transact(background, func(_ context.Context, tx *Tx) error { c.run(tx); return nil }))
		equal(t, []any{name, calls.Load()}, []any{name, c.calls})
	}
}

func TestOnlyAReadThatAWriteCanTouchReportsItsRefusal(t *testing.T) {
	client := newClient(t, Config{})
	failsWith(t, client.Transact(background, func(ctx context.Context, tx *Tx) error {
		tx.Add(t.Name(), -1, Min(0))
		failsWith(t, errorOf(tx.Get(ctx, t.Name()+"-other")), ErrNotFound)
		failsWith(t, errorOf(tx.Get(ctx, t.Name())), ErrOutOfRange)
		return nil
	}), ErrOutOfRange)
}

func TestATransactionRunsAgainAfterItsRevisionWasCompacted(t *testing.T) {
	client := newClient(t, Config{})
	runs := 0
	succeeds(t, client.Transact(background, func(ctx context.Context, tx *Tx) error {
		tx.Get(ctx, "first")
		if runs++; runs == 1 {
			revision, err := client.Put(ctx, t.Name(), "")
			succeeds(t, err)
			compact := method{path: "/etcdserverpb.KV/Compact", writes: true}
			succeeds(t, client.call(ctx, compact, &pb.CompactionRequest{Revision: revision}, &pb.CompactionResponse{}))
		}
		// The function ignores the error of this read.
		tx.Get(ctx, "second")
		return nil
	}))
	equal(t, runs, 2)
}

func TestATimeoutInAReadAfterAConflictIsAConflict(t *testing.T) {
	client := newClient(t, Config{Timeout: 5 * time.Second})
	failsWith(t, client.Transact(background, func(ctx context.Context, tx *Tx) error {
		if _, err := tx.Get(ctx, t.Name()); err == nil {
			<-ctx.Done()
			_, err = tx.Get(ctx, "late")
			return err
		}
		tx.Put("late", "")
		_, err := client.Put(ctx, t.Name(), "")
		return err
	}), ErrConflict)
}

func TestAMisusedTransactionWritesNothing(t *testing.T) {
	client := newClient(t, Config{})
	for _, misuse := range []func(*Tx){
		func(tx *Tx) { tx.Add("counter", 1).Value() },
		func(tx *Tx) { tx.Put("key", fmt.Sprint("INV-", tx.Add("counter", 1))) },
		func(tx *Tx) { tx.Put("key", tx.Add("counter", 1)) },
		func(tx *Tx) { tx.Put("key", nil) },
		func(tx *Tx) { tx.Put("key", "", TTL(0)) },
		func(tx *Tx) { tx.Put("key", "", TTL(time.Hour), WithLease(1)) },
		func(tx *Tx) { tx.Put("", "") },
	} {
		failsWith(t, client.Transact(background, func(_ context.Context, tx *Tx) error {
			tx.Put(t.Name(), "")
			misuse(tx)
			return nil
		}), ErrInvalidArgument)
	}
	_, err := client.Get(background, t.Name())
	failsWith(t, err, ErrNotFound)
}
