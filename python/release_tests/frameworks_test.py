"""Accelerate, Lightning and Fabric with a method, against their own DDP, and resumed."""

import fractions
import logging
import os
import pathlib
import pickle
import signal
import time
import unittest
from unittest import mock

import accelerate
import fsspec
import lightning
import starling.accelerate
import starling.fabric
import starling.lightning
import torch
import torch.distributed as dist
from apis import METHODS, adamw, started, told
from fsspec.implementations.dirfs import DirFileSystem
from lightning.pytorch.plugins.environments import SLURMEnvironment
from lightning.pytorch.utilities.exceptions import SIGTERMException
from torch.distributed.fsdp import fully_shard
from workers import assert_same, flat, loss, mean, net, on, train


def as_under_torchrun():
    rank = str(dist.get_rank())
    os.environ.update(RANK=rank, LOCAL_RANK=rank, WORLD_SIZE="2", GROUP_RANK="0")
    os.environ.update(MASTER_ADDR="127.0.0.1", TORCHELASTIC_RUN_ID="test", OMP_NUM_THREADS="1")


class AccelerateTest(unittest.TestCase):
    def trained(self, method, load=False, wraps_optimizer=False):
        as_under_torchrun()
        accelerator = accelerate.Accelerator(cpu=True, gradient_accumulation_steps=2)
        model = net(seed=3 * load)
        optimizer = adamw(model)
        objects = model, optimizer, torch.optim.lr_scheduler.ExponentialLR(optimizer, 0.95)
        if wraps_optimizer:
            optimizer, schedule = accelerator.prepare(*objects[1:])
            optimizer = starling.Optimizer(model, inner=optimizer, **METHODS[method])
        elif method == "ddp":
            model, optimizer, schedule = accelerator.prepare(*objects)
        else:
            prepared = starling.accelerate.prepare(accelerator, *objects, **METHODS[method])
            model, optimizer, schedule = prepared
        if load:
            accelerator.load_state(method)
        for batch in range(8 * load, 16):
            with accelerator.accumulate(model):
                accelerator.backward(loss(model, batch))
                optimizer.step()
                schedule.step()
                optimizer.zero_grad()
            if batch == 7 and not wraps_optimizer:
                accelerator.save_state(method)
        accelerator.wait_for_everyone()
        return accelerator.unwrap_model(model)

    @on(2)
    def test_allreduce_is_its_ddp_and_every_method_resumes_exactly(self):
        ends = {method: self.trained(method) for method in ["ddp", *METHODS]}
        assert_same(ends["allreduce"], ends["ddp"])
        self.assertGreater((flat(ends["diloco"]) - mean(flat(ends["diloco"]))).abs().max(), 1e-4)
        for method in METHODS:
            with told(None):
                assert_same(self.trained(method, load=True), ends[method], 0)
                assert_same(self.trained(method, wraps_optimizer=True), ends[method])

    def prepared(self, method, *objects, **options):
        as_under_torchrun()
        accelerator, model = accelerate.Accelerator(cpu=True, **options), net()
        objects = model, adamw(model), *objects
        return accelerator, *starling.accelerate.prepare(accelerator, *objects, **METHODS[method])

    @on(2)
    def test_a_save_of_one_process_is_named_and_spares_the_last_checkpoint(self):
        accelerator, model, optimizer = self.prepared("gossip")
        train(model, optimizer, range(2))
        accelerator.save_state("last")
        whole = pathlib.Path("last/starling_0.pt").read_bytes() if dist.get_rank() == 0 else None
        train(model, optimizer, range(2, 4))
        with self.assertRaisesRegex(starling.RunError, "save_state" if whole else "out of step"):
            accelerator.save_state("last") if whole else train(model, optimizer, range(4, 8))
        if whole:
            self.assertEqual(pathlib.Path("last/starling_0.pt").read_bytes(), whole)

    @on(2)
    def test_a_failed_average_deletes_no_checkpoint(self):
        project = accelerate.utils.ProjectConfiguration(
            "run", automatic_checkpoint_naming=True, total_limit=1
        )
        accelerator, model, optimizer = self.prepared("gossip", project_config=project)
        train(model, optimizer, range(2))
        accelerator.save_state()
        train(model, optimizer, range(2, 4))
        with self.assertRaises(starling.RunError):
            train(model, optimizer, range(4, 8)) if dist.get_rank() else accelerator.save_state()
        self.assertEqual(os.listdir("run/checkpoints"), ["checkpoint_0"])

    def resumed(self, folder):
        dist.barrier()
        accelerator, model, optimizer = self.prepared("diloco")
        accelerator.load_state(folder)
        train(model, optimizer, range(2, 8))
        self.assertEqual(optimizer.state_dict()["param_groups"][0]["starling"]["steps"], 8)
        return model

    @on(2)
    def test_a_full_disk_spares_the_checkpoint_or_its_resume_is_refused(self):
        accelerator, model, optimizer = self.prepared("diloco")
        train(model, optimizer, range(2))
        accelerator.save_state("last")
        train(model, optimizer, range(2, 8))

        def fail_to_save(failing):
            with mock.patch(failing, side_effect=OSError), self.assertRaises(OSError):
                accelerator.save_state("last")

        fail_to_save("torch.serialization._save")
        with told(None):
            assert_same(self.resumed("last"), model, 0)
        fail_to_save("accelerate.checkpointing.save")
        with self.assertRaisesRegex(starling.ConfigError, "did not finish.* delete the files"):
            self.resumed("last")
        os.remove(f"last/starling_{dist.get_rank()}.pt.pending")
        assert_same(self.resumed("last"), model, 0)
        accelerator.save_state("last")
        dist.barrier()
        self.assertEqual(list(pathlib.Path("last").glob("*.pt.*")), [])

    @on(2)
    def test_a_workers_file_of_another_step_is_named_and_ignored(self):
        accelerator, model, optimizer = self.prepared("diloco")
        train(model, optimizer, range(2))
        accelerator.save_state("last")
        train(model, optimizer, range(2, 4))
        accelerate.Accelerator.save_state(accelerator, "later")
        for rank in 1, 0:
            if dist.get_rank() == rank:
                os.replace(f"later/starling_{rank}.pt", f"last/starling_{rank}.pt")
            with told(f"starling_{rank}.pt is of step 4, and the rest of its checkpoint of step 2"):
                self.resumed("last")

    @on(2)
    def test_a_workers_file_is_trusted_as_the_rest_of_its_checkpoint(self):
        accelerator, model, optimizer = self.prepared("diloco")
        train(model, optimizer, range(2))
        accelerator.save_state("last")
        file = f"last/starling_{dist.get_rank()}.pt"
        states = torch.load(file, weights_only=True)
        states[0]["param_groups"][0]["note"] = fractions.Fraction(1, 3)
        torch.save(states, file)
        dist.barrier()
        with self.assertRaisesRegex(pickle.UnpicklingError, "(?s)weights_only.*Fraction"):
            accelerator.load_state("last")
        accelerator.load_state("last", load_kwargs={"weights_only": False})
        self.assertEqual(optimizer.param_groups[0]["note"], fractions.Fraction(1, 3))

    @on(2)
    def test_a_model_that_is_left_unwrapped_is_refused_unless_it_is_frozen(self):
        accelerator, wrapped, _ = self.prepared("diloco")
        model = accelerator.prepare_model(net(), evaluation_mode=True)
        with told(None):
            frozen = accelerator.prepare_model(net().requires_grad_(False), evaluation_mode=True)
            starling.accelerate.prepare(accelerator, wrapped, frozen, **METHODS["diloco"])
        with self.assertRaisesRegex(starling.ConfigError, "without starling.DataParallel"):
            starling.accelerate.prepare(accelerator, model, **METHODS["diloco"])

    @on(2)
    def test_batches_that_process_0_sends_in_local_steps_get_a_warning(self):
        for method, sends in ("diloco", True), ("diloco", False), ("allreduce", True):
            settings = accelerate.DataLoaderConfiguration(dispatch_batches=sends)
            accelerator, model, optimizer = self.prepared(method, dataloader_config=settings)
            with told("dispatch_batches" if sends and method == "diloco" else None):
                for batch in accelerator.prepare(torch.utils.data.DataLoader(range(6))):
                    accelerator.backward(loss(model, int(batch)))
                    optimizer.step()


