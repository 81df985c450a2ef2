"""Tests that the source tree follows the house rules, and that each rule reports a tree that breaks it."""

import subprocess
import sys

from tests.lint import house_rules, shape, source
from tests.support.settings import ROOT

HEADER = "// Says its purpose.\n#pragma once\n"


def complaints(tree):
    """Runs the rules on a tree, given as path -> text. Returns the violations as "file:line" -> message."""
    sources = {path: source.Source(path, text) for path, text in tree.items()}
    return {f"{c.path}:{c.line}": c.text for c in house_rules.complaints_about(sources)}


def function_lengths(text):
    return [last - first + 1 for first, last in shape.functions_of(source.Source("base/x.cc", text))]


def test_the_tree_follows_the_house_rules():
    assert house_rules.check_tree(ROOT) == 0


def test_a_folder_has_at_most_forty_files():
    tree = {f"kv/store/{number}.cc": "" for number in range(40)}
    assert complaints({**tree, "kv/read/a.cc": ""}) == {}
    assert "kv/store/ has 41 files" in complaints({**tree, "kv/store/a.cc": ""})["kv/store/0.cc:1"]


def test_folders_must_not_include_each_other():
    tree = {"kv/a/a.h": HEADER + '#include "kv/b/b.h"\n', "kv/b/b.h": HEADER + '#include "kv/c/c.h"\n', "kv/c/c.h": HEADER}
    assert complaints(tree) == {}
    found, = complaints({**tree, "kv/c/c.cc": '#include "kv/a/a.h"\n'}).values()
    assert "include each other" in found


def test_python_modules_must_not_import_each_other():
    tree = {"client/python/keel/__init__.py": "from ._a import A\n", "client/python/keel/_a.py": "from ._core import b\n",
            "client/python/keel/_core/b.py": "import os\nfrom .. import _c\n", "client/python/keel/_c.py": ""}
    assert complaints(tree) == {}
    for text in ("from ._a import A\n", "from . import A\n", "import keel._core.b\n", "def f():\n    from keel import _a\n",
                 "if TYPE_CHECKING:\n    from ._core.b import B\n"):
        found, = complaints({**tree, "client/python/keel/_c.py": text}).values()
        assert "import each other" in found


def test_java_packages_must_not_import_each_other():
    folder = "client/java/src/main/java/keel/client"
    tree = {f"{folder}/A.java": "import keel.client.internal.B;\n", f"{folder}/internal/B.java": "/** {@link keel.client.A} */\n"}
    assert complaints(tree) == {}
    for text in ("import keel.client.A;\n", "import keel.client.*;\n", "import static keel.client.A.b;\n", "class B { keel.client.A a; }\n"):
        found, = complaints({**tree, f"{folder}/internal/B.java": text}).values()
        assert "import each other" in found


def test_a_class_has_at_most_thirty_fields():
    fields = "".join(f"  int a{n}_;\n  Map<A, B> b{n}_ = {{1}};\n  std::function<void(int)> c{n}_{{}};\n" for n in range(10))
    methods = "  A() : a0_{1} {}\n  int Get() { return a0_; }\n  struct Inner { int x_; };\n"
    assert complaints({"kv/a.cc": f"class A final : public B {{\n{methods}{fields}}};\n"}) == {}
    assert "A has 31 fields" in complaints({"kv/a.cc": f"class A {{\n{fields}  int last_[2];\n}};\n"})["kv/a.cc:1"]


def test_the_fields_of_a_struct_count_too():
    fields = "".join(f"  Index a{n};\n  const char* b{n} = Name(1);\n  std::function<void(int)> c{n}{{}};\n" for n in range(10))
    others = "  using Id = int;\n  static constexpr int limit = 1;\n  enum class Kind { kOne };\n  bool IsDone() const;\n"
    assert complaints({"kv/a.cc": f"struct A {{\n{others}{fields}}};\n"}) == {}
    assert "A has 31 fields" in complaints({"kv/a.cc": f"struct A {{\n{fields}  bool last;\n}};\n"})["kv/a.cc:1"]


def test_unit_tests_mirror_the_folders_of_the_source():
    assert complaints({"kv/store/a.cc": "", "tests/unit/kv/store/a_test.cc": ""}) == {}
    assert list(complaints({"kv/store/a.cc": "", "tests/unit/kv/shed/a_test.cc": ""})) == ["tests/unit/kv/shed/a_test.cc:1"]


def assert_arrow(path, included, allowed):
    found = complaints({path: f'\n#include "{included}"\n'})
    assert (found == {}) == allowed, f"{path} -> {included}: {found}"


