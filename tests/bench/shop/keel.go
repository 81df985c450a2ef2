package main

import (
	"context"
	"fmt"
	"log"
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/types/known/emptypb"

	keel "keel/client"
)

// This is a server's default limit of operations in a transaction.
const batchMax = 128

var (
	orders = keel.NewTable[Order]("orders", keel.IndexOn("user"), keel.IndexOn("status"))
	tasks  = keel.NewQueue[string]("tasks")
)

type keelShop struct{ client *keel.Client }

func connectToKeel() keelShop {
	return keelShop{must(keel.New(keel.Config{Endpoints: []string{*address}}))}
}

func (s keelShop) Close() { s.client.Close() }

func stockKey(item int) string { return fmt.Sprint("stock/", item) }

func (s keelShop) transact(write func(tx *keel.Tx)) {
	check(s.client.Transact(background, func(_ context.Context, tx *keel.Tx) error {
		write(tx)
		return nil
	}))
}

func (s keelShop) Create() {
	check(orders.Create(background, s.client))
	check(tasks.Create(background, s.client))
	share(itemCount, func(item int) { must(s.client.Add(background, stockKey(item), firstStock)) })
	s.age()
}

func (s keelShop) Sell(order Order) {
	s.transact(func(tx *keel.Tx) {
		tx.Add(stockKey(order.Item), -1, keel.Min(0))
		orders.InsertTx(tx, order)
	})
}

func (s keelShop) Import(batch []Order) {
	s.transact(func(tx *keel.Tx) {
		for _, order := range batch {
			orders.InsertTx(tx, order)
		}
	})
}

func (s keelShop) Get(number int) Order { return must(orders.Get(background, s.client, number)) }

func (s keelShop) SetStatus(number int, status string) {
	check(orders.Update(background, s.client, number, keel.Set("status", status)))
}

func (s keelShop) ReadNewest(user int) int {
	newest := keel.Query{Equal: keel.Fields{"user": user}, Descending: true, Limit: pageRows}
	return len(must(orders.Query(background, s.client, newest)).Rows)
}

func (s keelShop) Enqueue() { must(tasks.Enqueue(background, s.client, taskBody)) }

func (s keelShop) ClaimAndFinish() bool {
	task := must(tasks.Claim(background, s.client, keel.ClaimOptions{Duration: time.Minute}))
	if task != nil {
		check(task.Finish(background, s.client))
	}
	return task != nil
}

// age adds the old orders, and enqueues, claims and finishes as many tasks.
func (s keelShop) age() {
	first, _, _ := strings.Cut(strings.TrimPrefix(*address, "http://"), ",")
	conn := must(grpc.NewClient("passthrough:///"+first, grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithNoProxy()))
	defer conn.Close()
	const ordersPerReport = 50_000
	var added atomic.Int64
	share((*aged+batchMax-1)/batchMax, func(batch int) {
		count := min(batchMax, *aged-batch*batchMax)
		s.transact(func(tx *keel.Tx) {
			for range count {
				orders.InsertTx(tx, newOrder(rand.IntN(userCount), rand.IntN(itemCount)))
			}
		})
		s.transact(func(tx *keel.Tx) {
			for range count {
				tasks.EnqueueTx(tx, taskBody)
			}
		})
		claimAndFinishMany(conn, count)
		if total := added.Add(int64(count)); total%ordersPerReport < int64(count) {
			log.Printf("added %d of %d old orders and finished tasks", total, *aged)
		}
	})
}

// claimAndFinishMany encodes its two transactions by hand, with the field numbers of api/keel/kv.proto
// and tables.proto, because the library claims one task at a time.
func claimAndFinishMany(conn *grpc.ClientConn, count int) {
	const success, responses, claim, settle = 2, 3, 1005, 1006 // in transactions and their operations
	const queueName, claimedTask, taskNumber, taskClaim, settledNumber, settledClaim = 1, 2, 1, 4, 2, 3
	commit := func(txn message) message {
		var request, reply emptypb.Empty
		request.ProtoReflect().SetUnknown([]byte(txn))
		// A member that is overloaded refuses a write without executing it.
		for {
			err := conn.Invoke(background, "/keel.api.KV/Txn", &request, &reply)
			if status.Code(err) != codes.ResourceExhausted {
				check(err)
				break
			}
			time.Sleep(100 * time.Millisecond)
		}
		return message(reply.ProtoReflect().GetUnknown())
	}
	inQueue := func() message { return message{}.with(queueName, message("tasks")) }
	var claims, finishes message
	for range count {
		claims = claims.with(success, message{}.with(claim, inQueue()))
	}
	for _, response := range commit(claims).all(responses) {
		task := response.only(claim).only(claimedTask)
		finish := inQueue().withVarint(settledNumber, task.only(taskNumber)).withVarint(settledClaim, task.only(taskClaim))
		finishes = finishes.with(success, message{}.with(settle, finish))
	}
	commit(finishes)
}

// A message is encoded Protobuf.
type message []byte

func (m message) with(field protowire.Number, value message) message {
	return protowire.AppendBytes(protowire.AppendTag(m, field, protowire.BytesType), value)
}

func (m message) withVarint(field protowire.Number, encoded message) message {
	return append(protowire.AppendTag(m, field, protowire.VarintType), encoded...)
}

// all returns the values of a field. An integer stays encoded.
func (m message) all(field protowire.Number) (values []message) {
	for len(m) > 0 {
		number, kind, length := protowire.ConsumeField(m)
		check(protowire.ParseError(length))
		value := m[protowire.SizeTag(number):length]
		if kind == protowire.BytesType {
			value, _ = protowire.ConsumeBytes(value)
		}
		if number == field {
			values = append(values, value)
		}
		m = m[length:]
	}
	return values
}

func (m message) only(field protowire.Number) message {
	values := m.all(field)
	if len(values) != 1 {
		log.Fatalf("a claim has returned no task: its reply has the field %d %d times", field, len(values))
	}
	return values[0]
}
