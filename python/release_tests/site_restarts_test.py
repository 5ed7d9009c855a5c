"""Sites that stop, resume, make mistakes and are watched."""

import functools
import json
import os
import shutil
import signal
import subprocess
import sys
import time
import unittest
import warnings

import apis
import site_jobs
import starling
import torch
import torch.distributed as dist
import torch.distributed.checkpoint as dcp
from apis import EVERY
from site_jobs import is_said, say, until
from torch.distributed.checkpoint.state_dict import get_state_dict, set_state_dict
from workers import assert_same, flat, loss, net

LONG = 10**6


class Script:
    """A site's loop, which resumes from its checkpoint if it has one."""

    def __init__(self, folder, method="diloco", api="Optimizer", run_name=None, **settings):
        self.model = net(0)
        settings = {**apis.METHODS.get(method, {}).get("set", {}), **settings}
        options = {"site": folder, "set": settings, "run_name": run_name}
        self.loop = apis.wrap(api, self.model, apis.adamw(self.model), method, **options)
        self.api, self.site = self.loop.api, self.loop.api.worker
        self.made = 0
        self.file = f"checkpoint.{self.site}.{dist.get_rank()}"
        if os.path.exists(self.file):
            model, optimizer = torch.load(self.file)
            self.model.load_state_dict(model)
            self.loop.optimizer.load_state_dict(optimizer)

    def steps(self, total=LONG):
        """Yields how many steps are made."""
        for step in self.api.steps(total):
            loss(self.loop.model, step, self.site).backward()
            self.loop.optimizer.step()
            self.loop.optimizer.zero_grad()
            self.made = step + 1
            yield self.made

    def save(self):
        torch.save([self.model.state_dict(), self.loop.optimizer.state_dict()], self.file)
        return flat(self.model)

    def anchor(self):
        ours = self.loop.optimizer.state_dict()["param_groups"][0]["starling"]
        return ours["shard 0 of 1"]["shared"]["engine"]["algorithm/anchor"].clone()

    def first_step(self):
        step = next(self.api.steps(LONG))
        return step, flat(self.model)


def start(run, name, function, sites, processes=1):
    for site in sites:
        run.start(f"{name}{site}", processes, functools.partial(function, run.folder(site)))


def finish(run, name, sites):
    return [run.results(f"{name}{site}")[0] for site in sites]


def at(run, name, function, sites, processes=1):
    start(run, name, function, sites, processes)
    return finish(run, name, sites)


def command(run, verb, *flags):
    words = [sys.executable, "-m", "starling", verb, f"--site={run.folder(0)}", *flags]
    return subprocess.run(words, check=True, capture_output=True, text=True).stdout


def until_it_waits(run, site, words):
    seen = {}

    def waits():
        seen.update(json.loads(command(run, "status", "--json")))
        return any(one["site"] == site and words in one["waits_for"] for one in seen["sites"])

    until(waits)
    return seen


class MistakeTest(unittest.TestCase):
    def test_an_extra_average_ends_only_its_site_which_can_save(self):
        def site(method, folder):
            script = Script(folder, method)
            steps = script.steps(4 * EVERY)
            for made in steps:
                if (script.site, made) == (0, EVERY + 1):
                    with self.assertWarnsRegex(UserWarning, "own model"), script.api.averaged():
                        pass
                    with self.assertRaisesRegex(starling.RunError, "site 0 is out of step"):
                        next(steps)
                    return script.save()
            with script.api.averaged():
                return flat(script.model)

        for method in "diloco", "gossip":
            with self.subTest(method), site_jobs.sites(3) as run:
                _, one, two = at(run, "a", functools.partial(site, method), range(3))
                assert_same(one, two, 0)

    def test_the_heartbeats_of_a_site_that_hangs_do_not_keep_the_others_waiting(self):
        def site(folder):
            script = Script(folder, "gossip", **{"mixing.grace_seconds": 3})
            for made in script.steps(20):
                if (script.site, made) == (1, 10):
                    time.sleep(LONG)
            return script.api.members

        with site_jobs.sites(2) as run:
            start(run, "a", site, range(2))
            self.assertEqual(finish(run, "a", [0]), [[0]])

    def test_a_slow_site_stays_until_it_hangs(self):
        interval = 50

        def site(method, folder):
            settings = {"mixing.timeout_seconds": 2, "mixing.every_steps": interval}
            script = Script(folder, method, **settings)
            for made in script.steps(6 * interval):
                if script.site == 1 and made // interval == 2:
                    time.sleep(3 / interval)
                if (script.site, made) == (1, 4 * interval + 1):
                    time.sleep(LONG)
            return script.api.history["change"]

        for method in "diloco", "gossip":
            with self.subTest(method), site_jobs.sites(2) as run:
                start(run, "a", functools.partial(site, method), range(2))
                [changes] = finish(run, "a", [0])
                first_loss = next(change for change in changes if "lost" in change)
                self.assertGreater(first_loss["at_step"], 4 * interval + 1)
                run.kill("a1")
                self.assertIn("late by more than mixing.timeout_seconds", command(run, "status"))

    def test_a_site_with_fewer_steps_raises_in_its_final_average(self):
        def site(folder):
            script = Script(folder)
            if script.site == 0:
                with self.assertRaisesRegex(starling.RunError, "number of steps.*not the run's"):
                    list(script.steps(EVERY + 1))
            else:
                list(script.steps(4 * EVERY))
            return script.made

        with site_jobs.sites(2) as run:
            self.assertEqual(at(run, "a", site, range(2)), [EVERY + 1, 4 * EVERY])


