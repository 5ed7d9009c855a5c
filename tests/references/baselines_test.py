"""After 20 steps, the classes of starling.methods have the weights of other implementations.

A row of baselines.json names its source. `projections` has a number for each worker's model, null
for an attacker's, or a single one for the server's model, which all workers must have.
`contributors` are the workers that counted in each round there; here they follow from the seed.
"""

import copy
import json
import math
import os
import pathlib
import tempfile
import unittest

import baselines_task
import starling
import torch
import torch.distributed as dist
import workers
from starling import methods
from starling._base import _config, _installation
from starling._experiments import _safetensors

from tools import quick_start

FILE = os.path.abspath(baselines_task.__file__)
ROWS = json.loads(pathlib.Path(FILE).with_name("baselines.json").read_text(encoding="utf-8"))
WORKERS, STEPS, LR, TOLERANCE = 8, 20, 0.125, 1e-12
DATA = {"train": "data", "validation": "batches", "test": "batches", "group_by": "worker_of"}
TASK = {
    "workers": WORKERS,
    "workers_per_node": 1,
    "model": {"name": "python", "config": {"file": FILE, "net": "net()", "loss": "loss"}},
    "dataset": {"name": "python", "config": {"file": FILE, **DATA}},
    "partition": "natural",
    "optimizer": {"name": "sgd", "config": {"lr": LR}},
    "train": {"local_batch_size": 1, "max_steps": STEPS, "dtype": "F64", "eval_every_steps": 0},
}
SHARED, HEAD = ["0.weight", "0.bias"], ["2.weight", "2.bias"]
NORMALIZED, MEAN = {"model.config.net": "normalized()"}, "1.running_mean"


def projection(values):
    """Returns a number in which an error of any entry shows."""
    weighted = (v * math.sin(i * i + 1) for i, v in enumerate(values.tolist()))
    return sum(weighted) / math.sqrt(len(values))


def train(arms, changes=None, **flags):
    """Trains in one process, which saves importing torch again."""
    arm = [{"name": name, "set": sets} for name, sets in arms.items()]
    return starling.train({**TASK, "arm": arm}, set=changes, quiet=True, **flags)


def arms_of(**by_name):
    return {
        name: _config.assignments(
            {"algorithm": method, **({"topology": "hypercube"} if method.needs_topology else {})}
        )
        for name, method in by_name.items()
    }


def weights(run, rank, names=(*SHARED, *HEAD)):
    # Run.state_dict would start the program for each file.
    saved = _safetensors.read(max(run.path.glob(f"checkpoints/*/worker_{rank}.safetensors")))
    return torch.cat([saved["parameters/" + name].flatten() for name in names])


def buffer(run, rank, name):
    saved = _safetensors.read(max(run.path.glob(f"checkpoints/*/worker_{rank}.safetensors")))
    return saved["model/" + name]


def plain_round(server, ranks, counts, steps):
    """Averages the clients' state_dict(), as Flower's examples do."""
    total, mean = sum(counts[rank] for rank in ranks), {}
    for rank in ranks:
        model = copy.deepcopy(server)
        optimizer = torch.optim.SGD(model.parameters(), lr=LR)
        for _ in range(steps):
            optimizer.zero_grad()
            baselines_task.loss(model, *baselines_task.batches[rank : rank + 1]).backward()
            optimizer.step()
        for name, value in model.state_dict().items():
            mean[name] = mean.get(name, 0) + counts[rank] / total * value
    server.load_state_dict(mean)


def setUpModule():
    quick_start.warm_package(_installation)
    os.chdir(tempfile.mkdtemp(dir=os.environ.get("TEST_TMPDIR")))


