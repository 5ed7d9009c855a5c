"""A torch model's trained parameters and their gradients, as the engine's flat vectors x and g."""

import bisect
import collections
import contextlib
import functools
import itertools
import sys
import weakref
from collections.abc import Callable, Collection, Iterator, Sequence
from typing import TYPE_CHECKING, Any, TypeGuard

import torch
from torch.distributed.distributed_c10d import get_process_group_ranks
from torch.nn.parallel import DistributedDataParallel
from torch.utils import dlpack

from starling._base._errors import ConfigError, RunError
from starling._base._torch_internals import (
    IGNORED_BY_DDP,
    buffers_of,
    is_fsdp1,
    uncompiled,
    version,
)
from starling._base.gpu import _device
from starling._base.gpu._pieces import pieces, zeros
from starling._model import _cuda_graphs, _flat_buffers
from starling._model._bytes import copy_changes

if TYPE_CHECKING:
    from torch.distributed.tensor import DTensor

Groups = list[dict[str, Any]]
# Makes a vector from its name, size, type and a function that fills it, or None if it cannot.
Snapshot = Callable[[str, int, torch.dtype, Callable[[torch.Tensor], None]], torch.Tensor | None]

_HALF = (torch.bfloat16, torch.float16)
# A checksum on the host takes pieces of this size, because larger ones cost page faults.
_HOST_ENTRIES = 1 << 17


def is_sharded(tensor: torch.Tensor) -> TypeGuard["DTensor"]:
    return hasattr(tensor, "to_local")


def local(tensor: torch.Tensor) -> torch.Tensor:
    """Returns the values of a tensor that this process has, outside autograd."""
    if not is_sharded(tensor):
        return tensor.data
    with torch.no_grad():
        return tensor.to_local().detach()


def checksum(tensor: torch.Tensor) -> float:
    """Returns a number that changes with a tensor's values, and is linear in them."""
    values = local(tensor)
    at_once = type(values) is not torch.Tensor or values.layout != torch.strided
    max_entries = None if _device.is_gpu(values.device) else _HOST_ENTRIES
    first, *others = [values] if at_once else pieces(values, max_entries)
    total = first.sum(dtype=torch.float64)
    for piece in others:
        total += piece.sum(dtype=torch.float64)
    return float(total.nan_to_num())


def ignored(model: torch.nn.Module) -> set[int]:
    """Returns the ids of the tensors that the script has told DDP to leave alone."""
    return {
        id(tensor)
        for module in model.modules()
        if (names := vars(module).get(IGNORED_BY_DDP))
        for name, tensor in [*module.named_parameters(), *module.named_buffers()]
        if name in names
    }


def _reshard(model: torch.nn.Module) -> None:
    # After a forward pass FSDP2 keeps whole parameters, which do not follow the shards.
    fsdp_class = getattr(sys.modules.get("torch.distributed.fsdp"), "FSDPModule", ())
    for module in model.modules():
        if isinstance(module, fsdp_class):
            module.reshard()


def is_channels_last(tensor: torch.Tensor) -> bool:
    memory_format = {4: torch.channels_last, 5: torch.channels_last_3d}.get(tensor.dim())
    return (
        memory_format is not None
        and not tensor.is_contiguous()
        and tensor.is_contiguous(memory_format=memory_format)
    )


def _check_wrappers(model: torch.nn.Module, group: Sequence[int] | None) -> bool:
    """Checks what synchronizes the model beside Starling, and returns whether it is sharded."""
    wrappers = [module for module in model.modules() if isinstance(module, DistributedDataParallel)]
    shards = [parameter for parameter in model.parameters() if is_sharded(parameter)]
    if any(map(is_fsdp1, model.modules())):
        raise ConfigError("FullyShardedDataParallel is not supported; use fully_shard (FSDP2)")
    if group is None:
        if wrappers:
            raise ConfigError(
                "Starling takes the place of DistributedDataParallel: give it the model "
                "itself, or give group= if DDP runs inside each worker"
            )
        if shards:
            raise ConfigError("the model is sharded: give group=, the processes that share it")
        return False
    for wrapper in wrappers:
        ranks = sorted(get_process_group_ranks(wrapper.process_group))
        if ranks != sorted(group):
            raise ConfigError(
                f"DistributedDataParallel runs over the ranks {ranks}, but group has {list(group)}"
            )
    device_meshes = {id(shard.device_mesh): shard.device_mesh for shard in shards}
    for device_mesh in device_meshes.values():
        ranks = device_mesh.mesh.flatten().tolist()
        if set(ranks) != set(group):
            raise ConfigError(
                f"the model is sharded over the ranks {ranks}, but group has {list(group)}; "
                "give fully_shard and group= the same mesh"
            )
    if len(group) <= 1:
        return bool(shards)
    covered = {p for wrapper in wrappers for p in wrapper.parameters()} | set(shards)
    for name, parameter in model.named_parameters():
        if parameter.requires_grad and parameter not in covered:
            raise ConfigError(
                f"nothing keeps the processes of a group equal in {name}: with group=, give the "
                "whole model in DistributedDataParallel(process_group=group), or after "
                'fully_shard. The group of "node" is starling.node_group()'
            )
    return bool(shards)


