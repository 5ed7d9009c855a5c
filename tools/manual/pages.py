"""Collects the pages of the site from the source tree, and orders them."""

import functools
import posixpath
import re
from pathlib import Path

# A navigation of MkDocs: pages, and {title: page or navigation}.
Nav = list[str | dict[str, "str | Nav"]]

# The READMEs below these folders form the part "Components".
PACKAGES = {
    "topology": "Topologies",
    "optim": "Algorithms and optimizers",
    "models": "Models",
    "data": "Data",
    "comm": "Communication",
    "cluster": "Clusters",
    "experiments": "Experiments",
    "tests": "Tests",
}
CONTENTS = "docs/README.md"  # has the table of pages
IMAGES = (".svg", ".png", ".jpg")
# Code comes first, so that `a[i](x)` is not taken for a link.
CODE_OR_LINK = re.compile(
    r"^```.*?^```|(?<=\n\n)(?:    [^\n]*\n)+|`[^`]*`|\]\((?P<to>[^)\s]+)\)",
    re.MULTILINE | re.DOTALL,
)


class ManualError(Exception):
    """A mistake in the manual or on the command line."""


def source_page(root: Path, path: str) -> str:
    """Returns a page that shows a source file, which a browser would download, or a folder."""
    if (root / path).is_dir():
        text = "\n".join(sorted(entry.name for entry in (root / path).iterdir()))
    else:
        text = (root / path).read_text(encoding="utf-8")
    return f"# `{path}`\n\n````text\n{text.rstrip()}\n````\n"


def widen_lists(text: str) -> str:
    """Rewrites lists as GitHub reads them for Python-Markdown, which nests by four columns."""

    def widen(item: re.Match[str]) -> str:
        if item["marker"] is None:
            return item[0]
        body = re.sub(r"\n(?= )", "\n" + " " * (4 - len(item["marker"])), item[0])
        # A year that begins a line is no item, and an item of several blocks ends in a blank line.
        return re.sub(r"(\n +\d{4})\. ", r"\1\\. ", body) + "\n" * ("\n\n" in body)

    return re.sub(
        r"^```(?s:.*?)^```|^(?P<marker>[*-] |\d\. ).*(?:\n+  .*)*", widen, text, flags=re.MULTILINE
    )


def collect(root: Path) -> dict[str, bytes]:
    """Returns the files of the site by path: the manual and all that it links to."""
    files: dict[str, bytes] = {}
    waiting = ["README.md"]
    for pattern in ("docs/*.md", *(package + "/**/README.md" for package in PACKAGES)):
        waiting += sorted(str(path.relative_to(root)) for path in root.glob(pattern))

    def follow(page: str, found: re.Match[str]) -> str:
        link, mark, anchor = (found["to"] or "").partition("#")
        if not link or ":" in link:
            return found[0]
        path = posixpath.normpath(posixpath.join(posixpath.dirname(page), link))
        if path.startswith(("..", "/")) or not (root / path).exists():
            raise ManualError(f"{page} links to {link}, which is not in the tree")
        if (root / path / "README.md").exists():
            path = posixpath.normpath(path + "/README.md")
        if path.endswith(".md"):
            waiting.append(path)
        elif path.endswith(IMAGES):
            files[path] = (root / path).read_bytes()
        else:
            # MkDocs leaves out names that start with a dot.
            source, path = path, re.sub(r"(^|/)\.", r"\1_", path) + ".md"
            files[path] = source_page(root, source).encode()
        return f"]({posixpath.relpath(path, posixpath.dirname(page) or '.')}{mark}{anchor})"

    while waiting:
        page = waiting.pop()
        if page in files:
            continue
        text = (root / page).read_text(encoding="utf-8")
        files[page] = widen_lists(CODE_OR_LINK.sub(functools.partial(follow, page), text)).encode()
    return files


def folder_nav(folder: str, pages: list[str]) -> Nav:
    """Returns the navigation of those `pages` that lie below `folder`, by subfolder."""
    rests = [page.removeprefix(folder + "/") for page in pages if page.startswith(folder + "/")]
    nav: Nav = [f"{folder}/{rest}" for rest in rests if "/" not in rest]
    for name in sorted({rest.split("/")[0] for rest in rests if "/" in rest}):
        below = folder_nav(f"{folder}/{name}", pages)
        nav.append({name: below[0] if len(below) == 1 and isinstance(below[0], str) else below})
    return nav


def navigation(files: dict[str, bytes]) -> Nav:
    """Returns the table of pages as a navigation, followed by the folders' READMEs.

    The pages in a folder `docs/NAME` come below `docs/NAME.md`.
    """
    table = re.search(
        r"^\| part of the manual .*\n.*\n((?:\|.*\n)+)", files[CONTENTS].decode(), re.MULTILINE
    )
    if table is None:
        raise ManualError(f'{CONTENTS} has no table headed "part of the manual"')
    pages = sorted(path for path in files if path.endswith(".md"))
    nav: Nav = [{"Overview": "README.md"}, {"All pages": CONTENTS}]
    listed = {CONTENTS}
    for part, links in re.findall(r"^\| (.*?) \|(.*)", table[1], re.MULTILINE):
        entries: Nav = []
        for title, link in re.findall(r"\[([^]]+)\]\(([^)#]+)\)", links):
            page = posixpath.normpath(posixpath.join(posixpath.dirname(CONTENTS), link))
            below = [
                other
                for other in pages
                if other.startswith(page.removesuffix(".md") + "/") and other.count(".") == 1
            ]
            entries.append({title: [page, *below] if below else page})
            listed.add(page)
        nav.append({part: entries})
    for page in pages:
        if re.fullmatch(r"docs/\w+\.md", page) and page not in listed:
            raise ManualError(f"{page} is missing from the table of pages in {CONTENTS}")
    readmes = [page for page in pages if page.endswith("/README.md") and page not in listed]
    folders = {title: folder_nav(folder, readmes) for folder, title in PACKAGES.items()}
    nav.append({"Components": [{title: below} for title, below in folders.items() if below]})
    return nav
