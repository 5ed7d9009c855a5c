"""What a script saves after its last update is the run's result, or the script is told."""

import copy
import functools
import itertools
import tempfile
import unittest

import site_jobs
import starling
import torch
import torch.distributed as dist
import torch.distributed.checkpoint as dcp
from apis import APIS, Centred, adamw, started, told, wrap
from torch import nn
from torch.distributed.checkpoint.state_dict import get_state_dict, set_state_dict
from workers import assert_same, flat, loss, mean, net, on, train

TOTAL = 7  # It is no multiple of an interval.
METHODS = ["gossip", "diloco", "slow_link"]
ONE_WORKERS = "holds one worker's weights"


def reference(method, total=TOTAL):
    """Returns a worker's own weights after a loop that does not know its end."""
    return flat(train(*started("DataParallel", method)[:2], range(total)))


def saved_in_last_iteration(loop, total=TOTAL):
    saved = []

    def save(step):
        if step + 1 == total:
            saved.extend(copy.deepcopy([loop.model.state_dict(), loop.optimizer.state_dict()]))

    train(*loop[:2], loop.api.steps(total), save)
    return saved


def as_vector(state):
    return torch.cat([tensor.flatten() for tensor in state.values()])


def wide_net():
    """It is large enough for auto to compress its average."""
    torch.manual_seed(0)
    return nn.Sequential(nn.Linear(5, 1024), nn.Tanh(), nn.Linear(1024, 3)).double()


def under_auto():
    model = wide_net()
    timetable = {"mixing.every_steps": 4, "algorithm.config.delay": 1}
    return wrap("DataParallel", model, adamw(model), "auto", set=timetable)


class LastUpdateTest(unittest.TestCase):
    @on(4)
    def test_it_ends_with_the_average(self):
        for api, method in itertools.product(APIS, METHODS):
            wanted = mean(reference(method))
            loop = started(api, method)
            with told(None):
                model, _ = saved_in_last_iteration(loop)
                loop.api.close()
            assert_same(as_vector(model), wanted)

    @on(2)
    def test_it_averages_buffers_and_the_weights_of_every_optimizer(self):
        model = starling.DataParallel(Centred(), method="methods/diloco")
        optimizers = [adamw(model.module.net), adamw(model.module.norm)]
        for step in model.steps(TOTAL):
            loss(model, step).backward()
            for optimizer in optimizers:
                optimizer.step()
                optimizer.zero_grad()
            saved = as_vector(model.state_dict())
        assert_same(saved, mean(saved), 0)

    @on(2)
    def test_a_worker_that_skips_it_takes_part(self):
        loop = started("DataParallel", "diloco")
        for step in loop.api.steps(TOTAL):
            loss(loop.model, step).backward()
            (loop.api.skip_step if dist.get_rank() else loop.optimizer.step)()
            saved = flat(loop.model)
        assert_same(saved, mean(saved), 0)

    @on(2)
    def test_a_run_that_goes_on_is_the_uninterrupted_one(self):
        for api, method in itertools.product(APIS, METHODS):
            wanted = mean(reference(method, 2 * TOTAL))
            loop = started(api, method)
            states = saved_in_last_iteration(loop)
            resumed = started(api, method)
            for part, state in zip(resumed[:2], states, strict=True):
                part.load_state_dict(state)
            for extended in loop, resumed:
                with told(None):
                    assert_same(train(*extended[:2], extended.api.steps(2 * TOTAL)), wanted)

    @on(2)
    def test_a_job_that_resumes_a_finished_run_has_its_result(self):
        for api in APIS:
            states = saved_in_last_iteration(started(api, "diloco"))
            resumed = started(api, "diloco")
            for part, state in zip(resumed[:2], states, strict=True):
                part.load_state_dict(state)
            self.assertEqual(list(resumed.api.steps(TOTAL)), [])
            assert_same(resumed.model, as_vector(states[0]))

    @on(2)
    def test_weights_that_are_loaded_afterwards_stay(self):
        loop = started("Optimizer", "gossip")
        train(*loop[:2], loop.api.steps(TOTAL))
        loop.model.load_state_dict(net(seed=dist.get_rank()).state_dict())
        loop.api.average()
        assert_same(loop.model, (flat(net(0)) + flat(net(1))) / 2)

    @on(2)
    def test_a_compressed_one_is_sent_once_and_gives_way_to_an_exact_one(self):
        own = flat(train(*under_auto()[:2], range(TOTAL)))
        loop = under_auto()
        result = flat(train(*loop[:2], loop.api.steps(TOTAL)))
        self.assertFalse(result.equal(mean(own)))
        with loop.api.averaged():
            assert_same(loop.model, result, 0)
        loop.api.average(exact=True)
        assert_same(loop.model, mean(own))

    @on(2)
    def test_a_checkpoint_with_a_compressed_one_resumes_exactly(self):
        wanted = flat(train(*under_auto()[:2], range(2 * TOTAL)))
        loop = under_auto()
        states = saved_in_last_iteration(loop)
        model, optimizer = get_state_dict(*loop[:2])
        dcp.save({"model": model, "optimizer": optimizer}, checkpoint_id="end")
        from_files, distributed = under_auto(), under_auto()
        for part, state in zip(from_files[:2], states, strict=True):
            part.load_state_dict(state)
        model, optimizer = get_state_dict(*distributed[:2])
        dcp.load({"model": model, "optimizer": optimizer}, checkpoint_id="end")
        set_state_dict(*distributed[:2], model_state_dict=model, optim_state_dict=optimizer)
        for resumed in from_files, distributed:
            assert_same(train(*resumed[:2], range(TOTAL, 2 * TOTAL)), wanted, 0)

    @on(2)
    def test_the_file_of_rank_0_keeps_the_result(self):
        states = [saved_in_last_iteration(started("DataParallel", "diloco"))]
        dist.broadcast_object_list(states)
        resumed = started("DataParallel", "diloco")
        for part, state in zip(resumed[:2], states[0], strict=True):
            part.load_state_dict(state)
        self.assertEqual(list(resumed.api.steps(TOTAL)), [])
        assert_same(resumed.model, as_vector(states[0][0]))

    def test_sites_save_the_same_result(self):
        def site(folder):
            settings = {"min_workers": 2}
            loop = started("DataParallel", "slow_link", site=folder, set=settings)
            for step in loop.api.steps(TOTAL):
                loss(loop.model, step, loop.api.worker).backward()
                loop.optimizer.step()
                saved = flat(loop.model)
            loop.api.average()
            return saved, flat(loop.model)

        with site_jobs.sites(2) as run:
            for rank in range(2):
                run.start(str(rank), 1, functools.partial(site, run.folder(rank)))
            weights = [one for rank in range(2) for one in run.results(str(rank))[0]]
        for one in weights:
            assert_same(one, weights[0], 0)