def of_model(
    model: torch.nn.Module,
    groups: Groups,
    group: Sequence[int] | None,
    also: Collection[str],
    may_move: bool,
) -> "Parameters":
    """Returns the parameters of `groups` that are trained, or are named in `also`.

    `group` has a worker's ranks, if the script itself runs DDP or FSDP2 among them.
    """
    _reshard(model)
    sharded = _check_wrappers(model, group)
    parameters = Parameters(model, groups, also, sharded)
    if sharded or parameters.has_half or not may_move:
        return CopiedParameters(model, groups, also, sharded)
    return parameters


class Parameters:
    """A model's trained parameters and their gradients, stored as views of two flat vectors.

    The engine works on these vectors, x and g, so nothing is held twice.
    """

    is_copy = False

    def __init__(
        self, model: torch.nn.Module, groups: Groups, also: Collection[str], sharded: bool
    ) -> None:
        self.model = model
        self.sharded = sharded
        self.needs_g = True
        self._snapshot: Snapshot | None = None  # while replicas exchange in lanes
        group_of = {p: k for k, group in enumerate(groups) for p in group["params"]}
        names = {p: uncompiled(name) for name, p in model.named_parameters()}
        if any(p not in names for p in group_of):
            raise ConfigError(
                "the optimizer has parameters that are not the model's; give Starling every module "
                "that is trained, also a loss that has parameters"
            )
        if any(torch.nn.parameter.is_lazy(p) or p.is_meta for p in names):
            raise ConfigError("the model has parameters without values; initialize them first")
        self._initial_requires_grad = [(p, names[p], p.requires_grad) for p in group_of]
        # In reverse, which is roughly the order in which backward completes their gradients.
        candidates = [p for p in reversed(names) if p in group_of and local(p).numel()]
        self.params = [p for p in candidates if p.requires_grad or names[p] in also]
        self._frozen = [p for p in candidates if not (p.requires_grad or names[p] in also)]
        # The name and group of each parameter that the worker trains, even if this process's shard
        # of it is empty.
        self.of_worker: dict[torch.Tensor, tuple[str, int]] = {
            p: (name, group_of[p])
            for p, name in reversed(names.items())
            if p in group_of and p.numel() and (p.requires_grad or name in also)
        }
        self._group_sizes = [len(group["params"]) for group in groups]
        if not self.params:
            raise ConfigError("the optimizer has no parameter that requires a gradient")
        self.names = [names[p] for p in self.params]
        ignored_ids = ignored(model)
        if unmixed := [names[p] for p in self.params if id(p) in ignored_ids]:
            raise ConfigError(
                f"{unmixed[0]} is trained, and is in {IGNORED_BY_DDP}; only "
                "buffers and frozen parameters can stay local"
            )
        self.group_of = [group_of[p] for p in self.params]
        values = [local(p) for p in self.params]
        self._dtypes = [value.dtype for value in values]
        self.has_half = any(dtype in _HALF for dtype in self._dtypes)
        self.dtype = torch.float32 if values[0].dtype in _HALF else values[0].dtype
        self.device = values[0].device
        self.missing: set[int] = set()  # those that had no gradient when they were collected
        self._copied_gradients: set[int] = set()  # those whose gradient is only copied to g
        for name, value in zip(self.names, values, strict=True):
            self._check(name, value)
        self._x = values[0].new_empty(0)
        self._x_views: list[torch.Tensor] = []
        # Each entry has a name, the parameter and its view of x.
        self._bindings: list[tuple[str, torch.Tensor, torch.Tensor]] = []
        self._shapes = [tuple(value.shape) for value in values]
        self._channels_last = [is_channels_last(value) for value in values]
        self._strides = [
            value.stride()
            if channels_last or value.is_contiguous()
            else torch.empty(value.shape, device="meta").stride()
            for value, channels_last in zip(values, self._channels_last, strict=True)
        ]

    @property
    def are_dense(self) -> bool:
        """Whether each tensor fills a block of memory, in the order that it has in x."""
        return [local(parameter).stride() for parameter in self.params] == self._strides

    def _check(self, name: str, value: torch.Tensor) -> None:
        if type(value) is not torch.Tensor or value.layout != torch.strided:
            raise ConfigError(f"{name} is trained, so it must be a plain dense tensor")
        allowed = (torch.float64,) if self.dtype == torch.float64 else (torch.float32, *_HALF)
        if value.dtype not in allowed:
            raise ConfigError(
                f"{name} is {value.dtype}; trained parameters must be all float64, or each "
                "float32, bfloat16 or float16"
            )
        if value.device != self.device:
            raise ConfigError(
                f"{name} is on {value.device} and {self.names[0]} on {self.device}; trained "
                "parameters must be on one device"
            )

    def check_untied(self) -> None:
        """Refuses a tensor that shares memory with a trained one, since x holds each by itself."""
        trained = set(map(id, self.params))
        spans = []
        for name, tensor in (*self.model.named_parameters(), *self.model.named_buffers()):
            values = local(tensor)
            if type(values) is torch.Tensor and values.layout == torch.strided and values.numel():
                # The columns of one matrix interleave, and share nothing.
                size = values.numel() * values.element_size() if values.is_contiguous() else 1
                spans.append((values.data_ptr(), size, name, id(tensor) in trained))
        spans.sort()
        for index, (start, size, name, is_trained) in enumerate(spans):
            end = bisect.bisect_left(spans, (start + size,))
            for *_, other, is_other_trained in spans[index + 1 : end]:
                if is_trained or is_other_trained:
                    raise ConfigError(
                        f"{name} and {other} share their memory, and this method would untie "
                        "them. To tie them, assign the parameter itself and not its data. "
                        "Otherwise give one of them a clone()"
                    )

    def for_engine(self) -> list[tuple[str, tuple[int, ...], int]]:
        """Returns each tensor's name, shape in the order of memory, and group."""
        return [
            (name, (shape[0], *shape[2:], shape[1]) if channels_last else shape, group)
            for name, shape, channels_last, group in zip(
                self.names, self._shapes, self._channels_last, self.group_of, strict=True
            )
        ]

    def describe(self) -> list[str]:
        """Returns a line for each tensor. Two vectors have one layout if all lines are equal."""
        lines = []
        for name, shape, dtype, channels_last, group in zip(
            self.names, self._shapes, self._dtypes, self._channels_last, self.group_of, strict=True
        ):
            memory_format = " channels_last" if channels_last else ""
            lines.append(f"{name} {list(shape)} of {dtype}{memory_format} in group {group}")
        return lines

    def sizes_by_type(self) -> dict[torch.dtype, int]:
        sizes: dict[torch.dtype, int] = collections.Counter()
        for dtype, shape in zip(self._dtypes, self._shapes, strict=True):
            sizes[dtype] += torch.Size(shape).numel()
        return sizes

    def others(self) -> list[torch.Tensor]:
        """Returns the model's dense tensors that are not in x: other parameters, and buffers."""
        left_out = {*map(id, self.params), *ignored(self.model)}
        return [local(tensor) for tensor in self._dense_without(left_out)]

    def reshard(self) -> None:
        """Makes FSDP2 show the shards in the model, and gather them again before a pass."""
        if self.sharded:
            _reshard(self.model)

    def frozen(self) -> list[torch.Tensor]:
        """Returns the parameters that are not trained, and equal in all workers."""
        left_out = {*map(id, self.of_worker), *ignored(self.model)}
        return [p for p in self.model.parameters() if id(p) not in left_out]

    def _dense_without(self, ids: Collection[int]) -> list[torch.Tensor]:
        tensors = [t for t in (*self.model.parameters(), *self.model.buffers()) if id(t) not in ids]
        return [t for t in tensors if t.layout == torch.strided and local(t).numel()]

    def buffers(self) -> dict[str, torch.Tensor]:
        """Returns the persistent dense buffers. The others may differ in size between workers."""
        buffers = {}
        for prefix, module in self.model.named_modules():
            for name, buffer in module.named_buffers(recurse=False):
                _, non_persistent = buffers_of(module)
                if name not in non_persistent and buffer.layout == torch.strided:
                    buffers[uncompiled(f"{prefix}.{name}").lstrip(".")] = local(buffer)
        return buffers

    def lay_out(self, offsets: Sequence[int]) -> None:
        """Lets `views_of` and `between` work without any memory of x or g."""
        self._offsets = offsets

    def allocate(
        self,
        offsets: Sequence[int],
        ends: Sequence[int],
        lazy: bool,
        needs_g: bool,
    ) -> None:
        """Allocates x and g, with tensors that begin at `offsets` and buckets that end at `ends`.

        If `lazy`, a step copies into x and g only when somebody asks for them, which a local step
        with a torch optimizer does not. That needs a GPU, where the engine asks for each use.

        Without `needs_g`, the engine never reads g, so the gradients stay where they are.
        """
        self.needs_g = needs_g
        self._offsets = offsets
        self._is_lazy = lazy
        self._size = ends[-1]
        self.buckets = [self.between(*pair) for pair in itertools.pairwise([0, *ends])]
        self.bucket_of = [bisect.bisect_right(ends, offset) for offset in offsets]
        self.starts = torch.tensor(offsets, device=self.device)
        self._g: torch.Tensor | None = None
        self._x_is_stale = False
        self._g_was_used = False
        self._keeps_g = False
        self._sample_indices: torch.Tensor | None = None
        self._allocate_vectors()
        self.mark_gradients()

    @property
    def _engine_dtype(self) -> torch.dtype:
        return self.dtype

    def _allocate_g(self) -> torch.Tensor:
        self._g = zeros(self._size, self._engine_dtype, self.device)
        # Scripts may call detach_() on a gradient, which autograd refuses for a view.
        self._g_views = [view.detach() for view in self.views_of(self._g)]
        self._trimmer = _flat_buffers.HeapTrimmer(self._g)
        return self._g

    def _allocate_vectors(self) -> None:
        size = self._size
        if self.is_copy:
            self._x = torch.zeros(size, dtype=self.dtype, device=self.device)
        self.flatten(self._offsets, size)
        if self.needs_g and not self._is_lazy:
            self._allocate_g()
        # The addresses of x and g for the engine.
        if _device.is_gpu(self.device):
            size *= self._x.element_size()
            self.addresses = (
                _device.register_provider(size, self._provider("x")),
                _device.register_provider(size, self._provider("g")),
            )
        elif self._g is not None:
            self.addresses = self.x.data_ptr(), self.g.data_ptr()
        else:
            self._unused_g = zeros(size, self.dtype, self.device)
            self.addresses = self.x.data_ptr(), self._unused_g.data_ptr()

    def _provider(self, vector: str) -> Callable[[], torch.Tensor]:
        """The table of providers is global, and must not keep the model alive."""
        return functools.partial(getattr, weakref.proxy(self), vector)

    def flatten(self, offsets: Sequence[int], size: int) -> None:
        """Makes x hold the parameters. A later plan with the same layout finds them in place."""
        self._offsets = offsets
        self.check_untied()
        if not self.is_copy:
            self._x = _flat_buffers.vector_for(self.params, offsets, size)
        # Each view needs a storage of its own. Otherwise saving one tensor would save all, and
        # safetensors would take them for tied weights.
        self._x_views = self._views(self._x, self.between(0, size), own_storage=True)
        moving = []
        if not self.is_copy:
            for index, parameter in enumerate(self.params):
                if parameter.data_ptr() == self._x_views[index].data_ptr():
                    self._x_views[index] = parameter.data  # Other tensors refer to this storage.
                else:
                    moving.append((self.names[index], parameter))
        _cuda_graphs.disable_graphs_of(self.model, (parameter for _, parameter in moving))
        self._bindings = list(zip(self.names, self.params, self._x_views, strict=True))
        relocation = _flat_buffers.Relocation(moving)
        self.read()
        if moving:
            relocation.end(self._dense_without(set(map(id, self.params))))
            _flat_buffers.HeapTrimmer(self._x).add(self._x)

    def release_views(self) -> None:
        """Drops x and its views, so that only the parameters keep their memory alive."""
        self._x_views = []
        self._bindings = []
        self._x = self._x.new_empty(0)

    @property
    def x(self) -> torch.Tensor:
        if self._x_is_stale:
            self.read()
        return self._x

    @property
    def g(self) -> torch.Tensor:
        self._g_was_used = True
        if self._g is None:
            self._g = self._allocate_g()
            with torch.no_grad():
                for index in range(len(self.params)):
                    self.collect(index)
        return self._g

    def weights(self) -> list[torch.Tensor]:
        """Returns the values of x by parameter, without a copy."""
        return self.views_of(self.x)

    def share_copies_by(self, snapshot: Snapshot | None) -> None:
        self._snapshot = snapshot

    def copy_to_host(
        self, vector: torch.Tensor | None = None, narrow: bool = False
    ) -> torch.Tensor:
        """Returns a copy of x, or of a `vector` like it. Equal copies on a node share their pages.

        With `narrow` it has the parameters' own type, if they have only one.
        """
        sources = self.weights() if vector is None else self.views_of(vector)
        dtype = self.dtype if vector is None else vector.dtype
        if narrow and len(set(self._dtypes)) == 1:
            dtype = self._dtypes[0]

        def fill(target: torch.Tensor) -> None:
            for source, part in zip(sources, self.views_of(target), strict=True):
                copy_changes(source, part)

        if self._snapshot is not None:
            name = f"weights-{dtype}-{sum(map(checksum, sources))}"
            shared = self._snapshot(name, self._size, dtype, fill)
            if shared is not None:
                return shared
        copy = torch.zeros(self._size, dtype=dtype, device="cpu")
        for source, part in zip(sources, self.views_of(copy), strict=True):
            part.copy_(source)
        return copy

    def assign(self, vector: torch.Tensor) -> None:
        """Gives x and the model the values of `vector`."""
        self.read()
        self.x.copy_(vector)
        self.write()

    def samples(self, count: int) -> torch.Tensor:
        """Returns `count` weights of each tensor, always the same ones."""
        if self._sample_indices is None:
            sizes = self.starts.new_tensor([local(p).numel() for p in self.params])
            steps = torch.arange(count, device=self.device)
            self._sample_indices = (
                self.starts[:, None] + sizes[:, None] * steps // count
            ).flatten()
        return self.x.index_select(0, self._sample_indices)

    @property
    def has_g(self) -> bool:
        return self._g is not None

    def mark_gradients(self) -> None:
        self._g_version = None if self._g is None else version(self._g)

    @property
    def has_new_gradients(self) -> bool:
        """Whether g has changed since `mark_gradients`."""
        return self._g is not None and version(self._g) != self._g_version

    def end_step(self) -> None:
        """Frees a lazy g, unless the update has needed it and the next one will too."""
        if (self._is_lazy or not self.needs_g) and not self._keeps_g:
            self._g = None
            self._g_views = []
        self._g_was_used = False
        self.mark_gradients()

    def views_of(self, vector: torch.Tensor) -> list[torch.Tensor]:
        """Returns each parameter's part of a vector that is laid out as x is."""
        return self._views(vector, range(len(self.params)))

    def equal(self, vector: torch.Tensor) -> bool:
        """Whether the model's parameters are `vector`, rounded to their own types."""
        for parameter, part in zip(self.params, self.views_of(vector), strict=True):
            for view, other in zip(pieces(local(parameter)), pieces(part), strict=True):
                if not view.equal(other.to(view)):
                    return False
        return True

    def between(self, begin: int, end: int) -> range:
        """Returns the indices of the tensors in this part of a vector."""
        return range(*(bisect.bisect_left(self._offsets, offset) for offset in (begin, end)))

    def _views(
        self, flat: torch.Tensor, indices: range, own_storage: bool = False
    ) -> list[torch.Tensor]:
        views = []
        for i in indices:
            offset = self._offsets[i] - self._offsets[indices[0]]
            part = flat[offset : offset + torch.Size(self._shapes[i]).numel()]
            if own_storage:
                part = dlpack.from_dlpack(dlpack.to_dlpack(part))
            views.append(part.as_strided(self._shapes[i], self._strides[i]))
        return views

    def have_grown(self, groups: Groups) -> bool:
        """Returns whether `groups` train a parameter that is not in x."""
        if self._group_sizes != [len(group["params"]) for group in groups]:
            return True
        return any(parameter.requires_grad for parameter in self._frozen)

    def check_trained(self) -> None:
        for parameter, name, trained in self._initial_requires_grad:
            if parameter.requires_grad != trained:
                raise ConfigError(
                    f"{name} was {'frozen' if trained else 'unfrozen'} after starling.Optimizer "
                    "was made; give it a torch optimizer, or make a new one"
                )

    def read(self) -> None:
        """Makes x hold the model's parameters."""
        for name, parameter, view in self._bindings:
            if parameter.data_ptr() == view.data_ptr():
                continue
            # Somebody has assigned to `data`, as vector_to_parameters does.
            if (
                parameter.shape != view.shape
                or parameter.dtype != view.dtype
                or parameter.device != view.device
            ):
                raise RunError(
                    f"{name} has changed its device, type or shape; call model.to() before "
                    "you give the model to Starling"
                )
            parameter.data = view.copy_(parameter.data)

    def read_for_step(self) -> None:
        self.read()

    def write(self) -> None:
        """Makes the model's parameters those in x, after `read`."""

    def take(self, index: int) -> None:
        """Moves a new gradient into g, so that the tensor which autograd has allocated is freed."""
        if self._g is not None:
            self.collect(index)

    def _prepare_gradient(self, index: int) -> torch.Tensor | None:
        """Returns a parameter's gradient, after making it dense and sharded like the parameter."""
        parameter = self.params[index]
        if parameter.grad is None:
            self.missing.add(index)
            return None
        self.missing.discard(index)
        if parameter.grad.is_sparse:
            parameter.grad = parameter.grad.to_dense()
        elif is_sharded(parameter) and is_sharded(gradient := parameter.grad):
            if gradient.placements != parameter.placements:
                parameter.grad = gradient.redistribute(placements=parameter.placements)
        return parameter.grad

    def collect(self, index: int) -> None:
        """Makes g, if there is one, hold a parameter's gradient, which is zero if it has none."""
        if self._g is None:
            self._prepare_gradient(index)
            return
        parameter = self.params[index]
        view = self._g_views[index]
        gradient = parameter.grad
        if self.missing or self._copied_gradients:
            self.missing.discard(index)
            self._copied_gradients.discard(index)
        if gradient is view:
            return
        if gradient is None:
            self.missing.add(index)
            view.zero_()
            return
        view.copy_((gradient.to_dense() if gradient.is_sparse else gradient).detach())
        if gradient.requires_grad:  # backward(create_graph=True), whose graph g cannot hold
            self._copied_gradients.add(index)
        else:
            parameter.grad = view
            self._trimmer.add(view)

    def collect_from(self, first_bucket: int) -> None:
        """Collects the gradients of that bucket and the later ones."""
        if self._g is None and not self.sharded:  # Only the rare ones need any work.
            self.missing.clear()
            for index, parameter in enumerate(self.params):
                gradient = parameter.grad
                if gradient is None or gradient.is_sparse:
                    self._prepare_gradient(index)
            return
        for bucket in self.buckets[first_bucket:]:
            for index in bucket:
                self.collect(index)

    def _set_gradient(self, index: int, values: torch.Tensor) -> None:
        """Makes `values` a parameter's gradient."""
        if index in self._copied_gradients:
            gradient = self.params[index].grad
            assert gradient is not None
            gradient.data.copy_(values)
        else:
            self.params[index].grad = values

    def restore_gradients(self, unused: Collection[int]) -> None:
        """Makes the parameters' gradients those in g. The `unused` stay without one."""
        for index in (self.missing | self._copied_gradients).difference(unused):
            self._set_gradient(index, self._g_views[index])

    def find_zero_gradients(self) -> set[int]:
        """Returns the indices of the all-zero gradients. One element rules out most others."""
        firsts = self.g[self.starts].tolist()
        if 0 not in firsts:
            return set()
        return {i for i, first in enumerate(firsts) if first == 0 and not self._g_views[i].any()}

    def drop_gradients(self) -> None:
        for parameter in self.params:
            parameter.grad = None

    def release_g(self) -> None:
        """Drops the model's references to g."""
        self.drop_gradients()

    def _update_operands(
        self, offset: int, x: _device.Buffer, g: _device.Buffer
    ) -> tuple[range, list[torch.Tensor] | None, list[torch.Tensor] | None]:
        """Returns an update's parameter indices, and views of `x` and `g` unless they are ours."""
        # Push-sum updates a vector other than x, and gradient tracking uses a gradient other than
        # g. That gradient is copied, because some of torch's optimizers overwrite gradients.
        x_address, count, _ = x
        g_address, _, _ = g
        x_start, g_start = self.addresses
        indices = self.between(offset, offset + count)
        byte_offset = offset * self._x.element_size()
        is_x = x_address == x_start + byte_offset
        is_g = g_address == g_start + byte_offset
        if not is_g:
            _ = self.g  # This allocates g, which holds the model's gradients meanwhile.
        self._keeps_g = self._g_was_used
        return (
            indices,
            None if is_x else self._views(_device.view(x), indices),
            None if is_g else self._views(_device.view(g).clone(), indices),
        )

    def _set_update_gradients(
        self, indices: range, gs: list[torch.Tensor] | None, unused: Collection[int] | None
    ) -> None:
        if self._g is None:
            return
        outdated = indices if gs else (self.missing | self._copied_gradients).intersection(indices)
        for i in outdated:
            values = gs[i - indices.start] if gs else self._g_views[i]
            # An algorithm may have put another gradient where this worker had none.
            if i not in self.missing or (
                local(values).any() if unused is None else i not in unused
            ):
                self._set_gradient(i, values)

    @contextlib.contextmanager
    def exposing(
        self, offset: int, x: _device.Buffer, g: _device.Buffer, unused: Collection[int] | None
    ) -> Iterator[range]:
        """Inside, the parameters with the yielded indices are `x`, and their gradients `g`.

        The `unused` have no gradient. By default they are the missing ones whose `g` is zero.
        """
        indices, xs, gs = self._update_operands(offset, x, g)
        try:
            if xs:
                for i, values in enumerate(xs, indices.start):
                    self.params[i].data = values
            if gs or self.missing or self._copied_gradients:
                self._set_update_gradients(indices, gs, unused)
            yield indices
        finally:
            if xs or gs:
                for i in indices:
                    self.params[i].data = self._x_views[i]
                    if self._g is not None and i not in self._copied_gradients:
                        self.params[i].grad = None if i in self.missing else self._g_views[i]


