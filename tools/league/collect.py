"""Reads what sweeps have found. Nothing that depends on the wall clock is kept."""

import csv
import json
from collections.abc import Sequence
from pathlib import Path
from typing import Any

BYTES = ("bytes_sent", "measurement_bytes", "checkpoint_bytes", "control_bytes")


def table(directory: Path, name: str) -> list[dict[str, str]]:
    with open(directory / name, encoding="utf-8", newline="") as file:
        return list(csv.DictReader(file))


def runs(directory: Path) -> list[Path]:
    """Returns the folders of a sweep's runs, arm by arm and seed by seed."""
    return [directory / "runs" / row["run_id"] for row in table(directory, "runs.csv")]


def load(run: Path, name: str = "summary.json") -> Any:
    return json.loads((run / name).read_text(encoding="utf-8"))


def rounded(value: float | None) -> float | None:
    return None if value is None else float(f"{value:.6g}")


def series(run: Path, name: str, beside: str = "") -> dict[int, float | None]:
    """Returns a metric of all workers together by step, from records that also have `beside`."""
    with open(run / "metrics.jsonl", encoding="utf-8") as file:
        records = [json.loads(line) for line in file]
    return {
        record["step"]: rounded(record[name])
        for record in records
        if record["worker"] == -1 and name in record and (beside or name) in record
    }


def trials(directory: Path, paths: Sequence[str], metric: str) -> list[dict[str, Any]]:
    return [
        {
            "source": row["source"],
            "setting": {path: row[path] for path in paths},
            "validation": (
                rounded(float(row[metric])) if row["status"] == "done" and row[metric] else None
            ),
            "digest": load(directory / "runs" / row["run_id"])["state_digest"],
            "chosen": row["chosen"] == "yes",
            "edge": row["edge"].split(),
        }
        for row in table(directory, "trials.csv")
    ]


def seed(run: Path, metric: str, accumulate: int, timed: bool) -> dict[str, Any]:
    """Returns the outcome of one run. Its `result` is None if it has diverged."""
    summary = load(run)
    result = summary["eval_" + metric] if summary["status"] == "done" else None
    workers = summary["worker_" + metric]
    worst = None
    if result is not None and workers and None not in workers:
        worst = max(workers) if metric == "loss" else min(workers)
    values, sent = series(run, "validation/" + metric), series(run, "comm/bytes_sent_per_worker")
    curve = {
        "steps": [step * accumulate for step in values],
        "values": list(values.values()),
        "bytes": [sent[step] for step in values],
    }
    found = {
        "digest": summary["state_digest"],
        "result": rounded(result),
        "worst_worker": rounded(worst),
        "bytes": summary["bytes_sent_per_worker"],
        "all_bytes": sum(summary[name + "_per_worker"] for name in BYTES),
        "curve": curve,
    }
    if timed:
        curve["seconds"] = list(series(run, "time/sim_seconds", "validation/" + metric).values())
        found["seconds"] = rounded(summary["sim_seconds"])
    return found


def software(run: Path) -> dict[str, str]:
    manifest = load(run, "manifest.json")
    return {"commit": manifest["starling"]["commit"], "libtorch": manifest["libraries"]["libtorch"]}