class ResumeTest(unittest.TestCase):
    def test_an_outer_step_that_a_dropped_site_made_alone_does_not_win(self):
        def site(folder):
            script = Script(folder, min_workers=2, **{"mixing.grace_seconds": 3})
            for made in script.steps():
                if (script.site, made) == (0, 2 * EVERY - 1):
                    until(lambda: is_said("saved"))
                if made == 2 * EVERY:
                    say("saved")
                    return script.save()

        with site_jobs.sites(3) as run:
            alone, true, _ = at(run, "a", site, range(3))
            self.assertFalse(torch.equal(alone, true))
            for step, weights in at(run, "b", lambda one: Script(one).first_step(), range(3)):
                self.assertEqual(step, 2 * EVERY)
                assert_same(weights, true, 0)

    def test_a_run_waits_for_its_checkpoint_and_takes_it_also_after_giving_it_up(self):
        def first(folder):
            script = Script(folder)
            for made in script.steps():
                if made == 10 * EVERY:
                    script.api.average()
                    return script.site == 1 and script.save()

        def again(folder):
            script = Script(folder)
            for _ in script.steps():
                say(f"{script.site} trains")
                until(lambda: script.site == 0 and is_said("1 trains"))

        with site_jobs.sites(2) as run:
            at(run, "a", first, range(2))
            start(run, "b", again, [0])
            status = until_it_waits(run, 0, f"go back from step {10 * EVERY} to step 0")
            self.assertEqual(status["state"], "waiting to start")
            self.assertEqual(status["sites"][0]["waits_for_sites"], [1])
            command(run, "store", "--give_up")
            until(lambda: is_said("0 trains"))
            start(run, "b", again, [1])
            status = until_it_waits(run, 0, "the model from site 1")
            self.assertIn("the steps since then are lost", status["changes"][1]["notes"][0])
            self.assertTrue(0 < status["sites"][1]["training_share"] <= 1)
            self.assertEqual(status["changes"][2]["step"], 10 * EVERY)
            self.assertIn("the run resumes from the state of site 1", command(run, "status"))

    def test_a_named_run_ends_once_and_goes_on_for_a_larger_total(self):
        def site(total, folder):
            script = Script(folder, run_name="mine")
            steps = []
            for made in script.steps(total):
                steps.append(made)
                if made == EVERY:
                    script.save()
            return steps

        def late(folder):
            with self.assertRaisesRegex(starling.RunError, f'"mine" has ended at step {2 * EVERY}'):
                site(2 * EVERY, folder)

        with site_jobs.sites(2) as run:
            at(run, "a", functools.partial(site, 2 * EVERY), range(2))
            self.assertIn('run "mine": ended', command(run, "status"))
            at(run, "b", late, [1])
            steps, _ = at(run, "c", functools.partial(site, 3 * EVERY), range(2))
            self.assertEqual(steps, [*range(EVERY + 1, 3 * EVERY + 1)])

    def test_a_site_with_the_final_checkpoint_tells_a_waiting_one_of_the_end(self):
        def first(folder):
            script = Script(folder, run_name="mine")
            list(script.steps(EVERY))
            if script.site == 1:
                script.save()
            say(f"{script.site} is through")
            time.sleep(LONG)

        def again(folder):
            script = Script(folder, run_name="mine")
            list(script.steps(EVERY))
            script.api.close()

        def late(folder):
            with self.assertRaisesRegex(starling.RunError, f"has ended at step {EVERY}"):
                again(folder)

        with site_jobs.sites(2) as run:
            start(run, "a", first, range(2))
            until(lambda: is_said("0 is through") and is_said("1 is through"))
            run.kill("a0")
            run.kill("a1")
            start(run, "b", late, [0])
            at(run, "b", again, [1])
            finish(run, "b", [0])

    def test_a_copied_checkpoint_resumes_beside_its_original(self):
        def site(method, total, folder):
            script = Script(folder, method, "DataParallel", **{"mixing.every_steps": EVERY})
            with warnings.catch_warnings(record=True):
                first, *_ = script.steps(total)
            script.save()
            return first, script.anchor()

        for method in "sparseloco", "low_bandwidth":
            with self.subTest(method), site_jobs.sites(2) as run:
                at(run, "a", functools.partial(site, method, 2 * EVERY + 1), range(2))
                shutil.copy("checkpoint.1.0", "checkpoint.0.0")
                copy, original = at(run, "b", functools.partial(site, method, 5 * EVERY), range(2))
                self.assertEqual(copy[0], 2 * EVERY + 2)
                assert_same(copy[1], original[1], 0)

    def test_a_distributed_checkpoint_loads_with_and_without_its_origin(self):
        def state_of(script):
            model, optimizer = get_state_dict(script.model, script.loop.optimizer)
            return {"model": model, "optimizer": optimizer}

        def first(folder):
            script = Script(folder, api="DataParallel")
            list(script.steps(EVERY))
            state = state_of(script)
            ours = state["optimizer"]["param_groups"][0]["starling"]
            if script.site == 1:
                del ours["origin"]  # as in a release
            origin = ours.get("origin", "")
            if script.site == 2:
                ours["origin"] = "goo.gle/debugonly  " + origin  # as newer protobufs print it
            dcp.save(state, checkpoint_id=f"dcp{script.site}")
            return origin, EVERY

        def second(folder):
            script = Script(folder, api="DataParallel")
            dcp.load(state := state_of(script), checkpoint_id=f"dcp{script.site}")
            parts = {"model_state_dict": state["model"], "optim_state_dict": state["optimizer"]}
            set_state_dict(script.model, script.loop.optimizer, **parts)
            ours = script.loop.optimizer.state_dict()["param_groups"][0]["starling"]
            return ours["origin"], script.first_step()[0]

        with site_jobs.sites(3) as run:
            saved = at(run, "a", first, range(3))
            self.assertTrue(saved[0][0])
            self.assertEqual(at(run, "b", second, range(3)), saved)

    def test_a_distributed_checkpoint_of_another_site_keeps_its_anchor(self):
        def site(saves, folder):
            script = Script(folder, api="DataParallel")
            if saves:
                list(script.steps(EVERY + 1))
            model, optimizer = get_state_dict(script.model, script.loop.optimizer)
            state = {"model": model, "optimizer": optimizer}
            if saves:
                dcp.save(state, checkpoint_id=f"dcp{script.site}")
            else:
                dcp.load(state, checkpoint_id="dcp1")
                parts = {"model_state_dict": model, "optim_state_dict": optimizer}
                set_state_dict(script.model, script.loop.optimizer, **parts)
                with warnings.catch_warnings(record=True):
                    list(script.steps(EVERY + 2))
            return script.anchor()

        with site_jobs.sites(2) as run:
            saved, _ = at(run, "a", functools.partial(site, True), range(2))
            for resumed in at(run, "b", functools.partial(site, False), range(2)):
                assert_same(resumed, saved, 0)


