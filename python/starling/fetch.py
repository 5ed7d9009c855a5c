"""`starling fetch` downloads public datasets to where runs look for them.

This file is also run on its own, by whichever Python 3.8 or later a machine has, so it imports
only the standard library.
"""

from __future__ import annotations

import argparse
import contextlib
import errno
import fcntl
import gzip
import hashlib
import http.client
import os
import shutil
import sys
import tarfile
import textwrap
import time
import urllib.error
import urllib.request
import zipfile
import zlib
from collections.abc import Iterator
from pathlib import Path
from typing import IO, NamedTuple, NoReturn


class File(NamedTuple):
    """One downloadable file of a dataset, with its checksums."""

    name: str
    # It must have one of these. "gunzip+sha256" is of the contents, which recompressing keeps.
    checksums: tuple[str, ...]
    # For an archive: what its top folder holds, which becomes the dataset's folder.
    unpacks_to: tuple[str, ...] = ()


class Dataset(NamedTuple):
    """A public dataset: its files, their sources and the folder that they go to."""

    summary: str
    folder: str
    urls: tuple[str, ...]  # of folders that have the files, in order of preference
    files: tuple[File, ...]


def _gzipped(name: str, contents: str, *published: str) -> File:
    return File(name, (*published, "gunzip+sha256:" + contents))


_GITHUB = "https://raw.githubusercontent.com/"
# fmt: off
DATASETS = {
    "fashion_mnist": Dataset(
        "Fashion-MNIST, 31 MB", "fashion_mnist",
        (_GITHUB + "zalandoresearch/fashion-mnist/master/data/fashion",
         "http://fashion-mnist.s3-website.eu-central-1.amazonaws.com"),
        (_gzipped("train-images-idx3-ubyte.gz",
                  "c59f468a2f672dc815687fe0f83887768d799fd8a3f3276145d20f83aa44d888",
                  "md5:8d4fb7e6c68d591d4c3dfef9ec88bf0d"),
         _gzipped("train-labels-idx1-ubyte.gz",
                  "bad3541b69d912435c50bb6ba87bec294ff4f6a2e1246121d8633921760443d9",
                  "md5:25c81989df183df01b3e8a0aad5dffbe"),
         _gzipped("t10k-images-idx3-ubyte.gz",
                  "5b4141f0afbad91edebe8549f8fcffe087ea10ca49f1dbef5c9a5cd8815ce37b",
                  "md5:bef4ecab320f06d8554ea6380940ec79"),
         _gzipped("t10k-labels-idx1-ubyte.gz",
                  "0402a96d92fd2663957122ceb108a494c5af83dab82d92729df917d7dec38c34",
                  "md5:bb300cfdad3c16e7a12a480ee83cd310"))),
    "cifar10": Dataset(
        "CIFAR-10, 170 MB", "cifar10", ("https://www.cs.toronto.edu/~kriz",),
        (File("cifar-10-binary.tar.gz", ("md5:c32a1d4ab5d03f1284b67883e8d87530",),
              (*(f"data_batch_{batch}.bin" for batch in range(1, 6)), "test_batch.bin")),)),
    "cifar100": Dataset(
        "CIFAR-100, 169 MB", "cifar100", ("https://www.cs.toronto.edu/~kriz",),
        (File("cifar-100-binary.tar.gz", ("md5:03b5dce01913d631647c71ecec9e9cb8",),
              ("train.bin", "test.bin")),)),
    "tiny_imagenet": Dataset(
        "Tiny ImageNet, 248 MB, for the dataset imagefolder", "imagefolder",
        ("http://cs231n.stanford.edu",),
        (File("tiny-imagenet-200.zip", ("md5:90528d7ca1a48142e341f4ef8d21d0de",),
              ("train", "val", "wnids.txt")),)),
    "multi30k": Dataset(
        "Multi30k English-German, 1.3 MB, for research use", "multi30k",
        (_GITHUB + "multi30k/dataset/master/data/task1/raw",),
        (_gzipped("train.en.gz",
                  "460a15fbd157e34a7a9957ee388c1ca247fe47af3ef25fb50442af6c274e0fc6"),
         _gzipped("train.de.gz",
                  "2c2b73fd2b548fbcde3a875e0a78d6ee94d498bfdee6bd3eae3945779e9ddf72"),
         _gzipped("val.en.gz",
                  "1f2a23d992769b5b3d209b0a10dd0b77c08cceb1f20dfb97ed0aafa49d107227"),
         _gzipped("val.de.gz",
                  "660e09eb7e1da2f856ea13ee5ad3cf6d36b3d5b0b733c857e94c5747a3dfc660"),
         _gzipped("test_2016_flickr.en.gz",
                  "399a4382932c1aadd3ceb9bef1008d388a64c76d4ae4e9d4728c6f4301cac182"),
         _gzipped("test_2016_flickr.de.gz",
                  "4be6b5b3236b79c25475c6bb829800a7ce559e9ba7a1f6c2394fe4d40be46d16"))),
    "tinyshakespeare": Dataset(
        "Tiny Shakespeare, 1.1 MB", "tinyshakespeare",
        (_GITHUB + "karpathy/char-rnn/master/data/tinyshakespeare",),
        (File("input.txt",
              ("sha256:86c4e6aa9db7c042ec79f339dcb96d42b0075e16b8fc2e86bf0ca57e2dc565ed",)),)),
}
# fmt: on
_FLAGS = {
    "dir": "where to put the dataset's folder; default: $STARLING_DATA if it is writable, else "
    "~/.cache/starling/datasets. Runs search both",
    "mirror": "URL or folder with FOLDER/FILE of each dataset, used in place of the publisher; "
    "default: $STARLING_MIRROR",
    "retries": "further attempts per file and source; default: 4",
}
_DISK_ERRORS = (errno.ENOSPC, errno.EDQUOT, errno.EACCES, errno.EROFS, errno.EFBIG)
_CHUNK = 1 << 16
_TIMEOUT_SECONDS = 30


