"""Users' tables, names and configs, from the command line to the files of a run."""

import csv
import os
import re
import shlex
import shutil
import socket
import struct
import subprocess
import unittest
from pathlib import Path
from xml.etree import ElementTree

from tests import starling

TABLE = """
workers: 1
topology { name: "ring" }
optimizer { name: "sgd" config { lr: 0.1 } }
model { %s }
dataset { name: "tensor_file" config { %s } }
train { global_batch_size: 10 max_steps: %d eval_every_steps: 0 }
"""
LOGISTIC = 'name: "logistic_regression"'
SWEEP = f'base {{ {starling.QUADRATIC} }} metric: "eval_loss" '


def light(*words, **kwargs):
    return starling.run(*words, binary=starling.LIGHT_BINARY, **kwargs)


def fields(**places):
    return " ".join('field {{ name: "{}" train: "{}" }}'.format(*item) for item in places.items())


def save(name, kind, shape, elements):
    header = str({"descr": kind, "fortran_order": False, "shape": shape}).ljust(117) + "\n"
    with open(name, "wb") as file:
        file.write(b"\x93NUMPY\1\0\x76\0" + header.encode() + elements)


class InFolder(unittest.TestCase):
    def setUp(self):
        os.chdir(starling.scratch())

    def write(self, name, text):
        with open(name, "w", encoding="utf-8") as file:
            file.write(text)

    def read(self, name):
        with open(name, encoding="utf-8") as file:
            return file.read()


class TablesTest(InFolder):
    def train(self, model, dataset, steps=200):
        result, directory = starling.train(TABLE % (model, dataset, steps))
        self.assertEqual(result.code, 0, result.err)
        return result.err + result.out, directory

    def test_a_sorted_table_trains_on_all_classes_or_says_that_it_does_not(self):
        self.write(
            "t.csv", "a,b,c,kind\n" + "1,0,0,crow\n" * 80 + "0,1,0,owl\n" * 80 + "0,0,1,wren\n" * 40
        )
        dataset = fields(x="t.csv:a..c", y="t.csv:kind")
        said, run = self.train(LOGISTIC, dataset)
        self.assertEqual(starling.summary(run)["eval_accuracy"], 1)
        self.assertIn("0 crow, 1 owl, 2 wren", said)
        self.assertNotIn("no training example", said)
        said, run = self.train(LOGISTIC, dataset + " holdout: END")
        self.assertEqual(starling.summary(run)["eval_accuracy"], 0)
        self.assertIn("no training example has class 2, which 20 of the 20 test examples", said)

    def test_one_input_column_and_a_target_column(self):
        self.write("t.csv", "dose,cured\n" + "-1,0\n1,1\n2,1\n" * 40)
        dataset = fields(x="t.csv:dose", target="t.csv:cured")
        self.assertEqual(starling.summary(self.train(LOGISTIC, dataset)[1])["eval_accuracy"], 1)
        # A user's loss still gets floating-point targets.
        self.write("net.py", "import torch\nfrom torch.nn import *\n")
        self.train(
            'name: "python" config { file: "net.py" loss: "BCEWithLogitsLoss()" '
            'net: "Sequential(Unflatten(0, (-1, 1)), Linear(1, 1), Flatten(0))" }',
            dataset,
            steps=2,
        )

    def test_ids_train_and_their_replay_names_its_python_first(self):
        save("user.npy", "<i8", (100,), struct.pack("<100q", *(i % 7 for i in range(100))))
        save("stars.npy", "<f4", (100, 1), struct.pack("<f", 1) * 100)
        os.mkdir("code")
        self.write("code/helper.py", "import os\nos.write(2, b'BEGUN')\n")
        self.write(
            "code/net.py",
            "import torch\nimport helper\nclass Net(torch.nn.Embedding):\n"
            "    name_or_path = 'base'\n"
            "    def save_pretrained(self, folder): open(folder + '/weights', 'w').close()\n",
        )
        _, run = self.train(
            'name: "python" config { file: "code/net.py" '
            'net: "Net(7, 1)" loss: "torch.nn.MSELoss()" }',
            fields(user="user.npy", stars="stars.npy"),
        )
        self.assertLess(starling.summary(run)["eval_loss"], 0.01)
        shutil.rmtree("code")
        replayed = starling.run("replay", run)
        self.assertEqual(replayed.code, 0, replayed.err)
        self.assertRegex(
            replayed.err, r"(?s)executes Python.*python/helper.py, \S*python/net.py.*BEGUN"
        )
        # An export leaves the pretrained model that the run began with.
        os.mkdir("base")
        exported = starling.run("export", "--run_dir=" + run, "--format=transformers", "--out=base")
        self.assertIn("base holds the weights that the run began with", exported.err)
        self.assertEqual(os.listdir("base"), [])


