"""Runs keelctl again after a failure, or with a wrong address, file or cluster. It must continue or
say what to do."""

import json
import os
import pathlib
import shutil

import pytest

from tests.support.adaptive_timeout import wait_for
from tests.support.cluster import end_client
from tests.support.steady_cluster import SteadyCluster
from tests.system.keelctl.calls import CODES, KEELCTL, identity_of, join_as_printed, keelctl, run

pytestmark = pytest.mark.cluster(shared=True, make=SteadyCluster)


def names(cluster):
    return sorted(line.split(", ")[2] for line in run(cluster, "member", "list").splitlines())


def test_replace_rejects_a_new_member_that_already_votes(cluster):
    before = run(cluster, "member", "list")
    first, second = cluster.members[:2]
    for new in (second, first):
        for url in (new.peer_url, new.peer_url.replace("127.0.0.1", "localhost")):
            result = keelctl(cluster, "member", "replace", first.name, url)
            assert (result.returncode, result.stdout) == (CODES["arguments"], ""), result.stderr
            assert url in result.stderr
            assert "member remove" not in result.stderr, result.stderr
            assert run(cluster, "member", "list") == before


def test_a_lost_disk_is_replaced_at_the_same_address(cluster):
    lost = cluster.members[0]
    identity = identity_of(cluster, lost)
    lost.kill()
    shutil.rmtree(lost.data_dir)
    wait_for("a leader", lambda: keelctl(cluster, "put", "meanwhile", "x").returncode == 0)
    process = cluster.start_client(KEELCTL, "member", "replace", lost.name, lost.peer_url, f"--name={lost.name}", "--wait=200s")
    code, said = join_as_printed(process, lost)
    assert code == 0, said
    assert f"removed {identity}\n" in said
    assert names(cluster) == ["n1", "n2", "n3"]
    assert identity not in run(cluster, "member", "list")
    cluster.wait_healthy([lost])


def test_an_interrupted_replacement_continues(cluster):
    old = cluster.members[1]
    identity = identity_of(cluster, old)
    fresh = cluster.new_member("fresh")
    taken = keelctl(cluster, "member", "replace", old.name, fresh.peer_url, f"--name={old.name}")
    assert (taken.returncode, taken.stdout) == (CODES["arguments"], ""), taken.stderr
    assert "--name" in taken.stderr
    replace = ("member", "replace", old.name, fresh.peer_url, "--name=fresh", "--wait=200s")
    process = cluster.start_client(KEELCTL, *replace)
    said = ""
    while "waiting until it starts" not in said:
        line = process.stdout.readline()
        assert line, f"keelctl exited too early: {said}"
        said += line
    assert "run the same command again" in end_client(process)
    assert fresh.peer_url in run(cluster, "member", "list")
    for mistyped in (cluster.members[2].name, "nobody"):
        refused = keelctl(cluster, "member", "replace", mistyped, fresh.peer_url, "--wait=1s")
        assert (refused.returncode, refused.stdout) == (CODES["arguments"], ""), refused.stderr
        assert f"replaces {old.name}" in refused.stderr
    code, said = join_as_printed(cluster.start_client(KEELCTL, *replace), fresh)
    assert code == 0, said
    assert f"removed {identity}\n" in said
    cluster.members.remove(old)
    assert names(cluster) == ["fresh", "n1", "n3"]
    wait_for("the old member to exit", lambda: old.process.poll() is not None)


def test_replace_rejects_an_unknown_name_and_suggests_member_add(cluster):
    before = run(cluster, "member", "list")
    result = keelctl(cluster, "member", "replace", "nobody", "http://127.0.0.1:1")
    assert result.returncode == CODES["arguments"], result.stderr
    assert "member add" in result.stderr
    assert run(cluster, "member", "list") == before


def write_export(path, pairs, damaged_line=None):
    """Writes an export file with these keys and values. A damaged line stops the import there, like
    an interruption."""
    lines = [json.dumps({"keel_export": 1, "prefix": "", "revision": 9, "keys": len(pairs)})]
    lines += [json.dumps({"key": key, "value": value}) for key, value in pairs]
    lines.append(json.dumps({"end": True, "keys": len(pairs)}))
    if damaged_line is not None:
        lines[damaged_line] = "damaged"
    pathlib.Path(path).write_text("\n".join(lines) + "\n", encoding="utf-8")


