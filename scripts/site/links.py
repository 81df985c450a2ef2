"""Finds the links of a site that lead nowhere, and the parts of its pages that come from another machine."""

import functools
import html.parser
import urllib.parse


class Page(html.parser.HTMLParser):
    def __init__(self, path):
        super().__init__()
        self.anchors = set()
        self.links = set()  # pairs of a tag and its URL
        self.feed(path.read_text(encoding="utf-8"))

    def handle_starttag(self, tag, attrs):
        for name, value in attrs:
            if name == "id" or (tag, name) == ("a", "name"):
                self.anchors.add(value)
            elif name in ("href", "src") and value:
                self.links.add((tag, value))


def find_problems(site, paths):
    """Yields a sentence for each bad link on the pages at `paths`."""
    read = functools.cache(Page)
    resolve = functools.cache(lambda folder, path: (folder / urllib.parse.unquote(path)).resolve())
    site = site.resolve()
    for path in map(lambda each: each.resolve(), paths):
        for tag, url in sorted(read(path).links):
            parts = urllib.parse.urlsplit(url)
            where = f"{path.relative_to(site)}: {urllib.parse.unquote(url)}"
            if parts.scheme or parts.netloc:
                if tag != "a" and parts.scheme != "data":
                    yield f"{where} is loaded from the network"
                continue
            target = resolve(path.parent, parts.path) if parts.path else path
            if not target.is_relative_to(site) or not target.is_file():
                yield f"{where} does not exist"
            elif parts.fragment and urllib.parse.unquote(parts.fragment) not in read(target).anchors:
                yield f"{where} names no heading of its page"
