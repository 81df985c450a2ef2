"""Runs keel-check as a user would and checks its verdicts, exit codes, messages, limits and speed.

The test checks the histories in the folder beside this file. If KEEL_HISTORIES names another
folder, it also checks the files that VERDICTS lists there with their verdicts, and all files in
folders called good and bad, whose initial value is 0."""

import html.parser
import os
import pathlib
import random
import re
import subprocess

from tests.support.settings import program_path

HERE = pathlib.Path(__file__).parent
EXIT_CODES = {"linearizable": 0, "not-linearizable": 1, "unknown": 2}


def check(*arguments, text=None):
    return subprocess.run([program_path("keel-check"), *map(str, arguments)], input=text, capture_output=True,
                          text=True, check=False)


def event(process, kind, function, value, extra=""):
    return f"{{:process {process}, :type :{kind}, :f :{function}, :value {value}{extra}}}"


def assert_verdict(verdict, *arguments, text=None):
    done = check(*arguments, text=text)
    assert done.stdout.split("\n")[0] == verdict, f"{arguments}\n{done.stdout[:2000]}{done.stderr}"
    assert done.returncode == EXIT_CODES[verdict], arguments
    return done.stdout


def test_histories_have_the_verdict_of_their_folder():
    judged = 0
    for verdict in ("linearizable", "not-linearizable"):
        for file in sorted((HERE / "histories" / verdict).iterdir()):
            model = file.name.split(".")[0]
            assert_verdict(verdict, "--model", model, file)
            inferred = assert_verdict(verdict, file).split("\n")[1]
            assert inferred.split()[1].rstrip(",") == model, file.name
            judged += 1
    assert judged > 15


def test_histories_in_the_folder_of_keel_histories():
    folder = os.environ.get("KEEL_HISTORIES")
    if not folder:
        return
    folder = pathlib.Path(folder)
    for line in (folder / "VERDICTS").read_text().splitlines():
        name, verdict = line.split()
        assert_verdict(verdict, folder / name)
    for kind, verdict in (("good", "linearizable"), ("bad", "not-linearizable")):
        for file in sorted(folder.glob(f"**/{kind}/*")):
            assert_verdict(verdict, "--initial", "0", file)


def test_initial_flag_sets_the_first_value():
    read = event(0, "invoke", "read", "nil") + event(0, "ok", "read", "7")
    assert_verdict("linearizable", "--initial", "7", "-", text=read)
    assert_verdict("not-linearizable", "--initial=8", "-", text=read)


def test_nil_flag_sets_the_meaning_of_nil():
    text = "\n".join([event(0, "invoke", "write", 1), event(0, "ok", "write", 1),
                      event(0, "invoke", "read", "nil"), event(0, "ok", "read", "nil")])
    assert_verdict("linearizable", "-", text=text)
    assert_verdict("not-linearizable", "--nil", "absent", "-", text=text)


def test_a_counterexample_is_small():
    lines = []
    for i in range(300):
        lines += [event(0, "invoke", "write", i), event(0, "ok", "write", i)]
    lines += [event(1, "invoke", "read", "nil"), event(1, "ok", "read", 17)]
    for i in range(300, 400):
        lines += [event(0, "invoke", "write", i), event(0, "ok", "write", i)]
    shown = assert_verdict("not-linearizable", "-", text="\n".join(lines))
    drawn = [line for line in shown.split("\n") if "|" in line]
    assert len(drawn) == 3, shown
    assert "write 17" in shown
    assert "read -> 17" in shown


def test_an_empty_history_is_linearizable():
    for text in ("", "[]", "; nothing\n"):
        assert_verdict("linearizable", "-", text=text)


def test_a_second_call_before_the_reply_counts_as_a_crash():
    text = "\n".join([event(0, "invoke", "write", 1), event(0, "invoke", "read", "nil"),
                      event(0, "ok", "read", 1)])
    assert_verdict("linearizable", "-", text=text)
    assert "line 2" in check("-", text=text).stderr


def test_verdict_is_unknown_when_memory_runs_out():
    writes = [f"[[:w :x {i}] [:w :y {i}]]" for i in range(20)]
    lines = [event(i, "invoke", "txn", txn) for i, txn in enumerate(writes)]
    lines += [event(i, "ok", "txn", txn) for i, txn in enumerate(writes)]
    lines += [event(99, kind, "txn", "[[:r :x 3] [:r :y 4]]") for kind in ("invoke", "ok")]
    shown = assert_verdict("unknown", "--cache-mb", "4", "-", text="\n".join(lines))
    assert "--cache-mb" in shown


def assert_refused(*words, arguments=("-",), text=""):
    done = check(*arguments, text=text)
    assert done.returncode == 3, done.stdout + done.stderr
    assert done.stdout == ""
    for word in words:
        assert word in done.stderr


def test_errors_name_line_and_column():
    good = event(0, "invoke", "read", "nil")
    assert_refused("line 2, column 5", text=f"{good}\n    }}")
    assert_refused("line 1, column 1", "never closed", text=f"[{good}\n")
    assert_refused("line 2, column 1", ":type", text=good + "\n{:process 0, :f :read}")
    assert_refused("line 2, column 1", text=good + '\n"no map"')
    assert_refused("line 1, column 1", text="what is this")
    assert_refused("line 2", "this reply is for", text=good + "\n" + event(0, "ok", "write", 1))
    assert_refused("line 1", "has not made", text=event(0, "ok", "write", 1))
    assert_refused("line 1, column 36", text="INFO  jepsen.util - 4\t:invoke\t:cas\t[1 2")
    assert_refused("line 1, column 23", text="INFO  jepsen.util - 4\t:began\t:cas\t[1 2]")


