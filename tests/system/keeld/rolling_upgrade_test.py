"""Upgrades a cluster from keeld to keeld-next, goes back, and upgrades it for good, under load and faults. No request
of libkeel may fail, and the checkers of keel-check must find no anomaly."""

import json
import pathlib
import random
import re
import subprocess

import pytest

from tests.support.adaptive_timeout import wait_for, wait_for_end
from tests.support.settings import program_path
from tests.system.keeld.versions import expect_refused_start, expect_version, keelctl, start

pytestmark = pytest.mark.heavy
SEED = 1
# The other workloads must know when a member is frozen, or would compact the history.
WORKLOADS = "register,set,append,bank,watch,session,orders"


class Program:
    """A program of the build that runs in the background. It ends with the `with` block at the latest."""

    def __init__(self, directory, name, *arguments):
        self.command = [program_path(name), *arguments]
        self.output = directory / f"{name}.out"
        self.process = None

    def start(self):
        with open(self.output, "wb") as output:
            self.process = subprocess.Popen(  # pylint: disable=consider-using-with
                self.command, stdin=subprocess.PIPE, stdout=output, stderr=output)

    def has_ended(self):
        return self.process.poll() is not None

    def expect_success(self):
        self.process.stdin.close()
        code = wait_for_end(self.process, 300)
        lines = self.output.read_text().splitlines()
        print(*([line for line in lines if "=" in line][-1:] if code == 0 else lines[-60:]), sep="\n", flush=True)
        assert code == 0, lines[-1] if lines else self.command[0]

    def __enter__(self):
        self.start()
        return self

    def __exit__(self, *error):
        self.process.kill()
        self.process.wait()


class Operator:
    """Installs versions of Keel while two kinds of clients work: libkeel, and those of keel-jepsen, which record histories."""

    def __init__(self, cluster, libkeel, checker):
        self.cluster = cluster
        self.libkeel = libkeel
        self.checker = checker
        self.choose = random.Random(SEED)

    def await_write(self, member, prefix, has_ended=lambda: False):
        """Waits until a client has written again below the prefix. Returns False if the client has ended instead."""
        seen = set()

        def has_written():
            found = self.keelctl(member, "get", prefix, "--prefix", "--sort-by=MODIFY", "--order=DESCEND", "--limit=1", "-w", "json")
            seen.update(record["mod_revision"] for record in json.loads(found.stdout).get("kvs", []))
            return len(seen) > 1

        wait_for(f"a client writes below {prefix}", lambda: has_ended() or has_written(), 300)
        return len(seen) > 1

    def await_load(self, member):
        """Waits until both kinds of clients are at work. A run of keel-jepsen that has ended is followed by another."""
        self.cluster.wait_healthy()
        while not self.await_write(member, "/register/", self.checker.has_ended):
            self.checker.expect_success()
            self.checker.start()
        self.await_libkeel(member)

    def await_libkeel(self, member):
        if not self.await_write(member, "coroutines/", self.libkeel.has_ended):
            self.libkeel.expect_success()

    def keelctl(self, member, *arguments):
        return self.cluster.run_client(program_path("keelctl"), *arguments, endpoints=[member])

    def disturb(self):
        """Kills or freezes one member, often the leader, until the others have served the clients without it."""
        victim = self.choose.choice([self.cluster.leader(), *self.cluster.members])
        freezes = self.choose.random() < 0.5
        program = pathlib.Path(victim.process.args[0]).name
        (victim.freeze if freezes else victim.kill)()
        self.await_libkeel(self.cluster.others(victim)[0])
        if freezes:
            victim.wake()
        else:
            start(victim, program)
        self.await_load(victim)

    def install(self, members, program):
        """Every other member crashes instead of stopping, so that each program recovers the files of the other."""
        for number, member in enumerate(members):
            if number % 2 == 0:
                member.kill()
            start(member, program)
            self.await_load(member)
            self.disturb()

    def expect_refused_command(self, member):
        """Sends the new command to a member with the new program, under a leader with each program."""
        for leader in self.cluster.members:
            wait_for(f"{leader.name} leads", lambda leader=leader: leader.leads() or self.move_leader(leader))
            wait_for("the new command is refused",
                     lambda: "the cluster version is too old" in self.keelctl(member, "put", "next/early", "1").stderr)
        assert keelctl(self.cluster, "get", "next/", "--prefix").stdout == ""

    def move_leader(self, member):
        members = json.loads(keelctl(self.cluster, "member", "list", "-w", "json").stdout)["members"]
        keelctl(self.cluster, "move-leader", next(f"{each['ID']:x}" for each in members if each["name"] == member.name))