class Lit(lightning.LightningModule):
    def __init__(self, seed):
        super().__init__()
        self.net, self.spreads = net(seed), []

    def configure_optimizers(self):
        return adamw(self)

    def training_step(self, batch, _):
        return loss(self.net, self.global_step)

    def validation_step(self, batch, _):
        self.spreads.append(float((flat(self) - mean(flat(self))).abs().max()))


class Bucket(DirFileSystem):
    """bucket://NAME is the file NAME in the folder "bucket", which both processes see."""

    protocol = "bucket"

    def __init__(self):
        super().__init__(os.path.abspath("bucket"), fsspec.filesystem("file", auto_mkdir=True))


def keeper(folder, **options):
    options = {"save_top_k": -1, "enable_version_counter": False, **options}
    return lightning.pytorch.callbacks.ModelCheckpoint(folder, "{epoch}", **options)


RECIPE_OF_AUTO = {"auto": {"method": "auto", "group": "process"}}


def trainer(method, *callbacks, **options):
    as_under_torchrun()
    logging.disable(logging.WARNING)
    return lightning.Trainer(
        strategy=starling.lightning.Strategy(**(METHODS | RECIPE_OF_AUTO)[method]),
        accelerator="cpu",
        devices=2,
        max_epochs=2,
        callbacks=list(callbacks),
        enable_checkpointing=bool(callbacks),
        logger=False,
        enable_progress_bar=False,
        enable_model_summary=False,
        **options,
    )


