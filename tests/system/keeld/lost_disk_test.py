"""Replaces members that have lost their disks, by running the commands that keeld and keelctl print in a shell."""

import contextlib
import os
import pathlib
import re
import shutil
import subprocess

import pytest

from tests.support.adaptive_timeout import wait_for, wait_for_end
from tests.support.cluster import PATIENT_ENVIRONMENT, STEADY_LEADER, Cluster
from tests.support.network import own_network
from tests.support.settings import program_path
from tests.support.verdicts import SLOW_MACHINE

pytestmark = pytest.mark.cluster(extra=[STEADY_LEADER])
START_COMMAND = re.compile(r"^  (keeld (?:.*\\\n)*.*[^\\])\n", re.MULTILINE)


def start_shell(cluster, command, log_path):
    path = f"{pathlib.Path(cluster.program).resolve().parent}:{pathlib.Path(program_path('keelctl')).parent}:{os.environ['PATH']}"
    with open(log_path, "ab") as log:
        return subprocess.Popen(["bash", "-c", f"exec {command}"], cwd=cluster.directory, stdout=log, stderr=log,
                                env=dict(PATIENT_ENVIRONMENT, PATH=path))


@contextlib.contextmanager
def running(cluster, command):
    """Yields the process, and a function that returns its output so far."""
    log_path = cluster.directory / f"{os.urandom(4).hex()}.out"
    with start_shell(cluster, command, log_path) as process:
        try:
            yield process, log_path.read_text
        finally:
            process.kill()
            print(command, log_path.read_text(), sep="\n")


def run(cluster, command):
    with running(cluster, command) as (process, said):
        return wait_for_end(process, 60), said()


def endpoints(cluster):
    return "--endpoints=" + ",".join(member.endpoint for member in cluster.running())


def lose_a_disk(cluster):
    lost = cluster.follower()
    wait_for("a put", lambda: lost.put("before", "kept"))
    lost.kill()
    shutil.rmtree(lost.data_dir)
    return lost


def refused_start(member, *flags):
    """Returns the commands in the refusal."""
    before = len(member.log())
    member.start(*flags)
    assert wait_for_end(member.process, 60) == 1, "the exit code"
    return re.findall(r"`(keelctl member [^`]+)`", member.log()[before:])


def start_as_printed(cluster, member, said):
    member.process = start_shell(cluster, wait_for("the command", lambda: START_COMMAND.search(said()))[1], member.log_path)


def check_whole(cluster, member):
    member.await_values({"before": "kept"})
    doctor = f"keelctl doctor --watch-for=1ms --slow-sync=20s {endpoints(cluster)}"
    finding = re.compile(r"^(?:fault|warning) +(\S+)", re.MULTILINE)
    wait_for("doctor misses only a backup", lambda: set(finding.findall(run(cluster, doctor)[1])) - set(SLOW_MACHINE) == {"no-backup"})


def test_a_refused_start_leaves_nothing_and_the_printed_commands_replace_the_member(cluster):
    lost = lose_a_disk(cluster)
    refused_start(lost)
    assert not lost.data_dir.exists(), "the refused start has left no directory"
    lost.data_dir.mkdir()
    (cluster.directory / "key").write_text("5a" * 32)
    replace = refused_start(lost, f"--encryption-key-file={cluster.directory}/key")[0]
    assert os.listdir(lost.data_dir) == []
    with running(cluster, replace) as (process, said):
        wait_for("it waits", lambda: "waiting until it starts" in said())
        code, findings = run(cluster, f"keelctl doctor --watch-for=1ms {endpoints(cluster)}")
        assert code == 1, findings
        assert "member-unstarted" in findings
        wait_for("it says why it waits", lambda: f"still waiting: no member has started at {lost.peer_url}" in said())
        start_as_printed(cluster, lost, said)
        assert wait_for_end(process, 60) == 0
    check_whole(cluster, lost)
    # After the next reboot, the service starts it with its old flags.
    lost.stop()
    lost.start()
    lost.await_values({"before": "kept"})


