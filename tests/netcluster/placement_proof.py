#!/usr/bin/env python3
"""Is a pipeline faster if a search says who has which stage? Measured on an emulated cluster.

Eight hosts are in two places that are far from each other. They train a model in four stages, with
gradients larger than what passes between the stages. The placement `dtfm` knows the cluster. It is
compared with `in_order` and with `random` ones of three seeds, and each measured step with what
`starling advise` predicts. The model is `paced`, which waits instead of computing.

    ./bazelw build //tests:starling_without_torch
    tests/netcluster/placement_proof.py                          # root, about 2 min
"""

import json
import os
import subprocess
import sys
import tempfile

ROOT = os.path.dirname(os.path.dirname(os.path.dirname(os.path.realpath(__file__))))
PROGRAM = os.path.join(ROOT, "bazel-bin/tests/starling_without_torch")
RUN = [os.path.join(ROOT, "tests/netcluster/run"), "--hosts=8", "--rate=200mbit", "--far=4,5,6,7",
       "--far_rate=20mbit", "--far_delay=20ms", "--program=" + PROGRAM, "--"]

CLUSTER = """
name: "two_places" source: "what RUN says"
nic_gbps: 0.2 payload_share: 0.956
site { name: "here" nodes: 4 } site { name: "there" nodes: 4 }
site_link { a: "here" b: "there" gbps: 0.02 latency_us: 20000 }
"""
PARTS, FORWARD_MS, BACKWARD_MS = 8, 4, 8
CONFIG = """
name: "places" workers: 8 workers_per_node: 1
backend { name: "tcp" }
pipeline { stages: 4 }
algorithm { name: "allreduce" }
model { name: "paced" config { parameters: 1000000 tensors: 16 activation_mb: 0.02
                               forward_ms: %g backward_ms: %g } }
dataset { name: "no_data" }
train { local_batch_size: %d micro_batches: %d max_steps: 20
        eval_every_steps: 0 consensus_every_steps: 0 }
""" % (FORWARD_MS, BACKWARD_MS, PARTS, PARTS)


def call(words):
    result = subprocess.run(words, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                            stderr=subprocess.PIPE, text=True, check=False)
    if result.returncode != 0:
        sys.exit("%s\nended with %d:\n%s" % (" ".join(words), result.returncode, result.stderr))
    return result.stdout


def main():
    with tempfile.TemporaryDirectory() as folder:
        config, cluster = folder + "/config.textproto", folder + "/cluster.textproto"
        for path, text in (config, CONFIG), (cluster, CLUSTER):
            with open(path, "w", encoding="utf-8") as file:
                file.write(text)
        print("placement  seed  predicted  measured (median, ms per step)")
        for name, seed in (("dtfm", 1), ("in_order", 1), ("random", 1), ("random", 2), ("random", 3)):
            flags = ["--config=" + config, "--set=seed=%d" % seed]
            advice = json.loads(call([
                PROGRAM, "advise", "--json", "--cluster=" + cluster,
                "--compute_ms=%g" % (PARTS * (FORWARD_MS + BACKWARD_MS)), *flags]))
            predicted, = (row["one_f_one_b_ms"] for row in advice if row["placement"] == name)
            known = 'config { cluster: "%s" }' % cluster if name == "dtfm" else ""
            directory = "%s/%s-%d" % (folder, name, seed)
            call(RUN + ["train", "--run_dir=" + directory, *flags,
                        '--set=pipeline.placement={name: "%s" %s}' % (name, known)])
            with open(directory + "/summary.json", encoding="utf-8") as file:
                measured = json.load(file)["step_ms"]["p50"]
            print("%-9s %5d %10.0f %9.0f" % (name, seed, predicted, measured), flush=True)


if __name__ == "__main__":
    main()