def files(folder):
    dist.barrier()
    found = sorted(one.name for one in pathlib.Path(folder).rglob("*.ckpt*"))
    dist.barrier()
    return found


class LightningTest(unittest.TestCase):
    def fitted(self, method, checkpoint=None, keeps=None):
        model, loader = Lit(seed=3 * bool(checkpoint)), torch.utils.data.DataLoader(range(8))
        self.trainer = trainer(method, keeps or keeper(method))
        self.trainer.fit(model, loader, loader, ckpt_path=checkpoint)
        return model

    @on(2)
    def test_under_auto_it_validates_one_model_and_resumes_exactly(self):
        model = self.fitted("auto")
        self.assertEqual(set(model.spreads), {0.0})
        assert_same(Lit.load_from_checkpoint("auto/epoch=1.ckpt", seed=1), model)
        assert_same(self.fitted("auto", "auto/epoch=0.ckpt"), model, 0)

    @on(2)
    def test_a_sharded_model_is_refused(self):
        class Sharded(Lit):
            def configure_model(self):
                fully_shard(self.net)

        with self.assertRaisesRegex(starling.ConfigError, "use .*ModelParallelStrategy"):
            trainer("diloco").fit(Sharded(0), range(4))

    @on(2)
    def test_logging_with_sync_dist_in_every_step_is_named(self):
        class Logs(Lit):
            def training_step(self, batch, _):
                self.log("one", 1.0, sync_dist=True)
                return super().training_step(batch, _)

        with told("sync_dist=True"):
            trainer("diloco").fit(Logs(0), torch.utils.data.DataLoader(range(16)))

    @on(2)
    def test_it_trains_validates_the_average_and_resumes_exactly(self):
        for method in METHODS:
            wanted = mean(flat(train(*started("plain", method)[:2], range(8))))
            with told(None):
                model = self.fitted(method)
                assert_same(model, wanted)
                self.assertEqual(set(model.spreads), {0.0})
                saved = Lit.load_from_checkpoint(f"{method}/epoch=1.ckpt", seed=1)
                assert_same(saved, wanted)
                assert_same(self.fitted(method, f"{method}/epoch=0.ckpt"), model, 0)

    @on(2)
    def test_links_and_fsspec_paths_resume_exactly_and_are_removed(self):
        fsspec.register_implementation("bucket", Bucket)
        wanted = self.fitted("diloco", keeps=keeper("bucket://run"))
        with told(None):
            assert_same(self.fitted("diloco", "bucket://run/epoch=0.ckpt"), wanted, 0)
            self.trainer.strategy.remove_checkpoint("bucket://run/epoch=0.ckpt")
            self.assertEqual(files("bucket"), ["epoch=1.ckpt", "epoch=1.ckpt.worker1"])
            self.fitted("diloco", keeps=keeper("linked", save_last="link", every_n_train_steps=5))
            self.assertTrue(os.path.islink("linked/last.ckpt"))
            saved = self.trainer.strategy.load_checkpoint("linked/last.ckpt")
            self.assertIn(f"worker {dist.get_rank()}", str(saved["optimizer_states"]))
            dist.barrier()
            self.trainer.strategy.remove_checkpoint("linked/last.ckpt")
            self.assertEqual(files("linked"), ["epoch=1.ckpt", "epoch=1.ckpt.worker1"])

    @on(2)
    def test_files_beside_a_checkpoint_serve_unless_they_are_of_another_step(self):
        wanted = self.fitted("gossip")
        if dist.get_rank() == 0:  # as version 0.3.0 leaves a folder before a requeue
            os.rename("gossip/epoch=0.ckpt", "hpc_ckpt_1.ckpt")
            os.rename("gossip/starling_workers/epoch=0.ckpt.worker1", "hpc_ckpt_1.ckpt.worker1")
        dist.barrier()
        with told(None):
            assert_same(self.fitted("gossip", "hpc"), wanted, 0)
        if dist.get_rank() == 0:
            os.rename("gossip/epoch=1.ckpt", "hpc_ckpt_1.ckpt")
        dist.barrier()
        with told("worker1 is of step 4, and the rest of its checkpoint of step 8"):
            saved = self.trainer.strategy.load_checkpoint("hpc_ckpt_1.ckpt")
        self.assertIn("worker 0", str(saved["optimizer_states"]))
        dist.barrier()
        self.trainer.strategy.remove_checkpoint("hpc_ckpt_1.ckpt")
        self.assertEqual(files("."), ["epoch=1.ckpt.worker1"])