def test_a_folder_may_include_lower_layers():
    for path, included in (
            ("raft/raft.cc", "base/ids.h"), ("wal/log.cc", "base/status.h"),
            ("server/node/node.cc", "raft/raft.h"), ("server/node/node.cc", "kv/store.h"),
            ("server/peer/link.cc", "server/node/node.h"), ("server/main.cc", "server/api/kv.h"),
            ("client/cpp/client.cc", "net/rpc/channel.h"), ("tools/waldump.cc", "wal/log.h"),
            ("jepsen/nemesis.cc", "keel/client.h"), ("tests/sim/raft/world.cc", "raft/raft.h"),
            ("tools/keelctl/a.cc", "server/backup/blocks.h")):
        assert_arrow(path, included, allowed=True)


def test_a_folder_may_include_its_own_files():
    for path, included in (("raft/raft.cc", "raft/log.h"), ("kv/store/a.cc", "kv/engine/b.h"),
                           ("tests/sim/raft/a.cc", "tests/unit/raft/b.h")):
        assert_arrow(path, included, allowed=True)


def test_including_a_higher_layer_fails():
    for path, included in (
            ("base/ids.cc", "raft/types.h"), ("raft/raft.cc", "server/node/node.h"),
            ("server/node/node.cc", "server/peer/link.h"), ("server/api/kv.cc", "server/config/config.h"),
            ("kv/store.cc", "server/node/node.h"), ("base/ids.cc", "api/kv.pb.h"), ("server/process/a.cc", "server/member.h")):
        assert_arrow(path, included, allowed=False)


def test_including_the_same_layer_fails():
    for path, included in (
            ("raft/raft.cc", "wal/log.h"), ("kv/store.cc", "net/rpc/channel.h"),
            ("server/keeld.cc", "keel/client.h"), ("server/metrics/page.cc", "server/peer/link.h")):
        assert_arrow(path, included, allowed=False)


def test_a_folder_may_include_only_the_lower_folders_that_are_listed():
    for path, included in (
            ("client/cpp/client.cc", "raft/raft.h"), ("client/cpp/client.cc", "kv/store.h"),
            ("kv/store.cc", "api/kv.pb.h"), ("examples/three.cc", "raft/raft.h"),
            ("jepsen/model.cc", "server/config/config.h"), ("raft/raft.cc", "keel/client.h"),
            ("examples/a.cc", "server/config/config.h")):
        assert_arrow(path, included, allowed=False)


def test_only_tests_may_include_tests():
    for path in ("base/ids.cc", "server/main.cc", "tools/a.cc", "examples/a.cc"):
        assert_arrow(path, "tests/sim/raft/world.h", allowed=False)


def test_the_complaint_names_the_line_and_both_folders():
    found = complaints({"raft/raft.cc": '#include "base/ids.h"\n\n#  include "wal/log.h"\n'})
    assert list(found) == ["raft/raft.cc:3"]
    assert "raft/ must not include wal/" in found["raft/raft.cc:3"]


def test_a_folder_without_a_layer_fails():
    assert "shed/a.cc:1" in complaints({"shed/a.cc": "int x;\n"})
    assert "server/shed/a.cc:1" in complaints({"server/shed/a.cc": "int x;\n"})
    assert "a.cc:1" in complaints({"a.cc": "int x;\n"})


def test_an_include_that_is_not_from_the_root_fails():
    for name in ("ids.h", "../base/ids.h"):
        assert "base/a.cc:1" in complaints({"base/a.cc": f'#include "{name}"\n'})


def test_our_own_headers_are_included_in_quotes():
    assert "raft/a.cc:1" in complaints({"raft/a.cc": "#include <base/ids.h>\n"})


def test_an_include_in_a_comment_is_ignored():
    assert complaints({"raft/a.cc": '// #include "wal/log.h"\n/*\n#include <thread>\n*/\n'}) == {}


def test_logging_and_flags_are_allowed_only_in_the_server():
    for folder in ("base", "wal", "kv", "net", "client"):
        assert f"{folder}/a.cc:1" in complaints({f"{folder}/a.cc": "#include <glog/logging.h>\n"})
    assert complaints({"server/a.cc": "#include <gflags/gflags.h>\n"}) == {}


def test_a_header_must_not_use_a_mutant():
    assert complaints({"raft/raft.h": HEADER + "bool a = KEEL_MUTANT(kLate12);\n"}).keys() == {"raft/raft.h:3"}
    assert complaints({"raft/raft.h": HEADER + '#include "base/mutant.h"\n'}).keys() == {"raft/raft.h:3"}


