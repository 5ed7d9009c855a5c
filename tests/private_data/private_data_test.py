"""Sites that keep their data train what one process trains with the data of all."""

import glob
import json
import os
import re
import shutil
import signal
import socket
import struct
import subprocess
import time
import unittest
import zlib

import numpy

from tests import starling
from tools.packages import needs
from tools.warm_start import warm_start

SIZES = (100, 300, 800)
NAMES = ("bird", "cat", "dog")
CLASSES = ((1, 2), (0, 1), (0, 2))  # no site has all

GOSSIP = """
workers: 3
topology { name: "ring" }
optimizer { name: "sgd" config { lr: 0.05 } }
model { name: "mlp" config { hidden: [8] } }
train { local_batch_size: 10 epochs: 2 }
"""
DSSFN = """
workers: 3
topology { name: "ring" }
algorithm { name: "dssfn" config { iterations: 10 } }
model { name: "ssfn" config { layers: 2 nodes: 20 } }
"""
TABLES = """
dataset { name: "tensor_file" config { dir: "%s" %s
  field { name: "x" train: "train.csv:a..c" validation: "val.csv:a..c" test: "test.csv:a..c" }
  field { name: "label" train: "train.csv:kind" validation: "val.csv:kind" test: "test.csv:kind" }
} }
"""
OWN = TABLES % ("data/{worker}", "")
POOLED = TABLES % ("pooled", 'group_by: "train.csv:site"') + 'partition { name: "natural" }'
TCP = "--set=backend.name=tcp"


def write(path, text):
    os.makedirs(os.path.dirname(path), exist_ok=True)
    with open(path, "wb") as file:
        file.write(text if isinstance(text, bytes) else text.encode())


def read(path):
    with open(path, encoding="utf-8", errors="replace") as file:
        return file.read()


