package keel

import (
	"strconv"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// An expectedCluster is the id of the only cluster whose answer counts. A member of another Keel
// cluster refuses a call that names it. etcd ignores it, so the client checks the replies too.
type expectedCluster uint64

const anyCluster expectedCluster = 0

// The outcome is unknown, because that cluster may be a restored one that the client will follow.
var errForeignAnswer = status.Error(codes.Unavailable, "another cluster may have answered at this address")

func (e expectedCluster) appendTo(pairs []string) []string {
	if e == anyCluster {
		return pairs
	}
	return append(pairs, "keel-cluster-id", strconv.FormatUint(uint64(e), 10))
}

// allows reports whether a reply with this id in its header counts.
func (e expectedCluster) allows(id uint64) bool {
	return e == anyCluster || id == 0 || id == uint64(e)
}

// clusterOf reads the id without decoding the reply.
func clusterOf(reply fields) uint64 {
	return uint64(reply.nested(fieldTxnResponseHeader).int(fieldResponseHeaderClusterId))
}
