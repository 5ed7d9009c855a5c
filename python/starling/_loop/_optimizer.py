"""starling.Optimizer: any of Starling's methods in a PyTorch training loop."""

import contextlib
import os
import types
from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import Any

import torch

from starling import _config
from starling._errors import ConfigError
from starling._gpu import _device
from starling._loop._training import Training
from starling._loop.engine import _averaging, _membership
from starling._loop.engine._loop_plan import Options
from starling._loop.engine._stepper import Stepper, not_compiled
from starling._loop.model import _inner
from starling._loop.profiling import _profile
from starling._loop.stepping import _steps
from starling._loop.stepping._join import Join


def _of_inner(name: str) -> Any:
    # Looked up each time, because load_state_dict replaces these attributes.
    def owner(self: Any) -> Any:
        return vars(self._inner or self)

    return property(
        lambda self: owner(self)[name], lambda self, new: owner(self).update({name: new})
    )


class Optimizer(torch.optim.Optimizer):
    """Trains `model` with one of Starling's methods, in place of DistributedDataParallel.

    All processes make it together, after `init_process_group`. Workers start from the model of
    worker 0, or from their mean where an earlier optimizer of Starling's has trained it.

        optimizer = torch.optim.AdamW(model.parameters())
        optimizer = starling.Optimizer(model, "methods/diloco", optimizer)

    Args:
        model: A module or a list of modules, on its final device. 16-bit weights need `inner`.
        method: A recipe's name, a config file, or a dict with `algorithm`, `topology`, `mixing`,
            `seed`, and without `inner` also `optimizer`.
        inner: The torch optimizer that makes the local updates. Without it the method's does.
        params: Without `inner`: the parameters to train, or groups with `lr` and `weight_decay`.
        set: Overrides by path, such as `{"mixing.every_steps": 100}`.
        group: The ProcessGroup or DeviceMesh of the processes that form one worker, and run DDP or
            FSDP2 among themselves. Without it each process is a worker.
        site: A folder of `starling sites`. The whole job is then one worker of a run across sites,
            which may die, return and join. The loop must go over `steps`.
        offload: Keeps the outer step's anchor, momentum and error feedback in host memory, and
            makes that step on the CPU. It is the default with `site`.
        in_backward: Updates and sends each bucket as soon as its gradient is complete. Gradients
            can then be neither clipped nor scaled.
        deterministic: Adds in the order of `starling train`, for bitwise identical results.
            All-reduces of more than two workers then do not overlap with compute.
        broadcast_buffers: Under all-reduce methods, gives all workers the buffers of worker 0 in
            each step, as DDP does.
        average_buffers: Under the other methods, averages floating-point buffers over all workers
            every `mixing.every_steps` steps.
        find_unused_parameters: Under all-reduce with compression, leaves alone a parameter that no
            worker has a gradient for, at the cost of a small all-reduce in each step. The other
            methods always do.
        legacy: Trains as release 0f58983e did (see Upgrading).

    Raises:
        ConfigError: An argument is wrong or unsupported, or differs between workers.
        RunError: A peer is dead, out of step, or slower than `mixing.timeout_seconds`. Any later
            call may raise this, and so may the model's forward and backward passes.
    """

    # GradScaler then calls step() after an overflow too, and leaves unscaling to it.
    _step_supports_amp_scaling = True

    _stepper: Stepper
    _inner: torch.optim.Optimizer | None = None
    _proxy: Any = None  # a framework's wrapper of it
    param_groups = _of_inner("param_groups")
    defaults = _of_inner("defaults")
    state = _of_inner("state")

    def __init__(
        self,
        model: torch.nn.Module | Sequence[torch.nn.Module],
        method: _config.Config,
        inner: torch.optim.Optimizer | None = None,
        *,
        params: Iterable[Any] | None = None,
        set: _config.Overrides | None = None,
        group: Any = None,
        site: str | os.PathLike[str] | None = None,
        offload: bool | None = None,
        in_backward: bool = False,
        deterministic: bool = False,
        broadcast_buffers: bool = True,
        average_buffers: bool = False,
        find_unused_parameters: bool = False,
        legacy: bool = False,
    ) -> None:
        options = Options(
            method,
            set,
            _membership.group_of(model, group, site),
            site=site,
            offload=offload,
            in_backward=in_backward,
            deterministic=deterministic,
            broadcast_buffers=broadcast_buffers,
            average_buffers=average_buffers,
            find_unused_parameters=find_unused_parameters,
            legacy=legacy,
        )
        stepper = Stepper(
            options,
            _device.of(model),
            lambda: self._take(model, inner, params),
            lambda: self.param_groups,
        )
        self._training = Training(stepper)
        self._training.equalize()
        plain: Any = super()
        self._training.run(
            types.SimpleNamespace(
                state_dict=plain.state_dict, load_state_dict=plain.load_state_dict
            )
        )
        self._stepper = stepper
        if "lr" in self.param_groups[0]:
            self.defaults.setdefault("lr", self.param_groups[0]["lr"])  # Some schedulers read it.

    def _take(
        self, model: Any, inner: Any, params: Iterable[Any] | None
    ) -> tuple[torch.nn.Module, torch.optim.Optimizer | None]:
        if isinstance(model, list | tuple) and all(isinstance(m, torch.nn.Module) for m in model):
            model = torch.nn.ModuleList(model)
        if not isinstance(model, torch.nn.Module):
            raise ConfigError(f"the first argument is the model, not a {type(model).__name__}")
        proxy, inner = inner if _inner.is_proxy(inner) else None, _inner.unwrapped(inner)
        if inner is not None:
            if not isinstance(inner, torch.optim.Optimizer) or isinstance(inner, Optimizer):
                raise ConfigError(f"inner is a torch optimizer, not {inner.__class__!r}")
            if params is not None:
                raise ConfigError("give either a torch optimizer or params=, not both")
            params = [dict(group) for group in inner.param_groups]
        try:
            super().__init__(model.parameters() if params is None else params, {})
        except (TypeError, ValueError) as error:
            raise ConfigError(str(error)) from error
        self._inner, self._proxy = inner, proxy
        return model, inner

    def __getattr__(self, name: str) -> Any:
        # Such as train() and eval() of schedule-free optimizers.
        if self._inner is None or name.startswith("_") or name in ("grad_scale", "found_inf"):
            raise AttributeError(f"{type(self).__name__!r} object has no attribute {name!r}")
        return getattr(
            self._inner if hasattr(self._inner, name) else self._proxy or self._inner, name
        )

    @not_compiled
    def step(self, closure: Callable[[], Any] | None = None) -> Any:
        """Updates the model and mixes it with the others', as the method says.

        Afterwards the gradients are undefined, because some methods reuse their memory.
        """
        if self._proxy is not None and not self._stepper.options.legacy:
            return self._proxy.step(closure)  # It decides whether the torch optimizer steps.
        of_scaler = vars(self).get("grad_scale"), vars(self).get("found_inf")
        return self._training.step(closure, *of_scaler)

    def zero_grad(self, *arguments: Any, **options: Any) -> None:
        """Is that of the torch optimizer, if there is one."""
        owner: Any = self._proxy or self._inner or super()
        owner.zero_grad(*arguments, **options)

    def skip_step(self) -> None:
        """Takes the place of `step` where this worker alone leaves out its update.

        The worker drops its gradients, and still mixes. Under plain `allreduce` all see the same
        gradient, so all must skip.
        """
        self._stepper.skip()

    def steps(self, total: int, *, share: Iterable[Any] = ()) -> Iterator[int]:
        """Yields the numbers of the steps up to `total`, from that of a loaded state on.

        Each iteration makes one step. With `site`, members change only between iterations, and a
        site that joins begins at a later step, with a peer's model and learning rates.

        Args:
            total: The number of steps of the whole run.
            share: What else such a site takes over: dicts, and objects with a `state_dict`.
        """
        return _steps.steps(self._training, total, share)

    def add_tokens(self, tokens: float) -> None:
        """Adds to this process's weight in DiLoCo's next outer step. Call it before `step`."""
        self._training.add_tokens(tokens)

    @property
    def members(self) -> list[int]:
        """The workers that make this step. With `site` they are known from `steps` on."""
        return self._training.members

    @property
    def contributions(self) -> dict[int, float]:
        """Each worker's weight in the last average over all. Those without any are left out."""
        return self._training.contributions

    @property
    def logged(self) -> dict[str, float]:
        """The latest value of each name that this worker's method has given to `w.log`."""
        return self._stepper.engine.logged()

    @property
    def history(self) -> dict[str, Any]:
        """The changes of members so far. `set={"faults": history}` replays them."""
        return self._training.history

    def join(self) -> contextlib.AbstractContextManager[None]:
        """Inside, workers may make different numbers of steps, as in DDP's `join`.

        A worker at the end skips steps until all are there. Each step costs a small all-reduce.
        """
        return Join(self._stepper, lambda: [self._stepper], False, False).entered()

    @contextlib.contextmanager
    def no_sync(self) -> Iterator[None]:
        """Backward passes inside only accumulate gradients, as in DDP's `no_sync`."""
        before, self._stepper.syncs = self._stepper.syncs, False
        try:
            yield
        finally:
            self._stepper.syncs = before

    @contextlib.contextmanager
    def averaged(self) -> Iterator[torch.nn.Module]:
        """Inside, the model is the average of all workers' parameters and floating-point buffers.

        All processes must enter. Afterwards each has its own model again, bit for bit.
        """
        with self._training.averaged():
            yield self._stepper.model

    def average(self) -> None:
        """Replaces every worker's model by the average, as at the end of training.

        All processes call it. Until the next step, `averaged` then needs no other process.
        """
        _averaging.average(self._stepper)

    def profile(
        self,
        folder: str | os.PathLike[str],
        *,
        steps: int = 20,
        methods: _profile.Methods | None = None,
    ) -> None:
        """Records the coming steps for `starling advise`, without changing what they train.

        All processes call it. After the last of these steps they measure their process group, and
        rank 0 writes `model.textproto`, `cluster.textproto` and `timeline.json`.

        Args:
            folder: Where the files go.
            steps: How many steps to record, after three that warm up.
            methods: What `advise` is to rank: a list of recipes or config files, or a dict of
                names and methods. By default all-reduce, gossip, local steps and compression.
        """
        self._stepper.profiler = _profile.Profiler(self._stepper, folder, steps, methods)

    @property
    def bytes_sent(self) -> int:
        """The payload that this process has sent for training so far."""
        return self._stepper.bytes_sent

    @property
    def worker(self) -> int:
        """This process's worker: its rank, the number of its `group`, or the rank of its `site`."""
        return self._stepper.plan.worker

    @property
    def workers(self) -> int:
        """The number of workers. With `site` it is an upper bound."""
        return self._stepper.plan.workers

    def state_dict(self) -> dict[str, Any]:
        """Returns this process's state, with its own parameters and buffers.

        Workers differ, so an exact resume needs that of every process. As with torch's optimizers,
        the tensors are not copies, and change when training goes on.
        """
        return self._training.state_dict(at_top=True)

    def load_state_dict(self, state_dict: dict[str, Any]) -> None:
        """Restores what `state_dict` has returned, the model's weights included.

        Each process loads its own state, or all load worker 0's. A warning says what that loses.
        """
        self._training.load_state_dict(state_dict, needs_record=True)

    def add_param_group(self, param_group: dict[str, Any]) -> None:
        if self._inner is not None:
            return self._inner.add_param_group(param_group)
        if hasattr(self, "_stepper"):
            raise ConfigError(
                "parameters cannot be added to Starling's optimizers; give a torch optimizer"
            )
        super().add_param_group(param_group)

    def close(self) -> None:
        """Waits for exchanges in flight, unhooks the model and frees the process groups.

        All processes call it. It also runs at exit, and when a new optimizer takes the parameters.
        """
        self._training.close()

    def __reduce_ex__(self, protocol: Any) -> Any:
        raise TypeError("a starling.Optimizer cannot be copied or pickled; save its state_dict()")
