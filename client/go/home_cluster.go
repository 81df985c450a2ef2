package keel

import (
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// A homeCluster is the cluster to which a watch or a lease belongs. A restore puts another cluster
// at the same addresses, in which the same revisions and leases mean something else. Only the target
// of a switchover continues its source, and its replies name that source as their predecessor.
// The first reply sets the id.
type homeCluster struct{ id uint64 }

func (h *homeCluster) checkWatch(reply *pb.ResponseHeader) error {
	return h.follow(reply, "read the keys again, and watch from there")
}

func (h *homeCluster) checkLease(reply *pb.ResponseHeader) error {
	return h.follow(reply, "take a new lease, and acquire its locks again")
}

func (h *homeCluster) follow(reply *pb.ResponseHeader, advice string) error {
	switch id := reply.GetClusterId(); {
	case id == 0 || id == h.id:
	case h.id == 0, uint64(extensionsOf(reply).int(fieldResponseHeaderPredecessorId)) == h.id:
		h.id = id
	default:
		return errorf(ErrClusterChanged, "the cluster has changed from %x to %x, as after a restore: %s", h.id, id, advice)
	}
	return nil
}
