"""Compares merged calls with single ones: many callers share one client of a library of Keel, which calls three members.

Puts write new keys, and gets read random ones, with values of 64 bytes. Both sides use the same build and the same cluster, and
take turns. The table shows medians.
"""

import argparse
import json
import pathlib
import subprocess
import sys

from tests.bench.data_side import describe_machine, require, run_main, show_progress
from tests.bench.report import medians, print_heading, print_row
from tests.bench.shop_bench import build_client
from tests.support.cluster import Cluster
from tests.support.settings import BUILD, TOOLS, program_path
from tests.system.clients.drivers import Language

LOADS = ("put-1", "put-32", "put-128", "put-4000", "get-1", "get-8", "get-128", "get-4000")
SIDES = (argparse.Namespace(name="merged", flags=[]), argparse.Namespace(name="single", flags=["-single-calls"]))


def build_cpp():
    show_progress("building the loads")
    subprocess.run(["cmake", "--build", BUILD, "--target", "many-load"], stdout=sys.stderr, check=True)
    return [program_path("many-load")]


def build_java():
    show_progress("building the loads")
    require("javac", "mvn")
    library, classes = Language("java").build().folder / "out", TOOLS / "many-load-java"
    class_path = f"{classes}:{library}/classes:{(library / 'library.classpath').read_text()}"
    subprocess.run(["javac", "-cp", class_path, "-d", classes, pathlib.Path(__file__).with_name("ManyLoad.java")], check=True)
    return ["java", "-Dslf4j.internal.verbosity=ERROR", "-cp", class_path, "ManyLoad"]


# Each function returns the command of its language's loads.
LANGUAGES = {"cpp": build_cpp, "go": lambda: [build_client("many", "./many")], "java": build_java}


def run_load(cluster, command):
    with subprocess.Popen(command, stdout=subprocess.PIPE) as client:
        client.stdout.readline()
        before_s = cluster.cpu_s()
        figures = client.stdout.readline()
        cpu_s = cluster.cpu_s() - before_s
    if client.returncode != 0:
        sys.exit("bench: the load has failed")
    result = argparse.Namespace(**json.loads(figures))
    result.members_cpu_us = 1e6 * cpu_s / result.count
    return result


def compare(cluster, command, load, options):
    kind, callers = load.split("-")
    results = [[] for _ in SIDES]
    for number in range(options.rounds):
        for side, measured in list(zip(SIDES, results))[::-1 if number % 2 else 1]:
            measured.append(run_load(cluster, [*command, f"-load={kind}", f"-callers={callers}", f"-duration={options.seconds}s", *side.flags]))
    print_row(f"{kind}s, {int(callers):,} caller{'s' * (callers != '1')}: a second", medians(results, "rate"))
    print_row("  99th percentile, ms", medians(results, "p99_ms"))
    print_row("  CPU time of the client for each, µs", medians(results, "client_cpu_us"))
    print_row("  CPU time of all members for each, µs", medians(results, "members_cpu_us"))


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--server", default="build/bin/keeld")
    parser.add_argument("--language", choices=LANGUAGES, default="go")
    parser.add_argument("--threads", action="store_true", help="each caller is a thread that waits, and not a chain of asynchronous calls; not for Go")
    parser.add_argument("--client", help="a program with the flags of tests/bench/shop/many; the default is to build that of the language")
    parser.add_argument("--only", nargs="+", choices=LOADS, default=LOADS, metavar="LOAD", help=" ".join(LOADS))
    parser.add_argument("--keys", type=int, default=20_000, help="the number of keys that the gets read")
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--seconds", type=float, default=2, help="length of each load in each round")
    options = parser.parse_args()
    if options.rounds < 1 or options.seconds <= 0 or options.keys < 1:
        parser.error("--rounds, --seconds and --keys must be above 0")
    if options.threads and options.language == "go":
        parser.error("--threads needs another --language, because Go's callers are always goroutines")
    client = ([options.client] if options.client else LANGUAGES[options.language]()) + ["-threads"] * options.threads
    require(options.server, client[0])
    print(describe_machine())
    print_heading("one client", SIDES)
    for load in options.only:
        # The puts of an earlier load would leave compactions behind.
        with Cluster(options.server) as cluster:
            show_progress(load)
            command = [*client, "-endpoints=" + ",".join(member.client_url for member in cluster.members), f"-keys={options.keys}"]
            subprocess.run([*command, "-load=fill", "-callers=64"], check=True)
            compare(cluster, command, load, options)


if __name__ == "__main__":
    run_main(main)
