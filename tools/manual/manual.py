"""Builds the manual as a website, with search and sortable tables.

    ./bazelw run //docs:site                # writes site/
    ./bazelw run //docs:site -- --serve     # and serves it on this machine, which search needs

A broken link, a missing heading or an asset from another host fails the build.
"""

import argparse
import functools
import http.server
import importlib.util
import json
import os
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

from tools import debian_python
from tools.manual import check, pages
from tools.manual.pages import ManualError

HERE = Path(__file__).resolve().parent  # in the source tree, also under Bazel
ROOT = HERE.parent.parent
# Marks a folder as ours to empty. MkDocs deletes all but hidden files in its output folder.
MARK = ".starling-site"


def has_packages() -> bool:
    return all(importlib.util.find_spec(name) for name in ("mkdocs", "pymdownx", "google"))


def check_replaceable(out: Path) -> None:
    if out.exists() and not (out / MARK).exists() and (not out.is_dir() or any(out.iterdir())):
        raise ManualError(f"{out} exists and is not a site of this command; choose another --out")


def search_only(out: Path, written: set[str]) -> None:
    """Drops all but these pages from the search index; source files would crowd the results."""
    file = out / "search/search_index.json"
    index = json.loads(file.read_text(encoding="utf-8"))
    kept = {page.replace("README.md", "index.md").removesuffix(".md") + ".html" for page in written}
    index["docs"] = [entry for entry in index["docs"] if entry["location"].split("#")[0] in kept]
    file.write_text(json.dumps(index), encoding="utf-8")


def build(root: Path, out: Path) -> int:
    """Builds the site of the tree `root` into `out`. Returns the number of pages."""
    check_replaceable(out)
    files = pages.collect(root)
    with tempfile.TemporaryDirectory() as scratch:
        folder, config = Path(scratch, "pages"), Path(scratch, "mkdocs.yml")
        shutil.copytree(HERE / "theme", Path(scratch, "theme"))
        for path, content in files.items():
            (folder / path).parent.mkdir(parents=True, exist_ok=True)
            (folder / path).write_bytes(content)
        config.write_text(
            (HERE / "mkdocs.yml").read_text(encoding="utf-8")
            + f"docs_dir: pages\nnav: {json.dumps(pages.navigation(files))}\n",
            encoding="utf-8",
        )
        out.mkdir(parents=True, exist_ok=True)
        (out / MARK).touch()
        # Not --quiet, which also hides the warnings from --strict.
        mkdocs = subprocess.run(
            [
                sys.executable,
                "-m",
                "mkdocs",
                "build",
                "--strict",
                "--config-file",
                config,
                "--site-dir",
                out,
            ],
            capture_output=True,
            text=True,
            check=False,
        )
    if mkdocs.returncode:
        raise ManualError("MkDocs failed:\n" + mkdocs.stderr + mkdocs.stdout)
    if problems := check.problems(out):
        raise ManualError("\n".join(problems))
    search_only(out, {path for path in files if (root / path).exists()})
    return sum(path.endswith(".md") for path in files)


def server(site: Path, port: int) -> http.server.ThreadingHTTPServer:
    handler = functools.partial(http.server.SimpleHTTPRequestHandler, directory=str(site))
    try:
        return http.server.ThreadingHTTPServer(("127.0.0.1", port), handler)
    except (OSError, OverflowError) as error:
        raise ManualError(f"cannot serve on port {port}: {error}; try --serve=0") from error


def main(arguments: list[str]) -> None:
    parser = argparse.ArgumentParser(
        description=__doc__,
        allow_abbrev=False,
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    parser.add_argument("--out", default=ROOT / "site", help="the site's folder; default: site/")
    parser.add_argument(
        "--serve",
        nargs="?",
        type=int,
        const=8000,
        metavar="PORT",
        help="serve the site on 127.0.0.1; default port: 8000, 0 takes a free one",
    )
    flags = parser.parse_args(arguments)
    out = Path(os.environ.get("BUILD_WORKING_DIRECTORY", "."), flags.out).resolve()
    if not has_packages():
        raise ManualError("the packages of third_party/debian-packages-docs.txt are missing")
    count = build(ROOT, out)
    print(f"{count} pages: {out / 'index.html'}", flush=True)
    if flags.serve is not None:
        with server(out, flags.serve) as running:
            print(f"Serving http://127.0.0.1:{running.server_port}/ until Ctrl-C", flush=True)
            running.serve_forever()


if __name__ == "__main__":
    debian_python.use_docs_packages()
    try:
        main(sys.argv[1:])
    except ManualError as error:
        sys.exit(f"site: {error}")
    except KeyboardInterrupt:
        sys.exit(130)
