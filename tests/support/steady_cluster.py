"""Clusters for cases that are not about elections or timeouts, on a machine that may stand still for seconds.

etcd's clients do not repeat a write that an election has interrupted. So these members keep their leader, and etcdctl
and keelctl wait long for replies. A leader that is killed is still replaced at once. A command may set its own timeouts."""

import pathlib

from tests.support.adaptive_timeout import wait_for
from tests.support.cluster import PATIENT_CLIENT, STEADY_LEADER, Cluster
from tests.support.tls_cluster import AuthCluster, TlsCluster

# The shortest lease with STEADY_LEADER. It outlasts the next command on a busy machine.
SHORT_TTL_S = 8


class SteadyCluster(Cluster):
    def __init__(self, program, extra=(), **options):
        # etcd would wait for the whole timeout after each kill.
        steady = [] if pathlib.Path(program).name == "etcd" else [STEADY_LEADER]
        super().__init__(program, extra=[*steady, *extra], **options)

    def start(self, *more, **changed):
        """Also waits until the member list is complete, because a healthy member may not have published its URLs yet."""
        super().start(*more, **changed)
        for member in self.members:
            wait_for(f"{member.name} lists both URLs of each member", lambda one=member: (
                one.call("/etcdserverpb.Cluster/MemberList", b"").count(b"://") >= 2 * len(self.members)))

    def client_command(self, program, *arguments, **options):
        return super().client_command(program, *PATIENT_CLIENT, *arguments, **options)


class SteadyTlsCluster(TlsCluster, SteadyCluster):
    pass


class SteadyAuthCluster(AuthCluster, SteadyCluster):
    pass