def revision_of(cluster):
    return json.loads(run(cluster, "get", "nothing", "-w", "json"))["header"]["revision"]


def count(cluster, prefix):
    return len(run(cluster, "get", prefix, "--prefix", "--keys-only").split())


def test_an_import_skips_only_lines_that_it_has_imported(cluster):
    path = os.path.join(cluster.directory, "keys.jsonl")
    first = [(f"first/{number:04}", "x") for number in range(1000)]
    write_export(path, first, damaged_line=551)
    failed = keelctl(cluster, "import", path)
    assert failed.returncode == CODES["error"], failed.stderr
    assert count(cluster, "first/") == 500

    with SteadyCluster(cluster.program, nodes=1) as other:
        write_export(path, first)
        run(other, "import", path)
        assert count(other, "first/") == 1000, "another cluster"

    write_export(path, first, damaged_line=551)
    keelctl(cluster, "import", path)
    write_export(path, [(f"second/{number:04}", "x") for number in range(1000)])
    run(cluster, "import", path)
    assert count(cluster, "second/") == 1000, "another file of the same name"

    write_export(path, first, damaged_line=551)
    keelctl(cluster, "import", path, "--only-new")
    run(cluster, "put", "first/0000", "changed")
    write_export(path, first)
    run(cluster, "import", path)
    assert run(cluster, "get", "first/0000", "--print-value-only") == "x\n", "without --only-new"

    write_export(path, first, damaged_line=551)
    keelctl(cluster, "import", path)
    run(cluster, "del", "first/", "--prefix")
    write_export(path, first)
    run(cluster, "import", path)
    assert count(cluster, "first/") == 1000, "after a deletion"

    saved, changed = os.path.join(cluster.directory, "saved"), [(key, "changed") for key, _ in first]
    run(cluster, "snapshot", "save", saved, endpoints=cluster.members[:1])
    with SteadyCluster(cluster.program, nodes=1, starts=False) as restored:
        member = restored.members[0]
        for damaged_line in (551, None):  # both restores make a cluster with the same id
            shutil.rmtree(member.data_dir, ignore_errors=True)
            run(cluster, "snapshot", "restore", saved, f"--name={member.name}", f"--data-dir={member.data_dir}",
                f"--initial-cluster={restored.initial}", "--initial-cluster-token=test")
            restored.start()
            write_export(path, changed, damaged_line=damaged_line)
            keelctl(restored, "import", path)
            assert run(restored, "get", "first/0000", "--print-value-only") == "changed\n", "after a restore"
            member.kill()

    third = [(f"third/{number:04}", "x") for number in range(600)]
    write_export(path, third, damaged_line=551)
    keelctl(cluster, "import", path)
    write_export(path, third)
    went_on = keelctl(cluster, "import", path)
    assert went_on.returncode == 0, went_on.stderr
    assert "continuing after line 501" in went_on.stderr
    assert count(cluster, "third/") == 600


def test_an_import_respects_the_transaction_limits(cluster):
    path = os.path.join(cluster.directory, "large.jsonl")
    write_export(path, [(f"large/{number}", "x" * size) for number, size in enumerate((1 << 19, 1 << 19, 5 << 18, 9, 1 << 19))])
    run(cluster, "import", path)
    assert count(cluster, "large/") == 5
    with SteadyCluster(cluster.program, nodes=1, extra=["--max-request-bytes=10000"]) as small:
        write_export(path, [(f"small/{number:03}", "x" * 3000) for number in range(200)])
        run(small, "import", path)
        assert count(small, "small/") == 200
        revision = revision_of(small)
        write_export(path, [(f"mixed/{number:04}", "x" * (3000 if 300 <= number < 310 else 10)) for number in range(2000)])
        run(small, "import", path)
        assert count(small, "mixed/") == 2000
        transactions = revision_of(small) - revision
        assert transactions < 50, f"only what is too large is split: {transactions} transactions"
    with SteadyCluster(cluster.program, nodes=1, extra=["--max-txn-ops=7", "--max-request-bytes=10000"]) as small:
        write_export(path, [(f"few/{number:03}", "x") for number in range(200)])
        run(small, "import", path)
        assert count(small, "few/") == 200
        write_export(path, [("fits", "x"), ("too-large", "x" * 20_000)])
        refused = keelctl(small, "import", path)
        assert refused.returncode == CODES["error"], refused.stderr
        assert '"too-large"' in refused.stderr
        assert "--max-request-bytes" in refused.stderr
