"""Writes Fashion-MNIST as arrays, for the divisions that fix which worker owns which example.

  train_x.npy, train_y.npy, validation_*, test_*   as the dataset fashion_mnist has them
  skewed.npy    each training example's worker under label skew
  in_turn.npy   the same if they are dealt in turn
  wrong_y.npy   the training labels, with 9 - y for one of the workers of in_turn.npy

The skew is one draw for all seeds. With a draw per seed, the control without exchange varies so
much that five seeds cannot tell it from all-reduce by ten standard errors.
"""

import gzip
import os
from pathlib import Path
from typing import Any

WORKERS, WRONG_WORKER, CLASSES, ALPHA = 8, 5, 10, 0.1
VALIDATION, MEAN, DEVIATION = 5000, 0.2860, 0.3530  # as in the dataset fashion_mnist


def find() -> Path:
    """Returns the folder that the dataset fashion_mnist reads."""
    data = os.environ.get("STARLING_DATA")
    cache = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache")
    places = [
        *([Path(data, "fashion_mnist"), Path(data, "fashion-mnist")] if data else []),
        Path("/usr/share/datasets/fashion-mnist"),
        cache / "starling/datasets/fashion_mnist",
    ]
    for place in places:
        if place.is_dir():
            return place
    raise SystemExit("Fashion-MNIST is missing; `./starling fetch fashion_mnist` downloads it.")


def read(folder: Path, name: str, header: int) -> Any:
    import numpy  # Only here, so that the other commands work without it.

    file = min(folder.glob(name), default=None)
    if file is None:
        raise SystemExit(f"{folder} has no file {name}")
    data = gzip.decompress(file.read_bytes()) if file.suffix == ".gz" else file.read_bytes()
    return numpy.frombuffer(data, numpy.uint8, offset=header)


def skewed(labels: Any) -> Any:
    """Divides each class among the workers in Dirichlet shares, as the partition dirichlet does."""
    import numpy

    random = numpy.random.RandomState(0)  # whose numbers no version of NumPy changes
    worker = numpy.zeros(len(labels), numpy.int64)
    for label in range(CLASSES):
        members = numpy.flatnonzero(labels == label)
        ends = numpy.cumsum(random.dirichlet([ALPHA] * WORKERS))[:-1] * len(members)
        for rank, part in enumerate(numpy.split(members, numpy.rint(ends).astype(int))):
            worker[part] = rank
    return worker


def write(folder: Path) -> None:
    """Writes the arrays into `folder`, unless they are there."""
    import numpy

    if (folder / "complete").exists():
        return
    source = find()
    folder.mkdir(parents=True, exist_ok=True)
    normalized = ((numpy.arange(256) / 255 - MEAN) / DEVIATION).astype(numpy.float32)
    for split, prefix, part in (
        ("test", "t10k", slice(None)),
        ("validation", "train", slice(-VALIDATION, None)),
        ("train", "train", slice(-VALIDATION)),
    ):
        pixels = read(source, prefix + "-images*", 16).reshape(-1, 1, 28, 28)[part]
        labels = read(source, prefix + "-labels*", 8).astype(numpy.int64)[part]
        numpy.save(folder / f"{split}_x.npy", normalized[pixels])
        numpy.save(folder / f"{split}_y.npy", labels)
    in_turn = numpy.arange(len(labels)) % WORKERS
    numpy.save(folder / "in_turn.npy", in_turn)
    numpy.save(folder / "wrong_y.npy", numpy.where(in_turn == WRONG_WORKER, 9 - labels, labels))
    numpy.save(folder / "skewed.npy", skewed(labels))
    (folder / "complete").touch()
