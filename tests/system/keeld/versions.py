"""Switches members between keeld and keeld-next, which stands in for the next version of Keel."""

from tests.support.adaptive_timeout import wait_for, wait_for_end
from tests.support.cluster import PATIENT_CLIENT
from tests.support.settings import program_path

NEEDS_NEW_PROGRAM = "install Keel 99.0.0 or later"


def keelctl(cluster, *arguments):
    return cluster.run_client(program_path("keelctl"), *PATIENT_CLIENT, *arguments)


def start(member, program):
    """Starts the member with `program`, after stopping it if it runs."""
    if member.is_running():
        assert member.stop() == 0
    member.cluster.program = program_path(program)
    member.start()


def expect_version(cluster, version):
    wait_for(f"cluster version {version}", lambda: all(
        member.metric("keel_cluster_version") == version for member in cluster.running()))


def expect_refused_start(member):
    assert wait_for_end(member.process, 30) == 1
    assert NEEDS_NEW_PROGRAM in member.log().splitlines()[-1], member.log()[-500:]
