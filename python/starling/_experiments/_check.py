"""Runs the conformance suite of a part."""

import json
import tempfile
from pathlib import Path

from starling._base._errors import ConfigError
from starling._experiments import _program
from starling._plugins._parts import Part


def check(part: Part, *, unbiased: bool = False, quiet: bool = False) -> dict[str, str]:
    """Runs the tests that plug-ins in C++ pass, in a child process as `starling check` does.

    Args:
        part: An `Algorithm`, `Topology` or `Compressor` whose class comes from a file.
        unbiased: Tests a compressor for E[C(v)] = v instead of E|C(v) - v|^2 <= |v|^2.
        quiet: Prints nothing. Otherwise the tests, and why they fail, go to `sys.stdout`.

    Returns:
        "OK", "SKIPPED" or "FAILED" by the name of the test.

    Raises:
        ConfigError: The part cannot be built, or is a `Partition`, for which there is no suite.
    """
    if not isinstance(part, Part):
        raise ConfigError(f"expected an Algorithm, Topology or Compressor object, not {part!r}")
    config = part._as_config()["config"]
    with tempfile.TemporaryDirectory(prefix="starling-") as folder:
        file = Path(folder, "outcomes.json")
        arguments = ["check", config["file"] or "", config["make"], f"--outcomes={file}"]
        if unbiased:
            arguments.append("--unbiased")
        outcome = _program.call(arguments, quiet)
        if not file.exists():
            raise outcome.error()
        outcomes: dict[str, str] = json.loads(file.read_text())
    return outcomes