def test_a_source_file_may_use_a_mutant():
    assert complaints({"raft/raft.cc": '\n#include "base/mutant.h"\nbool a = KEEL_MUTANT(kLate12);\n'}) == {}


def test_only_tests_may_use_the_locks_of_the_standard_library():
    for name in ("mutex", "shared_mutex", "recursive_mutex", "condition_variable", "lock_guard", "unique_lock"):
        assert "base/mutex.h" in complaints({"kv/a.cc": f"\nstd::{name} a;\n"})["kv/a.cc:2"]
        assert complaints({"tests/a.cc": f"std::{name} a;\n", "kv/a.cc": f"// std::{name}\n"}) == {}


def test_a_mutex_guards_a_field_or_has_a_comment():
    for text in ("Mutex a_;\nint x_ KEEL_GUARDED_BY(a_);\n", "Mutex a_;  // orders the writes\n",
                 "// Orders the writes.\nMutex a_[4];\n", "void Take(Mutex* a);\n"):
        assert complaints({"kv/a.cc": text}) == {}, text
    for text in ("Mutex a_;\nmutable Mutex b_;\nint x_ KEEL_GUARDED_BY(a_);\n", "int x_;  // a count\nMutex b_;\n"):
        assert "b_ guards nothing" in complaints({"kv/a.cc": text})["kv/a.cc:2"]


def test_clocks_threads_randomness_and_libraries_fail_in_the_core():
    for name in ("thread", "mutex", "random", "chrono", "condition_variable", "atomic", "iostream",
                 "fstream", "time.h", "pthread.h", "sys/time.h", "boost/asio.hpp", "glog/logging.h",
                 "gflags/gflags.h", "google/protobuf/message.h"):
        assert "raft/a.cc:1" in complaints({"raft/a.cc": f"#include <{name}>\n"}), name


def test_generated_messages_fail_in_the_core():
    assert "raft/a.cc:1" in complaints({"raft/a.cc": '#include "raft/raft.pb.h"\n'})


def test_other_standard_headers_are_allowed_in_the_core():
    text = "".join(f"#include <{name}>\n" for name in ("vector", "optional", "span", "sstream", "string"))
    assert complaints({"raft/a.cc": text}) == {}


def test_a_forbidden_header_in_an_included_header_fails():
    found = complaints({
        "raft/a.cc": '\n#include "base/outer.h"\n',
        "base/outer.h": HEADER + '#include "base/inner.h"\n',
        "base/inner.h": HEADER + "#include <chrono>\n"})
    assert list(found) == ["raft/a.cc:2"]
    assert "<chrono> by way of base/outer.h -> base/inner.h" in found["raft/a.cc:2"]


def test_the_same_header_elsewhere_is_allowed():
    assert complaints({"kv/a.cc": "#include <thread>\n"}) == {}


def test_headers_may_include_each_other():
    assert complaints({
        "raft/a.h": HEADER + '#include "raft/b.h"\n',
        "raft/b.h": HEADER + '#include "raft/a.h"\n'}) == {}


def test_calls_for_time_or_randomness_fail_in_the_core():
    for call in ("std::rand()", "std::time(nullptr)", "std::getenv(name)", "clock_gettime(a, b)"):
        assert "raft/a.cc:2" in complaints({"raft/a.cc": f"\nint x = {call};\n"}), call
    assert complaints({"raft/a.cc": "// not std::rand()\nint time(int log);\n"}) == {}


def test_a_header_opens_with_a_paragraph_and_the_pragma():
    assert complaints({"base/a.h": HEADER}) == {}
    assert "base/a.h:1" in complaints({"base/a.h": "#pragma once\n// Late.\n"})
    assert "base/a.h:2" in complaints({"base/a.h": "// For x.\n#ifndef A_H\n#define A_H\n#endif\n"})
    assert "base/a.h:1" in complaints({"base/a.h": "// For x.\n"})
    assert "base/a.h:1" in complaints({"base/a.h": ""})


def test_a_file_of_more_than_500_lines_fails():
    assert complaints({"base/a.cc": "int x;\n" * 500}) == {}
    assert "base/a.cc:501" in complaints({"base/a.cc": "int x;\n" * 501})
    assert complaints({"docs/a.md": "prose\n" * 900}) == {}


def test_a_function_of_more_than_70_lines_fails():
    def function(lines):
        return "namespace keel {\n\nint F() {\n" + "  Step();\n" * (lines - 2) + "}\n}\n"

    assert complaints({"base/a.cc": function(70)}) == {}
    assert "base/a.cc:3" in complaints({"base/a.cc": function(71)})


