package keel

import (
	"context"
	"strconv"
	"strings"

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

// clusterOf reads the id without decoding the reply. It is field 1 of the header.
func clusterOf(reply fields) uint64 {
	return uint64(reply.nested(fieldTxnResponseHeader).int(fieldResponseHeaderClusterId))
}

// isForeign reports whether the answer to an attempt must not count, because it may come from
// another cluster.
func (c *Client) isForeign(ctx context.Context, a *attempt, expected expectedCluster) bool {
	if expected == anyCluster {
		return false
	}
	if a.err == nil {
		return !expected.allows(clusterOf(a.reply))
	}
	if !needsConfirmation(a.err) {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	list := c.send(ctx, a.member, methodMembers, nil, &ticket{})
	return list.err != nil || !expected.allows(clusterOf(list.reply))
}

// An error has no header. These errors are rare, and would mislead if another cluster sent them.
func needsConfirmation(err error) bool {
	return status.Code(err) == codes.Unimplemented ||
		strings.HasPrefix(messageOf(err), "etcdserver: mvcc: required revision") ||
		strings.HasPrefix(messageOf(err), "etcdserver: requested lease not found")
}
