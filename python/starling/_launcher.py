"""Starts the program `starling`."""

from pathlib import Path


def command() -> list[str]:
    """Returns the words that start the program."""
    return [str(Path(__file__).parents[2] / "experiments" / "starling")]