class OtherLoopsTest(unittest.TestCase):
    @staticmethod
    def finish(save, steps, method="gossip", saves_result=False):
        loop = started("DataParallel", method)
        train(*loop[:2], range(TOTAL), lambda step: step + 1 in steps and save(loop))
        loop.api.average()
        if saves_result:
            loop.model.state_dict()
        loop.api.close()

    @staticmethod
    def save_in_rank_0(loop):
        if dist.get_rank() == 0:
            loop.model.module.state_dict()
            loop.optimizer.state_dict()

    @on(2)
    def test_a_final_average_does_not_hide_that_a_file_is_one_workers(self):
        for step, saves_result in (TOTAL, False), (TOTAL, True), (TOTAL - 2, False):
            with told(f"after {step} steps {ONE_WORKERS}"):
                self.finish(self.save_in_rank_0, [step], saves_result=saves_result)

    @on(2)
    def test_sound_scripts_hear_nothing(self):
        def save_average(loop):
            with loop.api.averaged():
                self.save_in_rank_0(loop)

        def save_everywhere(loop):
            loop.model.state_dict()
            loop.optimizer.state_dict()

        with told(None):
            self.finish(save_average, [3, TOTAL])
            self.finish(save_everywhere, [3, TOTAL])
            self.finish(self.save_in_rank_0, [4], saves_result=True)
            self.finish(self.save_in_rank_0, [6], method="diloco")  # after an outer step
            self.finish(self.save_in_rank_0, [TOTAL], method="allreduce")


class OneModelTest(unittest.TestCase):
    @on(2)
    def test_a_distributed_checkpoint_of_local_steps_holds_the_first_workers_model(self):
        loop = started("DataParallel", "diloco")
        train(*loop[:2], range(2))
        state = get_state_dict(*loop[:2])[0]
        folder = [tempfile.mkdtemp(dir=".")]
        dist.broadcast_object_list(folder)
        dcp.save(state, checkpoint_id=folder[0])
        dcp.load(stored := copy.deepcopy(state), checkpoint_id=folder[0])
        assert_same(as_vector(stored), mean(as_vector(state), [0]), 0)

    @on(2)
    def test_a_resume_recognizes_a_compressed_average_from_mid_run(self):
        def new_loop():
            torch.manual_seed(0)
            model = nn.Sequential(nn.Linear(5, 99), nn.Linear(99, 99), nn.Linear(99, 3))
            settings = {"mixing.every_steps": 4, "algorithm.config.delay": 1}
            return wrap("DataParallel", model, adamw(model), "auto", group="process", set=settings)

        loop = new_loop()
        train(*loop[:2], range(TOTAL))
        with loop.api.averaged():
            weights, state = copy.deepcopy([loop.model.state_dict(), loop.optimizer.state_dict()])
        resumed = new_loop()
        resumed.model.load_state_dict(weights)
        resumed.optimizer.load_state_dict(state)
        rest = range(TOTAL, 12)
        assert_same(train(*resumed[:2], rest), train(*loop[:2], rest), 0)


if __name__ == "__main__":
    unittest.main()