class FetchError(Exception):
    """A dataset cannot be fetched."""


class _UsageError(Exception):
    """Raised for a wrong command line, which ends with exit code 2."""


class _Progress:
    """A download's progress line, redrawn on a terminal and else printed every few seconds."""

    def __init__(self, name: str, total: int | None) -> None:
        self._name = name
        self._total = total
        self._live = sys.stderr.isatty()
        self._shown = time.monotonic()

    def show(self, done: int, last: bool = False) -> None:
        if not last and time.monotonic() - self._shown < (0.1 if self._live else 5):
            return
        self._shown = time.monotonic()
        total = f" of {self._total / 1e6:.2f}" if self._total else ""
        text = f"{self._name}: {done / 1e6:.2f}{total} MB"
        end = "" if self._live and not last else "\n"
        if self._live:
            text = "\r" + text
        print(text, end=end, file=sys.stderr, flush=True)


def _has_checksum(path: Path, file: File) -> bool:
    for checksum in file.checksums:
        kind, expected = checksum.split(":")
        # Systems in FIPS mode allow MD5 only with this argument, which Python 3.9 has added.
        options = {"usedforsecurity": False} if sys.hexversion >= 0x03090000 else {}
        digest = hashlib.new(kind.split("+")[-1], b"", **options)
        try:
            with gzip.open(path) if kind.startswith("gunzip") else path.open("rb") as stream:
                while chunk := stream.read(_CHUNK):
                    digest.update(chunk)
        except (gzip.BadGzipFile, EOFError, zlib.error):
            continue
        if digest.hexdigest() == expected:
            return True
    return False


def _transfer(url: str, path: Path) -> None:
    """Downloads `url` to `path`, continuing after what that holds if the server can."""
    done = path.stat().st_size if path.exists() else 0
    request = urllib.request.Request(url, headers={"Range": f"bytes={done}-"} if done else {})
    with urllib.request.urlopen(request, timeout=_TIMEOUT_SECONDS) as response:
        if response.getcode() != http.client.PARTIAL_CONTENT:
            done = 0
        length = response.headers.get("Content-Length", "")
        total = done + int(length) if length.isdecimal() else None
        progress = _Progress(path.name, total)
        with path.open("ab" if done else "wb") as out:
            try:
                while chunk := response.read(_CHUNK):
                    done += out.write(chunk)
                    progress.show(done)
            finally:
                progress.show(done, last=True)
    if total is not None and done < total:
        raise ConnectionError(f"the connection ended after {done} of {total} bytes")


