"""Holds the DistributedDataParallel that keeps a model equal in the processes of a group."""

import contextlib
import functools
import warnings
import weakref
from collections.abc import Callable, Iterator
from typing import TYPE_CHECKING, Any, NoReturn

import torch
from torch.distributed.algorithms.join import Join, JoinHook
from torch.nn.parallel import DistributedDataParallel
from torch.utils.hooks import RemovableHandle

from starling._base import _torch_internals
from starling._base._errors import ConfigError, RunError
from starling._base.gpu import _capture
from starling._comm._communicator import Call, Communicator
from starling._comm._process_group_communicator import ProcessGroupCommunicator
from starling._ddp import _equal_weights
from starling._ddp._ddp_adapter import DdpAdapter
from starling._ddp._hook import GradientHook
from starling._ddp._hsdp_adapter import HsdpAdapter, replicated_units
from starling._ddp._join import UnevenInputsHook
from starling._method.engine._session import Session
from starling._model import _hooks
from starling._model._parameters import ignored

if TYPE_CHECKING:
    from torch.distributed import ProcessGroup

# DDP's attributes that decide whether its next forward pass broadcasts the buffers.
BUFFER_FLAGS = "broadcast_buffers", "forward_sync_buffers", "require_forward_param_sync"


@contextlib.contextmanager
def _training_only(module: torch.nn.Module, trained: set[torch.Tensor]) -> Iterator[None]:
    """DDP covers the parameters that require a gradient while it is constructed."""
    toggled = [one for one in module.parameters() if one.requires_grad != (one in trained)]
    for parameter in toggled:
        parameter.requires_grad = not parameter.requires_grad
    try:
        yield
    finally:
        for parameter in toggled:
            parameter.requires_grad = not parameter.requires_grad


def _abort(
    session: Session, comm: Communicator, hooks: list[GradientHook], error: BaseException
) -> NoReturn:
    """Ends the session after a failed backward pass, so that the others hear of it at once."""
    with session.abort_on_error():
        comm.abort()
        for hook in hooks:
            hook.release_buckets()
        raise error


class _ForwardPass:
    """Joins the calls of several modules, such as two towers, into one forward pass of DDP."""

    def __init__(self) -> None:
        self._outputs: dict[int, object] = {}  # by module, if DDP searches their graphs
        self._identity: tuple[int, int, bool] | None = None

    def before(self, ddp: DistributedDataParallel, module: torch.nn.Module, passes: int) -> None:
        """A backward pass ends the forward pass, and so does the second call of a module."""
        identity = id(ddp), passes, ddp.require_backward_grad_sync
        if identity != self._identity or id(module) in self._outputs:
            self._identity = identity
            self._outputs.clear()
            _torch_internals.before_ddp_forward(ddp)

    def after(
        self, ddp: DistributedDataParallel, module: torch.nn.Module, output: object
    ) -> object:
        earlier = [*self._outputs.values()]
        has_towers = len(_hooks.roots_of(ddp.module)) > 1
        searches = ddp.find_unused_parameters and ddp.require_backward_grad_sync
        self._outputs[id(module)] = output if has_towers and searches else None
        return _torch_internals.after_ddp_forward(ddp, [*earlier, output])[-1]


