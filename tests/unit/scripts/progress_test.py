"""Tests scripts/progress.py on a small project."""

import subprocess

from scripts import progress

PROJECT = """
cmake_minimum_required(VERSION 3.25)
project(small C)
file(GLOB sources CONFIGURE_DEPENDS ${CMAKE_SOURCE_DIR}/*.c)
add_executable(small ${sources})
"""


def test_the_plan_of_a_new_directory_has_every_file(tmp_path):
    (tmp_path / "CMakeLists.txt").write_text(PROJECT)
    (tmp_path / "main.c").write_text("int other(void); int main(void) { return other(); }\n")
    (tmp_path / "other.c").write_text("int other(void) { return 0; }\n")
    subprocess.run(["cmake", "-G", "Ninja", "-S", tmp_path, "-B", tmp_path / "build"], check=True)
    steps = progress.planned_steps(str(tmp_path / "build"), [])
    assert sum(" object " in step for step in steps) == 2, steps


def test_a_warning_stops_no_build_and_is_repeated_until_it_is_gone(tmp_path, capsys):
    (tmp_path / "CMakeLists.txt").write_text(PROJECT)
    source = tmp_path / "main.c"
    source.write_text("#warning careful\nint main(void) { return 0; }\n")
    subprocess.run(["cmake", "-G", "Ninja", "-S", tmp_path, "-B", tmp_path / "build"], check=True)

    def warns():
        assert progress.build(str(tmp_path / "build"), []) == 0
        return "careful" in capsys.readouterr().out

    assert warns() and warns()
    source.write_text("int main(void) { return 0; }\n")
    assert not warns() and not warns()
