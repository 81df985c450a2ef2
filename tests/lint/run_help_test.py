"""Checks that `./run help` fits on one screen, and that every command has a help which only prints text."""

import pathlib
import re
import shutil
import subprocess
import tempfile
import unittest

from tests.support.settings import ROOT

LINES_MAX, COLUMNS_MAX = 24, 100
SCRIPTS = [ROOT / "run", *ROOT.glob("scripts/*.sh")]
COMMANDS = [name for path in SCRIPTS for name in re.findall(r"^command_(\w+)\(\)", path.read_text(), re.MULTILINE)]


class Help(unittest.TestCase):
    def setUp(self):
        # With only these programs on the PATH, a command that builds, installs or removes something fails.
        folder = tempfile.TemporaryDirectory()  # pylint: disable=consider-using-with
        self.addCleanup(folder.cleanup)
        self.path = folder.name
        for program in ("bash", "cat", "dirname"):
            pathlib.Path(self.path, program).symlink_to(shutil.which(program))

    def start(self, *arguments):
        return subprocess.run([ROOT / "run", *arguments], env={"PATH": self.path}, capture_output=True, text=True, check=False)

    def output(self, *arguments):
        done = self.start(*arguments)
        self.assertEqual((done.returncode, done.stderr), (0, ""), arguments)
        return done.stdout

    def test_the_overview_has_a_line_for_each_command_and_fits_on_one_screen(self):
        overview = self.output("help")
        self.assertCountEqual(re.findall(r"^  (\w+)  ", overview, re.MULTILINE), COMMANDS)
        self.assertLessEqual(len(overview.splitlines()), LINES_MAX)
        self.assertEqual([self.output(), self.output("--help")], [overview] * 2)

    def test_every_command_has_its_own_help(self):
        for command in COMMANDS:
            with self.subTest(command):
                text = self.output("help", command)
                self.assertRegex(text, rf"^Usage: \./run {'COMMAND' if command == 'help' else command}\b")
                self.assertEqual([line for line in text.splitlines() if len(line) > COLUMNS_MAX], [])
                self.assertEqual([self.output(command, "--help"), self.output(command, "--other", "-h")], [text] * 2)

    def test_a_wrong_command_line_names_the_help_to_read(self):
        for arguments, hint in (("nothing", "./run help"), ("help nothing", "./run help"), ("up --nothing", "./run help up"),
                                ("bench", "./run help bench"), ("bench --nothing", "./run help bench")):
            done = self.start(*arguments.split())
            self.assertEqual((done.returncode, done.stderr.splitlines()[-1]), (2, f"See {hint}."), arguments)


if __name__ == "__main__":
    unittest.main()
