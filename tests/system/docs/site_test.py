"""Makes the documentation site, and reads it in a browser without a server."""

import pathlib
import re
import subprocess
import sys

import pytest

from scripts.site import links
from tests.support.browser import browser_command
from tests.support.settings import ROOT

pytestmark = pytest.mark.xdist_group("site")


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    folder = tmp_path_factory.mktemp("site")
    subprocess.run([sys.executable, "-B", "-m", "scripts.site.build", folder], check=True)
    return folder


def test_the_reference_has_every_method_and_its_paths(site):
    reference = "".join(path.read_text() for path in site.glob("docs/reference/grpc/*.html"))
    protos = "".join(path.read_text() for path in ROOT.glob("api/*/*.proto"))
    methods = re.findall(r"\brpc (\w+)\(", protos)
    assert len(methods) > 40, "the .proto files have methods"
    for method in methods:
        assert re.search(rf"<h3 [^>]*>{method}<.*\n<p>", reference), f"the reference describes {method}"
    for path in re.findall(r'http_path\) = "(.*)"', protos):
        assert f"<code>POST {path}</code>" in reference
    assert "<td>maximum number of keys; 0: no limit</td>" in reference


def test_no_markdown_is_left_on_a_page(site):
    for path in site.rglob("*.html"):
        if "libkeel" not in path.parts:
            prose = re.sub(r"<(code|script)\b.*?</\1>", "", path.read_text(), flags=re.DOTALL)
            assert re.findall(r"(?:```|\|---|\]\(|\*\*|=== |<!-- test|\n(?:-|\d\.) ).{0,80}", prose) == [], path.name


def test_bad_links_are_found(site):
    page = site / "bad.html"
    for text in ('<a href="none.html">', '<a href="index.html#none">', '<a href="#none">', '<img src="none.png">',
                 '<script src="https://example.com/a.js"></script>', '<link href="//example.com/a.css">'):
        page.write_text(f'<a href="https://example.com">, <a href="index.html#try-it">, {text}')
        assert len(list(links.find_problems(site, [page]))) == 1, text
    page.unlink()


def test_a_reader_navigates_and_searches_offline(site):
    subprocess.run([*browser_command(pathlib.Path(__file__).with_name("site.mjs")), site.as_uri()], check=True)
