package keel

import (
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// A Condition decides which operations a [Txn] executes.
type Condition struct {
	compare *pb.Compare
	err     error
}

// Exists is true if the key exists.
func Exists(key string) Condition { return CreateRevisionOf(key).Greater(0) }

// Missing is true if the key does not exist.
func Missing(key string) Condition { return CreateRevisionOf(key).Equal(0) }

// A Property is a part of a key that a [Condition] can compare with a T.
type Property[T any] struct {
	key    string
	target pb.Compare_CompareTarget
}

// ValueOf is the value of a key. It is compared byte by byte with the stored form of the operand,
// so 10 is less than 9. Every condition on the value of a missing key is false.
func ValueOf(key string) Property[any] { return Property[any]{key, pb.Compare_VALUE} }

// VersionOf is the number of puts since the key was created, or 0 if it is missing.
func VersionOf(key string) Property[int64] { return Property[int64]{key, pb.Compare_VERSION} }

// CreateRevisionOf is the revision at which the key was created, or 0 if it is missing.
func CreateRevisionOf(key string) Property[int64] {
	return Property[int64]{key, pb.Compare_CREATE}
}

// ModRevisionOf is the revision at which the key was last changed, or 0 if it is missing.
func ModRevisionOf(key string) Property[int64] { return Property[int64]{key, pb.Compare_MOD} }

// Equal is true if the property equals the operand.
func (p Property[T]) Equal(operand T) Condition { return p.compare(pb.Compare_EQUAL, operand) }

// NotEqual is true if the property differs from the operand.
func (p Property[T]) NotEqual(operand T) Condition { return p.compare(pb.Compare_NOT_EQUAL, operand) }

// Less is true if the property is less than the operand.
func (p Property[T]) Less(operand T) Condition { return p.compare(pb.Compare_LESS, operand) }

// Greater is true if the property is greater than the operand.
func (p Property[T]) Greater(operand T) Condition { return p.compare(pb.Compare_GREATER, operand) }

func (p Property[T]) compare(result pb.Compare_CompareResult, operand any) Condition {
	compare := &pb.Compare{Key: []byte(p.key), Target: p.target, Result: result}
	number, _ := operand.(int64)
	switch p.target {
	case pb.Compare_VALUE:
		value, err := encode(p.key, operand)
		// gogo would leave out a nil value.
		compare.TargetUnion = &pb.Compare_Value{Value: append([]byte{}, value...)}
		return Condition{compare: compare, err: err}
	case pb.Compare_VERSION:
		compare.TargetUnion = &pb.Compare_Version{Version: number}
	case pb.Compare_CREATE:
		compare.TargetUnion = &pb.Compare_CreateRevision{CreateRevision: number}
	case pb.Compare_MOD:
		compare.TargetUnion = &pb.Compare_ModRevision{ModRevision: number}
	}
	return Condition{compare: compare}
}
