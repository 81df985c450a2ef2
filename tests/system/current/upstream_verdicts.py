"""Compares the results of another project's Go tests with the list of exceptions in upstream/NAME.txt. A test that is not
listed must pass, and a listed test must not.

A list consists of groups. A group begins with `KIND: REASON`. Its indented lines name tests or
subtests, in which * stands for any text. KIND is one of:

    internals   The test needs etcd itself: its log texts, files, failpoints, proxies or old
                releases. Or it uses no server. It does not run; if only a subtest is named, the
                test runs and its other subtests must pass.
    differs     Keel behaves differently from etcd. The test runs and must fail.
    varies      Like differs, but timing decides whether the test notices. It may pass, and always
                counts as differs.
    crashes     Like varies, but the failure of this subtest can crash the program. It does not run,
                so that the other subtests do. They must pass. The name must not contain *."""

import collections
import fnmatch
import re

Listed = collections.namedtuple("Listed", "pattern kind reason")


def parse_exceptions(text):
    exceptions = []
    kind = reason = None
    for line in text.splitlines():
        if not line or line.startswith("#"):
            continue
        if not line.startswith(" "):
            kind, _, reason = line.partition(": ")
        if kind not in ("internals", "differs", "varies", "crashes") or not reason:
            raise ValueError(f"want `KIND: REASON` with a known kind at: {line}")
        if line.startswith(" "):
            exceptions.append(Listed(line.strip(), kind, reason))
    return exceptions


def find_exception(exceptions, name):
    """Returns the first exception that names the test `name` or a test that contains it."""
    for listed in exceptions:
        if fnmatch.fnmatchcase(name, listed.pattern) or fnmatch.fnmatchcase(name, listed.pattern + "/*"):
            return listed
    return None


def find_crashing_subtests(exceptions, test):
    return [listed for listed in exceptions if listed.kind == "crashes" and listed.pattern.startswith(test + "/")]


def judge(test, output, exceptions):
    """Returns the verdict on one test and its reason. The verdict is passed, skipped, failed,
    internals or differs."""
    results = {name: word for word, name in re.findall(r"^ *--- (PASS|FAIL|SKIP): (\S+)", output, re.MULTILINE)}
    # A test fails with each of its subtests, so only the innermost results count.
    innermost = {name: word for name, word in results.items()
                 if not any(other.startswith(name + "/") and results[other] in (word, "FAIL") for other in results)}
    failures = [name for name, word in innermost.items() if word == "FAIL"]
    if test not in results:
        failures = [test]  # the program crashed or ran out of time
    if unlisted := [name for name in failures if not find_exception(exceptions, name)]:
        return "failed", " ".join(unlisted)
    passes = (find_exception(exceptions, name) for name, word in innermost.items() if word == "PASS")
    listed_passes = [listed for listed in passes if listed]
    if stale := [listed.pattern for listed in listed_passes if listed.kind != "varies"]:
        return "failed", f"{stale[0]} passes: remove it from the list of exceptions"
    if found := [find_exception(exceptions, name) for name in failures] + listed_passes + find_crashing_subtests(exceptions, test):
        listed = min(found, key=lambda each: each.kind == "internals")
        return "internals" if listed.kind == "internals" else "differs", listed.reason
    if not any(word == "PASS" and (name != test or len(results) == 1) for name, word in results.items()):
        return "skipped", "it skips itself"
    return "passed", ""
