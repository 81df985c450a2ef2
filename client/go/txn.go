package keel

import (
	"cmp"
	"context"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/encoding/protowire"
)

// A Txn is one atomic step: if all conditions are true, the cluster executes the operations of
// Then, and otherwise those of Else. If an operation fails, nothing is written. A key may be
// changed only once, except by several additions. To decide in Go what to write, use
// [Client.Transact].
type Txn struct {
	If         []Condition
	Then, Else []Op
}

// A TxnResult is the reply to a [Txn].
type TxnResult struct {
	// Succeeded reports whether all conditions were true.
	Succeeded bool
	// Revision is the revision of the store after the transaction.
	Revision int64
	// ClusterID names the cluster that has answered. A restore may change it.
	ClusterID uint64
	// Results has one element for each operation of the list that was executed.
	Results []OpResult

	header *pb.ResponseHeader
	timeMs int64
}

// An OpResult is the result of an [Op].
type OpResult struct {
	KeyValues []KeyValue // the keys that [OpGet] has found
	Deleted   int64      // the number of keys that [OpDelete] has deleted
	Counter   int64      // the new value after [OpAdd]

	extensions fields // the encoded ResponseOp, with the fields that etcd does not have
}

func (r OpResult) insertedNumber() int64 {
	return r.extensions.nested(fieldResponseOpResponseInsert).int(fieldInsertResponseNumber)
}

func (r OpResult) updatedRow() []byte {
	return r.extensions.nested(fieldResponseOpResponseUpdate).nested(fieldUpdateResponseValue)
}

// An Op is an operation of a [Txn].
type Op struct {
	request fields // an encoded RequestOp
	traits
}

// The traits of a transaction's parts decide how it is sent.
type traits struct {
	writes, isLong, isClaim bool
	err                     error
}

func (t *traits) add(other traits) {
	t.writes = t.writes || other.writes
	t.isLong = t.isLong || other.isLong
	t.isClaim = t.isClaim || other.isClaim
	t.err = cmp.Or(t.err, other.err)
}

// OpGet reads a key or a prefix.
func OpGet(keys Range) Op { return opRange(read{keys: keys}.request(0)) }

func opRange(request *pb.RangeRequest) Op {
	return etcdOp(&pb.RequestOp{Request: &pb.RequestOp_RequestRange{RequestRange: request}},
		traits{isLong: len(request.RangeEnd) > 0})
}

// OpPut stores a value, as [Client.Put] does.
func OpPut(key string, value any, options ...PutOption) Op {
	p, err := newPut(key, value, options)
	op := p.op()
	op.err = err
	return op
}

func (p *put) op() Op {
	return etcdOp(&pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: p.request()}}, traits{writes: true})
}

// OpDelete deletes a key or a prefix.
func OpDelete(keys Range) Op {
	request := &pb.DeleteRangeRequest{Key: []byte(keys.start), RangeEnd: []byte(keys.end)}
	return etcdOp(&pb.RequestOp{Request: &pb.RequestOp_RequestDeleteRange{RequestDeleteRange: request}},
		traits{writes: true, isLong: !keys.isSingle()})
}

// OpAdd adds to a counter, as [Client.Add] does.
func OpAdd(key string, delta int64, options ...AddOption) Op {
	settings := apply(unbounded, options)
	add := fields{}.withBytes(fieldAddRequestKey, []byte(key)).withInt(fieldAddRequestDelta, delta)
	if settings.min != unbounded.min {
		add = add.withInt(fieldAddRequestMin, settings.min)
	}
	if settings.max != unbounded.max {
		add = add.withInt(fieldAddRequestMax, settings.max)
	}
	return keelOp(fieldRequestOpRequestAdd, add, nil)
}

func etcdOp(request *pb.RequestOp, t traits) Op {
	// Only a string field could fail, and neither operations nor conditions have one.
	encoded, _ := marshal(request)
	return Op{encoded, t}
}

// keelOp returns a write that etcd's API module does not have. With an error, its transaction is
// not sent.
func keelOp(kind protowire.Number, encoded fields, err error) Op {
	return Op{fields{}.withBytes(kind, encoded), traits{writes: true, err: err}}
}

func (t Txn) request() (request fields, all traits) {
	for _, condition := range t.If {
		if condition.compare == nil {
			all.err = errorf(ErrInvalidArgument, "the transaction has an empty Condition")
			continue
		}
		all.add(traits{err: condition.err})
		encoded, _ := marshal(condition.compare)
		request = request.withBytes(fieldTxnRequestCompare, encoded)
	}
	add := func(branch protowire.Number, ops []Op) {
		for _, op := range ops {
			if op.request == nil {
				op.err = errorf(ErrInvalidArgument, "the transaction has an empty Op")
			}
			all.add(op.traits)
			request = request.withBytes(branch, op.request)
		}
	}
	add(fieldTxnRequestSuccess, t.Then)
	add(fieldTxnRequestFailure, t.Else)
	return request, all
}

func (c *Client) commitOne(ctx context.Context, op Op) (OpResult, error) {
	result, err := c.Commit(ctx, Txn{Then: []Op{op}})
	if err != nil {
		return OpResult{}, err
	}
	return result.Results[0], nil
}

// Commit executes a transaction. False conditions are no error: see [TxnResult.Succeeded].
func (c *Client) Commit(ctx context.Context, txn Txn) (TxnResult, error) {
	return c.commit(ctx, txn, modeBranches)
}

func (c *Client) commit(ctx context.Context, txn Txn, mode int64) (TxnResult, error) {
	request, traits := txn.request()
	if mode != modeBranches {
		request = request.withInt(fieldTxnRequestMode, mode)
	}
	if traits.err != nil {
		return TxnResult{}, traits.err
	}
	m := methodTxn
	m.writes, m.isLong, m.isClaim = traits.writes && mode != modePreview, traits.isLong, traits.isClaim
	reply, err := c.callFields(ctx, m, request)
	if err != nil {
		return TxnResult{}, err
	}
	result, err := txnResultOf(reply)
	executed := txn.Else
	if result.Succeeded || mode == modePreview {
		executed = txn.Then
	} else if mode == modeSteps && err == nil {
		return TxnResult{}, nil
	}
	if err != nil || len(result.Results) != len(executed) {
		return TxnResult{}, invalidReplyError(m)
	}
	return result, nil
}

func txnResultOf(reply fields) (TxnResult, error) {
	header := &pb.ResponseHeader{}
	err := unmarshal(reply.nested(fieldTxnResponseHeader), header)
	result := TxnResult{
		Succeeded: reply.int(fieldTxnResponseSucceeded) != 0,
		Revision:  header.Revision,
		ClusterID: header.ClusterId,
		header:    header,
		timeMs:    reply.int(fieldTxnResponseTimeMs),
	}
	for response := range reply.each(fieldTxnResponseResponses) {
		each := OpResult{
			Deleted:    response.nested(fieldResponseOpResponseDeleteRange).int(fieldDeleteRangeResponseDeleted),
			Counter:    response.nested(fieldResponseOpResponseAdd).int(fieldAddResponseValue),
			extensions: response,
		}
		if encoded := response.nested(fieldResponseOpResponseRange); encoded != nil {
			var found pb.RangeResponse
			err = cmp.Or(err, unmarshal(encoded, &found))
			each.KeyValues = keyValuesOf(found.Kvs)
		}
		result.Results = append(result.Results, each)
	}
	return result, err
}
