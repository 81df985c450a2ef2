// All callers order the same product. Each order takes one item from the stock, draws the next order
// number, and writes the order and an entry in its buyer's index, all in one transaction.
package main

import (
	"encoding/base64"
	"fmt"
	"log"
	"strconv"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/types/known/emptypb"
)

const (
	firstStock   = 1_000_000_000
	numberDigits = 20 // as in the ids of a table
)

var (
	// Each run has its own keys, because the books must begin empty.
	shopPrefix  = fmt.Sprint("app/shop/", time.Now().UnixNano(), "/")
	stockKey    = shopPrefix + "stock"
	counterKey  = shopPrefix + "last-number"
	ordersTable = shopPrefix + "orders"
	ordersKey   = ordersTable + "/"
	indexKey    = shopPrefix + "by-buyer/"

	buyers   atomic.Int64
	attempts atomic.Int64
	hasTable atomic.Bool
)

func createStock(client *clientv3.Client, _ *Latencies) {
	put(client, stockKey, strconv.Itoa(firstStock))
	put(client, counterKey, "0")
}

func newBuyer() string { return fmt.Sprintf("%05d/", buyers.Add(1)) }

func formatNumber(number int) string { return fmt.Sprintf("%0*d", numberDigits, number) }

func parseNumber(text []byte) int {
	number, err := strconv.Atoi(string(text))
	check(err)
	return number
}

// An order begins with its buyer and its number, and is as large as the value of a plain put.
func newOrder(buyer, number string) string {
	return buyer + number + randomValue(valueBytes-len(buyer)-len(number))
}

// orderInLoop writes if the stock and the counter are unchanged. A failed attempt returns their new values.
func orderInLoop(client *clientv3.Client) func() {
	buyer := newBuyer()
	reads := []clientv3.Op{clientv3.OpGet(stockKey), clientv3.OpGet(counterKey)}
	return func() {
		reply, err := client.Txn(background).Then(reads...).Commit()
		check(err)
		for isPlaced := false; !isPlaced; isPlaced = reply.Succeeded {
			attempts.Add(1)
			stock, counter := reply.Responses[0].GetResponseRange().Kvs[0], reply.Responses[1].GetResponseRange().Kvs[0]
			next := parseNumber(counter.Value) + 1
			number := formatNumber(next)
			reply, err = client.Txn(background).If(
				clientv3.Compare(clientv3.ModRevision(stockKey), "=", stock.ModRevision),
				clientv3.Compare(clientv3.ModRevision(counterKey), "=", counter.ModRevision),
			).Then(
				clientv3.OpPut(stockKey, strconv.Itoa(parseNumber(stock.Value)-1)),
				clientv3.OpPut(counterKey, strconv.Itoa(next)),
				clientv3.OpPut(ordersKey+number, newOrder(buyer, number)),
				clientv3.OpPut(indexKey+buyer+number, number),
			).Else(reads...).Commit()
			check(err)
		}
	}
}

// A Message is encoded by hand, with the field numbers of api/keel/, so that this program
// needs no generated code.
type Message []byte

func (m Message) Number(field protowire.Number, value int64) Message {
	return protowire.AppendVarint(protowire.AppendTag(m, field, protowire.VarintType), uint64(value))
}

func (m Message) Bytes(field protowire.Number, value []byte) Message {
	return protowire.AppendBytes(protowire.AppendTag(m, field, protowire.BytesType), value)
}

func keyAndValue(key, value string) Message {
	return Message{}.Bytes(1, []byte(key)).Bytes(2, []byte(value))
}

func keyAndDelta(key string, delta int64) Message {
	return Message{}.Bytes(1, []byte(key)).Number(2, delta)
}

// Field returns the last field with this number, as it is encoded, or nil.
func (m Message) Field(wanted protowire.Number) (encoded []byte) {
	for len(m) > 0 {
		field, kind, tagBytes := protowire.ConsumeTag(m)
		end := tagBytes + protowire.ConsumeFieldValue(field, kind, m[tagBytes:])
		if field == wanted {
			encoded = m[tagBytes:end]
		}
		m = m[end:]
	}
	return encoded
}

// callKeel calls a method of Keel's own, over the connections and with the login of etcd's client.
func callKeel(client *clientv3.Client, method string, message Message) (Message, error) {
	request, reply := &emptypb.Empty{}, &emptypb.Empty{}
	request.ProtoReflect().SetUnknown([]byte(message))
	err := client.ActiveConnection().Invoke(background, "/keel.api."+method, request, reply)
	return Message(reply.ProtoReflect().GetUnknown()), err
}

// orderInOneCall uses a counter and a table. If the server does not have them, it uses the loop.
func orderInOneCall(client *clientv3.Client) func() {
	const successField, addField, insertField, minField = 2, 1000, 1001, 3
	byBuyer := Message{}.Bytes(1, []byte("buyer"))
	_, err := callKeel(client, "Tables/Create", Message{}.Bytes(1, []byte(ordersTable)).Bytes(2, byBuyer))
	if status.Code(err) == codes.Unimplemented {
		return orderInLoop(client)
	}
	check(err)
	hasTable.Store(true)
	start, end := `{"buyer":"`+newBuyer()+`","text":"`, `"}`
	return func() {
		attempts.Add(1)
		text := base64.StdEncoding.EncodeToString([]byte(randomValue(valueBytes)))[:valueBytes-len(start)-len(end)]
		take := Message{}.Bytes(addField, keyAndDelta(stockKey, -1).Number(minField, 0))
		insert := Message{}.Bytes(insertField, keyAndValue(ordersTable, start+text+end))
		_, err := callKeel(client, "KV/Txn", Message{}.Bytes(successField, take).Bytes(successField, insert))
		check(err)
	}
}

// checkBooks ends the program unless the cluster has exactly the orders that it has confirmed.
func checkBooks(client *clientv3.Client, sold int) {
	require := func(isTrue bool, format string, values ...any) {
		if !isTrue {
			log.Fatalf("the books are wrong after %d orders: %s", sold, fmt.Sprintf(format, values...))
		}
	}
	left := parseNumber(get(client, stockKey).Kvs[0].Value)
	require(sold+left == firstStock, "%d of %d items are left", left, firstStock)
	orders := get(client, ordersKey, clientv3.WithPrefix()).Kvs
	require(len(orders) == sold, "there are %d orders", len(orders))
	for position, order := range orders {
		require(string(order.Key) == ordersKey+formatNumber(position+1), "the order %d is missing", position+1)
	}
	if hasTable.Load() {
		const entriesField, problemsField = 3, 4
		verified, err := callKeel(client, "Tables/Verify", Message{}.Bytes(1, []byte(ordersTable)))
		check(err)
		entries, _ := protowire.ConsumeVarint(verified.Field(entriesField))
		problem, _ := protowire.ConsumeBytes(verified.Field(problemsField))
		require(int(entries) == sold && problem == nil, "there are %d index entries. %s", entries, problem)
		return
	}

	last, index := parseNumber(get(client, counterKey).Kvs[0].Value), map[string]string{}
	require(last == sold, "the last order number is %d", last)
	for _, entry := range get(client, indexKey, clientv3.WithPrefix()).Kvs {
		index[string(entry.Key)] = string(entry.Value)
	}
	require(len(index) == sold, "there are %d index entries", len(index))
	buyerAndNumberBytes := len(newBuyer()) + numberDigits
	for position, order := range orders {
		number := formatNumber(position + 1)
		require(index[indexKey+string(order.Value[:buyerAndNumberBytes])] == number, "the order %s is not in its buyer's index", number)
	}
}
