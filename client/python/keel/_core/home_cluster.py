"""The cluster to which a watch or a lease belongs.

A restore puts another cluster at the same addresses, in which the same revisions and leases mean
something else. Only the target of a switchover continues its source, and its replies name that
source as their predecessor.
"""

from __future__ import annotations

from .. import _proto as pb
from .._errors import ClusterChangedError


class HomeCluster:
    """Its checks return the error with which a reply ends the watch or the lease, or None."""

    def __init__(self, cluster_id: int = 0) -> None:
        """With the id 0, the first reply decides."""
        self._id = cluster_id

    def check_watch(self, reply: pb.ResponseHeader) -> ClusterChangedError | None:
        return self._follow(reply, "read the keys again, and watch from there")

    def check_lease(self, reply: pb.ResponseHeader) -> ClusterChangedError | None:
        return self._follow(reply, "take a new lease, and acquire its locks again")

    def _follow(self, reply: pb.ResponseHeader, advice: str) -> ClusterChangedError | None:
        old, new = self._id, reply.cluster_id
        if new and old not in (0, new, reply.predecessor_id):
            return ClusterChangedError(
                f"the cluster has changed from {old:x} to {new:x}, as after a restore: {advice}"
            )
        self._id = new or old
        return None
