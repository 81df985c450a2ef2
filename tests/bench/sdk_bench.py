"""Measures pipelined puts by libkeel, without and with a session, for which the server stores its replies.

One thread keeps --in-flight puts open on one connection to one member. The two kinds of puts take turns. The table shows
medians; the CPU time is that of the client.
"""

import argparse
import re
import subprocess

from tests.bench.report import medians, print_heading, print_row
from tests.support.cluster import Cluster


def libkeel(endpoint, options, once):
    result = subprocess.run(
        [options.client, f"--endpoints={endpoint}", f"--requests={options.requests}",
         f"--in_flight={options.in_flight}", "--value_bytes=64", "--keys=1", f"--exactly_once={once}"],
        capture_output=True, text=True, check=True,
    )
    found = re.search(r"per_second=(\d+) cpu_us_each=([0-9.]+)", result.stdout)
    return argparse.Namespace(rate=float(found[1]), cpu_us=float(found[2]))


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--server", default="build/bin/keeld")
    parser.add_argument("--client", default="build/bin/client-bench")
    parser.add_argument("--requests", type=int, default=100_000)
    parser.add_argument("--in-flight", type=int, default=512)
    parser.add_argument("--rounds", type=int, default=5)
    options = parser.parse_args()
    with Cluster(options.server, nodes=1) as cluster:
        rounds = [[libkeel(cluster.members[0].endpoint, options, once) for once in ("true", "false")] for _ in range(options.rounds)]
    results = list(zip(*rounds))
    print_heading("Puts of 64 bytes", [argparse.Namespace(name=name) for name in ("session", "no session")])
    print_row("puts a second", medians(results, "rate"))
    print_row("CPU time for each, µs", medians(results, "cpu_us"))


if __name__ == "__main__":
    main()
