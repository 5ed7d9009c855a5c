"""Mistakes of size get a clear answer at once, within a cap on memory (docs/train.md)."""

import json
import os
import resource
import struct
import subprocess
import unittest

from tests import starling

ADDRESS_SPACE = 3 * 10**9
CPU_SECONDS = 2  # not wall time, which depends on the machine's load

BOWL = """
workers: 4
topology { name: "ring" }
model { name: "quadratic" }
dataset { name: "no_data" }
train { local_batch_size: 1 max_steps: 3 }
"""
CLASSIFIER = "model={name: 'logistic_regression'}"
SYNTHETIC = "dataset={name: 'synthetic_classification'}"


def data(name, config):
    return f"dataset={{name: '{name}' config {{ {config} }}}}"


def arrays(x, label):
    return data(
        "tensor_file",
        f"field {{ name: 'x' train: '{x}' }} field {{ name: 'label' train: '{label}' }}",
    )


class LimitsTest(unittest.TestCase):
    loading = None  # the resources of a start with LibTorch

    def setUp(self):
        self.folder = starling.scratch()

    def write(self, name, contents):
        with open(os.path.join(self.folder, name), "wb") as file:
            file.write(contents if isinstance(contents, bytes) else contents.encode())

    def start(self, *words, torch=False):
        """Returns the exit code, the output and the use of resources."""

        def cap():
            resource.setrlimit(resource.RLIMIT_AS, (ADDRESS_SPACE, ADDRESS_SPACE))
            resource.setrlimit(resource.RLIMIT_CPU, (20, 20))

        with subprocess.Popen(
            [starling.BINARY if torch else starling.LIGHT_BINARY, *words],
            cwd=self.folder,
            preexec_fn=cap,
            text=True,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            env=dict(os.environ, MALLOC_ARENA_MAX="2"),
        ) as process:
            output = process.stdout.read()
            _, status, usage = os.wait4(process.pid, 0)
            process.returncode = os.waitstatus_to_exitcode(status)
        return process.returncode, output, usage

    def refused(self, message, *settings, verb="train", config=BOWL, torch=False):
        self.write("c.textproto", config)
        with self.subTest(message):
            code, output, usage = self.start(
                verb,
                "--config=c.textproto",
                *("--set=" + setting for setting in settings),
                torch=torch,
            )
            self.assertIn(code, (1, 2), output)
            self.assertRegex(output, "starling: .*" + message)
            # Loading LibTorch is no part of the answer.
            if torch and not LimitsTest.loading:
                LimitsTest.loading = self.start("list", torch=True)[2]
            loading = LimitsTest.loading
            self.assertLess(usage.ru_utime - (loading.ru_utime if torch else 0), CPU_SECONDS)
            if torch:  # LibTorch with CUDA alone takes 500 MB.
                self.assertLess((usage.ru_maxrss - loading.ru_maxrss) * 1024, 200e6)
            else:
                self.assertLess(usage.ru_maxrss * 1024, 500e6)

    def test_configs(self):
        self.refused("65536", "workers=1e6")
        self.refused("nested more than 100 deep", config="train {" * 100000)
        for name in ("complete", "erdos_renyi", "sun"):
            self.refused(f'"{name}" would have .* edges', "workers=8192", "topology.name=" + name)
        self.refused("at most 16384 workers", "workers=60000", "topology.name=erdos_renyi")
        self.refused("1000000", "model={name: 'paced' config { parameters: 1e9 tensors: 1e9 }}")
        self.refused("staleness is 1000000000, and the limit is 65535", "mixing.staleness=1e9")
        self.refused("rounds is 1000000000, and the limit is 100000", "mixing.rounds=1e9")
        self.refused(
            "qsr_alpha the limit is 100000000", "mixing.qsr_alpha=0.01", "train.max_steps=1e12"
        )

    def test_workers_of_commands(self):
        cluster = "--cluster=t4_infiniband"
        for words, message in [
            (["describe", "topology", "ring", "--workers=1025"], "at most 1024"),
            (
                ["describe", "partition", "iid", "--dataset=no_data", "--workers=99999"],
                "at most 65536",
            ),
            (["predict", cluster, "--workers=2049"], "predict takes up to 2048"),
            (["predict", cluster, "--sweep", "nodes=2:8000"], "predict takes up to 2048"),
            (["advise", cluster, "--auto", "--workers=100000000"], "at most 65536"),
        ]:
            with self.subTest(words):
                code, output, usage = self.start(*words)
                self.assertEqual(code, 2, output)
                self.assertIn(message, output)
                self.assertLess(usage.ru_utime, CPU_SECONDS)

    def test_batches(self):
        self.refused(
            "is more than the .* training examples", SYNTHETIC, "train.local_batch_size=1e9"
        )
        self.refused(
            "the limit is 16777216",
            SYNTHETIC,
            "train.local_batch_size=1e9",
            "partition.name=shards",
        )

    def test_sweeps(self):
        base = f"base {{ {BOWL} }} metric: 'eval_loss' "
        values = " ".join("values: '%g'" % (i / 2000) for i in range(1, 1001))
        axes = [
            f"{{ path: '{path}' {values} }}"
            for path in ("optimizer.config.lr", "optimizer.config.momentum", "model.config.noise")
        ]
        too_many = "the sweep has 1000000000 runs, and the limit is 100000"
        self.refused("10000", verb="sweep", config=base + "seeds: 1e9")
        self.refused(too_many, verb="sweep", config=base + "".join("axis" + a for a in axes))
        self.refused(
            too_many,
            verb="sweep",
            config=base + "combine: RANDOM samples: 100000 seeds: 10000 axis" + axes[0],
        )
        self.refused(
            "has 1000000001 runs", verb="sweep", config=base + "".join("tune" + a for a in axes)
        )

    def test_models(self):
        self.refused(
            '"quadratic" with 1000000000 parameters needs memory of at least 32 GB',
            "model.config.dimension=1e9",
        )
        self.refused(
            '"mlp" with 1e.12 parameters needs memory of at least 8 TB',
            SYNTHETIC,
            "model={name: 'mlp' config { hidden: [1000000, 1000000] }}",
            torch=True,
        )
        self.write("t.txt", "a few words\n" * 1000)
        self.refused(
            '"gpt2" with 6.44e.09 parameters needs memory',
            data("text", "path: 't.txt' context: 8"),
            "model={name: 'gpt2' config { layers: 32 heads: 32 width: 4096 }}",
            torch=True,
        )
        images = data("synthetic_classification", "shape: [1, 16, 16]")
        self.write("nodes.tsv", "".join(f"{k}\t{k % 2}\ttrain\t{k % 2}\n" for k in range(4)))
        self.write("edges.tsv", "0\t1\n")
        for name, options, dataset in (
            ("lstm", "hidden: 8192 layers: 8", data("text", "path: 't.txt' context: 8")),
            ("resnet", "width: 1024", images),
            ("convnet", "channels1: 8192 channels2: 8192", images),
            ("ssfn", "nodes: 20000", images),
            ("gcn", "hidden: [50000, 50000]", data("graph_file", "path: '.' fanout: [1, 1, 1]")),
        ):
            model = f"model={{name: '{name}' config {{ {options} }}}}"
            self.refused(f'"{name}" with .* needs memory', dataset, model, torch=True)
        self.refused(
            "needs memory of about .* for 1024 workers",
            "workers=1024",
            "model={name: 'paced' config { parameters: 25000000 }}",
            "topology.name=one_peer_exp",
            verb="verify",
        )

    def test_numbers_in_files(self):
        for text in ("0 4000000000:1\n", "0 2000000000:1\n", "0 0:1 2147483647:1\n"):
            self.write("t.svm", text + "1 1:1\n")
            self.refused(
                "t.svm:1: there is feature .*, and the limit is 268435456",
                data("libsvm", "path: 't.svm'"),
            )
        self.write("t.csv", "x,id\n" + "".join(f"1,{i * 10**8}\n" for i in range(20)))
        self.refused("the limit is 16777216 classes", arrays("t.csv:x", "t.csv:id"))
        self.write("nodes.tsv", "0\t0\ttrain\t0\n1\t1\ttrain\t1\n")
        self.write("edges.tsv", "0\t4000000000\n")
        self.refused("line 1: .* from 0 to 1", data("graph_file", "path: '.'"))
        self.refused(
            "edges.tsv:1: worker 4000000000 is out of range; there are 4",
            "topology={name: 'from_file' config { path: 'edges.tsv' }}",
        )

    def test_headers_that_claim_too_much(self):
        header = str({"descr": "<f4", "fortran_order": False, "shape": (10**12,)}).ljust(117)
        self.write("x.npy", b"\x93NUMPY\1\0\x76\0" + header.encode() + b"\n")
        self.refused("x.npy", arrays("x.npy", "x.npy"))
        header = json.dumps(
            {"x": {"dtype": "F32", "shape": [10**12], "data_offsets": [0, 4 * 10**12]}}
        ).encode()
        self.write("x.safetensors", struct.pack("<Q", len(header)) + header)
        self.refused("x.safetensors", arrays("x.safetensors:x", "x.safetensors:x"))
        self.write("g.mtx", "%%MatrixMarket matrix array real general\n1000000000 1000000000\n")
        self.refused(
            "the matrix is for 1000000000 workers",
            "topology={name: 'from_file' config { path: 'g.mtx' }}",
        )

    def test_the_width_of_news20_is_no_mistake(self):
        self.write("t.svm", "".join(f"{i % 2} {1 + i}:1 1355191:0.1\n" for i in range(2500)))
        self.write("c.textproto", BOWL)
        code, output, usage = self.start(
            "train",
            "--config=c.textproto",
            "--set=workers=1",
            "--set=" + CLASSIFIER,
            "--set=train.eval_every_steps=0",
            "--set=" + data("libsvm", "path: 't.svm'"),
            torch=True,
        )
        self.assertEqual(code, 0, output)
        self.assertLess(usage.ru_maxrss * 1024, 1e9)


if __name__ == "__main__":
    unittest.main(verbosity=2)