class CopiedParameters(Parameters):
    """Parameters that cannot be views of a flat vector, so their values are copied in and out.

    FSDP2 owns the memory of its shards, and 16-bit weights are mixed in float32. A script that has
    begun under DDP may hold views of its weights.
    """

    is_copy = True

    def read(self) -> None:
        self._x_is_stale = False
        for _, parameter, view in self._bindings:
            view.copy_(local(parameter))

    def read_for_step(self) -> None:
        self._x_is_stale = True
        if not self._is_lazy:
            self.read()

    def write(self) -> None:
        self.reshard()
        if self._x_is_stale:
            return
        for _, parameter, view in self._bindings:
            local(parameter).copy_(view)

    def take(self, index: int) -> None:
        pass

    def collect(self, index: int) -> None:
        gradient = self._prepare_gradient(index)
        if self._g is None:
            return
        if gradient is None:
            self._copied_gradients.discard(index)
            self._g_views[index].zero_()
        else:
            self._copied_gradients.add(index)
            self._g_views[index].copy_(local(gradient))

    def _set_gradient(self, index: int, values: torch.Tensor) -> None:
        parameter = self.params[index]
        if parameter.grad is None:
            parameter.grad = torch.empty_like(parameter)
        local(parameter.grad).copy_(values)

    def release_g(self) -> None:
        pass

    @contextlib.contextmanager
    def exposing(
        self, offset: int, x: _device.Buffer, g: _device.Buffer, unused: Collection[int] | None
    ) -> Iterator[range]:
        indices, xs, gs = self._update_operands(offset, x, g)
        part = slice(indices.start, indices.stop)
        pairs = list(zip(self.params[part], xs or self._x_views[part], strict=True))
        if xs:
            _ = self.x  # This refreshes x, which holds the model's parameters meanwhile.
        elif self._x_is_stale:
            pairs = []
        for parameter, values in pairs:
            local(parameter).copy_(values)
        self._set_update_gradients(indices, gs, unused)
        yield indices
        for parameter, values in pairs:
            values.copy_(local(parameter))
