"""Runs the load of workload.py with all libraries against one cluster, under keel-sandbox's random schedule of all faults.

It passes if no call fails, keel-check finds no anomaly, no write is done twice, and no event is lost or repeated. The faults
that take the majority away end long before the libraries' timeout."""

import argparse
import contextlib
import http.client
import pathlib
import subprocess

from tests.support.sandbox import Sandbox
from tests.support.suite import judge, report
from tests.system.clients.direct import Gateway
from tests.system.clients.drivers import VARIANTS, Language
from tests.system.clients.workload import Workload

COMPACTION_INTERVAL_S = 5


def parse_arguments():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--server", default="build/bin/keeld", help="keel-sandbox, keel-check and client_driver must be beside it")
    parser.add_argument("--languages", default=",".join(VARIANTS), help="default: %(default)s")
    parser.add_argument("--seconds", type=int, default=300, help="default: %(default)s")
    parser.add_argument("--seed", type=int, default=1, help="of the schedule of faults")
    parser.add_argument("--out", type=pathlib.Path, default="build/clients/histories", help="default: %(default)s")
    return parser.parse_args()


def run_schedule(sandbox, workload, options):
    """Meanwhile compacts the history as far as all watches have come, through a member that may be broken."""
    with sandbox.spawn("random", f"--time={options.seconds}s", f"--seed={options.seed}", "--interval=4s") as schedule:
        while schedule.poll() is None and not workload.errors:
            with contextlib.suppress(subprocess.TimeoutExpired):
                schedule.wait(COMPACTION_INTERVAL_S)
            with contextlib.suppress(OSError, http.client.HTTPException):
                Gateway(sandbox.endpoints["n1"]).compact(min(watch.last_revision() for watch in workload.watches.values()))
        schedule.terminate()
    workload.raise_errors()
    assert schedule.returncode == 0, "the exit code of the schedule"


def main():
    options = parse_arguments()
    programs = pathlib.Path(options.server).resolve().parent
    options.out.mkdir(parents=True, exist_ok=True)
    languages = [Language(name, programs).build() for name in options.languages.split(",")]

    def all_faults_cause_no_error_and_no_anomaly(sandbox):
        with contextlib.ExitStack() as stack:
            drivers = [stack.enter_context(language.start(variant)) for language in languages for variant in VARIANTS[language.name]]
            complete = [driver for driver in drivers if driver.is_complete]
            workload = stack.enter_context(Workload(complete, list(sandbox.endpoints.values()), pause_s=0.1))
            run_schedule(sandbox, workload, options)
            workload.await_progress()
            workload.judge(programs / "keel-check", options.out)
            for name, watch in workload.watches.items():
                rounds = sum(count for process, count in workload.rounds.items() if process.split()[0] == name)
                print(f"{name:15} operations={rounds} events={len(watch.events())} longest_wait_s={workload.longest_s[name]:.1f}")

    error = judge(all_faults_cause_no_error_and_no_anomaly, Sandbox, options.server)
    report("clients_long_run", int(not error), int(bool(error)), [error])


if __name__ == "__main__":
    main()
