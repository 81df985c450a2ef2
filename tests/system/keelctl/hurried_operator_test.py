"""Acts as a hasty operator of real clusters, who interrupts commands at any moment, repeats them
and gives wrong arguments.

Each seed gives one story. The cluster has three members, of which none, one or two may be down.
The operator runs a command, which SIGINT or SIGKILL may end at a random moment, and then repeats
it. If the command cannot continue, the operator follows the advice in its error message. Every
story checks these rules:

- A command that reports success has reached its goal.
- Only `member remove` may leave fewer voters than before. Other commands must announce it first.
- The operator always reaches the goal by repeating the command or by following its advice.

The kinds of stories take turns from seed to seed. The same seed repeats a story, except for the
timing of the processes and for what the earlier stories have done to the cluster."""

import json
import os
import pathlib
import random
import re
import shutil
import signal
import subprocess
import time

import pytest

from tests.support.adaptive_timeout import wait_for
from tests.support.cluster import ENVIRONMENT, INITIAL_CLUSTER
from tests.support.settings import OPTIONS
from tests.support.steady_cluster import SteadyCluster
from tests.system.keelctl.calls import KEELCTL, keelctl, run

pytestmark = pytest.mark.cluster(shared=True, make=SteadyCluster)
ATTEMPTS = 3
KEYS = 2000
STORIES_IN_A_ROUND = 10
SIGNALS = (signal.SIGINT, signal.SIGKILL)
ADVICE = re.compile(r"`keelctl (member (?:add|remove) [^`]+)`")


def write_export(path, prefix):
    lines = [json.dumps({"keel_export": 1, "prefix": "", "revision": 9, "keys": KEYS})]
    lines += [json.dumps({"key": f"{prefix}{key:05}", "value": "x" * 200}) for key in range(KEYS)]
    lines.append(json.dumps({"end": True, "keys": KEYS}))
    pathlib.Path(path).write_text("\n".join(lines) + "\n", encoding="utf-8")


