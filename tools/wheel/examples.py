"""Collects the scripts and configs of the manual, which `starling examples` copies."""

import re
import shutil
import textwrap
from pathlib import Path

# //docs:examples has the same files and pages.
_FILES = [
    "methods/*.py",
    "own_loop/*.py",
    "own_loop/*.sh",
    "paper/*.py",
    "paper/*.textproto",
    "python_runs/*.ipynb",
    "pytorch/bars.*",
    "pytorch/lora.*",
    "pytorch/writers.*",
    "starling.sbatch",
]
# Files whose only source is a page: the first block after the first mention of the name.
_PRINTED = {
    "across_sites.md": ["sites.textproto"],
    "ddp_to_diloco.md": ["train.py", "train.sbatch"],
    "quickstart.md": ["mine.textproto", "topologies.sweep.textproto"],
    "two_labs.md": ["two_labs.py", "two_labs.sbatch"],
}
_BLOCK = re.compile(r"^```\w+\n(?P<fenced>(?s:.*?))^```|(?:^    .*\n)+", re.MULTILINE)


def _printed(page: Path, name: str) -> str:
    block = _BLOCK.search(page.read_text(encoding="utf-8").partition(f"`{name}`")[2])
    if block is None:
        raise ValueError(f"{page} has no block after `{name}`")
    return block["fenced"] or textwrap.dedent(block[0])


def lay_out(docs: Path, folder: Path) -> None:
    folder.mkdir()
    for pattern in _FILES:
        for file in docs.glob(pattern):
            shutil.copyfile(file, folder / file.name)
    for page, names in _PRINTED.items():
        for name in names:
            (folder / name).write_text(_printed(docs / page, name), encoding="utf-8")