class Signalled(Lit):
    """Worker 1 gets a signal in its step 2, while worker 0 is in its step 3."""

    def __init__(self, number):
        super().__init__(0)
        self.number = number

    def training_step(self, batch, index):
        place = self.global_rank, self.global_step + 1
        if place == (0, 3):
            pathlib.Path("ahead").touch()
        elif place == (1, 2):
            while not os.path.exists("ahead"):
                time.sleep(0.01)
            signal.raise_signal(self.number)
        return super().training_step(batch, index)


class SignalTest(unittest.TestCase):
    def fit(self, model, *callbacks, batches=16, **options):
        made = trainer("diloco", *callbacks, accumulate_grad_batches=2, **options)
        made.fit(model, torch.utils.data.DataLoader(range(batches)))
        return model

    @on(2)
    def test_sigterm_to_one_worker_ends_all_at_a_checkpoint(self):
        wanted = self.fit(Lit(0))
        with self.assertRaises(SIGTERMException):
            self.fit(Signalled(signal.SIGTERM), keeper("a", save_on_exception=True))
        self.assertEqual(files("a"), ["epoch=0.ckpt", "epoch=0.ckpt.worker1"])
        self.assertEqual(torch.load("a/epoch=0.ckpt")["global_step"], 3)
        resumed, model = trainer("diloco", accumulate_grad_batches=2), Lit(1)
        with told(None):
            resumed.fit(model, torch.utils.data.DataLoader(range(16)), ckpt_path="a/epoch=0.ckpt")
        assert_same(model, wanted, 0)

    @on(2)
    def test_slurms_signal_to_one_worker_saves_and_requeues_once(self):
        wanted, rank = self.fit(Lit(0), batches=12), str(dist.get_rank())
        os.environ.update(SLURM_NTASKS="2", SLURM_NTASKS_PER_NODE="2", SLURM_JOB_ID="7")
        os.environ.update(SLURM_PROCID=rank, SLURM_LOCALID=rank, SLURM_NODEID="0")
        scontrol = "lightning.pytorch.trainer.connectors.signal_connector.call"
        with mock.patch(scontrol, return_value=0) as call:
            first = self.fit(Signalled(signal.SIGUSR1), batches=12, plugins=[SLURMEnvironment()])
        self.assertEqual(call.call_count, rank == "0")
        self.assertEqual(files("."), ["hpc_ckpt_1.ckpt", "hpc_ckpt_1.ckpt.worker1"])
        assert_same(first, wanted, 0)
        with told(None):
            assert_same(self.fit(Lit(1), batches=12, plugins=[SLURMEnvironment()]), wanted, 0)


class FabricTest(unittest.TestCase):
    def trained(self, method, load=False, as_dicts=False):
        as_under_torchrun()
        logging.disable(logging.WARNING)
        strategy = "ddp" if method == "ddp" else starling.fabric.Strategy(**METHODS[method])
        fabric = lightning.Fabric(accelerator="cpu", devices=2, strategy=strategy)
        fabric.launch()
        plain = net(seed=3 * load)
        model, optimizer = fabric.setup(plain, adamw(plain))
        state = {"model": model, "optimizer": optimizer, "step": 0}
        if load:
            fabric.load(f"{method}.ckpt", state)
        for step in range(state["step"], 8):
            sent = [one.bytes_sent for one in getattr(strategy, "models", ())]
            with fabric.no_backward_sync(model):
                fabric.backward(loss(model, 2 * step))
            if method == "allreduce":
                self.assertEqual([strategy.models[0].bytes_sent], sent)
            fabric.backward(loss(model, 2 * step + 1))
            optimizer.step()
            optimizer.zero_grad()
            if step == 3:
                dicts = {"model": model.state_dict(), "optimizer": optimizer.state_dict()}
                fabric.save(f"{method}.ckpt", {**(dicts if as_dicts else state), "step": 4})
                (saved := net()).load_state_dict(fabric.load(f"{method}.ckpt")["model"])
                assert_same(saved, mean(flat(plain)))
        own = flat(plain)
        for one in getattr(strategy, "models", ()):
            one.average()
        return own

    @on(2)
    def test_allreduce_is_its_ddp_and_every_method_saves_the_average_and_resumes_exactly(self):
        wanted = self.trained("ddp")
        for method in METHODS:
            with told(None):
                end = self.trained(method, as_dicts=method == "gossip")
                assert_same(self.trained(method, load=True), end, 0)
            if method == "allreduce":
                assert_same(end, wanted)
            else:
                self.assertGreater((end - mean(end)).abs().max(), 1e-4)


if __name__ == "__main__":
    unittest.main()
