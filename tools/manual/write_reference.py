"""Rewrites the generated pages of the manual: ./bazelw run //docs:reference"""

import functools
import subprocess
import sys
from pathlib import Path

from tools import debian_python
from tools.manual import reference
from tools.manual.pages import ManualError


def output(starling: Path, *arguments: str) -> str:
    result = subprocess.run([starling, *arguments], capture_output=True, text=True, check=False)
    if result.returncode:
        raise ManualError(f"`starling {' '.join(arguments)}` failed:\n{result.stderr}")
    return result.stdout


def main(starling: Path) -> None:
    changed = reference.rewrite(debian_python.ROOT, functools.partial(output, starling))
    print("\n".join(f"updated {page}" for page in changed) or "The references are current.")


if __name__ == "__main__":
    debian_python.use_docs_packages()
    try:
        main(Path(sys.argv[1]).absolute())
    except ManualError as error:
        sys.exit(f"reference: {error}")
    except ModuleNotFoundError as error:
        sys.exit(f"reference: {error}; install third_party/debian-packages-docs.txt")
