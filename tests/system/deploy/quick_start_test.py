"""Runs the commands of docs/tutorial/quick_start.md in one shell, as a reader pastes them, and checks what each block prints.

The page uses fixed ports and kills a process that it finds by its flags. The shell therefore runs in its own network and
process namespaces, which needs root. tests/system/clients/page_programs_test.py runs the page's programs."""

import contextlib
import os
import re
import subprocess

import pytest

from tests.support.pages import shell_blocks
from tests.support.settings import ROOT, program_path
from tests.support.verdicts import HEALTHY

PAGE = "docs/tutorial/quick_start.md"
PATIENCE_S = 280
# Regular expressions that the output of each block must match.
SHOWN = [
    (HEALTHY,),
    (r"shop/stock/coffee\n7\n", r'"mod_revision"'),
    (r"^12$",),
    (r"^SUCCESS$",),
    (r"^6$",),
    (r"^PUT\nshop/order/2\ncoffee$",),
    (r"^OK\n\Z",),
    # The second diagnosis misses only a backup, except that a busy machine may really be slow.
    (r"member-down", r"\A(?!(?s:.*^\w+ +member-down){2})",
     r"^(?!fault|warning|  ).*\n(warning  slow-.*\n(  .*\n){3})*warning  no-backup\n(  .*\n){3}\Z"),
    (r"Snapshot saved", r"is complete and consistent", r"Restored revision \d+ into .*copy"),
    (r"n3 is down",),
]
# No pause of the page is long enough for every machine. In place of each `sleep`, the test waits until one of these succeeds.
EVENTS = [
    "curl -s 127.0.0.1:{2379,22379,32379}/metrics | grep '^etcd_debugging_mvcc_watcher_total 1'",
    "grep -A1 -x shop/order/2 $OUTPUT | grep coffee",
    "keelctl get shop/cart/ann -w json | grep -v kvs",
    "test $(curl -s 127.0.0.1:{2379,22379,32379}/health | grep -o '\"health\":\"true\"' | wc -l) = 2",
]


def paste(blocks, environment, output):
    """Returns the output of each block. `output` is the path of a file for it."""
    mark = "---- the next block"
    script = "".join(f"{block}\necho '{mark}'\n" for block in blocks)
    events = iter(EVENTS)
    script, count = re.subn(r"^sleep \d+", lambda _: f"until {next(events)}; do sleep 0.1; done >/dev/null 2>&1", script,
                            flags=re.MULTILINE)
    assert count == len(EVENTS), f"{PAGE} sleeps {count} times: give EVENTS an entry for each"
    with open(output, "ab") as file, contextlib.suppress(subprocess.TimeoutExpired):
        subprocess.run(
            ["unshare", "--net", "--pid", "--fork", "--kill-child", "--mount-proc", "bash", "-c", "ip link set lo up && exec bash"],
            input=script.encode(), cwd=ROOT, env={**environment, "OUTPUT": str(output)}, stdout=file, stderr=file,
            timeout=PATIENCE_S, check=False)
    return output.read_text().split(mark + "\n")[:-1]


@pytest.mark.usefixtures("root")
def test_each_block_prints_what_the_page_says(keeld, tmp_path):
    keelctl = program_path("keelctl")
    blocks = [block.script for block in shell_blocks(PAGE, __file__)]
    # The page writes files to the current directory; keep them out of the source tree.
    blocks = [block.replace("shop.keel", f"{tmp_path}/shop.keel").replace("copy.keel-data", f"{tmp_path}/copy") for block in blocks]
    environment = {name: value for name, value in os.environ.items() if not name.startswith(("KEEL", "ETCDCTL"))}
    environment |= {"KEEL_CLUSTER_DIRECTORY": f"{tmp_path}/cluster", "KEEL_CLUSTER_PROGRAM": keeld,
                    "PATH": f"{os.path.dirname(keelctl)}:{os.environ['PATH']}",
                    # A busy machine must cause neither an election nor a timeout.
                    "KEEL_ELECTION_TIMEOUT": "5000", "KEELCTL_COMMAND_TIMEOUT": "20s", "KEELCTL_DIAL_TIMEOUT": "20s"}
    shown = paste(blocks, environment, tmp_path / "output")
    problems = [] if len(shown) == len(SHOWN) else [f"{len(shown)} blocks ran, not {len(SHOWN)}"]
    for number, (block, text, wanted) in enumerate(zip(blocks, shown, SHOWN), start=1):
        missing = [each for each in wanted if not re.search(each, text, re.MULTILINE)]
        if missing or "Error" in text:
            problems.append(f"block {number} does not print {missing}:\n{block}---- but:\n{text}")
    assert not problems, "\n".join(problems)
