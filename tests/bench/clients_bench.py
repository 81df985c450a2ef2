"""Compares the libraries for Python, Go and Java with the usual etcd client of each language, on the same three members of Keel.

The first endpoint is a follower, as it is in two of three cases; a client that takes only one endpoint gets that one.
The libraries take turns, and the table shows the median of the rounds."""

import argparse
import json
import pathlib
import statistics

from tests.bench.report import format_number, print_cells
from tests.support.cluster import STEADY_LEADER, Cluster
from tests.system.clients.drivers import Language

LIBRARIES = {"python": ("keel", "keel-asyncio", "etcd"), "go": ("keel", "etcd"), "java": ("keel", "etcd")}


def parse_arguments():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--server", default="build/bin/keeld")
    parser.add_argument("--languages", default=",".join(LIBRARIES), help="default: %(default)s")
    parser.add_argument("--concurrency", nargs="+", type=int, default=[1, 32], help="numbers of workers (default: 1 32)")
    parser.add_argument("--seconds", type=int, default=5, help="of each measurement (default: %(default)s)")
    parser.add_argument("--rounds", type=int, default=1, help="default: %(default)s")
    return parser.parse_args()


def compare(language, cluster, op, workers, options):
    leader = cluster.leader()
    endpoints = ",".join(member.endpoint for member in (*cluster.others(leader), leader))
    results = {library: [] for library in LIBRARIES[language.name]}
    for _ in range(options.rounds):
        for library, rounds in results.items():
            output = language.run("bench", "--endpoints", endpoints, "--library", library, "--op", op,
                                  "--concurrency", str(workers), "--seconds", str(options.seconds))
            rounds.append(json.loads(output.splitlines()[-1]))
    medians = {library: [statistics.median(each[name] for each in rounds) for name in ("rate", "median_ms")]
               for library, rounds in results.items()}
    for library, (rate, median_ms) in medians.items():
        print_cells(f"{language.name}, {op}, {workers} at once: {results[library][0]['library']}",
                    map(format_number, (rate, median_ms, rate / medians["etcd"][0])))


def main():
    options = parse_arguments()
    languages = [Language(name, pathlib.Path(options.server).parent).build() for name in options.languages.split(",")]
    print_cells("", ["calls/s", "median, ms", "rate ÷ etcd's"])
    for language in languages:
        with Cluster(options.server, extra=[STEADY_LEADER]) as cluster:
            for op in ("put", "get"):
                for workers in options.concurrency:
                    compare(language, cluster, op, workers, options)


if __name__ == "__main__":
    main()
