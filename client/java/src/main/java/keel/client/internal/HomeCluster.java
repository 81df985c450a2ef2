package keel.client.internal;

import keel.client.errors.KeelException;
import keel.client.internal.etcdserverpb.ResponseHeader;

/**
 * The cluster to which a watch or a lease belongs. It is thread-safe.
 *
 * <p>A restore puts another cluster at the same addresses, in which the same revisions and leases
 * mean something else. Only the target of a switchover continues its source, and its replies name
 * that source as their predecessor.
 */
public final class HomeCluster {
  private long id;

  /** With the id 0, the first reply decides. */
  public HomeCluster(long id) {
    this.id = id;
  }

  /** Returns the error with which this reply ends a watch, or null. */
  public KeelException checkWatch(ResponseHeader reply) {
    return follow(reply, "read the keys again, and watch from there");
  }

  /** Returns the error with which this reply ends a lease, or null. */
  public KeelException checkLease(ResponseHeader reply) {
    return follow(reply, "take a new lease, and acquire its locks again");
  }

  private synchronized KeelException follow(ResponseHeader reply, String advice) {
    if (reply.getClusterId() == 0 || reply.getClusterId() == id) {
      return null;
    }
    if (id != 0 && reply.getPredecessorId() != id) {
      return new KeelException.ClusterChanged(
          "the cluster has changed from %x to %x, as after a restore: %s"
              .formatted(id, reply.getClusterId(), advice));
    }
    id = reply.getClusterId();
    return null;
  }
}
