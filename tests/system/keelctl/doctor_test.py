"""Runs keelctl doctor on clusters of real processes. Each cluster has one problem, which keelctl
doctor must name. A healthy cluster must have no findings."""

import json
import re
import resource
import signal
import subprocess

import grpc
import pytest
from etcd3 import etcdrpc as rpc

from tests.support.adaptive_timeout import wait_for
from tests.support.steady_cluster import SteadyCluster
from tests.support.tls_cluster import TlsCluster
from tests.system.keelctl.calls import KEELCTL, keelctl

# Each case mostly waits for its cluster to start, so three cases run at a time.
pytestmark = pytest.mark.cluster(make=SteadyCluster)
ALARMS_LISTED = re.compile(r'^grpc_server_started_total\{.*grpc_method="Alarm".*\} [1-9]', re.MULTILINE)


def doctor(cluster, *arguments, endpoints=None, watch_for="300ms", ignored=("no-backup",)):
    """Returns the names of the findings, except slow-network, which is true on a busy machine, and single-voter.
    Only the cases about backups have one."""
    result = keelctl(cluster, "doctor", f"--watch-for={watch_for}", "-w", "json", *arguments,
                     endpoints=endpoints, timeout_s=60)
    findings = json.loads(result.stdout)
    faults = [each["name"] for each in findings if each["severity"] == "fault"]
    assert result.returncode == (1 if faults else 0), result.stdout + result.stderr
    return sorted({each["name"] for each in findings} - {"slow-network", "single-voter", *ignored})


# The disk of a busy machine may really be slow, so only the case about slow disks checks it.
PATIENT = "--slow-sync=20s"
# For cases in which calls only wait for their timeout.
HASTY = "--command-timeout=2s"


def await_findings(cluster, names, *arguments, **options):
    """Members may need a moment to connect to each other, and to notice that one is gone."""
    wait_for(f"the findings are {names}", lambda: doctor(cluster, PATIENT, *arguments, **options) == names, timeout_s=60)


def backup_status(cluster):
    return json.loads(keelctl(cluster, "status", "-w", "json").stdout)["backup"]


def start_with_archive(cluster, *flags, members=None):
    (cluster.directory / "archive").mkdir()
    for member in members or cluster.members:
        member.start(f"--archive={cluster.directory / 'archive'}", *flags)


@pytest.mark.cluster(starts=False)
def test_a_healthy_cluster_has_no_findings(cluster):
    start_with_archive(cluster)
    wait_for("a successful put", lambda: keelctl(cluster, "put", "a", "b").returncode == 0)
    wait_for("a rehearsal passes", lambda: backup_status(cluster)["rehearsal"] == "passed")
    await_findings(cluster, [], ignored=())
    for _ in range(2):
        assert doctor(cluster, PATIENT, ignored=()) == []
    wait_for("status shows the backup", lambda: re.search(
        r"^backup restorable to 20\S+Z \(.* ago\)   rehearsal passed .* ago$", keelctl(cluster, "status").stdout, re.MULTILINE))


def test_no_backup_until_a_snapshot_is_saved(cluster):
    await_findings(cluster, ["no-backup"], ignored=())
    assert "\nbackup none\n" in keelctl(cluster, "status").stdout
    assert backup_status(cluster)["snapshotTime"] is None
    assert keelctl(cluster, "snapshot", "save", str(cluster.directory / "saved"), endpoints=[cluster.follower()]).returncode == 0
    assert doctor(cluster, PATIENT, ignored=()) == []
    assert "\nbackup snapshot saved " in keelctl(cluster, "status").stdout


@pytest.mark.cluster(starts=False)
def test_the_flag_of_one_member_gives_all_an_archive(cluster):
    start_with_archive(cluster, members=cluster.members[:1])
    for member in cluster.members[1:]:
        member.start()
    cluster.leader()
    wait_for("all have an archive", lambda: all(member.metric("keel_archive_enabled") for member in cluster.members))
    await_findings(cluster, [], ignored=())


@pytest.mark.cluster(nodes=1, starts=False)
def test_an_archive_without_rehearsals(cluster):
    start_with_archive(cluster, "--archive-rehearsal-interval=0")
    cluster.leader()
    await_findings(cluster, ["rehearsals-off"], ignored=())


def test_a_dead_member(cluster):
    cluster.follower().kill()
    await_findings(cluster, ["member-down"])


def test_no_majority(cluster):
    for member in cluster.members[:2]:
        member.kill()
    await_findings(cluster, ["member-down", "no-quorum"], HASTY)


@pytest.mark.cluster(nodes=1)
def test_a_missing_login_does_not_look_like_a_dead_cluster(cluster):
    for arguments in (("user", "add", "root:pw"), ("user", "grant-role", "root", "root"), ("auth", "enable")):
        assert keelctl(cluster, *arguments).returncode == 0, str(arguments)
    refused = keelctl(cluster, "doctor")
    assert ("--user" in refused.stderr, "no-quorum" in refused.stdout) == (True, False), refused.stderr


