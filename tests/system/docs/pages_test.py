"""Runs the commands of the documentation, and checks that some test runs each of them.

The blocks of a page run in order in one shell. CONTRIBUTING.md, "Commands in the documentation", has the rules. The
tests need root for their namespaces. The slow blocks also need a complete build, because they have no network."""

import functools
import os
import pathlib
import re
import shlex
import subprocess
import tempfile

import pytest

from tests.support import pages
from tests.support.pages import DEFAULT_TEST
from tests.support.settings import BIN, ROOT, TOOLS, program_path

KEELD, KEELCTL = program_path("keeld"), program_path("keelctl")
STEPS = pathlib.Path(__file__).with_name("steps.sh")
TIMEOUT_S, SLOW_TIMEOUT_S = 300, 1500
CANNOT_RUN_MAX = 3
COMMAND = re.compile(r"^(\$ |\./run |(\S+/)?(keeld|keelctl|keel-check|etcd|etcdctl|etcdutl|curl|apt-get|systemctl|docker"
                     r"|kubectl|helm|cmake|ctest|python3) +[-a-z]|tests/\S+\.py)", re.MULTILINE)


def problems_of(page, blocks):
    """Yields the reason for each block of commands that no test would run."""
    for block in blocks:
        if block.language in ("bash", "shell", "zsh") or (not block.language and COMMAND.search(block.text)):
            yield f"{block.place}: give the block the language sh or console if it has commands, or text if it is output"
        if not block.is_shell:
            continue
        test = ROOT / block.notes["by"]
        if block.notes.get("cannot run") == "":
            yield f"{block.place}: say why it cannot run"
        elif block.language == "console" and not block.commands:
            yield f"{block.place}: no line begins with '$ '"
        elif test != ROOT / DEFAULT_TEST and not (
                test.exists() and "shell_blocks(" in test.read_text() and f'"{page}"' in test.read_text()):
            yield f"{block.place}: {block.notes['by']} does not read this page with shell_blocks"


def is_translation(page):
    """A translation is not run if its original has the same commands."""
    original = page.replace(".zh-CN", "")
    return page != original and all(block.commands in [each.commands for each in pages.read(original)]
                                    for block in pages.read(page) if block.is_shell)


def write_steps(blocks, folder):
    """Writes the commands of the blocks into numbered files, and returns the lines of steps.sh's file `steps`."""
    def save(script):
        path = folder / str(len(list(folder.iterdir())))
        path.write_text(script)
        return path.name

    for block, following in zip(blocks, [*blocks[1:], None]):
        notes = block.notes
        # "Watch in one terminal, and write in another" needs no comments.
        if following and re.fullmatch(r"\w+ctl watch .*[^&]\n", block.script) and notes.keys() == {"by"}:
            notes = {"background": "PUT", "meanwhile": following.script}
        yield ["page_begin", block.place]
        if "file" in notes:
            yield ["install", "-D", "-m", "644", f"/run/page/{save(block.text)}", notes["file"]]
        elif "interrupt" in notes:
            for command in block.commands:
                yield ["page_begin", f"{block.place}: {command}"]
                yield ["page_interrupt", save(command), notes["interrupt"]]
        elif "background" in notes:
            yield ["page_background", save(block.script), notes["background"],
                   save(notes["meanwhile"]) if "meanwhile" in notes else ""]
        elif "fails" in notes:
            yield ["page_fails", save(block.script), notes["fails"]]
        else:
            yield ["page_run", save(block.script)]
        if "shows" in notes:
            yield ["page_shows", notes["shows"]]


def run_blocks(blocks, timeout_s=TIMEOUT_S):
    environment = {"PATH": f"{BIN}:{os.environ['PATH']}:{TOOLS}/usr/bin", "LC_ALL": "C.UTF-8",
                   "KEEL_CLUSTER_PROGRAM": KEELD, "KEEL_CLUSTER_KEELCTL": KEELCTL,
                   "KEEL_CLUSTER_DIRECTORY": "/run/cluster",
                   # A busy machine must cause neither an election nor a timeout.
                   "KEEL_ELECTION_TIMEOUT": "5000", "KEELCTL_COMMAND_TIMEOUT": "20s", "KEELCTL_DIAL_TIMEOUT": "20s"}
    environment |= {name: value for name, value in os.environ.items() if name.endswith("SAN_OPTIONS")}
    with tempfile.TemporaryDirectory(prefix="keel_page_") as folder:
        steps = [shlex.join(step) + "\n" for step in write_steps(blocks, pathlib.Path(folder))]
        pathlib.Path(folder, "steps").write_text("".join(steps))
        # The first shell is the init process: it collects the processes that the page leaves behind.
        done = subprocess.run(
            ["setpriv", "--pdeathsig=KILL", "unshare", "--net", "--pid", "--fork", "--kill-child", "--mount-proc",
             "bash", "-c", '"$@"; exit', "init", "timeout", "--kill-after=5", str(timeout_s), "bash", STEPS, folder],
            cwd=ROOT, env=environment, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
            text=True, errors="replace", check=False)
    if done.returncode != 0:
        raise AssertionError(re.sub(r".*pop_var_context.*\n", "", done.stdout))  # noise of bash 5.2