def _attempt(url: str, path: Path, file: File) -> tuple[str, bool]:
    """Returns what went wrong, or "", and whether another attempt may help."""
    try:
        _transfer(url, path)
    except urllib.error.HTTPError as error:
        if error.code == http.client.REQUESTED_RANGE_NOT_SATISFIABLE:
            path.unlink(missing_ok=True)
        is_transient = error.code in (408, 416, 429) or error.code >= 500
        return f"HTTP {error.code} {error.reason}", is_transient
    except urllib.error.URLError as error:
        return str(error.reason), not url.startswith("file:")
    except (ValueError, http.client.InvalidURL) as error:
        return str(error), False
    except (OSError, http.client.HTTPException) as error:
        if getattr(error, "errno", None) in _DISK_ERRORS:
            raise
        return str(error) or type(error).__name__, True
    if _has_checksum(path, file):
        return "", False
    path.unlink()
    return f"the file does not have the checksum {file.checksums[0]}", not url.startswith("file:")


def _download(file: File, urls: tuple[str, ...], path: Path, retries: int) -> None:
    if path.exists() and _has_checksum(path, file):
        return
    failures = []
    for url in (f"{folder}/{file.name}" for folder in urls):
        for attempt in range(retries + 1):
            problem, is_transient = _attempt(url, path, file)
            if not problem:
                return
            if not is_transient or attempt == retries:
                break
            seconds = min(0.5 * 2 ** min(attempt, 10), 30)
            print(f"{file.name}: {problem}; retrying in {seconds:g} s", file=sys.stderr)
            time.sleep(seconds)
        failures.append(f"{url}: {problem}")
    raise FetchError(
        f"cannot download {'; nor '.join(failures)}. Repeat the command to continue, or name "
        "another source with --mirror=URL"
    )


def _members(archive: Path) -> Iterator[tuple[str, IO[bytes]]]:
    """Yields the regular files of an archive."""
    if archive.suffix == ".zip":
        with zipfile.ZipFile(archive) as zipped:
            for entry in zipped.infolist():
                if not entry.is_dir():
                    yield entry.filename, zipped.open(entry)
        return
    with tarfile.open(archive) as tarred:
        for member in tarred:
            if member.isfile() and (stream := tarred.extractfile(member)):
                yield member.name, stream


def _unpack(archive: Path, folder: Path) -> None:
    print(f"{archive.name}: unpacking", file=sys.stderr)
    for name, stream in _members(archive):
        parts = Path(name).parts[1:]
        if ".." in parts or not parts:
            continue
        folder.joinpath(*parts).parent.mkdir(parents=True, exist_ok=True)
        with stream, folder.joinpath(*parts).open("wb") as out:
            shutil.copyfileobj(stream, out)


def _missing(dataset: Dataset, folder: Path) -> list[File]:
    """Returns the files that `folder` lacks. What else it holds is never replaced."""
    missing = []
    for file in dataset.files:
        path = folder / file.name
        if file.unpacks_to:
            if all((folder / name).exists() for name in file.unpacks_to):
                continue
            if folder.exists() and any(folder.iterdir()):
                raise FetchError(f"{folder} holds other data; move it, or choose another --dir")
        elif path.exists():
            if _has_checksum(path, file):
                continue
            raise FetchError(f"{path} is damaged or another file; remove it and fetch again")
        missing.append(file)
    return missing


def _searched_directories() -> list[Path]:
    """Returns where runs look, as data/data_directory.cc has it."""
    directories = []
    data = os.environ.get("STARLING_DATA")
    if data:
        directories.append(Path(data))
    cache = os.environ.get("XDG_CACHE_HOME", "")
    home = os.environ.get("HOME")
    if cache.startswith("/"):
        directories.append(Path(cache + "/starling/datasets"))
    elif home:
        directories.append(Path(home + "/.cache/starling/datasets"))
    return directories


def _default_directory(dataset: Dataset) -> Path:
    directories = _searched_directories()
    for directory in directories:  # A run takes the first folder that exists.
        if (directory / dataset.folder).exists():
            return directory
    for directory in directories:
        nearest = next(path for path in (directory, *directory.absolute().parents) if path.exists())
        if os.access(nearest, os.W_OK):
            return directory
    raise FetchError("neither $STARLING_DATA nor ~/.cache is writable; name a folder with --dir")


