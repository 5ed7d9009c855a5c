"""`starling fetch`, against a server on the loopback device."""

import contextlib
import gzip
import hashlib
import http.server
import io
import os
import pathlib
import subprocess
import sys
import tarfile
import tempfile
import threading
import unittest
import zipfile
from unittest import mock

import starling
from starling import fetch
from starling._base import _installation

TEXT = "".join(f"line {i} of {i * i}\n" for i in range(300)).encode()
FASHION = pathlib.Path("/usr/share/datasets/fashion-mnist")


class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        server = self.server
        server.requests.append(self.headers["Range"])
        trouble = server.troubles.pop(0) if server.troubles else None
        body = server.files.get(self.path)
        if body is None or trouble == "busy":
            return self.send_error(503 if trouble else 404)
        start = int((self.headers["Range"] or "bytes=0-")[6:-1]) if trouble != "no ranges" else 0
        body = body[::-1] if trouble == "wrong" else body[start:]
        self.send_response(206 if start else 200)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body[:100] if trouble == "cut" else body)

    def log_message(self, *_):
        pass


def sha256(data):
    return "sha256:" + hashlib.sha256(data).hexdigest()


class FetchTest(unittest.TestCase):
    def setUp(self):
        self.server = http.server.HTTPServer(("127.0.0.1", 0), Handler)
        self.server.files, self.server.troubles, self.server.requests = {}, [], []
        threading.Thread(target=self.server.serve_forever, args=[0.01], daemon=True).start()
        self.addCleanup(self.server.server_close)
        self.addCleanup(self.server.shutdown)
        self.url = f"http://127.0.0.1:{self.server.server_port}"
        self.home = pathlib.Path(tempfile.mkdtemp(dir=os.environ["TEST_TMPDIR"]))
        self.folder = self.home / ".cache/starling/datasets/tinyshakespeare"
        variables = {"HOME": str(self.home), "XDG_CACHE_HOME": "", "STARLING_DATA": ""}
        variables.update(STARLING_MIRROR=self.url, no_proxy="*")
        self.enterContext(mock.patch.dict(os.environ, variables))
        self.enterContext(mock.patch.dict(fetch.DATASETS, clear=True))
        self.enterContext(mock.patch.object(fetch.time, "sleep"))
        self.offer(fetch.File("input.txt", (sha256(TEXT),)), TEXT)

    def offer(self, file, data):
        self.server.files["/tinyshakespeare/" + file.name] = data
        urls = (self.url + "/moved", self.url + "/tinyshakespeare")
        fetch.DATASETS["text"] = fetch.Dataset("", "tinyshakespeare", urls, (file,))

    def fetch(self, *flags, code=0):
        with contextlib.redirect_stderr(io.StringIO()) as errors:
            self.assertEqual(fetch.main(["text", *flags]), code, errors.getvalue())
        return errors.getvalue()

    def test_a_run_names_the_command_and_then_finds_the_files(self):
        config = {
            "workers": 1,
            "algorithm": "allreduce",
            "model": {"name": "lstm"},
            "dataset": {"name": "text", "config": {"context": 4}},
            "train": {"local_batch_size": 1, "max_steps": 1},
        }
        with self.assertRaisesRegex(starling.Error, "`starling fetch tinyshakespeare`"):
            starling.train(config, run_dir=self.home / "run", quiet=True)
        self.assertEqual(self.server.requests, [])
        self.assertIn("input.txt: 0.01 of 0.01 MB", self.fetch())
        run = starling.train(config, run_dir=self.home / "run", quiet=True)
        self.assertEqual(run.status, "done")
        self.fetch()
        self.assertEqual(len(self.server.requests), 1)

    def test_retries_and_continues(self):
        self.server.troubles = ["busy", "wrong", "cut", "cut"]
        self.fetch()
        self.assertEqual(self.server.requests, [None, None, None, "bytes=100-", "bytes=200-"])
        self.assertEqual((self.folder / "input.txt").read_bytes(), TEXT)

    def test_a_failure_leaves_no_folder_and_the_next_call_finishes(self):
        self.server.troubles = ["cut", "no ranges"]
        self.assertIn("ended after 100 of", self.fetch("--retries=0", code=1))
        self.assertFalse(self.folder.exists())
        self.fetch("--retries=0")
        self.assertEqual((self.folder / "input.txt").read_bytes(), TEXT)

    def test_refuses_a_wrong_file(self):
        self.server.troubles = ["wrong"] * 5
        self.assertIn("does not have the checksum sha256:", self.fetch(code=1))
        self.assertFalse(self.folder.exists())

    def test_tries_the_next_source_but_none_after_a_mirror(self):
        self.assertIn("HTTP 404", self.fetch(f"--mirror={self.url}/empty", code=1))
        self.assertEqual(len(self.server.requests), 1)
        self.fetch("--mirror=")
        self.assertEqual(len(self.server.requests), 3)

    def test_replaces_nothing(self):
        self.folder.mkdir(parents=True)
        (self.folder / "input.txt").write_text("mine")
        self.assertIn("input.txt is damaged or another file", self.fetch(code=1))
        self.assertEqual((self.folder / "input.txt").read_text(), "mine")

    def test_a_folder_as_the_mirror_and_starling_data_as_the_target(self):
        self.fetch(f"--dir={self.home}/a b")
        os.environ["STARLING_DATA"] = str(self.home / "data")
        self.fetch(f"--mirror={self.home}/a b")
        self.assertEqual((self.home / "data/tinyshakespeare/input.txt").read_bytes(), TEXT)
        self.assertEqual(len(self.server.requests), 1)

    def test_a_recompressed_file_passes(self):
        file = fetch.File("a.gz", ("md5:0", "gunzip+" + sha256(TEXT)))
        self.offer(file, gzip.compress(TEXT, 1))
        self.server.troubles = ["wrong"]
        self.assertIn("does not have the checksum", self.fetch())

    def test_unpacks_archives(self):
        tarred, zipped = io.BytesIO(), io.BytesIO()
        with tarfile.open(fileobj=tarred, mode="w:gz") as tar:
            member = tarfile.TarInfo("top/train/a")
            member.size = len(TEXT)
            tar.addfile(member, io.BytesIO(TEXT))
        with zipfile.ZipFile(zipped, "w") as archive:
            archive.writestr("top/train/a", TEXT)
        for name, data in (("a.tar.gz", tarred.getvalue()), ("a.zip", zipped.getvalue())):
            self.offer(fetch.File(name, (sha256(data),), ("train",)), data)
            for _ in range(2):
                self.fetch(f"--dir={self.home / name}")
            self.assertEqual((self.home / name / "tinyshakespeare/train/a").read_bytes(), TEXT)
        self.assertEqual(len(self.server.requests), 2)

    def test_wrong_usage(self):
        self.assertIn('no dataset "imagenet", only text', self.fetch("imagenet", code=2))
        self.assertIn("expected an http(s) URL or a folder", self.fetch("--mirror=no", code=2))
        self.assertIn("unrecognized arguments: --miror", self.fetch("--miror", code=2))

    def test_the_program_and_the_script_fetch_fashion_mnist(self):
        if not FASHION.exists():
            self.skipTest("Fashion-MNIST is not installed")
        files = {f"/fashion_mnist/{file.name}": file.read_bytes() for file in FASHION.glob("*.gz")}
        self.server.files = files
        folder = self.folder.with_name("fashion_mnist")
        for command in (
            [*_installation.command(), "fetch"],
            [sys.executable, "-IS", fetch.__file__],
        ):
            printed = subprocess.check_output([*command, "fashion_mnist", "--mirror", self.url])
            self.assertEqual(printed.decode(), f"fashion_mnist: {folder}\n")
        self.assertEqual(len(self.server.requests), 4)
        for path, data in files.items():
            self.assertEqual((folder.parent / path[1:]).read_bytes(), data)


if __name__ == "__main__":
    unittest.main(verbosity=2)
