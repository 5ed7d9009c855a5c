"""Rows that read a dataset as a run does, and divide it among the workers."""

import gzip
import json
import shutil
from collections.abc import Callable
from pathlib import Path

import numpy as np

from tests.peers.breadth.measuring import Programs, command, overrides, script
from tests.peers.breadth.runs import tiny_config
from tests.peers.breadth.table import Pair, Row

_random = np.random.default_rng(0)
_BLOCK = 500  # Files repeat a block of so many examples.

_Files = tuple[str, str]  # the dataset's config, and the baseline's code


def _fields(features: str, labels: str) -> str:
    fields = (
        f'field {{ name: "x" train: "{features}" }} field {{ name: "label" train: "{labels}" }}'
    )
    return f'name: "tensor_file" config {{ {fields} }}'


def _table(rows: int) -> _Files:
    values = _random.normal(size=(_BLOCK, 50))
    lines = [",".join(map("{:.4f}".format, row)) + f",{k % 10}\n" for k, row in enumerate(values)]
    header = ",".join(f"x{column}" for column in range(50)) + ",label\n"
    Path("t.csv").write_text(header + "".join(lines) * (rows // _BLOCK))
    plain = "import pandas; pandas.read_csv('t.csv').to_numpy('float32')"
    return _fields("t.csv:x0..x49", "t.csv:label"), plain


def _arrays(images: int) -> _Files:
    pixels = _random.integers(0, 256, (images, 1, 28, 28), np.uint8)
    np.savez("a.npz", x=pixels, y=np.arange(images) % 10)
    return _fields("a.npz:x", "a.npz:y"), "import numpy; dict(numpy.load('a.npz'))"


def _libsvm(rows: int) -> _Files:
    def line(number: int) -> str:
        features = np.sort(_random.choice(2000, 20, replace=False)) + 1
        return f"{number % 2} " + " ".join(f"{k}:{_random.random():.4f}" for k in features) + "\n"

    Path("s.svm").write_text("".join(map(line, range(_BLOCK))) * (rows // _BLOCK))
    plain = "import numpy; numpy.loadtxt(line.replace(':', ' ') for line in open('s.svm'))"
    return 'name: "libsvm" config { path: "s.svm" }', plain


def _text(characters: int, is_packed: bool = False) -> _Files:
    block = "".join(_random.choice(list("abcdefghijklmnopqrstuvwxyzäß€    ,.\n"), 50_000)).encode()
    contents = block * (characters // 50_000)
    name = "t.txt.gz" if is_packed else "t.txt"
    Path(name).write_bytes(gzip.compress(contents, 1) if is_packed else contents)
    plain = f"""
import gzip, numpy
text = {"gzip.open" if is_packed else "open"}({name!r}, "rt", encoding="utf-8").read()
codes = numpy.frombuffer(text.encode("utf-16-le"), "uint16")
(numpy.cumsum(numpy.bincount(codes) > 0, dtype="uint16") - 1)[codes].tofile("ids")
"""
    return f'name: "text" config {{ path: "{name}" }}', plain


def _leaf(users: int) -> _Files:
    examples = {"x": _random.random((20, 784)).round(3).tolist(), "y": [*range(10)] * 2}
    names = [f"u{number}" for number in range(users)]
    contents = {"users": names, "user_data": dict.fromkeys(names, examples)}
    Path("l.json").write_text(json.dumps(contents))
    plain = """
import json, numpy
[numpy.array(user["x"], "float32") for user in json.load(open("l.json"))["user_data"].values()]
"""
    return 'name: "leaf" config { path: "l.json" }', plain


def _graph(nodes: int) -> _Files:
    ids = np.arange(nodes)
    np.savez(
        "g.npz",
        edge_index=_random.integers(0, nodes, (2, 10 * nodes)),
        x=np.ones((nodes, 16), np.float32),
        y=ids % 5,
        train=ids[::3],
        validation=ids[1::3],
        test=ids[2::3],
    )
    plain = """
import numpy, scipy.sparse
graph = dict(numpy.load("g.npz"))
edges = graph["edge_index"]
matrix = scipy.sparse.csr_array((numpy.ones(edges.shape[1], bool), edges), 2 * [len(graph["x"])])
matrix + matrix.T
"""
    return 'name: "graph_file" config { path: "g.npz" fanout: [5, 5] }', plain


def _image_folder(images: int) -> _Files:
    from PIL import Image

    shutil.rmtree("images", ignore_errors=True)
    Image.fromarray(_random.integers(0, 256, (64, 64, 3), np.uint8)).save("one.jpg")
    for number in range(images):
        folder = Path("images", "train" if number % 11 else "val", f"class{number % 10}")
        folder.mkdir(parents=True, exist_ok=True)
        shutil.copyfile("one.jpg", folder / f"{number}.jpg")
    plain = """
import glob, numpy, zlib
[zlib.crc32(open(name, "rb").read()) for name in sorted(glob.glob("images/*/*/*.jpg"))]
"""
    return 'name: "imagefolder" config { dir: "images" }', plain


def rows(programs: Programs) -> list[Row]:
    def reading(write: Callable[[int], _Files]) -> Callable[[int], Pair]:
        def measure(size: int) -> Pair:
            dataset, plain = write(size)
            settings = overrides(f"dataset={{{dataset}}}")
            with_empty_cache = "env", f"XDG_CACHE_HOME={Path.cwd()}", programs.base
            own = command(*with_empty_cache, "train", tiny_config(), "--dry_run", *settings)
            return own, script(plain)

        return measure

    packed_text = reading(lambda size: _text(size, is_packed=True))
    return [
        Row("a CSV file of 51 columns", "pandas", 20_000, "rows", reading(_table)),
        Row("an .npz file of images", "numpy.load", 20_000, "images", reading(_arrays)),
        Row("a LIBSVM file", "numpy.loadtxt", 20_000, "rows", reading(_libsvm)),
        Row("a text, as characters", "NumPy's look-up", 5_000_000, "characters", reading(_text)),
        Row("a gzipped text", "NumPy's look-up", 2_000_000, "characters", packed_text),
        Row("LEAF's JSON", "json.load and NumPy", 30, "users", reading(_leaf)),
        Row("a graph", "SciPy's CSR matrix", 30_000, "nodes", reading(_graph)),
        Row("an image folder", "a checksum of each file", 1000, "images", reading(_image_folder)),
    ]