def upgrade_under_load(cluster, rounds_back):
    endpoints = ",".join(member.endpoint for member in cluster.members)
    with (Program(cluster.directory, "client_load", "--mode=coroutines", f"--endpoints={endpoints}", "--seconds=0", "--count=0",
                  "--in_flight=4") as libkeel,
          Program(cluster.directory, "keel-jepsen", f"--attach={endpoints}", "--time=15", "--rate=200", f"--seed={SEED}",
                  "--attach-beside=coroutines/,next/", "--faults=partition-clients", f"--workload={WORKLOADS}") as checker):
        operator = Operator(cluster, libkeel, checker)
        first, *others = cluster.members
        operator.await_load(first)
        for _ in range(rounds_back):
            operator.install(cluster.members, "keeld-next")
            operator.install(reversed(cluster.members), "keeld")
        operator.install([first], "keeld-next")
        operator.expect_refused_command(first)
        operator.install(others, "keeld-next")
        expect_version(cluster, 1)

        wait_for("the upgrade succeeds", lambda: keelctl(cluster, "cluster", "upgrade").returncode == 0)
        expect_version(cluster, 2)
        written = {f"next/{member.name}": "new" for member in cluster.members}
        for member, (key, value) in zip(cluster.members, written.items()):
            wait_for("the new command succeeds", lambda member=member, key=key, value=value: member.put(key, value))
            operator.disturb()
        start(first, "keeld")
        expect_refused_start(first)
        operator.install([first], "keeld-next")
        libkeel.expect_success()
        checker.expect_success()
    for member in cluster.members:
        member.await_values(written)
    revision = json.loads(keelctl(cluster, "get", "none", "-w", "json").stdout)["header"]["revision"]
    hashes = json.loads(keelctl(cluster, "endpoint", "hashkv", f"--rev={revision}", "-w", "json").stdout)
    assert [each["HashKV"]["hash"] for each in hashes] == [hashes[0]["HashKV"]["hash"]] * len(cluster.members)
    assert "alarms none" in keelctl(cluster, "status").stdout


@pytest.mark.slow
def test_clients_notice_neither_an_upgrade_nor_its_way_back(cluster):
    upgrade_under_load(cluster, rounds_back=1)


@pytest.mark.soak
@pytest.mark.cluster(nodes=5)
def test_clients_of_five_members_notice_none_of_several_ways_back(cluster):
    upgrade_under_load(cluster, rounds_back=2)


@pytest.mark.slow
def test_mixed_versions_survive_partitions_and_failing_disks(tmp_path):
    """Each member of keel-jepsen's own cluster changes its program at each start. Only n2 begins with the new one, so
    the cluster stays at the old version. The files are encrypted."""
    key = tmp_path / "key"
    key.write_text("0" * 64)
    server = tmp_path / "either-program"
    server.write_text(f"""#!/bin/sh
marker="{tmp_path}/$1"
set -- "$@" --encryption-key-file="{key}"
if rm "$marker" 2>/dev/null; then exec "{program_path("keeld-next")}" "$@"; fi
touch "$marker"
exec "{program_path("keeld")}" "$@"
""")
    server.chmod(0o755)
    (tmp_path / "--name=n2").touch()
    faults = "kill,kill-all,pause,restart,partition-halves,partition-leader,transfer,lost-writes,disk-full"
    with Program(tmp_path, "keel-jepsen", f"--server={server}", "--time=60", "--rate=500", f"--seed={SEED}",
                 f"--faults={faults}", f"--out={tmp_path / 'chaos'}") as chaos:
        chaos.expect_success()
    log = (tmp_path / "chaos" / "n1.log").read_text()
    assert len(set(re.findall(r"event=starting version=(\S+)", log))) == 2, "the number of Keel versions that n1 has run"
