"""Runs keelctl, compares its output with that of etcdctl, and masks the parts that may differ."""

import re
import select

import pytest

from tests.support.settings import program_path

KEELCTL = program_path("keelctl")
ETCDCTL = program_path("etcdctl")
ETCD = program_path("etcd")
# This mark adds a slow variant of a test, in which etcd is the server.
ALSO_WITH_ETCD = pytest.mark.parametrize("keeld", [program_path("keeld"), pytest.param(ETCD, marks=pytest.mark.slow)],
                                         ids=["keeld", "etcd"])
CODES = {"error": 1, "connection": 2, "input": 3, "feature": 4, "arguments": 128}


def keelctl(cluster, *arguments, **options):
    return cluster.run_client(KEELCTL, *arguments, **options)


def run(cluster, *arguments, **options):
    result = keelctl(cluster, *arguments, **options)
    assert result.returncode == 0, f"keelctl {' '.join(arguments)}: {result.stderr}"
    return result.stdout


def identity_of(cluster, member):
    return next(line.split(",")[0] for line in run(cluster, "member", "list").splitlines() if member.peer_url in line)


def join_as_printed(process, member):
    """Starts the new member with the --initial-cluster that `member replace` prints. Returns the
    exit code and the output."""
    said = ""
    while "--initial-cluster=" not in said:
        line = process.stdout.readline()
        assert line, said
        said += line
    member.join(said)
    said += process.communicate(timeout=240)[0]
    return process.returncode, said


def masked(text):
    """Masks what differs between two runs: the member that replied, times, and ids that the server
    chose."""
    text = re.sub(r'"(member_id|raft_term|raftTerm|raftIndex|raftAppliedIndex|dbSize\w*)":\d+', r'"\1":0', text)
    text = re.sub(r'"revision":\d+', '"revision":0', text)
    text = re.sub(r'took = [0-9.mµns]+', "took = T", text)
    text = re.sub(r'"took":"[0-9.mµns]+"', '"took":"T"', text)
    text = re.sub(r'remaining\(\d+s\)', "remaining(0s)", text)
    return re.sub(r'"ttl":\d+', '"ttl":0', text)


def modern(text):
    """etcdctl 3.4 uses Go's names for the responses of a transaction. Convert them to those of the
    protocol, which 3.5 uses."""
    for old, new in (("Put", "put"), ("Range", "range"), ("DeleteRange", "delete_range"), ("Txn", "txn")):
        text = text.replace(f'"Response{old}":', f'"response_{new}":')
    return text


def same(cluster, *arguments, stdin=None, prepare=(), endpoints=None, mask=masked):
    """Runs the same command with etcdctl and keelctl, each after the same preparation, and compares
    the outputs."""
    outputs = []
    for program in (ETCDCTL, KEELCTL):
        for step in prepare:
            run(cluster, *step)
        result = cluster.run_client(program, *arguments, stdin=stdin, endpoints=endpoints)
        outputs.append((modern(mask(result.stdout)), result.returncode))
    assert outputs[1] == outputs[0], f"{' '.join(arguments)}"
    return outputs[0][0]


def same_in_formats(cluster, *arguments, formats=("simple", "json"), **rest):
    for name in formats:
        same(cluster, *arguments, "-w", name, **rest)


def without_revisions(text):
    return re.sub(r'"(mod_revision|create_revision|version|lease|ID|id)":\d+', r'"\1":0', masked(text))


def fields_masked(text):
    return re.sub(r'"(MemberID|RaftTerm|Revision|RaftIndex|RaftAppliedIndex|DBSize)" : \d+', r'"\1" : 0', text)


def lines(process, count):
    return [process.stdout.readline() for _ in range(count)]


def poll(process):
    """Returns whether the process has written output."""
    return bool(select.select([process.stdout], [], [], 0.2)[0])