class ReplayedCodeTest(InFolder):
    PART = '{ name: "python" config { file: "part.py" make: "Part()" } }'
    BEGUN = "import os\nos.write(2, b'BEGUN')\n"

    def setUp(self):
        super().setUp()
        self.write("part.py", self.BEGUN)
        self.write("c", starling.QUADRATIC)
        self.assertEqual(light("train", "--config=c", "--run_dir=run").code, 0)

    def listed(self, *words):
        result = starling.run("replay", "run", "--list_code", *words)
        self.assertEqual((result.code, result.err), (0, ""))
        return result.out

    def test_code_is_found_wherever_a_config_has_it(self):
        self.assertEqual(self.listed(), "")
        stored = re.match(r"(#.*\n)*", self.read("run/config.textproto"))[0]
        for text in (
            f"algorithm {self.PART}",
            f"topology {self.PART}",
            f"mixing {{ compressor {self.PART} }}",
            f'mixing {{ compressor {{ name: "top_k" config {{ values {self.PART} }} }} }}',
            f'topology {{ name: "sequence" config {{ part {{ topology {self.PART} }} }} }}',
            f"arm {{ name: 'a' set: 'algorithm={self.PART}' }}",
            'dataset { name: "python" config { file: "part.py" } }',
        ):
            with self.subTest(text):
                self.write("run/config.textproto", stored + text)
                self.assertRegex(self.listed(), r"^note: replay executes Python .*part\.py\n$")
        self.write("run/config.textproto", stored + 'model { name: "torchscript" }')
        self.assertRegex(self.listed("--set=model.config.file=m.pt"), "executes TorchScript .*m.pt")

    def test_an_algorithm_is_named_before_the_config_is_resolved(self):
        said = starling.run("replay", "run", f"--set=algorithm={self.PART}").err
        self.assertRegex(said, r"(?s)executes Python.* --set, and part\.py\n.*BEGUN")

    def test_an_algorithm_that_only_a_checkpoint_has_is_named(self):
        self.write(
            "part.py",
            self.BEGUN + "import starling\nclass Part(starling.Algorithm):\n"
            "    def start(self, w):\n        self.mix = w.mixer()\n"
            "    def step(self, w):\n        w.update()\n        self.mix(w.x)\n",
        )
        result, theirs = starling.train(starling.QUADRATIC + f"algorithm {self.PART}")
        self.assertEqual(result.code, 0, result.err)
        shutil.rmtree("run/checkpoints")
        shutil.move(theirs + "/checkpoints", "run")
        self.assertRegex(self.listed(), r"executes Python .*manifest\.json, and part\.py\n")


class NamesTest(InFolder):
    def test_the_recorded_command_can_be_pasted(self):
        self.write("my config", starling.QUADRATIC)
        words = ["train", "--config=my config", "--set", "name=it's $(touch hit)\n../x"]
        self.assertEqual(light(*words).code, 0)
        [name] = os.listdir("runs")
        [run] = os.listdir("runs/" + name)
        [line] = self.read(f"runs/{name}/{run}/command.txt").splitlines()
        printed = subprocess.check_output(["bash", "-c", "printf '%s\\0' " + line], text=True)
        self.assertEqual(printed.split("\0")[1:-1], words)
        self.assertFalse(os.path.exists("hit"))

    def test_a_sweep_keeps_names_text(self):
        self.write(
            "s",
            SWEEP
            + r"""name: "../a w/o b"
            arm { name: "[7] lr<0.1" set: "optimizer.config.lr=0.01" }
            arm { name: "+momentum\001" set: "optimizer.config.momentum=0.5" }""",
        )
        result = light("sweep", "--config=s")
        self.assertEqual(result.code, 0, result.err)
        [sweep] = ["sweeps/" + name for name in os.listdir("sweeps")]
        rows = csv.DictReader(self.read(sweep + "/runs.csv").splitlines())
        self.assertEqual([row["arm"] for row in rows], ["[7] lr<0.1", "'+momentum\x01"])
        tex = self.read(sweep + "/figures/results.tex")
        self.assertIn("\n{[}7{]} lr\\textless{}0.1 &", tex)
        self.assertIn("\n+momentum  &", tex)
        self.assertIn(
            "+momentum",
            "".join(ElementTree.parse(sweep + "/figures/ranking.svg").getroot().itertext()),
        )

    def test_a_sweep_finds_its_directory_of_an_earlier_release(self):
        self.write("s", SWEEP + 'name: "lr study"')
        self.assertEqual(light("sweep", "--config=s").code, 0)
        [name] = os.listdir("sweeps")
        os.rename("sweeps/" + name, "sweeps/lr study" + name[-7:])
        self.assertEqual(light("sweep", "--config=s", "--resume").code, 0)
        self.assertEqual(os.listdir("sweeps"), ["lr study" + name[-7:]])

    def test_a_slurm_script_has_one_word_per_option(self):
        self.write("s", SWEEP + r"""name: "it's #1\ntouch hit" launcher { name: "slurm" }""")
        self.write("sbatch", "#!/bin/sh\nexit 1\n")
        os.chmod("sbatch", 0o755)
        light(
            "sweep",
            "--config=s",
            '--sweep_dir=my 5% "best"',
            env={"PATH": os.getcwd() + ":" + os.environ["PATH"]},
        )
        script = self.read('my 5% "best"/slurm/job.sh')
        options = [shlex.split(line, comments=True) for line in re.findall("#SBATCH(.*)", script)]
        self.assertIn(["--job-name=it's_#1_touch_hit"], options)
        self.assertIn(["--output=" + os.getcwd() + '/my 5%% "best"/slurm/%a.log'], options)
        self.assertNotIn("\ntouch", script)

    def test_fit_writes_a_file_for_each_cluster(self):
        self.write(
            "t.csv",
            "cluster,gpus,workers_per_node,method,ms\n"
            + "".join(
                name + ",2,2,allreduce,100\n" + name + ",2,2,exp,90\n"
                for name in ("a/b", "a b", "lab 2.0")
            ),
        )
        result = light("fit", "--measurements=t.csv", "--buckets_mb=1000", "--out=out")
        self.assertEqual(result.code, 0, result.err)
        self.assertEqual(len(os.listdir("out")), 3)
        self.assertIn("lab_2_0.textproto", os.listdir("out"))
        self.assertNotIn("misspelled", result.err)
        self.write("t.csv", self.read("t.csv") + "Lab 2.0,2,2,exp,91\n")
        result = light("fit", "--measurements=t.csv", "--buckets_mb=1000")
        self.assertIn('cluster "Lab 2.0" is fitted to one row', result.err)