class Operator:
    def __init__(self, cluster, seed):
        self.cluster = cluster
        self.seed = seed
        self.draw = random.Random(seed)
        self.said = ""  # output of all commands in this story

    def listed(self):
        """Returns the committed member list as a map from ids to members."""
        # A removed member may still respond for a moment, but it rejects the request.
        answer = wait_for("the member list", lambda: self.answered("member", "list", "-w", "json"))
        found = json.loads(answer)["members"]
        return {f"{one['ID']:x}": one for one in found}

    def answered(self, *arguments):
        """Returns the output of keelctl, or None if it fails."""
        result = keelctl(self.cluster, *arguments)
        return result.stdout if result.returncode == 0 else None

    def voters(self):
        """Returns the ids of the members that have started and vote."""
        return {identity for identity, one in self.listed().items() if one.get("name") and not one.get("isLearner")}

    def has_learner(self):
        """Returns whether a member does not vote yet, or does not answer. The member list shows a
        new member as a voter while it still catches up; its own status does not."""
        answer = self.answered("endpoint", "status", "-w", "json")
        return answer is None or any(one["Status"].get("isLearner") for one in json.loads(answer))

    def identity_of(self, member):
        return next((identity for identity, one in self.listed().items() if member.peer_url in one["peerURLs"]), None)

    def lose(self, count, disks):
        """Kills some members and returns them. If `disks` is true, it also deletes their data."""
        lost = self.draw.sample(self.cluster.members, count)
        for member in lost:
            member.kill()
            if disks:
                shutil.rmtree(member.data_dir)
        if count == 1:
            wait_for("a leader", self.has_leader)
        return lost

    def has_leader(self):
        return keelctl(self.cluster, "put", "meanwhile", "x").returncode == 0

    def repair(self):
        """Takes one step towards a cluster of three voters and returns whether that goal is
        reached. Each step reads the member list again, because a change that was requested
        without a majority may take effect late."""
        for member in list(self.cluster.members):
            if self.identity_of(member) is None or not member.data_dir.exists():
                self.drop(member)
            elif member not in self.cluster.running():
                member.start()
        strangers = set(self.listed()) - {self.identity_of(member) for member in self.cluster.members}
        if strangers:
            self.command("member", "remove", strangers.pop())
        elif len(self.cluster.members) > 3:
            self.command("member", "remove", self.identity_of(self.cluster.members[0]))
        elif len(self.cluster.members) < 3:
            member = self.new_member()
            self.command("member", "add", member.name, f"--peer-urls={member.peer_url}", starts=member)
        return len(self.voters()) == len(self.cluster.members) == 3 and not self.has_learner()

    def drop(self, member):
        """Stops a member that no longer belongs to the cluster, and deletes its data."""
        if member in self.cluster.running():
            member.kill()
        self.cluster.members.remove(member)
        shutil.rmtree(member.data_dir, ignore_errors=True)

    def new_member(self):
        return self.cluster.new_member(f"s{self.seed}n{self.draw.randrange(1 << 32):x}")

    def command(self, *arguments, within_s=0.0, starts=None, endpoints=None, signals=(None, *SIGNALS)):
        """Runs keelctl and returns the exit code and the output. It starts the new member `starts`
        as soon as keelctl prints the flags for it. If `within_s` is not 0, a signal may end
        keelctl within that time."""
        number = self.draw.choice(signals) if within_s else None
        moment = time.monotonic() + self.draw.uniform(0, within_s)
        path = pathlib.Path(self.cluster.directory) / "said"
        print(f"  keelctl {' '.join(arguments)}" + (f", {number.name}" if number else ""), flush=True)
        # Without a majority, a command only waits for its timeout.
        hurry = ["--command-timeout=2s"] if len(self.cluster.running()) == 1 and arguments[0] == "member" else []
        with open(path, "w", encoding="utf-8") as output, subprocess.Popen(
                self.cluster.client_command(KEELCTL, *hurry, *arguments, endpoints=endpoints),
                stdin=subprocess.DEVNULL, stdout=output, stderr=output, env=ENVIRONMENT) as process:
            while process.poll() is None:
                if starts is not None and starts not in self.cluster.running():
                    self.start_as_printed(starts, path.read_text(encoding="utf-8"))
                if number is not None and time.monotonic() >= moment:
                    process.send_signal(number)
                    number = None
                try:
                    process.wait(0.01)
                except subprocess.TimeoutExpired:
                    pass
        said = path.read_text(encoding="utf-8")
        print("".join(f"    {line}\n" for line in said.splitlines()) + f"    exit code {process.returncode}", flush=True)
        if starts is not None and starts not in self.cluster.running():
            self.start_as_printed(starts, said)
        self.said += said
        return process.returncode, said

    def start_as_printed(self, member, said):
        if INITIAL_CLUSTER.search(said) and said.endswith("\n"):
            member.join(said)

    def until_done(self, *arguments, within_s, **rest):
        """Repeats the command until it succeeds. The last attempt is not interrupted."""
        for attempt in range(ATTEMPTS):
            code, said = self.command(*arguments, within_s=within_s if attempt < ATTEMPTS - 1 else 0, **rest)
            if code == 0:
                break
        return code, said

    def replace(self, lost):
        """Replaces a member that is down, or any other, by a new member at the same or another
        address."""
        old = lost[0] if lost else self.draw.choice(self.cluster.members)
        same = bool(lost) and not old.data_dir.exists() and self.draw.random() < 0.5
        new = old if same else self.new_member()
        identity = self.identity_of(old)
        before = self.voters()
        arguments = ("member", "replace", identity if self.draw.random() < 0.5 else old.name, new.peer_url, "--wait=60s")
        arguments += () if same else (f"--name={new.name}",)
        for _ in range(ATTEMPTS):
            code, said = self.command(*arguments, within_s=2, starts=new)
            now = self.voters()
            if len(now) < len(before):
                assert "one voter fewer" in self.said
            if code == 0:
                break
        else:
            code, said = self.command(*arguments, starts=new)
        advice = ADVICE.search(said) if code != 0 else None
        if advice:
            self.command(*advice[1].split(), starts=new)
        wait_for("the new member to vote", lambda: self.identity_of(new) in self.voters())
        assert identity not in self.listed(), "the old member is still in the list"
        assert len(self.voters()) == len(before), "voters"
        if new is not old:
            self.drop(old)

    def replace_wrongly(self, lost):
        """Tries to replace a member by one that already votes, or to replace an unknown member."""
        before = self.listed()
        first, second = self.draw.sample([one for one in self.cluster.members if one not in lost], 2)
        old, url = self.draw.choice([(first.name, second.peer_url), (first.name, first.peer_url), ("nobody", "http://127.0.0.1:1")])
        assert self.until_done("member", "replace", old, url, within_s=0.5)[0] != 0, "the command succeeded"
        assert self.listed() == before

    def add(self, lost):
        del lost
        new = self.new_member()
        code = self.until_done("member", "add", new.name, f"--peer-urls={new.peer_url}", within_s=0.1, starts=new)[0]
        if code == 0:
            assert self.identity_of(new) is not None, "the new member is missing in the list"

    def remove(self, lost):
        member = self.draw.choice(lost or self.cluster.members)
        identity = self.identity_of(member)
        code = self.until_done("member", "remove", identity, within_s=0.1)[0]
        if code == 0:
            assert identity not in self.listed(), "the removed member is still in the list"

    def carry_in(self, lost):
        """Imports a file. If the import was interrupted, the next file has the same name but other
        keys."""
        del lost
        path = os.path.join(self.cluster.directory, "keys.jsonl")
        for part in range(2):
            prefix = f"import/{self.seed}/{part}/"
            write_export(path, prefix)
            code = self.command("import", path, within_s=0.2)[0] if part == 0 else self.until_done("import", path, within_s=0.2)[0]
            if code == 0:
                assert len(run(self.cluster, "get", prefix, "--prefix", "--keys-only").split()) == KEYS, "keys"
        assert code == 0, "exit code of the import"

    def save_and_restore(self, lost):
        del lost
        path = os.path.join(self.cluster.directory, f"saved{self.seed}")
        run(self.cluster, "put", "saved", str(self.seed))
        member = [self.draw.choice(self.cluster.running())]
        # makes sure that this member has applied the put
        run(self.cluster, "get", "saved", endpoints=member)
        assert self.until_done("snapshot", "save", path, within_s=0.1, endpoints=member)[0] == 0
        restored = SteadyCluster(self.cluster.program, nodes=1)
        try:
            directory = restored.members[0].data_dir
            arguments = ("snapshot", "restore", path, "--name=n1", f"--data-dir={directory}",
                         f"--initial-cluster={restored.initial}", "--initial-cluster-token=test")
            code, said = self.until_done(*arguments, within_s=0.1)
            if "holds an unfinished restore" in said:
                shutil.rmtree(directory)
                code, said = self.command(*arguments)
            # An earlier attempt may have been killed after it had finished its work.
            assert code == 0 or "is there" in said, said
            with restored:
                assert run(restored, "get", "saved") == f"saved\n{self.seed}\n"
        finally:
            restored.close()

    def without_a_majority(self):
        """Commands that need a majority must fail. The member list must not change, except by the
        requested command."""
        before = self.listed()
        identity, other = self.draw.sample(sorted(before), 2)
        lost = self.lose(2, disks=False)
        new = self.new_member()
        self.cluster.members.remove(new)
        arguments = self.draw.choice([
            ("member", "replace", identity, new.peer_url), ("member", "replace", identity, before[other]["peerURLs"][0]),
            ("member", "add", new.name, f"--peer-urls={new.peer_url}"), ("member", "remove", identity)])
        assert self.until_done(*arguments, within_s=1)[0] != 0, "the command succeeded without a majority"
        for member in lost:
            member.start()
        wait_for("a leader", self.has_leader)
        if arguments[1] == "replace":
            assert self.listed() == before

    def save_and_import_without_a_majority(self):
        """The last member must still give a valid snapshot. An import must succeed only when it is
        repeated with a majority."""
        snapshot, export = (os.path.join(self.cluster.directory, f"{name}{self.seed}") for name in ("saved", "export"))
        prefix = f"import/{self.seed}/"
        write_export(export, prefix)
        lost = self.lose(2, disks=False)
        assert self.until_done("snapshot", "save", snapshot, within_s=0.1)[0] == 0, "exit code of the save"
        run(self.cluster, "snapshot", "verify", snapshot)
        # An import waits 30 s for a majority, which is too long for this operator.
        code = self.command("import", export, within_s=2, signals=SIGNALS)[0]
        assert code != 0, "the import succeeded without a majority"
        for member in lost:
            member.start()
        self.cluster.wait_healthy()
        assert self.until_done("import", export, within_s=0.2)[0] == 0, "exit code of the import"
        assert len(run(self.cluster, "get", prefix, "--prefix", "--keys-only").split()) == KEYS, "keys"

    def tell(self):
        without_majority = [self.without_a_majority, self.save_and_import_without_a_majority]
        stories = [self.replace, self.replace_wrongly, self.add, self.remove, self.carry_in, self.save_and_restore,
                   *without_majority, self.replace, self.replace]
        assert len(stories) == STORIES_IN_A_ROUND
        story = stories[self.seed % STORIES_IN_A_ROUND]
        if story in without_majority:
            story()
        else:
            story(self.lose(1, disks=self.draw.random() < 0.7) if self.draw.random() < 0.5 else [])
        wait_for("three voters", self.repair)
        self.cluster.wait_healthy()


@pytest.mark.parametrize("seed", range(STORIES_IN_A_ROUND))
def test_every_kind_of_story_ends_well(cluster, seed):
    Operator(cluster, seed).tell()


@pytest.mark.soak
@pytest.mark.timeout(3600)
def test_many_stories_end_well(cluster):
    for seed in range(OPTIONS.seed, OPTIONS.seed + 16 * STORIES_IN_A_ROUND):
        print(f"the story of --seed {seed}")
        Operator(cluster, seed).tell()