def write_tables():
    draw = numpy.random.default_rng(0)
    for split, share in (("train", 1), ("val", 10), ("test", 5)):
        header, pooled = "a,b,c,kind,site\n", ""
        for site, size in enumerate(SIZES):
            rows = ""
            for label in draw.choice(CLASSES[site], size // share):
                x = draw.normal(size=3) + 2 * numpy.eye(3)[label]
                rows += "{:.4f},{:.4f},{:.4f},{},{}\n".format(*x, NAMES[label], site)
            write(f"data/{site}/{split}.csv", header + rows)
            pooled += rows
        write(f"pooled/{split}.csv", header + pooled)


def png(colour):
    def chunk(kind, data):
        body = kind + data
        return struct.pack(">I", len(data)) + body + struct.pack(">I", zlib.crc32(body))

    return (
        b"\x89PNG\r\n\x1a\n"
        + chunk(b"IHDR", struct.pack(">IIBBBBB", 4, 4, 8, 2, 0, 0, 0))
        + chunk(b"IDAT", zlib.compress((b"\0" + bytes(colour) * 4) * 4))
        + chunk(b"IEND", b"")
    )


class Sites:
    """A process per worker. For each, the others' files are pipes, so opening one would block."""

    def __init__(self, test, config, *flags, cold=False):
        self.root, self.processes = starling.scratch(), {}
        self.run = self.root + "/run"
        with socket.create_server(("127.0.0.1", 0)) as free:
            self.master = dict(MASTER_ADDR="127.0.0.1", MASTER_PORT=str(free.getsockname()[1]))
        self.variables = {} if cold else warm_start.variables(starling.BINARY)
        program = starling.BINARY if cold else warm_start.CLIENT
        self.command = [program, "train", "--config=" + starling.write(config), TCP]
        self.command += ["--run_dir=" + self.run, "--resume", *flags]
        for site in range(3):
            for path in glob.glob("data/**", recursive=True):
                copy = f"{self.root}/{site}/{path}"
                if os.path.isdir(path):
                    os.makedirs(copy, exist_ok=True)
                elif path.startswith(f"data/{site}/"):
                    shutil.copy(path, copy)
                else:
                    os.mkfifo(copy)
        test.addCleanup(lambda: [self.kill(site) for site in self.processes])

    def start(self, site, *flags):
        launcher = dict(RANK=str(site), LOCAL_RANK=str(site), WORLD_SIZE="3", LOCAL_WORLD_SIZE="3")
        with open(f"{self.root}/{site}.log", "a") as log:
            self.processes[site] = subprocess.Popen(
                [*self.command, *flags],
                cwd=f"{self.root}/{site}",
                env=dict(os.environ, **self.variables, **self.master, **launcher),
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                start_new_session=True,
            )

    def kill(self, site):
        process = self.processes[site]
        if process.poll() is not None:
            return
        # With min_workers it is a supervisor, whose worker would stop in good order without it.
        process.send_signal(signal.SIGSTOP)
        for child in read(f"/proc/{process.pid}/task/{process.pid}/children").split():
            os.kill(int(child), signal.SIGKILL)
        process.kill()
        process.wait()

    def log(self, site):
        return read(f"{self.root}/{site}.log")

    def end(self):
        return [self.processes[site].wait(200) for site in range(3)]

    def train(self, *flags):
        for site in range(3):
            self.start(site, *flags)
        return self.end()

    def summary(self, *flags):
        assert self.train(*flags) == [0, 0, 0], [self.log(site) for site in range(3)]
        return starling.summary(self.run)

    def await_checkpoint_of(self, workers):
        """Waits until a new checkpoint has the files of just these workers."""
        pattern = self.run + "/checkpoints/*/manifest.json"
        seen, end = set(glob.glob(pattern)), time.monotonic() + 100
        while time.monotonic() < end:
            for path in set(glob.glob(pattern)) - seen:
                try:
                    files = " ".join(json.loads(read(path))["crc64"])
                except FileNotFoundError:  # pruned
                    continue
                if sorted(map(int, re.findall(r"worker_(\d)", files))) == workers:
                    return
            time.sleep(0.01)
        raise AssertionError([self.log(site) for site in range(3)])


class Case(unittest.TestCase):
    def setUp(self):
        os.chdir(starling.scratch())

    def assertSameRun(self, one, other):
        for key in ("state_digest", "steps", "eval_accuracy"):
            self.assertEqual(one[key], other[key], key)
        self.assertAlmostEqual(one["eval_loss"] / other["eval_loss"], 1, places=5)

    def assertRefused(self, config, words, *flags):
        result, _ = starling.train(config, *flags)
        self.assertNotEqual(result.code, 0)
        self.assertIn(words, result.err)


class TablesTest(Case):
    def setUp(self):
        super().setUp()
        write_tables()

    def test_dssfn_at_three_sites_gives_the_digest_of_the_pooled_data(self):
        sites = Sites(self, DSSFN + OWN)
        summary = sites.summary()
        self.assertSameRun(summary, starling.trained_summary(DSSFN + POOLED))
        self.assertIn("all examples have equal weight", summary["private_data"]["weighting"])

    def test_gossip_with_unequal_sites_resumes_and_is_replayed(self):
        sites = Sites(self, GOSSIP + OWN)
        self.assertEqual(sites.summary("--set=train.epochs=1")["steps"], 40)
        summary = sites.summary()
        self.assertSameRun(summary, starling.trained_summary(GOSSIP + POOLED))
        for flags in ([], ["--set=backend.name=sim"], ["--np=3"]):
            self.assertSameRun(summary, starling.trained_summary(GOSSIP + OWN, *flags))
        self.assertEqual(summary["private_data"]["train_examples"], list(SIZES))
        self.assertEqual(summary["private_data"]["classes"], list(NAMES))
        weight = "an example of worker 0 counts 8 times as much as one of worker 2"
        self.assertIn(weight, " ".join(sites.log(0).split()))
        for command in (
            ["replay", sites.run],
            ["export", "--run_dir=" + sites.run, "--out=model.safetensors"],
            ["report", "--run=" + sites.run],
        ):
            result = starling.run(*command)
            self.assertEqual(result.code, 0, result.err)
        self.assertIn(weight, read(sites.run + "/report.html"))

        # Other data at one site are noticed, although nobody else can read them.
        with open(sites.root + "/1/data/1/train.csv", "a") as file:
            file.write("0,0,0,ant,1\n")
        self.assertNotIn(0, sites.train("--set=train.epochs=3"))
        self.assertIn("the contents of dataset tensor_file have changed", sites.log(0))

    def test_a_site_leaves_and_returns_but_not_with_other_data(self):
        sites = Sites(
            self,
            GOSSIP.replace("epochs: 2", "epochs: 1e6") + OWN,
            "--set=min_workers=2",
            "--set=checkpoint.every_steps=100",
            cold=True,  # `kill` looks for the supervisor's children.
        )
        for site in range(3):
            sites.start(site)
        sites.await_checkpoint_of([0, 1, 2])
        sites.kill(0)
        sites.await_checkpoint_of([1, 2])
        table = sites.root + "/0/data/0/train.csv"
        rows = read(table)
        write(table, rows + "0,0,0,cat,0\n")
        sites.start(0)
        self.assertNotEqual(sites.processes[0].wait(200), 0)
        self.assertIn("the data of worker 0 have changed", sites.log(0))
        write(table, rows)
        sites.start(0)
        sites.await_checkpoint_of([0, 1, 2])
        sites.processes[1].send_signal(signal.SIGUSR1)
        sites.end()
        replayed = starling.run("replay", sites.run)
        self.assertEqual(replayed.code, 0, replayed.out + replayed.err)
        self.assertIn(starling.summary(sites.run)["state_digest"], replayed.out)

    def test_an_absent_worker_leaves_the_test_set(self):
        away = "faults { leave { worker: 2 at_step: 10 } }"
        summary = starling.trained_summary(GOSSIP + OWN + away)
        self.assertEqual(summary["private_data"]["tested_workers"], [0, 1])
        for site, other in ((2, 0), (0, 2)):
            shutil.copy(f"data/{other}/val.csv", f"data/{site}/test.csv")
            loss = starling.trained_summary(GOSSIP + OWN + away)["eval_loss"]
            self.assertEqual(loss == summary["eval_loss"], site == 2)

    def test_a_site_checks_a_config_with_its_own_data(self):
        shutil.rmtree("data/0")
        verify = ["verify", "--config=" + starling.write(GOSSIP + OWN)]
        self.assertIn("`verify --worker=R`", starling.run(*verify).err)
        result = starling.run(*verify, "--worker=2")
        self.assertEqual(result.code, 0, result.err)
        self.assertIn("from 0 to 2", starling.run(*verify, "--worker=3").err)

    def test_a_worker_says_that_its_data_are_missing(self):
        shutil.rmtree("data/1")
        self.assertRefused(GOSSIP + OWN, "the data of worker 1", "--np=3", TCP)

    def test_the_stages_of_a_replica_read_its_data(self):
        stages = ["--set=workers=6", "--set=pipeline.stages=2"]
        stages.append("--set=pipeline.placement.name=by_stage")
        whole = starling.trained_summary(GOSSIP + OWN)
        cut = starling.trained_summary(GOSSIP + OWN, *stages)
        self.assertEqual(cut["eval_loss"], whole["eval_loss"])
        self.assertSameRun(starling.trained_summary(GOSSIP + OWN, *stages, "--np=6", TCP), cut)

    def test_the_stages_of_a_replica_need_the_same_data(self):
        sites = Sites(self, GOSSIP.replace("[8]", "[8, 8]") + OWN, "--set=pipeline.stages=3")
        for site in (1, 2):
            shutil.rmtree(f"{sites.root}/{site}/data/0")
            shutil.copytree("data/0", f"{sites.root}/{site}/data/0")
        self.assertEqual(sites.summary("--set=train.epochs=1")["steps"], 10)
        self.assertEqual(sites.summary()["steps"], 20)
        with open(sites.root + "/2/data/0/train.csv", "a") as file:
            file.write("0,0,0,cat,0\n")
        self.assertNotIn(0, sites.train("--set=train.epochs=3"))
        self.assertIn("are stages of replica 0, but their data differ", sites.log(0))

    def test_what_needs_all_data_is_refused(self):
        config = GOSSIP + OWN
        self.assertRefused(config, "needs all examples in one", "--set=partition.name=dirichlet")
        os.makedirs("graphs")
        edges = numpy.array([range(20), numpy.roll(range(20), 1)])
        nodes = dict(x=numpy.eye(20, dtype="f"), y=edges[0] % 2)
        splits = dict(train=edges[0, :10], validation=edges[0, 10:15], test=edges[0, 15:])
        numpy.savez("graphs/0.npz", edge_index=edges, **nodes, **splits)
        graph = 'dataset { name: "graph_file" config { path: "graphs/{worker}.npz" } }'
        self.assertRefused(GOSSIP + graph, "is a graph, which every worker must have whole")

    def test_other_columns_in_a_range_are_refused(self):
        write("data/1/train.csv", read("data/1/train.csv").replace("a,b,c,", "a,age,c,"))
        self.assertRefused(GOSSIP + OWN, "they differ in the columns a..c")


PYTHON = """
import torch

class Animals(torch.utils.data.Dataset):
    def __init__(self, path, classes=None):
        self.rows = [line.split(",") for line in open(path).read().splitlines()[1:]]
        self.classes = classes or sorted({row[3] for row in self.rows})
        self.targets = [self.classes.index(row[3]) for row in self.rows]

    def __len__(self):
        return len(self.rows)

    def __getitem__(self, i):
        return torch.tensor([float(x) for x in self.rows[i][:3]]), self.targets[i]

class Fragile(Animals):
    reads = 0

    def __getitem__(self, i):
        self.reads += 1
        if self.rows[i][4] == "1" and self.reads > 700:
            raise ValueError("patient " + "X".join("123"))
        return super().__getitem__(i)

def stream(path):
    yield from Animals(path, ["bird", "cat", "dog"])
"""


class OtherDataTest(Case):
    def python(self, train, extra=""):
        write_tables()
        file = starling.write(PYTHON, "animals.py")
        return (
            GOSSIP.replace(
                'name: "mlp" config { hidden: [8] }',
                f'name: "python" config {{ file: "{file}" net: "torch.nn.Linear(3, 3)" }}',
            )
            + f'dataset {{ name: "python" config {{ file: "{file}" '
            + f"train: \"{train}('data/{{worker}}/train.csv'{extra})\" "
            + f"validation: \"Animals('data/{{worker}}/val.csv'{extra})\" "
            + f"test: \"Animals('data/{{worker}}/test.csv'{extra})\" }} }}"
        )

    @needs.packages("python3-torch")
    def test_python_classes_are_matched_by_name(self):
        summary = Sites(self, self.python("Animals")).summary()
        numbered_alike = self.python("Animals", f", {list(NAMES)}")
        self.assertSameRun(summary, starling.trained_summary(numbered_alike))
        self.assertGreater(summary["eval_accuracy"], 0.8)

    @needs.packages("python3-torch")
    def test_each_worker_reads_its_own_stream(self):
        config = self.python("stream", "").replace("Animals(", "(lambda p: list(stream(p)))(")
        summary = Sites(self, config).summary()
        self.assertSameRun(summary, starling.trained_summary(config))
        self.assertEqual(summary["steps"], 80)
        self.assertGreater(summary["eval_accuracy"], 0.8)

    @needs.packages("python3-torch")
    def test_an_error_that_quotes_an_example_stays_at_its_site(self):
        sites = Sites(self, self.python("Fragile"))
        self.assertNotIn(0, sites.train())
        self.assertIn("patient 1X2X3", sites.log(1))
        self.assertRegex(sites.log(0), "worker 1: .*could quote private data")
        record = [p for p in glob.glob(sites.run + "/**", recursive=True) if os.path.isfile(p)]
        for text in (sites.log(0), sites.log(2), *map(read, record)):
            self.assertNotIn("1X2X3", text)

    def test_texts_with_other_characters_in_batches_by_tokens(self):
        for site, word in enumerate(("abc", "cdé", "xyz")):
            write(f"data/{site}/text.txt", f"{word} {word[::-1]}\n" * 200 * (site + 1))
        config = GOSSIP.replace("local_batch_size: 10", "local_batch_tokens: 256").replace(
            '"mlp" config { hidden: [8] }', '"gpt2" config { layers: 1 heads: 1 width: 8 }'
        )
        config += 'dataset { name: "text" config { path: "data/{worker}/text.txt" context: 8 } }'
        summary = Sites(self, config).summary()
        self.assertSameRun(summary, starling.trained_summary(config))
        self.assertEqual("".join(summary["private_data"]["tokens"]), "\n abcdxyzé")

    def test_translations_share_a_tokenizer_and_every_part_is_tried(self):
        if shutil.which("spm_train") is None:
            self.skipTest("Debian's package sentencepiece is not installed")
        for site in range(3):
            for name in "train.en", "train.de", "val.en", "val.de", "test.en", "test.de":
                lines = ["old red dog " * (1 + k % (1 + 2 * site)) + name[-2:] for k in range(20)]
                write(f"data/{site}/{name}", "\n".join(lines) + "\n")
        config = GOSSIP.replace("local_batch_size: 10", "local_batch_tokens: 256").replace(
            '"mlp" config { hidden: [8] }',
            '"transformer" config { d_model: 8 heads: 2 ff: 8 '
            "encoder_layers: 1 decoder_layers: 1 }",
        )
        config += 'dataset { name: "translation" config { dir: "data/{worker}" test: "test" } }'
        self.assertRefused(config, "give all the same model")
        ids = ["--pad_id=0", "--unk_id=1", "--bos_id=2", "--eos_id=3"]
        learn = ["--input=data/0/train.en", "--model_prefix=spm", "--model_type=char"]
        subprocess.run(["spm_train", *learn, *ids], check=True, capture_output=True)
        common = "--set=dataset.config.sentencepiece=spm.model"
        self.assertRefused(config, "longest training", common, "--set=model.config.max_length=20")
        flags = [common, "--set=model.config.max_length=70"]
        alone = starling.trained_summary(config, *flags)
        apart = starling.trained_summary(config, *flags, "--np=3", TCP)
        self.assertSameRun(alone, apart)
        self.assertEqual(alone["eval_bleu"], apart["eval_bleu"])

    def test_image_folders_that_lack_classes(self):
        for site in range(3):
            for split, labels in (("train", [site]), ("val", CLASSES[site])):
                for label in labels:
                    for i in range(10):
                        colour = [200 + i if c == label else i for c in range(3)]
                        write(f"data/{site}/{split}/{NAMES[label]}/{i}.png", png(colour))
        summary = starling.trained_summary(
            GOSSIP.replace("epochs: 2", "max_steps: 60")
            + """dataset { name: "imagefolder" config {
                   dir: "data/{worker}" train_crop: 4 eval_crop: 4 eval_resize: 4 } }"""
        )
        self.assertEqual(summary["private_data"]["classes"], list(NAMES))
        self.assertEqual(summary["eval_accuracy"], 1)


if __name__ == "__main__":
    unittest.main(verbosity=2)