class TimeLimitTest(unittest.TestCase):
    def check(self, site, other, words, processes=1):
        """Site 0's first process gets SIGTERM in a wait. Returns the step of the resume."""
        settings = {"min_workers": 2, "api": "DataParallel"}

        def survives(folder):
            script = Script(folder, **settings)
            script.model.register_forward_hook(lambda *_: say(f"a0 begins {script.made}"))
            return site(script)

        def fails(folder):
            for made in Script(folder, **settings).steps():
                if made == EVERY + 1:
                    until(lambda: is_said(f"a0 begins {EVERY}"))  # Else it would wait before that.
                    say("a1 dies")
                    other()

        with site_jobs.sites(2) as run:
            start(run, "a", survives, [0], processes)
            start(run, "a", fails, [1], processes)
            until(lambda: is_said("a1 dies"))
            until_it_waits(run, 0, words)
            run.signal("a0", signal.SIGTERM)
            [saved] = finish(run, "a", [0])
            run.kill("a1")
            again = at(
                run, "b", lambda one: Script(one, **settings).first_step(), [0, 1], processes
            )
            assert_same(again[0][1], saved, 0)
            return again[1][0]

    def test_a_handler_that_raises_lets_the_site_save(self):
        def site(script):
            signal.signal(signal.SIGTERM, lambda *_: sys.exit(75))
            with self.assertRaises(SystemExit):
                list(script.steps())
            return script.save()

        self.assertEqual(self.check(site, lambda: os._exit(1), "more sites"), 2 * EVERY)
        hang, words = functools.partial(time.sleep, LONG), f"site 1 in step {2 * EVERY - 1}"
        self.assertEqual(self.check(site, hang, words), 2 * EVERY)

    def test_a_handler_that_sets_a_flag_brings_all_processes_to_should_stop(self):
        def site(script):
            signals = []
            signal.signal(signal.SIGTERM, lambda *_: signals.append(1))
            for _ in script.steps():
                if script.api.should_stop(bool(signals)):
                    with warnings.catch_warnings(record=True), script.api.averaged():
                        return script.save()

        self.assertEqual(self.check(site, lambda: os._exit(1), "more sites", 2), 2 * EVERY + 1)

    def test_a_site_that_waits_at_the_start_exits_when_it_is_told_to(self):
        def site(folder):
            signal.signal(signal.SIGUSR1, lambda *_: None)
            with self.assertRaises(starling.RunError):
                Script(folder, api="DataParallel", min_workers=2).first_step()

        with site_jobs.sites(2) as run:
            start(run, "a", site, [0], processes=2)
            until_it_waits(run, 0, "site 1 to start")
            run.signal("a0", signal.SIGUSR1)
            run.results("a0")

    def test_one_request_stops_all_sites_in_one_step_and_they_resume_exactly(self):
        def first(folder):
            script = Script(folder)
            for made in script.steps():
                if script.api.should_stop(script.site == 1, all_sites=True):
                    return made, script.save()

        with site_jobs.sites(3) as run:
            saved = at(run, "a", first, range(3))
            again = at(run, "b", lambda one: Script(one).first_step(), range(3))
        self.assertEqual(len({step for step, _ in saved + again}), 1)
        for (_, then), (_, now) in zip(saved, again, strict=True):
            assert_same(now, then, 0)


