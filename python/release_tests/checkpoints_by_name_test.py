"""Checkpointers that save an optimizer by parameter name, and allocate it with a step at rate 0."""

import functools
import unittest

import starling
import torch
import torch.distributed.checkpoint as dcp
from apis import told
from site_jobs import sites
from torch.distributed.checkpoint import state_dict
from torch.distributed.device_mesh import init_device_mesh
from torch.distributed.fsdp import fully_shard
from workers import assert_same, loss, net, on


class ByName:
    """Gives each parameter its group's settings, and reads back those that the optimizer has."""

    def __init__(self, model, optimizer):
        self.model = model
        self.optimizer = optimizer
        self.names = [name for name, _ in model.named_parameters()]

    def allocate(self):
        for parameter in self.model.parameters():
            parameter.grad = torch.zeros_like(parameter)
        self.optimizer.param_groups[0]["lr"] = 0.0  # The load sets it again.
        self.optimizer.step()
        self.optimizer.zero_grad()

    def state_dict(self):
        if not self.optimizer.state:
            self.allocate()
        state = self.optimizer.state_dict()
        settings = {k: v for k, v in state["param_groups"][0].items() if k != "params"}
        return {name: settings | {"own": state["state"][i]} for i, name in enumerate(self.names)}

    def load_state_dict(self, saved):
        group = {key: saved[self.names[-1]].get(key) for key in self.optimizer.param_groups[0]}
        moments = {i: saved[name]["own"] for i, name in enumerate(self.names)}
        groups = [group | {"params": [*moments]}]
        self.optimizer.load_state_dict({"state": moments, "param_groups": groups})


class Flattened(ByName):
    OPTIONS = state_dict.StateDictOptions(flatten_optimizer_state_dict=True)

    def state_dict(self):
        return state_dict.get_optimizer_state_dict(self.model, self.optimizer, options=self.OPTIONS)

    def load_state_dict(self, saved):
        state_dict.set_optimizer_state_dict(self.model, self.optimizer, saved, options=self.OPTIONS)


def job(saver, folder, loads, method="methods/slow_link", **options):
    """Trains 14 steps, and saves or resumes after 9. Returns the steps made and the weights."""
    model = net()
    if "site" in options:
        fully_shard(model, mesh=init_device_mesh("cpu", (2,)))
    wrapper = starling.DataParallel(model, method=method, **options)
    optimizer = torch.optim.AdamW(model.parameters(), 0.02)
    state = {"model": model, "optimizer": saver(model, optimizer)}
    if loads:
        dcp.load(state, checkpoint_id=folder)
    made = []
    for step in wrapper.steps(14):
        loss(wrapper, step, wrapper.worker).backward()
        optimizer.step()
        optimizer.zero_grad()
        made.append(step)
        if step == 8:
            dcp.async_save(state, checkpoint_id=folder).result()
    wrapper.average()
    wrapper.close()
    weight = model[0].weight.detach()
    return made, weight.full_tensor() if "site" in options else weight


def stored_names(folder):
    return [*dcp.FileSystemReader(folder).read_metadata().state_dict_metadata]


class ByNameTest(unittest.TestCase):
    def assert_resumed(self, whole, resumed):
        self.assertEqual(resumed[0], whole[0][9:])
        assert_same(resumed[1], whole[1], 0)

    @on(2)
    def test_the_record_is_stored_once_and_resumes_exactly(self):
        for saver in ByName, Flattened:
            folder = saver.__name__
            with told(None):
                self.assert_resumed(job(saver, folder, False), job(saver, folder, True))
            self.assertEqual(sum(name.endswith("anchor") for name in stored_names(folder)), 1)

    @on(2)
    def test_a_plain_checkpoint_goes_on_at_its_step(self):
        for saver in ByName, Flattened:
            whole = job(saver, "plain", False, "methods/allreduce")
            self.assert_resumed(whole, job(saver, "plain", True, "methods/allreduce"))
            with told("the checkpoint is of all-reduce"):
                self.assertEqual(job(saver, "plain", True)[0], whole[0][9:])

    def test_sharded_sites_resume_exactly(self):
        def at_both(loads):
            for site in 0, 1:
                options = {"site": run.folder(site), "set": {"min_workers": 2}}
                work = functools.partial(job, ByName, f"disk{site}", loads, **options)
                run.start(f"{loads}{site}", 2, work)
            return [run.results(f"{loads}{site}")[0] for site in (0, 1)][1]

        with sites(2) as run:
            self.assert_resumed(at_both(False), at_both(True))
            self.assertEqual([name for name in stored_names("disk0") if "moments" in name], [])


if __name__ == "__main__":
    unittest.main()
