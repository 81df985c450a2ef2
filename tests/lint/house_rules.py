"""Checks the source tree against its rules. Prints file:line for each violation, and what to do about it.

    python3 -m tests.lint.house_rules [ROOT]
"""

import sys

from tests.lint import layers, shape, source, structure
from tests.support.settings import ROOT


def complaints_about(sources):
    yield from structure.check_folder_sizes(sources)
    yield from structure.check_folder_cycles(sources)
    yield from structure.check_python_cycles(sources)
    yield from structure.check_java_cycles(sources)
    for file in sources.values():
        if file.is_cpp:
            yield from layers.check_arrows(file)
            yield from layers.check_libraries(file)
            yield from layers.check_core(file, sources)
        yield from structure.check_class_sizes(file)
        yield from structure.check_unit_test_folder(file, sources)
        yield from shape.check_header(file)
        yield from shape.check_mutants(file)
        yield from shape.check_file_length(file)
        yield from shape.check_function_length(file)
        yield from shape.check_mutexes(file)
        yield from shape.check_machine_paths(file)
        yield from shape.check_import_path(file)
        yield from shape.check_private_words(file)
        yield from shape.check_comment_openings(file)


def check_tree(root):
    """Prints the violations, and returns the exit code."""
    sources = source.read_tree(root)
    if not any(file.is_cpp for file in sources.values()):
        print(f"house rules: no C++ under {root}")
        return 1
    complaints = list(complaints_about(sources))
    for complaint in complaints:
        print(complaint)
    print(f"house rules: files={len(sources)} complaints={len(complaints)}")
    return 1 if complaints else 0


if __name__ == "__main__":
    sys.exit(check_tree(sys.argv[1] if len(sys.argv) > 1 else ROOT))