class WatchTest(unittest.TestCase):
    def test_a_checksum_finds_anchors_that_differ(self):
        def site(error, folder):
            script = Script(folder)
            with warnings.catch_warnings(record=True) as caught:
                for _ in script.steps(2 * EVERY):
                    engine = script.loop.optimizer.state_dict()["starling"]["engine"]
                    engine["algorithm/anchor"][0] += error * script.site
            return any("models differ after an outer step" in str(one) for one in caught)

        for error in 0, 1e-12:
            with site_jobs.sites(2) as run:
                found = at(run, "a", functools.partial(site, error), range(2))
                self.assertEqual(found, [error > 0] * 2)

    def test_metrics_have_the_weights_and_norms_of_plain_pytorch(self):
        def site(folder):
            script = Script(folder)
            script.api.add_tokens(1 + 2 * script.site)
            list(script.steps(EVERY))
            return script.api.metrics()

        with site_jobs.sites(2) as run:
            metrics, _ = at(run, "a", site, range(2))
        self.assertTrue(0 < metrics.pop("training_share") < 1)
        expected = {"members": 2, "is_member": 1, "weight/0": 0.25, "weight/1": 0.75}
        for number in range(2):
            optimizer = apis.adamw(model := net(0))
            for step in range(EVERY):
                optimizer.zero_grad()
                loss(model, step, number).backward()
                optimizer.step()
            expected[f"norm/{number}"] = float((flat(model) - flat(net(0))).norm())
        measured = {"bytes_sent", "bytes_between_nodes", "step_seconds", "waiting_seconds"}
        self.assertEqual(metrics.keys() - expected.keys(), measured)
        self.assertGreater(min(metrics.values()), 0)
        for name, value in expected.items():
            self.assertAlmostEqual(metrics[name], value, msg=name)


if __name__ == "__main__":
    unittest.main()
