#include "client/cpp/core/home_cluster.h"

#include <string>

#include "base/numbers.h"

namespace keel {

Status HomeCluster::CheckWatch(const Header& reply) {
  return Follow(reply, "read the keys again, and watch from there");
}

Status HomeCluster::CheckLease(const Header& reply) {
  // etcd goes on renewing leases after a migration, so both clusters may answer for a while.
  if (reply.cluster_id == first_id_) return {};
  return Follow(reply, "take a new lease, and acquire its locks again");
}

Status HomeCluster::Follow(const Header& reply, std::string_view advice) {
  if (reply.cluster_id == 0 || reply.cluster_id == id_) return {};
  if (id_ != 0 && reply.predecessor_id != id_) {
    return WithKind(FailedPrecondition("the cluster has changed from " + HexNumber(id_) + " to " +
                                       HexNumber(reply.cluster_id) +
                                       ", as after a restore: " + std::string(advice)),
                    ErrorKind::kClusterChanged);
  }
  id_ = reply.cluster_id;
  if (first_id_ == 0) first_id_ = id_;
  return {};
}

bool NeedsNewRead(const Status& status) {
  return status.code() == Code::kOutOfRange || ErrorKindOf(status) == ErrorKind::kClusterChanged;
}

}  // namespace keel
