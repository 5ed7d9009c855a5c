"""Checks a built site for what `mkdocs build --strict` lets pass."""

import html.parser
import os
import urllib.parse
from pathlib import Path


class Page(html.parser.HTMLParser):
    def __init__(self, text: str) -> None:
        super().__init__()
        self.ids: set[str] = set()
        self.links: list[str] = []  # what a reader may follow
        self.assets: list[str] = []  # what the browser loads by itself
        self.feed(text)

    def handle_starttag(self, tag: str, attrs: list[tuple[str, str | None]]) -> None:
        for name, value in attrs:
            if value and name == "id":
                self.ids.add(value)
            elif value and name in ("href", "src"):
                (self.links if tag == "a" else self.assets).append(value)


def problems(site: Path) -> list[str]:
    """Returns the links to missing files or headings, and the assets from other hosts."""
    pages = {
        str(path): Page(path.read_text(encoding="utf-8"))
        for path in sorted(site.rglob("*.html"))
        if path.name != "404.html"
    }
    found = []
    for path, page in pages.items():
        name = os.path.relpath(path, site)
        for link in dict.fromkeys(page.assets + page.links):
            url = urllib.parse.urlsplit(link)
            if url.netloc and link in page.assets:
                found.append(f"{name} loads {link} from another host")
            if url.scheme or url.netloc:
                continue
            target = (
                os.path.normpath(os.path.join(os.path.dirname(path), url.path))
                if url.path
                else path
            )
            if target not in pages and not os.path.exists(target):
                found.append(f"{name} links to {link}, which is not in the site")
            elif url.fragment and target in pages and url.fragment not in pages[target].ids:
                found.append(f"{name} links to {link}, but there is no such heading")
    return found
