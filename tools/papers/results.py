"""Reads a finished sweep, and keeps its per-seed numbers in a file per paper."""

import csv
import hashlib
import json
import re
from collections.abc import Iterable, Sequence
from pathlib import Path
from typing import Any

from tools.papers.rows import Paper

FOLDER = "tools/papers/results"

Result = dict[str, Any]


def _hash(parts: Iterable[object]) -> str:
    return hashlib.sha256(json.dumps(list(parts)).encode()).hexdigest()[:8]


def _words(path: Path) -> list[str]:
    """Returns a config without its comments and layout."""
    return re.sub(r"(?m)(^|\s)#.*", "", path.read_text(encoding="utf-8")).split()


def task_id(root: Path, paper: Paper) -> str:
    """Returns a hash of the paper's sweep, and of the files in the tree that this names."""
    words = _words(root / "experiments" / paper.sweep)
    files = re.findall(r"experiments/[\w/]+\.txt", " ".join(words))
    return _hash([words, *(_words(root / file) for file in files)])


def criteria_id(paper: Paper) -> str:
    """Returns a hash of all that decides a verdict, given the numbers."""
    return _hash(
        [
            paper.metric,
            paper.ratio,
            *(
                (
                    claim.low,
                    claim.high,
                    claim.tested.arms,
                    claim.tested.references,
                    claim.control.arms,
                    claim.control.references,
                )
                for claim in paper.claims
            ),
        ]
    )


def _table(path: Path) -> list[dict[str, str]]:
    with path.open(encoding="utf-8", newline="") as file:
        return list(csv.DictReader(file))


def read_sweep(root: Path, paper: Paper, directory: Path, overrides: Sequence[str]) -> Result:
    """Returns what the finished sweep in `directory`, begun with these flags, has measured."""
    arms: dict[str, Result] = {}
    seeds, manifests = set(), []
    for run in sorted(_table(directory / "runs.csv"), key=lambda run: int(run["seed"])):
        files = directory / "runs" / run["run_id"]
        manifests.append(json.loads((files / "manifest.json").read_bytes()))
        summary = json.loads((files / "summary.json").read_bytes())
        value = summary.get(paper.metric) if run["status"] == "done" else None
        arm = arms.setdefault(run["arm"], {"values": []})
        arm["values"].append(None if value is None else float(f"{value:.7g}"))
        if paper.bytes_matter:
            arm["bytes"] = summary["bytes_sent_per_worker"]
        seeds.add(int(run["seed"]))
    trials = directory / "trials.csv"
    for trial in _table(trials) if trials.exists() else []:
        arm = arms[trial["arm"]]
        arm["trials"] = arm.get("trials", 0) + 1
        if trial["chosen"] == "yes":
            arm["lr"] = float(trial["optimizer.config.lr"])
            if trial.get("mixing.gamma"):
                arm["gamma"] = float(trial["mixing.gamma"])
            arm["at_edge"] = bool(trial["edge"])
    last = max(manifests, key=lambda manifest: manifest["end_time"])
    return {
        "task": task_id(root, paper),
        "criteria": criteria_id(paper),
        "overrides": list(overrides),
        "date": last["end_time"][:10],
        "machine": last["host"]["cpu_model"],
        "seeds": sorted(seeds),
        "arms": arms,
    }


def store(root: Path, paper: Paper, result: Result) -> None:
    (root / FOLDER).mkdir(parents=True, exist_ok=True)
    text = json.dumps(result, indent=1) + "\n"
    (root / FOLDER / f"{paper.name}.json").write_text(text, encoding="utf-8")


def load(root: Path, papers: Iterable[Paper]) -> dict[str, Result]:
    """Returns the stored results by name, without those of another task or other criteria."""
    results = {}
    for paper in papers:
        path = root / FOLDER / f"{paper.name}.json"
        if not path.exists():
            continue
        try:
            result = json.loads(path.read_bytes())
            stored = result["task"], result["criteria"]
        except (ValueError, KeyError, TypeError) as error:
            raise SystemExit(f"papers: {path} is damaged ({error!r}); delete it") from None
        if stored == (task_id(root, paper), criteria_id(paper)):
            results[paper.name] = result
    return results
