"""Runs a check, or prints its stored output if it has passed on the same inputs.

    python3 -m tools.checks.cached [--names] [PATHSPEC...] -- COMMAND...

The inputs are the command, Debian's packages, and the files that Git's pathspecs match, by default
all. With --names, the names of all other files are inputs too.
"""

import subprocess
import sys
from pathlib import Path

from tools.checks import digests, result_cache

# tools/tally.py counts the outputs that end with this line.
REUSED = "This result is reused, because no input of the check has changed."


def _digest(inputs: list[str], command: list[str]) -> str:
    root = Path.cwd()
    pathspecs = [word for word in inputs if not word.startswith("--")]
    names = digests.source_files(root) if "--names" in inputs else []
    packages = digests.of_packages(root.glob("third_party/debian-packages*.txt"))
    return digests.of_texts([*command, digests.of_sources(root, pathspecs), packages, *names])


def _run(command: list[str]) -> tuple[int, str]:
    """Returns the command's status and output, which it also prints as it comes."""
    lines = []
    with subprocess.Popen(
        command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, errors="replace"
    ) as process:
        assert process.stdout is not None
        for line in process.stdout:
            print(line, end="", flush=True)
            lines.append(line)
    return process.returncode, "".join(lines)


def main(arguments: list[str]) -> int:
    if "--" not in arguments[:-1]:
        sys.exit(__doc__)
    separator = arguments.index("--")
    inputs = arguments[:separator]
    command = arguments[separator + 1 :]
    digest = _digest(inputs, command)
    output = result_cache.load(digest)
    if output is not None:
        print(output + REUSED)
        return 0
    status, output = _run(command)
    # After an edit during the check, it is unknown which version has passed.
    if status == 0 and _digest(inputs, command) == digest:
        result_cache.store(digest, output)
    return status


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
