"""Tests the estimate of scripts/progress.py on a small project.

Usage: progress_test.py DIRECTORY_OF_SCRIPTS
"""

import pathlib
import subprocess
import tempfile
import unittest

import progress

PROJECT = """
cmake_minimum_required(VERSION 3.25)
project(small C)
file(GLOB sources CONFIGURE_DEPENDS ${CMAKE_SOURCE_DIR}/*.c)
add_executable(small ${sources})
"""


class Progress(unittest.TestCase):
    def test_the_plan_of_a_new_directory_has_every_file(self):
        with tempfile.TemporaryDirectory() as name:
            source = pathlib.Path(name)
            (source / "CMakeLists.txt").write_text(PROJECT, encoding="utf-8")
            (source / "main.c").write_text("int other(void); int main(void) { return other(); }\n", encoding="utf-8")
            (source / "other.c").write_text("int other(void) { return 0; }\n", encoding="utf-8")
            build = source / "build"
            subprocess.run(["cmake", "-G", "Ninja", "-S", source, "-B", build], check=True, stdout=subprocess.DEVNULL)
            steps = progress.planned_steps(str(build), [])
            self.assertEqual(sum(" object " in step for step in steps), 2, steps)

    def test_the_estimate_follows_the_work_that_is_left_and_the_machine(self):
        units = 1200 / progress.UNIT_S
        self.assertRegex(progress.describe_work(units, [60] * 40, cores=2, parallel=4, slowness=1),
                         "about 20 min .*: 10 to build .*, and 10 for 40 tests")
        self.assertIn(": 5 to build", progress.describe_work(units, [60] * 40, cores=2, parallel=4, slowness=0.5))
        # Many cores do not shorten the longest test.
        self.assertIn("2 tests will take about 5 min", progress.describe_work(0, [300, 1], cores=64, parallel=66, slowness=1))


if __name__ == "__main__":
    unittest.main()