def fetch(name: str, directory: Path | None = None, mirror: str = "", retries: int = 4) -> Path:
    """Downloads what is missing of one of DATASETS, and returns its folder."""
    dataset = DATASETS[name]
    folder = (directory or _default_directory(dataset)) / dataset.folder
    if not _missing(dataset, folder):
        return folder
    urls = (f"{mirror.rstrip('/')}/{dataset.folder}",) if mirror else dataset.urls
    # Runs see the folder only when it is complete.
    staging = folder.with_name(f".{folder.name}.download")
    folder.parent.mkdir(parents=True, exist_ok=True)
    with folder.with_name(f".{folder.name}.lock").open("a") as lock:
        # The tasks of a job may all fetch at once. Some cluster file systems have no locks.
        with contextlib.suppress(OSError):
            fcntl.flock(lock, fcntl.LOCK_EX)
        missing = _missing(dataset, folder)
        ready = staging / "ready"
        shutil.rmtree(ready, ignore_errors=True)
        ready.mkdir(parents=True)
        for file in missing:
            _download(file, urls, staging / file.name, retries)
        for file in missing:
            if file.unpacks_to:
                _unpack(staging / file.name, ready)
            else:
                (staging / file.name).rename(ready / file.name)
        if folder.exists():
            for path in list(ready.iterdir()):
                shutil.move(str(path), folder / path.name)
        else:
            ready.rename(folder)
        shutil.rmtree(staging)
    return folder


class _Parser(argparse.ArgumentParser):
    """An ArgumentParser whose errors read like those of the program's other subcommands."""

    def error(self, message: str) -> NoReturn:
        raise _UsageError(f"{message}; `starling fetch --help` lists the datasets and flags")


def _help() -> str:
    def row(left: str, right: str) -> str:
        return textwrap.fill(right, 80, initial_indent=f"  {left:25}", subsequent_indent=" " * 27)

    values = {"dir": "TEXT", "mirror": "TEXT", "retries": "NUMBER"}
    return "\n".join(
        ["usage: starling fetch DATASET... [flags]", ""]
        + ["download a public dataset, and verify its checksums.", ""]
        + [row(f"--{flag}={values[flag]}", text) for flag, text in _FLAGS.items()]
        + ["", "datasets:"]
        + [row(name, dataset.summary) for name, dataset in DATASETS.items()]
    )


def _user_path(text: str) -> Path:
    # `bazel run` starts programs elsewhere, and names the user's directory in this variable.
    return Path(os.environ.get("BUILD_WORKING_DIRECTORY", ""), os.path.expanduser(text)).absolute()


def _run(argv: list[str]) -> None:
    if "--help" in argv or "-h" in argv:
        print(_help())
        return
    parser = _Parser(add_help=False, allow_abbrev=False)
    parser.add_argument("names", nargs="+", metavar="DATASET")
    parser.add_argument("--dir")
    parser.add_argument("--mirror", default=os.environ.get("STARLING_MIRROR"))
    parser.add_argument("--retries", type=int, default=4)
    flags = parser.parse_intermixed_args(argv)
    for name in flags.names:
        if name not in DATASETS:
            raise _UsageError(
                f'fetch has no dataset "{name}", only {", ".join(DATASETS)}; docs/data.md says '
                "where to get others"
            )
    if flags.retries < 0:
        raise _UsageError(f"--retries={flags.retries}: it must be at least 0")
    mirror = flags.mirror or ""
    if mirror and not mirror.startswith(("http://", "https://", "file://")):
        if not _user_path(mirror).is_dir():
            raise _UsageError(f"--mirror={mirror}: expected an http(s) URL or a folder")
        mirror = _user_path(mirror).as_uri()
    directory = _user_path(flags.dir) if flags.dir else None
    for name in flags.names:
        print(f"{name}: {fetch(name, directory, mirror, flags.retries)}", flush=True)
    if directory and directory not in _searched_directories():
        print(f"runs find it with STARLING_DATA={directory}")


def main(argv: list[str]) -> int:
    """Runs `starling fetch` with the arguments that follow it, and returns the exit code."""
    try:
        _run(argv)
    except (_UsageError, FetchError, OSError) as error:
        print(f"starling: {error}", file=sys.stderr)
        return 2 if isinstance(error, _UsageError) else 1
    except KeyboardInterrupt:
        print("\nstarling: interrupted; repeat the command to continue", file=sys.stderr)
        return 130
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
