"""Runs the programs of the quick start, the recipes and the guides. tests/system/sdk/package_test.py runs those in C++."""

import shutil

import pytest

from tests.support import pages
from tests.system.clients.direct import Gateway, encode
from tests.system.clients.drivers import in_language

PAGES = ("docs/tutorial/quick_start.md", "docs/guides/recipes.md", "docs/guides/live_config.md", "docs/guides/services.md")
LANGUAGES = ["cpp", "python", "go", "java"]
FILES = {"python": "{name}.py", "go": "{name}/main.go", "java": "{class_name}.java"}


def test_every_example_is_shown_in_all_languages():
    for page in PAGES:
        shown = [kind for block in pages.read(page) if (kind := block.language.partition(" ")[0]) in LANGUAGES]
        assert shown == LANGUAGES * (len(shown) // len(LANGUAGES)), f"the languages of the blocks of {page}"
    outputs = pages.join_blocks(PAGES, "text")
    assert len(outputs) == len(PAGES), "the number of outputs"
    for language in LANGUAGES:
        assert list(pages.join_blocks(PAGES, language)) == list(outputs), f"the programs in {language}"


@pytest.mark.cluster(nodes=1)
@pytest.mark.parametrize("language_name", [in_language(name) for name in FILES])
def test_the_examples_print_what_their_pages_show(cluster, library, language_name):
    """Builds all programs of a language at once. Each then runs on an empty store, and must print what its page shows."""
    language, endpoint = library(language_name), cluster.members[0].endpoint
    folder = language.folder / "out" / "examples"
    shutil.rmtree(folder, ignore_errors=True)
    paths = {}
    for name, text in pages.join_blocks(PAGES, language.name).items():
        paths[name] = folder / FILES[language.name].format(name=name, class_name=name.title().replace("_", ""))
        paths[name].parent.mkdir(parents=True, exist_ok=True)
        paths[name].write_text(text, encoding="utf-8")
    language.run("build-examples")
    for name, output in pages.join_blocks(PAGES, "text").items():
        Gateway(endpoint).post("kv/deleterange", key=encode("\0"), range_end=encode("\0"))
        assert language.run("example", paths[name], KEELCTL_ENDPOINTS=endpoint) == output, f"the output of {name} in {language.name}"