class SameConfigTest(InFolder):
    def setUp(self):
        super().setUp()
        self.write("c", starling.QUADRATIC)
        self.train = [
            starling.LIGHT_BINARY,
            "train",
            "--config=c",
            "--run_dir=run",
            "--set=workers=2",
        ]

    def by_hand(self, *second, both=()):
        with socket.create_server(("127.0.0.1", 0)) as server:
            port = str(server.getsockname()[1])
        workers = [
            subprocess.Popen(
                [*self.train, "--set=backend.name=tcp", *both, *flags],
                text=True,
                stdout=subprocess.PIPE,
                stderr=subprocess.STDOUT,
                env=dict(
                    os.environ,
                    RANK=str(rank),
                    LOCAL_RANK=str(rank),
                    WORLD_SIZE="2",
                    LOCAL_WORLD_SIZE="2",
                    MASTER_ADDR="127.0.0.1",
                    MASTER_PORT=port,
                ),
            )
            for rank, flags in enumerate([(), second])
        ]
        output = "".join(worker.communicate(timeout=60)[0] for worker in workers)
        return workers[0].returncode, output

    def assert_refused(self, code, output):
        self.assertNotEqual(code, 0, output)
        self.assertIn(
            "the config of worker 1 differs from that of worker 0: optimizer.config.lr "
            "is 0.001 and not 0.05;",
            output,
        )
        self.assertFalse(os.path.exists("run/config.textproto"))

    def test_tcp(self):
        self.assert_refused(*self.by_hand("--set=optimizer.config.lr=0.001"))

    def test_tcp_with_fault_tolerance(self):
        self.assert_refused(
            *self.by_hand("--set=optimizer.config.lr=0.001", both=["--set=min_workers=2"])
        )

    def test_a_refused_resume_changes_nothing(self):
        def files():
            return {path: path.read_bytes() for path in Path("run").rglob("*") if path.is_file()}

        self.write("here.txt", "0 1\n")
        self.write("there.txt", "1 0\n")
        both = ["--set=topology={name: 'from_file' config { path: 'here.txt' }}"]
        code, output = self.by_hand(both=both)
        self.assertEqual(code, 0, output)
        before = files()
        both += ["--resume=auto", "--set=train.max_steps=40", "--accept_changes"]
        for flag, said in {
            "--set=optimizer.config.lr=0.001": "the config of worker 1 differs",
            "--set=topology.config.path=there.txt": "are not those that worker 0 has",
        }.items():
            code, output = self.by_hand(flag, both=both)
            self.assertNotEqual(code, 0, output)
            self.assertIn(said, output)
            self.assertEqual(files(), before)

    def test_mpi(self):
        result = subprocess.run(
            [
                "mpirun",
                "--allow-run-as-root",
                "--oversubscribe",
                "-np",
                "1",
                *self.train,
                ":",
                "-np",
                "1",
                *self.train,
                "--set=optimizer.config.lr=0.001",
            ],
            text=True,
            timeout=60,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            check=False,
        )
        self.assert_refused(result.returncode, result.stdout)

    def test_names_timeouts_and_paths_may_differ(self):
        self.write("here.txt", "0 1\n")
        self.write("there.txt", "0 1\n")
        code, output = self.by_hand(
            "--set=name=other",
            "--set=mixing.timeout_seconds=99",
            "--set=topology.config.path=there.txt",
            both=["--set=topology={name: 'from_file' config { path: 'here.txt' }}"],
        )
        self.assertEqual(code, 0, output)


if __name__ == "__main__":
    unittest.main(verbosity=2)