# With forwarded ports or containers the advertised addresses may be unreachable for keelctl.
@pytest.mark.cluster(extra=("--advertise-client-urls=http://127.0.0.1:1",))
def test_unreachable_advertised_addresses(cluster):
    await_findings(cluster, [])
    assert keelctl(cluster, "status").returncode == 0
    assert doctor(cluster, PATIENT, endpoints=cluster.members[:1]) == ["member-unreachable"]
    cluster.follower().kill()
    await_findings(cluster, ["member-down"])


def test_a_frozen_member(cluster):
    frozen = cluster.follower().process
    frozen.send_signal(signal.SIGSTOP)
    await_findings(cluster, ["member-down"], HASTY, endpoints=cluster.members)
    frozen.send_signal(signal.SIGCONT)
    await_findings(cluster, [])


# With --listen-client-http-urls, a member serves only gRPC on its advertised port.
@pytest.mark.cluster(nodes=1,
                     starts=False,
                     extra=("--listen-client-http-urls=http://127.0.0.1:0", "--quota-backend-bytes=100000"))
def test_http_on_a_port_of_its_own(cluster):
    cluster.members[0].start()
    wait_for("a successful put", lambda: keelctl(cluster, "put", "large", stdin="x" * 85000).returncode == 0)
    await_findings(cluster, ["near-quota"])
    status = keelctl(cluster, "status").stdout
    assert ("keys 1 " in status, " keel " in status) == (True, True), status


@pytest.mark.cluster(nodes=1)
def test_endpoints_of_two_clusters(cluster):
    with SteadyCluster(cluster.program, nodes=1) as other:
        assert "two-clusters" in doctor(cluster, PATIENT, endpoints=[*cluster.members, *other.members])


def test_a_member_that_was_never_started(cluster):
    wait_for("a successful member add", lambda: keelctl(cluster, "member", "add", "late", "--peer-urls=http://127.0.0.1:1", "--learner").returncode == 0)
    await_findings(cluster, ["member-unstarted"])


@pytest.mark.cluster(nodes=2)
def test_a_cluster_of_two(cluster):
    assert doctor(cluster, PATIENT) == ["even-size"]


@pytest.mark.cluster(nodes=1, extra=("--quota-backend-bytes=100000",))
def test_a_nearly_full_quota(cluster):
    assert keelctl(cluster, "put", "large", stdin="x" * 85000).returncode == 0
    await_findings(cluster, ["near-quota"])


def raise_alarm(cluster, kind):
    """Raises an alarm over gRPC, because keelctl has no command for that."""
    with grpc.insecure_channel(cluster.members[0].endpoint) as channel:
        maintenance = rpc.MaintenanceStub(channel)
        member = maintenance.Status(rpc.StatusRequest()).header.member_id
        maintenance.Alarm(rpc.AlarmRequest(action=rpc.AlarmRequest.ACTIVATE, memberID=member, alarm=kind))


@pytest.mark.cluster(nodes=1)
def test_a_full_quota(cluster):
    raise_alarm(cluster, 1)
    assert doctor(cluster, PATIENT) == ["alarm-nospace"]


@pytest.mark.cluster(nodes=1)
def test_a_corrupt_alarm(cluster):
    raise_alarm(cluster, 2)
    assert doctor(cluster, PATIENT) == ["alarm-corrupt"]


@pytest.mark.cluster(nodes=1)
def test_few_free_file_descriptors(cluster):
    member = cluster.members[0]
    bound = int(member.metric("process_open_fds")) + 4
    resource.prlimit(member.process.pid, resource.RLIMIT_NOFILE, (bound, bound))
    # The member checks in the background whether it could start again, and it could not with this limit.
    await_findings(cluster, ["cannot-restart", "descriptors"])


@pytest.mark.cluster(nodes=1)
def test_a_slow_disk(cluster):
    for number in range(30):
        assert keelctl(cluster, "put", f"k{number}", "x").returncode == 0
    assert doctor(cluster, "--slow-sync=1us") == ["slow-disk"]


def test_a_leader_that_dies_during_the_check(cluster):
    leader = cluster.leader()
    command = cluster.client_command(KEELCTL, "doctor", "--watch-for=5s", "-w", "json", PATIENT)
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as process:
        # The doctor lists the alarms after it has asked all members.
        wait_for("the first survey", lambda: any(ALARMS_LISTED.search(member.fetch("/metrics")[1]) for member in cluster.members))
        process.send_signal(signal.SIGSTOP)
        try:
            leader.kill()
            cluster.leader()
        finally:
            process.send_signal(signal.SIGCONT)
        findings = [each["name"] for each in json.loads(process.communicate(timeout=60)[0])]
    assert "elections" in findings and "member-down" in findings, str(findings)


@pytest.mark.cluster(nodes=1, make=TlsCluster)
def test_certificates_that_expire_within_a_day(cluster):
    await_findings(cluster, ["certificate-expires"], PATIENT)
    said = keelctl(cluster, "doctor", "--watch-for=1ms").stdout
    for port in ("client", "peer"):
        assert f"the certificate of the {port} port of member n1 expires in " in said
    issued = keelctl(cluster, "cert", f"--dir={cluster.authority.directory}", "--hosts=localhost", "--days=15")
    assert issued.returncode == 0, issued.stderr
    await_findings(cluster, [], PATIENT)
