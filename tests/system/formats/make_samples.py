"""Writes the samples of a version of Keel, which frozen_test.py opens with every later build.

    ./run build keeld keelctl format-bytes && sudo /usr/bin/python3 -m tests.system.formats.make_samples 0.1.0

Run it once for each version that has a new format, and commit the new folder. Then freeze it: write the hash
of that commit into the file `commit` of the folder, and never replace its samples. The folder gets these files:

    plain.tar.gz, encrypted.tar.gz   a data directory, a snapshot, an archive, and their keys
    plain.json, encrypted.json       their contents, as the version has shown them
    hosts.tar.gz                     the files of a cluster with its own CA (host_samples.py)
    bytes.txt                        the output of format-bytes: commands, and messages between members"""

import argparse
import json
import random
import re
import subprocess
import time

from tests.support.adaptive_timeout import wait_for
from tests.support.cluster import Cluster
from tests.support.settings import program_path
from tests.system.formats import host_samples
from tests.system.formats.samples import FOLDER, KINDS, PASSWORD, Sample, printed_bytes

# No lease and no key of a sample may expire while later versions read it.
CENTURY_S = 100 * 365 * 86_400
ORDER = """value("stock/1") = "7"

add stock/1 -2
put orders/1 paid
del plain/deleted

get stock/1

"""


