"""Checks that the tree shows its design: folders and classes stay small, and includes and imports point one way."""

import ast
import collections
import graphlib
import posixpath
import re

from tests.lint import layers
from tests.lint.shape import kind_of
from tests.lint.source import Complaint

FOLDER_FILES_MAX = 40
CLASS_FIELDS_MAX = 30
# Classes that may have more fields: the limit of each, which is its size today, and the reason.
LARGE_CLASSES = {
    ("raft/raft.h", "Raft"): 50,  # the state of the Raft paper, whose rules each read most of it
    # These three only hold settings, which do not change after the start.
    ("server/config/config.h", "Config"): 80,
    ("server/node/options.h", "NodeOptions"): 36,
    ("client/cpp/include/keel/options.h", "Options"): 34,
}

PYTHON_LIBRARY = "client/python/keel/"
JAVA_LIBRARIES = ("client/java/src/main/java/", "client/spring/src/main/java/")
# The package in an import or in a qualified name.
JAVA_PACKAGE = re.compile(r"(?<![\w.])(keel(?:\.[a-z]\w*)+)\.[A-Z*]")

CLASS = re.compile(r"\b(?:class|struct)\s+(?:\[\[\w+\]\]\s+)?((?:\w+::)*\w+)[^()]*$")
ACCESS = re.compile(r"\b(?:public|protected|private):")
NO_FIELD = re.compile(r"\b(?:class|enum|friend|operator|static|struct|typedef|using)\b")
# A type, a name and perhaps a size. The declaration of a function has round brackets after its name.
FIELD = re.compile(r"[\w>*&]\s+[a-z]\w*\s*(?:\[[^]]*\]\s*)?$")


def is_product(source):
    return source.is_cpp and not source.path.startswith("tests/")


def check_folder_sizes(sources):
    folders = collections.defaultdict(list)
    for source in filter(is_product, sources.values()):
        folders[posixpath.dirname(source.path)].append(source.path)
    for folder, paths in folders.items():
        if len(paths) > FOLDER_FILES_MAX:
            yield Complaint(paths[0], 1, f"{folder}/ has {len(paths)} files of C++, but the limit is {FOLDER_FILES_MAX}: split it by subject")


def check_unit_test_folder(source, sources):
    """Checks that a unit test in C++ is in a folder that the source has too."""
    if not source.path.startswith("tests/unit/") or not source.path.endswith("_test.cc"):
        return
    folder = posixpath.dirname(source.path).removeprefix("tests/unit/")
    if not any(path.startswith(folder + "/") for path in sources):
        yield Complaint(source.path, 1, f"the source has no folder {folder}/: tests/unit must mirror the source")


def check_cycles(uses, problem):
    """For each part, `uses` has the parts that it uses, each with the path and the line of an example."""
    try:
        graphlib.TopologicalSorter(uses).prepare()
    except graphlib.CycleError as error:
        cycle = error.args[1][::-1]
        yield Complaint(*uses[cycle[0]][cycle[1]], f"{problem}: {' -> '.join(cycle)}: move the shared code to the lower one")


def check_folder_cycles(sources):
    """The table of layers orders the large folders. This rule also holds for the folders inside them."""
    includes = collections.defaultdict(dict)
    for source in filter(is_product, sources.values()):
        folder = posixpath.dirname(source.path)
        for number, _, name in layers.includes_of(source):
            if name in sources and posixpath.dirname(name) != folder:
                includes[folder].setdefault(posixpath.dirname(name), (source.path, number))
    return check_cycles(includes, "these folders include each other")


def python_imports_of(source, modules):
    """Yields the line and the module of each import, also of those in functions and under TYPE_CHECKING."""
    package = source.path.removeprefix("client/python/").split("/")[:-1]
    for node in ast.walk(ast.parse(source.text)):
        if isinstance(node, ast.Import):
            yield from ((node.lineno, alias.name) for alias in node.names)
        elif isinstance(node, ast.ImportFrom):
            parents = package[:len(package) + 1 - node.level] if node.level else []
            origin = ".".join(parents + ([node.module] if node.module else []))
            for alias in node.names:
                yield node.lineno, f"{origin}.{alias.name}" if f"{origin}.{alias.name}" in modules else origin


def check_python_cycles(sources):
    modules = {path.removeprefix("client/python/").removesuffix(".py").removesuffix("/__init__").replace("/", "."): source
               for path, source in sources.items() if path.startswith(PYTHON_LIBRARY) and source.suffix == ".py"}
    imports = {name: {module: (source.path, number) for number, module in python_imports_of(source, modules)}
               for name, source in modules.items()}
    return check_cycles(imports, "these modules import each other")


def check_java_cycles(sources):
    imports = collections.defaultdict(dict)
    for source in sources.values():
        if source.path.startswith(JAVA_LIBRARIES):
            package = posixpath.dirname(source.path).partition("/main/java/")[2].replace("/", ".")
            # Java has the same comments and literals as C++.
            for number, line in enumerate(source.code_lines, start=1):
                for other in set(JAVA_PACKAGE.findall(line)) - {package}:
                    imports[package].setdefault(other, (source.path, number))
    return check_cycles(imports, "these packages import each other")


def is_field(head):
    """Returns whether `head`, the code in a class before a semicolon or an opening brace, declares a field."""
    declaration = ACCESS.sub("", head).partition("KEEL_GUARDED_BY")[0].partition("=")[0]
    while (shorter := re.sub(r"<[^<>]*>", " ", declaration)) != declaration:
        declaration = shorter
    return "(" not in declaration and not NO_FIELD.search(declaration) and bool(FIELD.search(declaration))


def classes_of(source):
    """Yields the name, the first line and the number of fields of each class and struct."""
    stack = []  # for every open block: [name or None, line, fields]
    for number, head, character in source.braces_and_semicolons():
        if character in "{;" and stack and stack[-1][0] and is_field(head):
            stack[-1][2] += 1
        if character == "{":
            found = CLASS.search(head)
            stack.append([found[1] if found and kind_of(head) == "scope" else None, number, 0])
        elif character == "}" and stack and (block := stack.pop())[0]:
            yield tuple(block)


def check_class_sizes(source):
    if not is_product(source):
        return
    for name, line, fields in classes_of(source):
        limit = LARGE_CLASSES.get((source.path, name), CLASS_FIELDS_MAX)
        if fields > limit:
            yield Complaint(source.path, line,
                            f"{name} has {fields} fields, but the limit is {limit}: take out a class that owns some of them")