class BaselinesTest(unittest.TestCase):
    def assert_is_reference(self, name, rank, values):
        projections = ROWS[name]["projections"]
        theirs = projections[rank % len(projections)]
        if theirs is not None:
            self.assertAlmostEqual(projection(values), theirs, delta=TOLERANCE, msg=(name, rank))

    def test_weights_are_those_of_other_implementations(self):
        algorithm = "algorithm={{name: 'python' config {{make: '{make}'}}}}"
        runs = train({name: [algorithm.format(**row), *row["set"]] for name, row in ROWS.items()})
        for name, row in ROWS.items():
            with self.subTest(name, source=row["source"]):
                for rank in range(WORKERS):
                    self.assert_is_reference(name, rank, weights(runs[name], rank))

    def test_batch_norm_under_sampling_is_that_of_plain_pytorch(self):
        row = ROWS["fedavg_sampled"]
        arms = {**arms_of(fedavg=methods.FedAvg()), "local_sgd": ["algorithm.name=local_sgd"]}
        arms["apart"] = [*arms["fedavg"], "train.average_statistics=false"]
        arms = {name: [*sets, *row["set"]] for name, sets in arms.items()}
        runs, rounds = train(arms, NORMALIZED), row["contributors"]
        for name, counts in ("fedavg", baselines_task.EXAMPLES), ("local_sgd", [1] * WORKERS):
            server = baselines_task.normalized()
            for ranks in rounds:
                plain_round(server, ranks, counts, STEPS // len(rounds))
            ours, plain = dict(runs[name].state_dict()), dict(server.state_dict())
            del ours["1.num_batches_tracked"], plain["1.num_batches_tracked"]
            torch.testing.assert_close(ours, plain, rtol=0, atol=TOLERANCE)
            self.assertEqual(ours["constant"][0], 0.1)
        sent = {name: run.summary["bytes_sent_per_worker"] for name, run in runs.items()}
        self.assertGreater(sent["fedavg"], sent["apart"])

    def test_statistics_of_idle_and_hostile_workers_do_not_count(self):
        attacked = "conditions={byzantine_ranks: [1, 2, 3, 4, 5, 6, 7] attack: SIGN_FLIP}"
        arms = {
            "gossip": ["topology.name=ring", "conditions.sampled_workers=1"],
            "fedavg": [*arms_of(fedavg=methods.FedAvg())["fedavg"], attacked],
        }
        runs = train(arms, {**NORMALIZED, "train.max_steps": 1})
        sampled = max(range(WORKERS), key=lambda rank: buffer(runs["gossip"], rank, MEAN).norm())
        for name, rank in ("gossip", sampled), ("fedavg", 0):
            model = baselines_task.normalized()
            plain_round(model, [rank], baselines_task.EXAMPLES, 1)
            torch.testing.assert_close(runs[name].state_dict()[MEAN], model.state_dict()[MEAN])

    def test_every_method_has_a_reference(self):
        checked = {row["make"].partition("(")[0] for row in ROWS.values()}
        self.assertEqual(checked, set(methods.__all__) - {"RobustRule"})

    def test_own_loop_reaches_them_too_across_a_resume(self):
        workers.run(WORKERS, self.own_loop)

    def own_loop(self):
        rank, rounds = dist.get_rank(), {"mixing": {"every_steps": 4}}
        examples = baselines_task.EXAMPLES
        for name, method, config in (
            ("fedprox", methods.FedProx(0.5, examples=examples), rounds),
            ("scaffold", methods.Scaffold(examples=examples), rounds),
            ("fedadam", methods.FedAdam(examples=examples), rounds),
            ("trimmed_mean_of_too_few", methods.TrimmedMean(2), {"topology": "star"}),
            ("multi_krum", methods.Krum(0, 3), {"topology": "hypercube"}),
        ):
            config = {"algorithm": method, "optimizer": TASK["optimizer"], **config}
            state = None
            for steps in 6, STEPS - 6:
                model = baselines_task.net()
                optimizer = starling.Optimizer(model, config)
                if state is not None:
                    optimizer.load_state_dict(state)
                for _ in range(steps):
                    optimizer.zero_grad()
                    baselines_task.loss(model, *baselines_task.batches[rank : rank + 1]).backward()
                    optimizer.step()
                state = copy.deepcopy(optimizer.state_dict())
                optimizer.close()
            self.assert_is_reference(name, rank, workers.flat(model))

    def test_own_loop_averages_batch_norm_as_plain_pytorch_does(self):
        workers.run(3, self.own_loop_with_batch_norm)

    def own_loop_with_batch_norm(self):
        rank, counts, sent = dist.get_rank(), baselines_task.EXAMPLES[:3], []
        config = {"algorithm": methods.FedAvg(examples=counts), "mixing": {"every_steps": 2}}
        server = baselines_task.normalized()
        for _ in range(2):
            plain_round(server, range(3), counts, 2)
        for shares_buffers in True, False:
            model = baselines_task.normalized()
            inner = torch.optim.SGD(model.parameters(), lr=LR)
            optimizer = starling.Optimizer(model, config, inner, broadcast_buffers=shares_buffers)
            for _ in range(4):
                optimizer.zero_grad()
                baselines_task.loss(model, *baselines_task.batches[rank : rank + 1]).backward()
                optimizer.step()
            error = (model.state_dict()[MEAN] - server.state_dict()[MEAN]).abs().max()
            self.assertEqual(error < TOLERANCE, shares_buffers)
            self.assertEqual(model.constant.tolist(), server.constant.tolist())
            sent.append(optimizer.bytes_sent)
            optimizer.close()
        self.assertGreater(*sent)

    def test_clients_that_sleep_resume_to_the_state_of_those_that_make_every_step(self):
        arms = arms_of(
            fedprox=methods.FedProx(), scaffold=methods.Scaffold(), fedadam=methods.FedAdam()
        )
        changes = {
            "conditions": {"sampled_workers": 3, "message_loss": 0.25},
            "mixing.every_steps": 4,
            "train.consensus_every_steps": 7,
            "checkpoint.every_steps": 9,
            "train.max_steps": 19,
        }
        awake = train(arms, {**changes, "train.digest_every_steps": 1000})
        train(arms, {**changes, "train.max_steps": 10}, run_dir="asleep")
        for name, run in train(arms, changes, run_dir="asleep", resume=True).items():
            for key in "state_digest", "bytes_sent_per_worker", "eval_loss", "train_loss":
                self.assertEqual(run.summary[key], awake[name].summary[key], (name, key))

    def test_a_client_state_that_is_declared_as_shared_is_named(self):
        pathlib.Path("forgetful.py").write_text(
            "import starling.methods\n"
            "class Inherits(starling.methods.Scaffold): pass\n"
            "class Forgetful(starling.methods.Scaffold): per_client_state = ()\n"
        )

        def run(make):
            algorithm = {"name": "python", "config": {"file": "forgetful.py", "make": make}}
            config = {**TASK, "algorithm": algorithm, "conditions": {"sampled_workers": 3}}
            return starling.train(config, quiet=True)

        self.assertEqual(run("Inherits()").status, "done")
        with self.assertRaisesRegex(starling.ConfigError, '"own_c" differs.*per_client_state'):
            run("Forgetful()")

    def test_resume_within_a_round_under_all_conditions_with_a_local_head(self):
        arms = arms_of(
            scaffold=methods.Scaffold(),
            fedadam=methods.FedAdam(bias_correction=True),
            krum=methods.Krum(1, 2, server=True),
            median=methods.Median(),
            clipped=methods.ClippedGossip(0.25),
        )
        conditions = {"sampled_workers": 5, "message_loss": 0.25, "byzantine_ranks": [7]}
        changes = {
            "conditions": {**conditions, "attack": "NOISE", "attack_scale": 0.01},
            "local_parameters": ["2"],
            "mixing.every_steps": 4,
            "optimizer.config.momentum": 0.5,
        }
        whole = train(arms, changes)
        train(arms, {**changes, "train.max_steps": 6}, run_dir="stopped")
        resumed = train(arms, changes, run_dir="stopped", resume=True)
        for name, run in whole.items():
            with self.subTest(name):
                self.assertEqual(resumed[name].summary["state_digest"], run.summary["state_digest"])
                self.assertFalse(torch.equal(weights(run, 0, HEAD), weights(run, 1, HEAD)))
                bodies = {tuple(weights(run, rank, SHARED).tolist()) for rank in range(WORKERS)}
                self.assertEqual(len(bodies) == 1, name in ("scaffold", "fedadam", "krum"))

    def test_messages_that_are_not_finite_are_discarded(self):
        arms = arms_of(
            median=methods.Median(),
            trimmed=methods.TrimmedMean(0, server=True),
            krum=methods.Krum(0, 8, server=True),
            clipped=methods.ClippedGossip(),
            starved=methods.Median(server=True),
        )
        # In some of its rounds, only the attackers' messages arrive.
        arms["starved"].append("conditions.sampled_workers=1")
        overflow = {"byzantine_ranks": [2, 5, 6], "attack": "SIGN_FLIP", "attack_scale": 1e300}
        runs = train(arms, {"conditions": overflow, "train.dtype": "F32"})
        for name, run in runs.items():
            with self.subTest(name):
                self.assertEqual(run.status, "done")
                self.assertLess(weights(run, 0).abs().max(), 1)
                self.assertGreater(run.metrics["method/discarded"].max(), 0)

    def test_too_few_messages(self):
        values = torch.tensor([[0.0], [10.0], [11.0]])
        for rule, of_one_two_three in (
            (methods.Median(), [0, 5, 10]),
            (methods.TrimmedMean(5), [0, 5, 10]),
            (methods.Krum(5, 3), [0, 0, 10]),
            (methods.Krum(1, 3), [0, 0, 10.5]),
        ):
            found = [rule.aggregate(values[:count]).item() for count in (1, 2, 3)]
            self.assertEqual(found, of_one_two_three, rule)

    def test_wrong_arguments(self):
        for make, message in (
            (lambda: methods.FedProx(-1), "FedProx: mu is -1, but must be at least 0"),
            (lambda: methods.Scaffold(weighted=False, examples=[1]), "Scaffold: examples is"),
            (lambda: methods.FedAdam(beta2=1), "beta2 is 1, but must be at least 0 and below 1"),
            (lambda: methods.TrimmedMean(0.2), "f is 0.2, but must be a whole number"),
            (lambda: methods.Krum(1, 0), "m is 0"),
            (lambda: methods.ClippedGossip(math.nan), "tau is nan, but must be positive"),
        ):
            self.assertRaisesRegex(ValueError, message, make)


if __name__ == "__main__":
    unittest.main(verbosity=2)