def test_the_member_from_which_a_cluster_has_grown_starts_no_second_one(keeld, root):
    with own_network(), Cluster(keeld, nodes=1, extra=[STEADY_LEADER, "--insecure"], starts=False) as cluster:
        first = cluster.members[0]
        first.peer_url = first.listen_peer_url = "http://10.77.0.254:2380"
        original = cluster.initial
        cluster.start()
        for name in ("n2", "n3"):
            added = cluster.new_member(name)
            added.join(cluster.add(added))
            cluster.wait_healthy([added])
        assert cluster.etcdctl("put", "before", "kept").returncode == 0
        first.kill()
        shutil.rmtree(first.data_dir)

        def restart_others(**flags):
            for other in cluster.others(first):
                other.stop()
                other.start(**flags)
            cluster.wait_healthy(cluster.others(first))

        # The others call, but cannot be asked.
        restart_others(initial_advertise_peer_urls="http://127.0.0.1:1", initial_cluster=None, initial_cluster_state=None)
        first.start(initial_cluster=original)
        assert wait_for_end(first.process, 60) not in (None, 0)
        assert "a new cluster would be a second one" in first.log()

        restart_others()
        first.start(initial_cluster=original)
        assert wait_for_end(first.process, 60) not in (None, 0)
        assert not first.data_dir.exists()
        with running(cluster, re.search(r"`(keelctl member replace n1 [^`]+)`", first.log())[1]) as (process, said):
            wait_for("it waits", lambda: "waiting until it starts" in said())
            first.start(initial_cluster=original)
            assert wait_for_end(process, 60) == 0
        assert cluster.etcdctl("get", "before", "--print-value-only", endpoints=[first]).stdout == "kept\n"


def test_the_usual_flags_suffice_after_remove_and_add(cluster):
    lost = lose_a_disk(cluster)
    _, remove, add = refused_start(lost)
    assert run(cluster, remove)[0] == 0
    wait_for("the refusal knows of the removal", lambda: len(refused_start(lost)) == 2)
    assert run(cluster, add)[0] == 0

    def has_joined():
        if not lost.is_running():
            lost.start()  # as systemd does
        return lost.is_healthy()
    wait_for("the member joins", has_joined)
    check_whole(cluster, lost)


def test_the_id_of_a_start_that_was_killed_is_dropped(cluster):
    lost = lose_a_disk(cluster)
    lost.start(initial_cluster=f"{lost.name}={lost.peer_url},unreachable=http://127.0.0.1:1")
    wait_for("it has drawn an id", lambda: (lost.data_dir / "VERSION").exists())
    lost.kill()
    # Without options, the printed command has the old name and the directory NAME.keel.
    lost.data_dir.rename(cluster.directory / f"{lost.name}.keel")
    with running(cluster, f"keelctl member replace {lost.name} {lost.peer_url} {endpoints(cluster)}") as (process, said):
        start_as_printed(cluster, lost, said)
        assert wait_for_end(process, 60) == 0
    check_whole(cluster, lost)


def test_the_printed_command_starts_a_member_at_another_address(cluster):
    lost = lose_a_disk(cluster)
    new = cluster.new_member("new")
    replace = f"keelctl member replace {lost.name} {new.peer_url} --client-url={new.client_url} {endpoints(cluster)}"
    code, gave_up = run(cluster, f"{replace} --wait=100ms")
    assert code == 1
    assert "no member has started" in gave_up
    with running(cluster, replace) as (process, said):
        start_as_printed(cluster, new, said)
        assert wait_for_end(process, 60) == 0
    check_whole(cluster, new)


def test_the_printed_command_listens_on_addresses_if_the_url_has_a_name(cluster):
    lost = lose_a_disk(cluster)
    _, said = run(cluster, f"keelctl member replace {lost.name} http://new.invalid:2380 --wait=100ms {endpoints(cluster)}")
    assert "--listen-peer-urls=http://0.0.0.0:2380 --initial-advertise-peer-urls=http://new.invalid:2380" in said
    assert "--listen-client-urls=http://0.0.0.0:2379 --advertise-client-urls=http://new.invalid:2379" in said