def put_large_values(sample, batch):
    for size in (2_000, 20_000):
        sample.keelctl("put", f"large/{batch}/{size}", stdin=random.Random(size + batch).randbytes(size // 20).hex() * 10)


def add_users(sample):
    sample.keelctl("user", "add", f"root:{PASSWORD}")
    sample.keelctl("role", "add", "root")
    sample.keelctl("user", "grant-role", "root", "root")
    sample.keelctl("user", "add", f"ann:{PASSWORD}")
    sample.keelctl("user", "add", "by-certificate", "--no-password")
    sample.keelctl("role", "add", "editor")
    sample.keelctl("role", "grant-permission", "editor", "readwrite", "config/", "--prefix")
    sample.keelctl("role", "grant-permission", "editor", "read", "stock/1")
    sample.keelctl("user", "grant-role", "ann", "editor")
    sample.keelctl("auth", "enable")
    sample.user = f"root:{PASSWORD}"


def add_members(sample):
    """Leaves a learner that has never started, and the tombstone of another one."""
    def add(name, port):
        return sample.json("member", "add", name, "--learner", f"--peer-urls=http://127.0.0.1:{port}")["member"]["ID"]
    sample.keelctl("member", "remove", f"{add('removed', 1):x}")
    add("learner", 2)


def write_old_part(sample):
    """Writes data that end up in LevelDB's SSTables, and partly before the compaction."""
    add_users(sample)
    sample.keelctl("history", "keep", "config/", "--for=36500d", "--versions=100")
    for limit in (1, 2):
        sample.keelctl("put", "config/shop", f'{{"limit": {limit}}}', f"--note=limit {limit}", user=f"ann:{PASSWORD}")
    for key in ("plain/changed", "plain/changed", "plain/deleted", "plain/ключ", "once"):
        sample.keelctl("put", key, "before")
    sample.keelctl("put", "plain/empty", "")
    put_large_values(sample, 1)
    put_large_values(sample, 2)
    sample.keelctl("del", "large/2/", "--prefix")
    sample.keelctl("add", "stock/1", 7)
    sample.keelctl("compaction", sample.revision(), "--physical")
    sample.keelctl("defrag")


def write_new_part(sample):
    """Writes data that stay in the logs."""
    put_large_values(sample, 3)
    sample.keelctl("put", "plain/changed", "after")
    sample.keelctl("put", "config/shop", '{"limit": 3}', "--note=after the compaction")
    assert sample.keelctl("txn", stdin=ORDER).startswith("SUCCESS")
    sample.keelctl("put", "ttl/kept", "value", f"--ttl={CENTURY_S}s")
    sample.keelctl("put", "ttl/expired", "value", "--ttl=1s")
    kept, revoked = (sample.keelctl("lease", "grant", CENTURY_S).split()[1] for _ in range(2))
    sample.keelctl("put", "leased/kept", "value", f"--lease={kept}")
    sample.keelctl("put", "leased/revoked", "value", f"--lease={revoked}")
    sample.keelctl("lease", "revoke", revoked)
    sample.keelctl("table", "create", "users", "--index=city,age", "--unique=mail")
    for mail in ("a", "b"):
        sample.keelctl("table", "insert", "users", f'{{"mail": "{mail}", "city": "Köln", "age": 7}}')
    sample.keelctl("table", "update", "users", 1, "mail=c", "--add=age=1")
    sample.keelctl("queue", "create", "mails")
    sample.keelctl("queue", "enqueue", "mails", '{"user": 1}')
    sample.keelctl("settings", "set", "max-key-bytes", "2KiB")
    candidate = sample.cluster.directory / "candidate.json"
    candidate.write_text('{"limit": 5}')
    sample.keelctl("rollout", "start", f"--file={candidate}", "--prefix=staged/", "--percent=10", "--note=a higher limit")
    add_members(sample)
    wait_for("the key expires", lambda: "ttl/expired" not in sample.keys())


def fill(sample):
    """Writes the files of the sample, and returns the description of their contents."""
    sample.archive.mkdir(parents=True)
    sample.user = None
    old_key = sample.cluster.directory / "old.key"
    if sample.is_encrypted:
        for digit, path in enumerate((old_key, sample.folder / "data.key", sample.folder / "backup.key")):
            path.write_text(str(digit) * 64 + "\n")
    sample.start(archives=True, encryption_key_file=old_key if sample.is_encrypted else None)
    # With a base before all writes, a restore of the archive replays each of them.
    wait_for("the archive has a base", lambda: any(sample.archive.glob("*/*/base-*")))
    write_old_part(sample)
    assert sample.member.stop() == 0
    sample.start(archives=True, encryption_previous_key_file=old_key if sample.is_encrypted else None)
    old_revision = sample.revision()
    write_new_part(sample)
    session = sample.call("/keel.api.Session/Open", b"")[2]
    sample.put_in_session(session)
    expected = {"written at": int(time.time()), "session": session, "old revision": old_revision,
                "membership": sample.describe_members(), "contents": sample.describe(old_revision)}
    sample.keelctl("snapshot", "save", sample.snapshot, *sample.key_flags)
    sample.await_archive()
    # After a crash, a start has more to read than after a clean stop.
    sample.member.kill()
    return expected


def pack(sample, target):
    (sample.member.data_dir / "start_reserve").unlink(missing_ok=True)  # free space without content
    files = [path for path in sample.folder.rglob("*") if path.is_file()]
    for suffix in (".wal", ".values", ".ldb", ".log", ".keel", ".kseg"):
        assert any(path.suffix == suffix for path in files), f"the sample has no file *{suffix}"
    for path in files:
        assert sample.cluster.directory.name.encode() not in path.read_bytes(), f"{path} names its directory"
    subprocess.run(["tar", "--create", "--gzip", "--sparse", "--sort=name", "--owner=0", "--group=0", "--numeric-owner",
                    f"--file={target}", f"--directory={sample.cluster.directory}", sample.folder.name], check=True)


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("version", help="the name of the folder, such as 0.1.0")
    options = parser.parse_args()
    if not re.fullmatch(r"\d+\.\d+\.\d+", options.version):
        parser.error(f"invalid version {options.version}: want three numbers, such as 0.1.0")
    folder = FOLDER / options.version
    folder.mkdir(exist_ok=True)
    for kind in KINDS:
        with Cluster(program_path("keeld"), nodes=1, starts=False) as cluster:
            sample = Sample(cluster, kind)
            expected = fill(sample)
            pack(sample, folder / f"{kind}.tar.gz")
        (folder / f"{kind}.json").write_text(json.dumps(expected, indent=1) + "\n")
    host_samples.write_hosts(folder / host_samples.FILE)
    (folder / "bytes.txt").write_text("".join(line + "\n" for line in printed_bytes()))
    print(f"wrote {sum(path.stat().st_size for path in folder.iterdir())} bytes to {folder}")


if __name__ == "__main__":
    main()
