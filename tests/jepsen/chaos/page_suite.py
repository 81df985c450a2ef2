"""Opens the HTML pages of a run in a real browser and checks that they show the expected content
without errors.

A short run writes the pages. The browser returns the document after rendering, a screenshot and
its console messages."""

import argparse
import html.parser
import os
import pathlib
import shutil
import struct
import subprocess
import tempfile

# A screenshot of an empty page of this size has fewer bytes.
LEAST_BYTES = 20_000
WIDTH, HEIGHT = 1200, 1600


class Seen(html.parser.HTMLParser):
    """Counts the elements of a page and collects its text."""

    def __init__(self, document):
        super().__init__()
        self.count = {}
        self.links = []
        self.text = ""
        self.feed(document)

    def handle_starttag(self, tag, attributes):
        self.count[tag] = self.count.get(tag, 0) + 1
        if tag == "a":
            self.links.append(dict(attributes).get("href", ""))

    def handle_data(self, data):
        self.text += data


def browse(options, home, page, *what):
    """Opens a page in the browser and returns the browser's output. Fails if the page wrote to the
    console."""
    command = [options.browser, "--headless", "--no-sandbox", "--disable-gpu", "--disable-dev-shm-usage",
               f"--user-data-dir={home}/profile", "--enable-logging=stderr", "--hide-scrollbars",
               f"--window-size={WIDTH},{HEIGHT}", *what, page.as_uri()]
    done = subprocess.run(command, capture_output=True, text=True, timeout=120, check=True,
                          env=dict(os.environ, HOME=home))
    said = [line for line in done.stderr.splitlines() if ":CONSOLE" in line]
    assert not said, f"{page.name} wrote to the browser console: {said}"
    return done.stdout


def size_of(picture):
    """Returns width and height from the header of a PNG file."""
    head = picture.read_bytes()[:24]
    assert head[:8] == b"\x89PNG\r\n\x1a\n", "the screenshot is not a PNG file"
    return struct.unpack(">II", head[16:24])


def look(options, home, page, tables, charts):
    picture = pathlib.Path(home) / (page.stem + ".png")
    seen = Seen(browse(options, home, page, "--dump-dom", f"--screenshot={picture}"))
    assert seen.count.get("h1") == 1, f"{page.name} has {seen.count.get('h1', 0)} headings"
    assert seen.count.get("table", 0) >= tables, f"{page.name} has too few tables"
    assert seen.count.get("svg", 0) >= charts, f"{page.name} has too few charts"
    assert seen.count.get("path", 0) + seen.count.get("polyline", 0) >= charts, f"{page.name} has a chart without a line"
    assert size_of(picture) == (WIDTH, HEIGHT), f"the screenshot has the size {size_of(picture)}"
    assert picture.stat().st_size > LEAST_BYTES, f"the screenshot of {page.name} is empty: {picture.stat().st_size} bytes"
    print(f"ok: {page.name}, {sum(seen.count.values())} elements, a screenshot of {picture.stat().st_size} bytes")
    return seen


def main():
    parser = argparse.ArgumentParser()
    parser.add_argument("--jepsen", required=True)
    parser.add_argument("--server", required=True)
    parser.add_argument("--browser", default=shutil.which("chromium-headless-shell"))
    options = parser.parse_args()
    assert options.browser, "found no browser: apt-get install chromium-headless-shell, or use --browser"
    with tempfile.TemporaryDirectory(prefix="keel-page-") as home:
        out = pathlib.Path(home) / "out"
        subprocess.run([options.jepsen, "--server", options.server, "--once", "--rate", "200", "--seed", "1",
                        "--faults", "kill,partition-leader", "--workload", "register,set", "--out", str(out)],
                       check=True, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
        index = look(options, home, out / "index.html", tables=1, charts=2)
        for word in ("seed 1", "partition-leader", "register", "linearizable"):
            assert word in index.text, f"the index page does not contain {word}"
        for link in index.links:
            assert (out / link).is_file(), f"the index page links to {link}, which does not exist"
        page = look(options, home, out / "register.html", tables=1, charts=2)
        assert "Answers" in page.text and "Latency" in page.text, "the charts have no titles"
    print("page: passed")


if __name__ == "__main__":
    main()