def test_only_functions_have_a_length_limit():
    text = """
namespace a::b {
class C : public D<int> {
 public:
  C() : x_{1}, y_{2} {
    F();
  }
  C(const C&) = default;
  bool operator==(const C&) const {
    return true;
  }
 private:
  int x_ = 0;
};
enum class E : int { kA, kB };
constexpr std::array<int, 2> kTable = {
    1,
    2};
const std::vector<T> kCalls = {
    Make(1),
    Make(2)};
template <class T>
T F(std::vector<T> v = {}) {
  if (v.empty()) {
    return {};
  }
  for (auto& x : v) { G([&] { return x; }); }
}
const auto kLambda = [](int x) {
  return x;
};
extern "C" {
int G() { return 1; }
}
}
"""
    assert function_lengths(text) == [3, 3, 6, 3, 1]


def test_braces_in_comments_and_literals_do_not_count():
    text = "\n".join([
        "int F() {", "  // {", "  /* {{ */", '  Say("{ \\" {");', "  char c = '{';",
        '  auto raw = R"x({ " )" {)x";', "  int big = 1'000'000;", "}", "int G() {", "}"])
    assert function_lengths(text) == [8, 2]


def test_a_private_word_in_an_identifier_fails():
    assert "base/x.cc:1" in complaints({"base/x.cc": "class Doorkeeper;\n"})
    assert "base/x.cc:1" in complaints({"base/x.cc": "int crowd_max_;\n"})
    assert complaints({"base/x.cc": "// The crowd.\nclass Gatekeeper;\n"}) == {}


def test_a_comment_that_opens_with_a_clause_fails():
    for path, text in (("base/x.cc", "// What a leader knows.\n"), ("base/x.cc", "int x;  // who leads\n"),
                       ("base/x.cc", "/// Whoever asks waits.\n"), ("api/x.proto", "// What is read.\n"),
                       ("run", "# Who starts this.\n"), ("tests/x.py", '"""What a test says."""\n')):
        assert f"{path}:1" in complaints({path: text}), text


def test_a_clause_may_continue_a_comment():
    assert complaints({
        "base/x.cc": '// The leader knows\n// who votes.\nSay("// What");\n// Whole numbers.\n',
        "run": "# The leader knows\n# what is committed.\necho '#What'\n"}) == {}


def test_a_path_on_one_machine_fails():
    for folder in shape.MACHINE_FOLDERS:
        path = "/".join(["", folder, "me", "keel"])
        assert "docs/a.md:2" in complaints({"docs/a.md": f"\nsee {path}\n"}), path
        # a folder inside another path, and a path after a variable
        inner = f"made{path} ${{X}}{path}"
        assert complaints({"docs/a.md": f"{inner}\n"}) == {}, inner


def test_changing_the_import_path_fails():
    for change in (".insert(0, here)", ".append(here)", ".extend(more)", " += more", " = more", "[:0] = more", "[0] = here"):
        assert "python3 -m" in complaints({"scripts/a.py": f"import sys\nsys.path{change}\n"})["scripts/a.py:2"], change
    assert complaints({"scripts/a.py": "print(sys.path, sys.path[0] == here)  # not sys.path.append(here)\n"}) == {}


def run_on(root, tree):
    """Returns the exit code and the output of the whole program."""
    for path, text in tree.items():
        file = root / path
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(text, encoding="utf-8")
    done = subprocess.run([sys.executable, "-B", "-m", "tests.lint.house_rules", root], capture_output=True, text=True, check=False)
    return done.returncode, done.stdout


def test_a_good_tree_passes(tmp_path):
    code, output = run_on(tmp_path, {"base/a.h": HEADER, "raft/a.cc": '#include "base/a.h"\n'})
    assert (code, output) == (0, "house rules: files=2 complaints=0\n")


def test_a_bad_tree_fails_with_file_and_line(tmp_path):
    code, output = run_on(tmp_path, {"base/a.h": HEADER + '#include "raft/a.h"\n', "raft/a.h": HEADER})
    assert code == 1
    assert "base/a.h:3: base/ must not include raft/" in output


def test_build_output_is_ignored(tmp_path):
    code, _ = run_on(tmp_path, {"base/a.h": HEADER, "build/x/a.h": "bad", ".git/a.h": "bad"})
    assert code == 0


def test_a_nested_folder_named_build_is_checked(tmp_path):
    code, _ = run_on(tmp_path, {"base/build/a.h": "bad"})
    assert code == 1


def test_a_tree_without_code_fails(tmp_path):
    code, _ = run_on(tmp_path, {"README.md": "nothing\n"})
    assert code == 1
