"""Runs keel-jepsen against the server under test."""

import subprocess

from tests.support.settings import program_path


def jepsen_command(*arguments):
    return [program_path("keel-jepsen"), "--server", program_path("keeld"), "--seed", "1", *arguments]


def run_jepsen(*arguments, **options):
    """Returns the output of a run, which must find no anomaly."""
    result = subprocess.run(jepsen_command(*arguments), stdout=subprocess.PIPE, text=True, check=False, **options)
    print(result.stdout)
    assert result.returncode == 0, "keel-jepsen has failed or has found an anomaly"
    return result.stdout
