"""With split_epochs, an epoch is one pass of all sites together."""

import contextlib
import functools
import itertools
import random
import unittest
import warnings

import starling
from apis import adamw, told
from fake_times import pretend
from framework_jobs import BATCH, PER_STEP, Job
from framework_site_cases import FRAMEWORKS, PROCESSES, at_both, in_each
from site_jobs import sites
from starling._frameworks.sites._epoch_split import EpochSplit
from starling._frameworks.sites._sampler import EpochBatchSampler
from workers import net, on, own_sgd, train

EXAMPLES = 36
BY_EPOCH = {
    "trainer": {"max_steps": -1, "num_train_epochs": 2},
    "lightning": {"max_steps": -1, "max_epochs": 2},
}


def two_epochs(framework, disk, steps, options):
    job = Job(disk, 2 * steps, options, settings=BY_EPOCH.get(framework, {}), examples=EXAMPLES)
    return job.run(framework)["batches"]


class FrameworksTest(unittest.TestCase):
    @in_each(*FRAMEWORKS)
    def test_unequal_sites_read_each_example_once(self, framework, run):
        sizes = [processes * BATCH * PER_STEP for processes in PROCESSES]
        steps = EXAMPLES // sum(sizes)
        for site, processes in enumerate(PROCESSES):
            options = {"site": run.folder(site), "set": {"min_workers": 2}, "split_epochs": sizes}
            job = functools.partial(two_epochs, framework, f"disk{site}", steps, options)
            run.start(str(site), processes, job)
        epochs = [[], []]
        for by_step in *run.results("0"), *run.results("1"):
            for step, batches in by_step.items():
                epochs[step // steps] += itertools.chain(*batches)
        self.assertEqual([*map(sorted, epochs)], [[*range(EXAMPLES)]] * 2)
        self.assertNotEqual(*epochs)

    @in_each("trainer", "fabric")
    def test_a_script_that_counts_epochs_without_it_is_told_once(self, framework, run):
        def count_warnings(site, options):
            options["split_epochs"] = False if site else None
            with warnings.catch_warnings(record=True) as caught:
                warnings.simplefilter("always")
                two_epochs(framework, f"disk{site}", EXAMPLES // BATCH // PER_STEP, options)
            return sum("split_epochs=True" in str(one.message) for one in caught)

        self.assertEqual(at_both(run, "job", count_warnings, (1, 1)), [1, 0])


class SamplerTest(unittest.TestCase):
    def test_any_sites_cover_the_data_in_equally_many_steps(self):
        draw = random.Random(0)
        for _ in range(100):
            shapes = [draw.choices([1, 2, 3], k=3) for _ in range(draw.randint(1, 4))]
            sizes = [size * processes * per_step for size, processes, per_step in shapes]
            examples = draw.randint(1, 200)
            steps = -(-examples // sum(sizes))
            read = []
            for site, (size, processes, per_step) in enumerate(shapes):
                split = {"split": EpochSplit(sizes, site), "batches_per_step": per_step}
                for rank in range(processes):
                    sampler = EpochBatchSampler(
                        examples, size, site, rank, processes, 0, True, False, **split
                    )
                    self.assertEqual([*map(len, sampler)], [size] * steps * per_step)
                    read += itertools.chain(*sampler)
            self.assertEqual(set(read), set(range(examples)))

    @on(2)
    def test_bad_shares_are_refused(self):
        run = starling.Optimizer(net(), "methods/diloco", set=own_sgd())
        for shares in 2, "11", [], [1, 0], [1.5, 1], [True, True], [3, 5], [1], [1, 1, 1]:
            with self.assertRaisesRegex(starling.ConfigError, "split_epochs"):
                starling.Sampler(run, range(9), 2, split_epochs=shares)
        self.assertEqual(starling.Sampler(run, range(9), 2, split_epochs=True).steps_per_epoch, 3)

    def test_an_unequal_site_is_refused_and_the_other_is_told_of_its_absence(self):
        def job(site, options):
            model = net()
            optimizer = starling.Optimizer(
                model, "methods/diloco", set=own_sgd(), site=options["site"]
            )
            batches = iter(starling.Sampler(optimizer, range(99), 2 + site, split_epochs=True))
            refused = self.assertRaisesRegex(starling.Error, r"as in split_epochs=\[64, 32\]")
            with refused if site else told("while site 1 is away"):
                train(model, optimizer, optimizer.steps(3), lambda _: next(batches))

        with sites(2) as run:
            at_both(run, "job", job, (1, 1))

    def test_sites_compare_each_of_their_samplers(self):
        def job(site, options):
            model = net()
            optimizer = starling.Optimizer(
                model, "methods/diloco", set=own_sgd(), site=options["site"]
            )
            for examples in 99 + site, 9:
                starling.Sampler(optimizer, range(examples), 2, split_epochs=True)
            refused = self.assertRaisesRegex(starling.Error, "100 examples")
            with refused if site else contextlib.nullcontext():
                train(model, optimizer, optimizer.steps(3))

        with sites(2) as run:
            at_both(run, "job", job, (1, 1))

    def test_one_that_is_created_in_the_loop_ends_idling_and_warns(self):
        def job(site, options):
            pretend(exchange_steps=0.7, slowness=1 + 2 * site)
            model = starling.DataParallel(net(), method="auto", **options)
            optimizer = adamw(model)
            made = []

            def after(step):
                made.append(step)
                if step == 49:
                    with told("sites compare split_epochs only when they join"):
                        starling.Sampler(model, range(99), 2, split_epochs=True)

            train(model, optimizer, model.steps(70, idle_steps=True), after)
            return made

        with sites(2) as run:
            _, slow = at_both(run, "job", job, (1, 1))
        self.assertLess(slow.index(49), 49)
        self.assertEqual(slow[-21:], [*range(49, 70)])

    def test_a_loop_of_whole_epochs_without_it_is_told_once(self):
        def job(_, options):
            model = net()
            optimizer = starling.Optimizer(
                model, "methods/diloco", **options | {"set": own_sgd() | options["set"]}
            )
            counts = []
            for total, chosen in (7, {}), (9, {"split_epochs": False}), (12, {}):
                batches = iter(starling.Sampler(optimizer, range(6), 2, **chosen))
                steps = (step for step, _ in zip(optimizer.steps(total), batches, strict=False))
                with warnings.catch_warnings(record=True) as caught:
                    warnings.simplefilter("always")
                    train(model, optimizer, steps)
                counts.append(sum("True to the Sampler" in str(one.message) for one in caught))
            return counts

        with sites(2) as run:
            self.assertEqual(at_both(run, "job", job, (1, 1)), [[0, 0, 1]] * 2)


if __name__ == "__main__":
    unittest.main()