def test_unsupported_operations_are_rejected():
    text = event(3, "invoke", "cas", "[1 2]") + "\n" + event(3, "ok", "cas", "[1 2]")
    assert_refused("line 1", "cas-register", arguments=("--model", "register", "-"), text=text)
    text = event(3, "invoke", "fly", "1") + "\n" + event(3, "ok", "fly", "1")
    assert_refused("fly", "--model", text=text)


def test_invalid_flags_are_rejected():
    assert_refused("queue", "register", arguments=("--model", "queue", "-"))
    assert_refused("unknown", "'speed'", arguments=("--speed", "-"))
    assert_refused("--initial", arguments=("--initial", "[1", "-"))
    assert_refused("FILE", arguments=())
    assert_refused("one file", arguments=("a", "b"))
    assert_refused("nowhere.edn", arguments=("/nowhere.edn",))


def test_help_lists_exit_codes_and_models():
    done = check("--help")
    assert done.returncode == 0
    for word in ("exit code 3", "cas-register", "multi-register", "mutex", "append", "--initial"):
        assert word in done.stdout


class Balance(html.parser.HTMLParser):
    """Collects the text of a page and checks that every tag is closed in the right order."""

    def __init__(self):
        super().__init__()
        self.open, self.text = [], ""

    def handle_starttag(self, tag, attrs):
        if tag != "meta":
            self.open.append(tag)
        for name, value in attrs:
            assert name not in ("src", "href") or value.startswith("#"), f"the page must not load {value}"

    def handle_endtag(self, tag):
        assert self.open.pop() == tag, tag

    def handle_data(self, data):
        if not {"script", "style"} & set(self.open):
            self.text += data + " "


def page_of(folder, lines):
    file = folder / "page.html"
    done = check("--html", file, "-", text="\n".join(lines))
    assert done.returncode in (0, 1), done.stderr
    balance = Balance()
    balance.feed(file.read_text())
    assert balance.open == []
    return balance.text


def test_page_shows_the_verdict_and_the_cost_of_faults(tmp_path):
    lines = []
    for i in range(100):
        lines.append(event(0, "invoke", "write", i, f", :time {i * 10_000_000}"))
        if i in (30, 50):
            name = "start-partition" if i == 30 else "stop-partition"
            lines.append(event(":nemesis", "info", name, "nil", f", :time {i * 10_000_000 + 1}"))
        kind = "fail" if 30 <= i < 55 else "ok"
        lines.append(event(0, kind, "write", i, f", :time {i * 10_000_000 + 2_000_000}"))
    lines.append(event(1, "invoke", "read", "nil", ", :time 2000000000"))
    lines.append(event(1, "ok", "read", 3, ", :time 2001000000"))
    text = page_of(tmp_path, lines)
    for words in ("The history failed", "not-linearizable", "read -> 3", "252 ms 0.300 s", "partition 1 20 0.0 % 252 ms 52 ms"):
        assert words in text


def test_page_of_a_history_without_times_or_events(tmp_path):
    for line in event(0, "invoke", "write", '"<&>"'), "[]":
        assert re.search("(?<!not-)linearizable", page_of(tmp_path, [line]))


def test_page_that_cannot_be_written_is_an_error():
    done = check("--html", "/nowhere/page.html", "-", text="[]")
    assert done.returncode == 3
    assert "/nowhere/page.html" in done.stderr


def test_a_hundred_thousand_operations_on_a_hundred_keys_take_seconds(tmp_path):
    file = tmp_path / "long.edn"
    file.write_text("\n".join(long_history(100_000, 100, 20)))
    begun = os.times().children_user
    done = check(file)
    took = os.times().children_user - begun
    assert done.stdout.split("\n")[0] == "linearizable", done.stdout[:500]
    print(f"100,000 operations: {took:.2f} s")
    has_sanitizer = re.search(rb"__[at]san_init", pathlib.Path(program_path("keel-check")).read_bytes())
    assert took < (60 if has_sanitizer else 10)


def long_history(operations, keys, processes):
    """Yields a linearizable history of registers, with overlapping calls and some calls without a
    reply."""
    chance = random.Random(7)
    values, open_calls, next_process = {}, {}, processes
    alive = list(range(processes))
    for _ in range(operations):
        slot = chance.randrange(processes)
        if slot in open_calls:
            process, function, key, value = open_calls.pop(slot)
            if chance.random() < 0.002:
                yield event(process, "info", function, f"[{key} {value}]")
                alive[slot], next_process = next_process, next_process + 1
            else:
                yield event(process, "ok", function, f"[{key} {value}]")
        process, key = alive[slot], chance.randrange(keys)
        function = chance.choice(("read", "write", "cas"))
        asked = value = chance.randrange(5)
        current = values.get(key, "nil")
        if function == "read":
            asked, value = "nil", current
        elif function == "cas":
            asked = value = f"[{current} {value}]"
            values[key] = value.strip("[]").split()[1]
        else:
            values[key] = value
        yield event(process, "invoke", function, f"[{key} {asked}]")
        open_calls[slot] = (process, function, key, value)
    for process, function, key, value in open_calls.values():
        yield event(process, "ok", function, f"[{key} {value}]")
