"""Tests ./run without building anything: its help, its choice of packages, and how it runs stages."""

import re
import shutil
import subprocess

import pytest

from tests.support.settings import ROOT

LINES_MAX, COLUMNS_MAX = 24, 100
SCRIPTS = [ROOT / "run", *sorted(ROOT.glob("scripts/*.sh"))]
COMMANDS = [name for path in SCRIPTS for name in re.findall(r"^command_(\w+)\(\)", path.read_text(), re.MULTILINE)]


class Machine:
    """A copy of ./run with only a few programs on its PATH, so that a command that builds or installs something fails."""

    def __init__(self, folder):
        self.folder = folder
        for name in ("bin", "scripts"):
            (folder / name).mkdir()
        for script in SCRIPTS:
            shutil.copy(script, folder / script.relative_to(ROOT))
        self.add_programs("bash cat dirname")

    def add_programs(self, names):
        for name in names.split():
            (self.folder / "bin" / name).symlink_to(shutil.which(name))

    def add_apt(self, version="2.6.1", boost="libboost1.81-dev"):
        """No package is installed, and apt offers this version of Boost."""
        self.add_programs("dpkg grep sort xargs echo")
        for name, script in {"apt-get": "false", "dpkg-query": f'test "$3" = apt && echo {version}',
                             "apt-cache": f'test "$2" != {boost} || echo "$2"'}.items():
            (self.folder / "bin" / name).write_text(f"#!/bin/sh\n{script}\n")
            (self.folder / "bin" / name).chmod(0o755)

    def run(self, line, **variables):
        return subprocess.run([self.folder / "run", *line.split()], env={"PATH": self.folder / "bin", **variables},
                              capture_output=True, text=True, check=False)

    def output(self, line):
        done = self.run(line)
        assert (done.returncode, done.stderr) == (0, "")
        return done.stdout


@pytest.fixture
def machine(tmp_path):
    return Machine(tmp_path)


def test_the_overview_has_a_line_for_each_command_and_fits_on_one_screen(machine):
    overview = machine.output("help")
    assert sorted(re.findall(r"^  (\w+)  ", overview, re.MULTILINE)) == sorted(COMMANDS)
    assert len(overview.splitlines()) <= LINES_MAX
    assert machine.output("") == machine.output("--help") == overview


@pytest.mark.parametrize("command", COMMANDS)
def test_every_command_has_its_own_help(machine, command):
    text = machine.output(f"help {command}")
    assert re.match(rf"Usage: \./run {'COMMAND' if command == 'help' else command}\b", text)
    assert [line for line in text.splitlines() if len(line) > COLUMNS_MAX] == []
    assert machine.output(f"{command} --help") == machine.output(f"{command} --other -h") == text


@pytest.mark.parametrize("line, topic", [("nothing", ""), ("help nothing", ""), ("up --nothing", " up"), ("bench", " bench"),
                                         ("bench --nothing", " bench"), ("soak nothing", " soak"),
                                         ("test --stage none", " test"), ("test --stage", " test")])
def test_a_wrong_command_line_names_the_help_to_read(machine, line, topic):
    machine.add_programs("awk")
    done = machine.run(line)
    assert (done.returncode, done.stderr.splitlines()[-1]) == (2, f"See ./run help{topic}.")


@pytest.mark.parametrize("boost", ["libboost1.81-dev", "libboost1.83-dev"])
def test_the_boost_package_is_one_that_apt_offers(machine, boost):
    machine.add_apt(boost=boost)
    assert set(re.findall(r"libboost\S*", machine.run("build --no-install").stderr)) == {boost}


def test_up_installs_nothing_that_only_tests_need(machine):
    machine.add_apt()
    for_up, for_test = (machine.run(f"{command} --no-install").stderr for command in ("up", "test"))
    assert "libleveldb-dev" in for_up
    for package in ("gtest", "python3-", "libjs-d3"):
        assert package in for_test and package not in for_up


@pytest.mark.parametrize("command", ["up", "test"])
@pytest.mark.parametrize("system, apt", [("darwin23", None), ("linux-gnu", None), ("linux-gnu", "2.4.13")])
def test_other_systems_are_told_at_once_what_to_do(machine, command, system, apt):
    if apt:
        machine.add_apt(version=apt)
    done = machine.run(command, OSTYPE=system)
    assert done.returncode == 1
    assert "docker compose up" in done.stderr and "apt-get" not in done.stderr


@pytest.mark.parametrize("stage, failed", [("true", 0), ("false; true", 1), ("kill -KILL $$", 1),
                                           ("echo 'a.cc:1:1: warning: unused variable [-Wunused-variable]'", 1)])
def test_all_stages_run_and_a_failure_or_a_warning_fails_the_run(machine, stage, failed):
    machine.add_programs("awk env grep mkdir paste sed tail timeout")
    with open(machine.folder / "scripts/test.sh", "a", encoding="utf-8") as script:
        script.write(f"stage_basic() {{ {stage}; }}\nstage_lint() {{ true; }}\n")
    done = machine.run("test --stage basic --stage lint")
    assert (done.returncode, done.stdout.splitlines()[-1]) == (failed, f"stages: {2 - failed} passed, {failed} failed")