def blocks_to_run(page, slow):
    return [block for block in pages.read(page)
            if (block.is_shell or block.language == "setup" or "file" in block.notes) and block.notes["by"] == DEFAULT_TEST
            and "cannot run" not in block.notes and (slow or "slow" not in block.notes)]


def pages_to_run(slow):
    return [page for page in pages.all_pages() if not is_translation(page)
            and any(block.is_shell and ("slow" in block.notes) == slow for block in blocks_to_run(page, slow))]


@pytest.mark.parametrize("page", pages_to_run(slow=False))
@pytest.mark.usefixtures("root")
def test_the_commands_work(page):
    run_blocks(blocks_to_run(page, slow=False))


@pytest.mark.soak
@pytest.mark.timeout(2 * SLOW_TIMEOUT_S)
@pytest.mark.parametrize("page", pages_to_run(slow=True))
@pytest.mark.usefixtures("root")
def test_the_slow_commands_work(page):
    run_blocks(blocks_to_run(page, slow=True), SLOW_TIMEOUT_S)


def test_a_test_runs_every_block_of_commands():
    assert [problem for page in pages.all_pages() for problem in problems_of(page, pages.read(page))] == []
    blocks = [block for page in pages.all_pages() if not is_translation(page) for block in pages.read(page) if block.is_shell]
    left_out = [f"{block.place}: {block.notes['cannot run']}" for block in blocks if "cannot run" in block.notes]
    print(f"       blocks={len(blocks)} slow={sum('slow' in block.notes for block in blocks)}; not run:", *left_out,
          *(f"{line}: {reason}" for line, reason in pages.LEFT_OUT.items()), sep="\n         ")
    assert len(left_out) <= CANNOT_RUN_MAX, f"at most {CANNOT_RUN_MAX} blocks cannot run"


def test_commands_within_sentences_name_real_commands_and_flags():
    """Most of them are incomplete, so they are compared with the help instead of being run."""
    @functools.cache
    def help_of(*command):
        done = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, check=False)
        return done.stdout if done.returncode == 0 else ""

    problems = []
    for page in pages.all_pages():
        text = re.sub(r"```.*?```", "", (ROOT / page).read_text(encoding="utf-8"), flags=re.DOTALL)
        for program, rest in re.findall(r"`(keelctl|keeld|\./run)\s([^`|]+)[`|]", text):
            wanted = re.findall(r"(?<!\S)--[a-z-]+", rest)
            words = [word for word in rest.split() if re.fullmatch(r"[a-z][a-z-]*", word)]
            if program == "keelctl":
                # Ask for the longest command that exists, because the next word may be an argument.
                helps = (help_of(KEELCTL, *words[:count], "--help") for count in (2, 1))
                found = next(filter(None, helps), "") + ("" if words else help_of(KEELCTL, "--all"))
                wanted += words[:2 if "Commands:" in found else 1]
            elif program == "keeld":
                found = help_of(KEELD, "--help")
            else:
                found = help_of("./run", "help", *words[:1]) + help_of("./run", "help")
                if "--flags" in found:  # the command passes its flags to another program, except a benchmark's name
                    wanted = wanted[:1] if words[0] == "bench" else []
                wanted += words[:1]
            problems += [f"{page}: `{program} {rest}`: {word}" for word in wanted
                         if word != "--help" and not re.search(rf"{word}(?![a-z-])", found)]
    assert problems == [], "not in the help"


@pytest.mark.usefixtures("root")
def test_mistakes_in_a_page_are_found():
    for text in ("a\n\n    keelctl status\n", "```\n$ ls\n```\n", "```bash\nls\n```\n", "```console\nls\n```\n",
                 "<!-- test by: tests/system/deploy/up_test.py -->\n```sh\nls\n```\n", "<!-- test cannot run -->\n```sh\nls\n```\n"):
        assert len(list(problems_of("a.md", pages.parse("a.md", text)))) == 1, text
    for note, commands in (("slow", "keelctl get --no-such-flag\ntrue"), ("slow", "false | true"), ("shows: b", "echo a"),
                           ("fails: a", "echo a"), ("background: b", "echo a"), ("interrupt: b", "true\nfalse")):
        with pytest.raises(AssertionError, match="a.md:2"):
            run_blocks(pages.parse("a.md", f"<!-- test {note} -->\n```sh\n{commands}\n```\n"))