class Replicas:
    """A DDP with the script's `options`, or none while this process is alone or FSDP2 runs.

    `parameters` returns those of `module` whose gradients it averages, unless they are frozen.
    """

    def __init__(
        self,
        module: torch.nn.Module,
        options: dict[str, Any],
        parameters: Callable[[], list[torch.Tensor]],
    ) -> None:
        self.module = module
        self.options = options
        self.ddp: DistributedDataParallel | None = None
        self.hook: GradientHook | None = None
        self.comm: ProcessGroupCommunicator | None = None  # of the hook
        self._adapter: DdpAdapter | None = None
        self._hsdp: HsdpAdapter | None = None
        self._before_passes: Callable[[], None] | None = None
        self._uneven_inputs: UnevenInputsHook | None = None
        self.group: ProcessGroup | None = None
        self._find_parameters = parameters
        self.parameters = parameters()
        self._are_trained: list[bool] = []
        self._tuned_options: dict[str, Any] = {}
        self._built_options: dict[str, Any] = {}  # the tuned ones that the DDP has
        self._script_hook: tuple[object, Callable[..., Any]] | None = None
        self._attributes: dict[str, bool] = {}  # of DDP, which the script has set
        self._syncs = True
        self._has_join_block = False
        self._steps = 0
        self._next_check = 0

    def use_hook(self, comm: ProcessGroupCommunicator, session: Session) -> None:
        """Gives the coming DDPs a hook that sends through `comm`, which names a dead peer."""
        self.comm = comm
        self.hook = GradientHook(comm)
        on_error = functools.partial(_abort, weakref.proxy(session), comm, [self.hook])
        self._adapter = DdpAdapter(self.hook, _hooks.weakly(self._before_pass), on_error)

    def use_hsdp_hooks(self, device: torch.device) -> None:
        """Hooks into the module's own all-reduce, in place of a DDP."""
        units = replicated_units(self.module)
        self._hsdp = HsdpAdapter(units, device, _hooks.weakly(self._before_pass))

    def use_fsdp_hooks(self, comm: ProcessGroupCommunicator, session: Session) -> None:
        """Adds an all-reduce through `comm` to a module that is sharded inside its worker."""
        units = _torch_internals.fsdp_units(self.module) if len(comm.ranks) > 1 else []
        on_error = functools.partial(_abort, weakref.proxy(session), comm)
        device = session.parameters.device
        self._hsdp = HsdpAdapter(units, device, _hooks.weakly(self._before_pass), comm, on_error)

    @property
    def hooks(self) -> list[GradientHook]:
        if self._hsdp is not None:
            return self._hsdp.hooks
        return [] if self.hook is None or self.group is None else [self.hook]

    def drop_hook(self) -> None:
        if self._hsdp is not None:
            if not self._syncs:
                self._hsdp.set_requires_all_reduce(True)
            self._hsdp.detach()
            self._hsdp = None
        self.comm = None
        self.hook = None
        self._adapter = None
        self._before_passes = None
        self._uneven_inputs = None

    def call_before_passes(self, callback: Callable[[], None] | None) -> None:
        """All processes call `callback` together, so it may communicate."""
        self._before_passes = callback

    def _before_pass(self) -> None:
        if self._hsdp is not None and _capture.is_capturing(self.parameters[0].device):
            raise RunError(
                "a CUDA graph is capturing HSDP's backward pass, and its replays would skip what "
                "the host decides in each step; turn off the script's CUDA graphs"
            )
        if self._before_passes is not None:
            self._before_passes()
        if self._uneven_inputs is not None and self.comm is not None:
            self._uneven_inputs.before_pass(self.comm)

    def mean_gradient_norm(self) -> float | None:
        """Is None under HSDP, whose means are spread over the shards."""
        return None if self._adapter is None else float(self._adapter.dense_norm())

    def connect(
        self,
        group: "ProcessGroup | None",
        tuned_options: dict[str, Any] | None = None,
        init_sync: bool = False,
    ) -> None:
        """Goes on with a DDP over `group`. Only `init_sync` makes that a collective call."""
        self.group = group
        self._tuned_options = tuned_options or {}
        self._build([parameter.requires_grad for parameter in self.parameters], init_sync)

    def _build(self, are_trained: list[bool], init_sync: bool = False) -> None:
        if self._has_join_block and self.group is not None:
            raise ConfigError(
                "the trained parameters have changed inside join(), where a process that has "
                "finished could not follow; freeze or unfreeze them outside that block"
            )
        self._are_trained = are_trained
        self._built_options = self._tuned_options
        self.ddp = None  # first, so that its buckets are free
        if self._adapter is not None:
            self._adapter.release_buckets()
        if self.group is None:
            return
        pairs = zip(self.parameters, are_trained, strict=True)
        trained = {parameter for parameter, is_trained in pairs if is_trained}
        options = {**self._tuned_options, **self.options, "init_sync": init_sync}
        with _training_only(self.module, trained), warnings.catch_warnings():
            warnings.simplefilter("ignore", FutureWarning)  # The arguments are Starling's.
            self.ddp = DistributedDataParallel(self.module, process_group=self.group, **options)
        self.set_syncs(self._syncs)
        for name, value in self._attributes.items():
            setattr(self.ddp, name, value)
        if self._script_hook is not None:
            self.ddp.register_comm_hook(*self._script_hook)
        elif self._adapter is not None and self.runs_hook:
            self._adapter.attach(self.ddp)

    @property
    def runs_hook(self) -> bool:
        """Whether the gradients pass through Starling's hook."""
        if self._hsdp is not None:
            return bool(self._hsdp.hooks)
        if self.ddp is None or self.hook is None or self._script_hook is not None:
            return False
        return not _torch_internals.compiles_reducer(self.ddp)

    def use_script_hook(self, state: object, hook: Callable[..., Any]) -> None:
        self._script_hook = state, hook
        self._build(self._are_trained)  # A DDP takes one hook in its life.

    def use_static_graph(self) -> None:
        self.options = {**self.options, "static_graph": True}
        self._build(self._are_trained)

    @property
    def syncs(self) -> bool:
        """Is False in no_sync()."""
        return self._syncs

    def set_syncs(self, syncs: bool) -> None:
        self._syncs = syncs
        if self.ddp is not None:
            self.ddp.require_backward_grad_sync = syncs
        elif self._hsdp is not None:
            self._hsdp.set_requires_all_reduce(syncs)

    def set_attribute(self, name: str, value: bool) -> None:
        """Sets one of BUFFER_FLAGS, also on later DDPs unless each forward pass sets it anew."""
        if name != "require_forward_param_sync":
            self._attributes.pop(name, None)  # Two names mean the same, so the order counts.
            self._attributes[name] = value
        if self.ddp is not None:
            setattr(self.ddp, name, value)

    def set_tuned_options(self, options: dict[str, Any]) -> None:
        """They hold from the next call of `follow_tuning` outside join()."""
        self._tuned_options = options

    def follow_tuning(self) -> None:
        if self._tuned_options != self._built_options and not self.is_in_join:
            self._build(self._are_trained)

    def follow_freezing(self) -> None:
        """Covers what the script has unfrozen, which DDP would leave to each process."""
        are_trained = [parameter.requires_grad for parameter in self.parameters]
        if are_trained == self._are_trained or self.ddp is None:
            return
        if self.ddp.find_unused_parameters:  # It then copes with frozen ones, as in a GAN.
            are_trained = [*map(max, are_trained, self._are_trained)]
        if any(are_trained) and are_trained != self._are_trained:
            self._build(are_trained)

    def follow_new_parameters(self) -> None:
        """Covers what the script has added, with the values of the group's first process."""
        parameters = self._find_parameters()
        if self.ddp is not None and [*map(id, parameters)] != [*map(id, self.parameters)]:
            self.parameters = parameters
            self._build([parameter.requires_grad for parameter in parameters], init_sync=True)

    @property
    def broadcasts_buffers(self) -> bool:
        """Whether the next forward pass is a collective call."""
        return self.ddp is not None and self.ddp.will_sync_module_buffers()

    @property
    def is_in_join(self) -> bool:
        return self.ddp is not None and _torch_internals.is_in_join(self.ddp)

    def check_pass_has_ended(self) -> None:
        """Raises before an update what DDP would raise only in the next forward pass."""
        if self._hsdp is not None and self._hsdp.has_unsent_gradients:
            raise RunError(
                "the step's last backward pass was inside no_sync(), so FSDP2 has kept its "
                "gradients from the optimizer; make that pass outside the block"
            )
        if self.ddp is None:
            return
        try:
            _torch_internals.check_reduction_has_ended(self.ddp)
        except RuntimeError as error:
            raise RunError(
                "the last backward pass gave no gradient to some parameters, so DDP has not "
                "averaged it. Pass find_unused_parameters=True, as for DDP, and with it use no "
                "reentrant checkpointing"
            ) from error

    def check_before_step(self) -> None:
        """Compares the weights inside a node now and then, as all-reduce does for the job.

        It comes before the method's collectives, in which the watchdog sees no deadlock.
        """
        if self.hook is not None and self.comm is not None and self._steps >= self._next_check:
            self._next_check = _equal_weights.next_check(self._steps)
            self.check_pass_has_ended()
            # The method's first step makes the weights equal.
            parameters = self.shared_parameters() if self._steps else []
            _equal_weights.check(self.comm, parameters, self.hook.passes > 0)
        self._steps += 1

    def check_all_skip(self) -> None:
        """A process that skipped a step alone would meet the others' gradients of that step."""
        if self.comm is not None:
            self.comm.checked_barrier(Call.SKIP)

    def join_hook(self, of_active: bool, at_end: Callable[[], None]) -> JoinHook:
        """Returns the hook for torch's Join, which calls `at_end` when all have finished."""
        assert self.ddp is not None and self.hook is not None
        of_ddp = self.ddp.join_hook(divide_by_initial_world_size=True)
        self._uneven_inputs = UnevenInputsHook(of_ddp, self.hook, of_active, at_end)
        return self._uneven_inputs

    @property
    def are_all_active(self) -> bool:
        """Whether all processes had a batch in the latest backward pass."""
        return self._uneven_inputs is None or self._uneven_inputs.are_all_active

    @contextlib.contextmanager
    def join(self, throws: bool, of_active: bool, at_end: Callable[[], None]) -> Iterator[None]:
        if self._hsdp is not None:
            raise ConfigError("FSDP2 has no join(), so give all processes equally many batches")
        ddp = self.ddp
        hook = self.hook
        assert ddp is not None and hook is not None
        join = Join([ddp], throw_on_early_termination=throws)
        _torch_internals.replace_join_hook(join, self.join_hook(of_active, at_end))
        self._has_join_block = True
        try:
            with join:
                yield
        finally:
            self._has_join_block = False
            self._uneven_inputs = None
            hook.set_divisor(hook.processes)
            _torch_internals.leave_join(ddp)

    def close(self, keeps: Communicator) -> None:
        """Drops the DDP, and closes the hook's communicator unless that is `keeps`."""
        comm = self.comm
        self._uneven_inputs = None
        self.connect(None)
        if self._hsdp is not None:
            self.drop_hook()
        if comm is not None and comm is not keeps:
            comm.abandon()  # The others may close much later, and need nothing more of it.
            comm.close(wait=True)
            self.drop_hook()

    def shared_parameters(self) -> list[torch.Tensor]:
        """Returns those that are trained, and that DDP is to keep equal."""
        ignored_ids = ignored(self.module)
        # After a forward pass, FSDP2 may have put whole parameters in the place of its shards.
        found = self._find_parameters() if self._hsdp is None else self.parameters
        return [one for one in found if one.requires_grad and id(one) not in ignored_ids]

    def attach(self, before_forward: Callable[[], None]) -> list[RemovableHandle]:
        """Runs DDP in hooks of the module, for a script that has no wrapper to call."""
        reference = weakref.ref(self)
        forward_pass = _ForwardPass()

        @_hooks.not_compiled
        def before(module: torch.nn.Module, _: object) -> None:
            replicas = reference()
            if replicas is None or not torch.is_grad_enabled():
                return
            before_forward()
            if replicas.ddp is not None:
                # A script that was written for DDP sets DDP's flag on the model.
                syncs = replicas.syncs and vars(module).get("require_backward_grad_sync", True)
                replicas.ddp.require_backward_grad_sync = syncs
                passes = replicas.hook.passes if replicas.hook else 0
                forward_pass.before(replicas.ddp, module, passes)

        @_hooks.not_compiled
        def after(module: torch.nn.Module, _: object, output: object) -> object:
            replicas = reference()
            if replicas is None or replicas.ddp is None or not torch.is_grad_enabled():
                return None
            return forward_pass.after(replicas.ddp, module, output)

        roots = _hooks.roots_of(self.module)
        handles = [_torch_internals.before_forward(root, before) for root in roots]
        return handles + [_torch_internals.after_forward(root, after) for root in roots]

    def share_buffers(self) -> None:
        """Makes the next forward pass's broadcast now, after which a process may evaluate alone."""
        if self.ddp is not None and self.broadcasts_buffers:
            _torch_internals.broadcast_buffers(self.ddp)
            self.ddp.require_forward_param_sync = False
