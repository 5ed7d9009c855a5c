"""The table of docs/combinations.md agrees with what trains and with what Starling refuses."""

import dataclasses
import functools
import itertools
import unittest

from combinations import check, column, job_of, refusal

# isort: split
import workers
from sharded_jobs import ShardedJob, warm_up
from site_jobs import sites
from starling import _engine
from torch.distributed.device_mesh import init_device_mesh

FRAMEWORKS = {"Trainer", "Accelerate", "Lightning", "Fabric"}
LOOPS = "`DataParallel`, Accelerate, Fabric"
TRAINERS = "Trainer, Lightning"


def check_interface(title, api):
    cells = column(title)
    workers.run(2, lambda: check(cells, lambda job: dataclasses.replace(job, api=api).train()))


class InterfacesTest(unittest.TestCase):
    def test_every_recipe_has_a_row(self):
        recipes = {name for name in _engine.recipes() if name.startswith("methods/")}
        recipes.remove("methods/alone")  # It is all-reduce with one worker.
        for title in LOOPS, TRAINERS, "FSDP2", "sites", "unequal sites", "GPUs":
            self.assertEqual(recipes - {f"methods/{name}" for name in column(title)}, set(), title)

    def test_data_parallel(self):
        check_interface(LOOPS, "DataParallel")

    def test_accelerate(self):
        check_interface(LOOPS, "Accelerate")

    def test_fabric(self):
        check_interface(LOOPS, "Fabric")

    def test_the_trainer(self):
        check_interface(TRAINERS, "Trainer")

    def test_lightning(self):
        check_interface(TRAINERS, "Lightning")


class ShardsTest(unittest.TestCase):
    def setUp(self):
        warm_up()

    @workers.on(4)
    def test_methods_and_frameworks(self):
        mesh = init_device_mesh("cpu", (2, 2), mesh_dim_names=("workers", "shards"))["shards"]

        def train(job):
            if job.api in FRAMEWORKS - {"Fabric"}:  # They shard the model themselves.
                ShardedJob(job.api, shards=2).run(job.api.lower())
            else:
                job.train(mesh, group=mesh)

        check(column("FSDP2"), train)


class SitesTest(unittest.TestCase):
    """A site beside an unequal one has more lanes than processes, or fewer."""

    def check_two_sites(self, title, **options):
        numbers = itertools.count()

        def train(folder, job):
            settings = {**job.settings, "workers": 2, "min_workers": 2}
            both = dataclasses.replace(job, settings=settings)
            both.train(site=folder, run_name=f"run {next(numbers)}", **options)

        with sites(2) as run:
            for site in 0, 1:
                attempt = functools.partial(train, run.folder(site))
                run.start(str(site), 1, functools.partial(check, column(title), attempt))
            for site in 0, 1:
                run.results(str(site))

    def test_equal_sites(self):
        self.check_two_sites("sites")

    def test_unequal_sites(self):
        self.check_two_sites("unequal sites", lanes=2)

    def test_the_exceptions_below_the_table(self):
        def reason(name, shards=None, **options):
            options["site"] = run.folder(0)
            return refusal(lambda job: job.train(shards, **options), job_of(name))

        def try_each():
            fsdp = init_device_mesh("cpu", (2,))
            hsdp = init_device_mesh("cpu", (2, 1), mesh_dim_names=("replicas", "shards"))
            self.assertIn("eager updates on shards", reason("eager_diloco", fsdp, lanes=1))
            self.assertIn("plain FSDP2", reason("diloco", hsdp, lanes=1))
            self.assertIn("in_backward", reason("diloco", in_backward=True))

        with sites(2) as run:
            run.start("site", 2, try_each)
            run.results("site")


if __name__ == "__main__":
    unittest.main()
