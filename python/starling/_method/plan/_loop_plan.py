"""Validates a script's options, model and optimizer, and builds the engine's plan from them."""

import dataclasses
import hashlib
import os
from collections.abc import Collection, Mapping, Sequence
from typing import Any

import torch

from starling import _engine
from starling._base import _config
from starling._base._errors import ConfigError
from starling._base.gpu import _device, _kernel_checks, _kernels
from starling._comm._terms import Agreement, Term
from starling._comm._worker_mesh import WorkerMesh
from starling._method._shard_layout import unwrapped_name
from starling._method._shards import SumOverShards
from starling._method.plan import _auto_request, _hook_choice, _script_timeout
from starling._method.plan._facts import Facts
from starling._method.plan._options import Options
from starling._model import _embeddings, _parameters
from starling._model._in_place import InPlaceParameters, InPlaceParametersWithGradients
from starling._model._inner_optimizer import InnerOptimizer
from starling._model._optimizer_kinds import is_sgd
from starling._model._optimizer_set import optimizers_in

# Entries of a parameter group that do not configure the update rule. Schedulers add most of them.
_BOOKKEEPING_KEYS = {"params", "param_names", "name", "initial_lr", "max_lr", "min_lr", "swa_lr"}
_HALF_PRECISIONS = {torch.bfloat16: "BF16", torch.float16: "F16"}
_MANY_ELEMENTS = 1 << 16


def digest(value: object) -> str:
    return hashlib.sha256(repr(value).encode()).hexdigest()


def _weight_decays(groups: _parameters.Groups) -> list[float | None]:
    """Returns each group's weight decay, and refuses settings that Starling's optimizers lack."""
    for k, group in enumerate(groups):
        if others := group.keys() - _BOOKKEEPING_KEYS - {"lr", "weight_decay"}:
            raise ConfigError(
                f"parameter group {k} sets {', '.join(sorted(others))}; with Starling's optimizers "
                "a group has only lr and weight_decay: set the rest in the method, or give a torch "
                "optimizer"
            )
    return [float(group["weight_decay"]) if "weight_decay" in group else None for group in groups]


def learning_rate(group: dict[str, Any]) -> float:
    """Returns a group's rate, or an unused 1.0 if the torch optimizer chooses its own rates."""
    return 1.0 if group.get("lr") is None else float(group["lr"])


def _half_types(params: Sequence[torch.Tensor]) -> list[str]:
    return [_HALF_PRECISIONS.get(parameter.dtype, "") for parameter in params]


def _text_without_optimizer(method: _config.Config) -> str | None:
    """Returns a dict's text for a plan that makes no update, and would refuse an optimizer."""
    if not isinstance(method, Mapping):
        return None
    return _config.text({name: value for name, value in method.items() if name != "optimizer"})


def _worker_and_site_count(mesh: WorkerMesh, options: Options) -> tuple[int, int]:
    """Returns this worker's rank, and how many sites its folder lists."""
    if not isinstance(options.run_name, str | None):
        raise ConfigError(f"run_name is a text, not {options.run_name!r}")
    if options.site is None:
        return mesh.worker, 0
    if not isinstance(options.site, str | os.PathLike):
        raise ConfigError(f"site is a folder that `starling sites` wrote, not {options.site!r}")
    if mesh.workers > 1:
        raise ConfigError("with site= the whole job is one worker; leave out group=")
    return _engine.read_site(os.fsencode(options.site))


class Plan:
    """The validated setup of a method in one process: parameters, inner optimizer, engine plan.

    Constructing it checks everything and changes nothing. `also` names frozen parameters to mix,
    and `asked` is an earlier plan's method.
    """

    def __init__(
        self,
        mesh: WorkerMesh,
        options: Options,
        model: torch.nn.Module,
        optimizer: torch.optim.Optimizer | None,
        groups: _parameters.Groups,
        also: Collection[str] = (),
        asked: _auto_request.MethodRequest | None = None,
    ) -> None:
        self._mesh = mesh
        self._options = options
        self.worker, sites = _worker_and_site_count(mesh, options)
        self.listed_workers = sites or mesh.workers
        has_group = options.group is not None
        has_inner = optimizer is not None or options.gradients_only
        self.has_inner = has_inner
        script_group = mesh.worker_ranks if has_group and options.replicas is None else None
        if options.keeps_mesh:
            script_group = tuple(mesh.ranks)
        parameters = _parameters.of_model(model, groups, script_group, also, options.moves_weights)
        self.parameters = parameters
        if parameters.has_half and not has_inner:
            raise ConfigError(
                "Starling's optimizers train no 16-bit weights: give a torch optimizer, or use "
                "model.float() and torch.autocast"
            )
        self.inner = None if optimizer is None else InnerOptimizer(optimizer, parameters)
        one_update = self.inner is not None and not self.inner.by_bucket
        if options.in_backward and (has_group or one_update):
            raise ConfigError(
                "in_backward updates bucket by bucket, which neither group= allows, nor a torch "
                "optimizer that has step hooks or is not one of torch.optim's"
            )
        self.weight_decays = [None] * len(groups) if has_inner else _weight_decays(groups)
        self.on_gpu = _device.is_gpu(parameters.device)
        if self.on_gpu:
            _device.use(parameters.device)
        # A GPU gains nothing from small pieces, unless they overlap with the backward pass.
        self.is_whole = not (mesh.has_cpus or options.in_backward)
        saves_memory = self.is_whole and not options.deterministic
        self.asked = asked or _auto_request.resolve(options, self.listed_workers)
        source = _config.source(self.asked.method)
        self._request: _engine.PlanRequest = dict(
            text=source.text,
            file_or_recipe=source.file_or_recipe or "",
            set=_config.assignments(self.asked.overrides),
            # The parts of a model that mix apart would choose different intervals.
            tunes_interval=self.asked.is_auto and options.process_group is None,
            workers=mesh.workers,
            workers_per_node=mesh.workers_per_node,
            sites=sites,
            script_timeout=_script_timeout.seconds(parameters.device),
            offload=options.offload,
            deterministic=options.deterministic,
            float64=parameters.dtype == torch.float64,
            on_gpu=self.on_gpu,
            has_inner=has_inner,
            sharded=parameters.sharded,
            one_update=one_update or self.is_whole,
            may_send_x=not (options.deterministic or parameters.is_copy),
            may_defer=not options.in_backward,
            saves_gpu_memory=saves_memory,
            narrow_vectors=False,
            # Under method="auto" the recipe may never run, and is planned again before it does.
            rehearse=mesh.is_first and not (options.gradients_only and self.asked.is_auto),
            inner_is_sgd=optimizer is not None and all(map(is_sgd, optimizers_in(optimizer))),
            has_mostly_embeddings=_embeddings.are_most_of(parameters.of_worker, model),
            half_types=_half_types(parameters.params),
            tensors=parameters.for_engine(),
            groups=[
                (learning_rate(group) if has_inner or "lr" in group else None, decay)
                for group, decay in zip(groups, self.weight_decays, strict=True)
            ],
        )
        self._plan_in_engine()
        self.uses_hook = _hook_choice.uses_hook(options, self.facts, parameters)
        self.is_plain_ddp = self.uses_hook and self.facts.replicated
        if options.gradients_only and not self.uses_hook:
            _hook_choice.check_engine_may_train(options)
        if self.facts.replicated and parameters.has_half and not self.uses_hook:
            self._send_as_ddp_does()
        if saves_memory and has_inner:
            in_place_class = self._choose_in_place_class()
            if in_place_class is not None:
                parameters = in_place_class(model, groups, also, parameters.sharded)
                self.parameters = parameters
                self.inner = None if optimizer is None else InnerOptimizer(optimizer, parameters)
        if self.asked.is_auto and not self.facts.tunes_interval:
            self._add_note(
                'method="auto" chooses no interval with process_group=, train.sync_seconds or '
                f"another algorithm, so mixing.every_steps stays {self.facts.every_steps}"
            )
        self._check_regimes()
        if not (self.uses_hook and (self.asked.is_auto or self.is_plain_ddp)):
            _kernel_checks.require_kernels(parameters.device, "this method")
        if len(optimizers_in(optimizer)) > 1:
            self._check_with_several_optimizers()
        if options.process_group is not None:
            self._check_with_process_group()
        if self.inner and self.facts.workers > 1 and not self.facts.replicated:
            self.inner.require_local()
        self.sum_over_shards = None
        if len(mesh.peer_groups) > 1 and self.facts.takes_tokens:
            assert options.group is not None
            self.sum_over_shards = SumOverShards(options.group, parameters, self.facts.takes_norms)

    def _plan_in_engine(self) -> None:
        self.engine_plan = _engine.LoopPlan(**self._request)
        self.facts = Facts.of(self.engine_plan)

    @property
    def _sites_place_state_freely(self) -> bool:
        """Whether a GPU makes the outer step with the host's bits, so that offload= may differ."""
        facts = self.facts
        decodes_alike = facts.compressor in (_kernels.COMPRESSOR, "one_bit")
        return facts.is_elastic and facts.scales_inner_lr and decodes_alike

    @property
    def may_move_state(self) -> bool:
        """Whether the engine can move its outer state between the host and a GPU."""
        can_move = self.facts.keeps_local_steps and self._sites_place_state_freely
        return can_move and self.parameters.device.type == "cuda"

    @property
    def moves_state(self) -> bool:
        """Whether method="auto" decides between the host and the GPU."""
        is_open = self.asked.is_auto and self._options.offload is None
        return is_open and self.may_move_state

    def _choose_in_place_class(self) -> type[InPlaceParameters] | None:
        """Returns a class that avoids copying the parameters, if any. It may replan for that."""
        facts = self.facts
        parameters = self.parameters
        if not (parameters.is_copy and parameters.are_dense):
            return None
        if facts.has_outer_step or (facts.algorithm == "gossip" and not facts.compresses):
            return InPlaceParameters
        dtype, *others = parameters.sizes_by_type()
        if others or not facts.defers_update:
            return None
        if parameters.has_half:
            if _HALF_PRECISIONS[dtype] != facts.precision:
                return None
            self._request["narrow_vectors"] = True
            self._plan_in_engine()
        return InPlaceParametersWithGradients

    def _add_note(self, text: str) -> None:
        notes = (*self.facts.notes, f"starling: {text}")
        self.facts = dataclasses.replace(self.facts, notes=notes)

    def _send_as_ddp_does(self) -> None:
        """Sends 16-bit gradients in their own type, unless the method names another."""
        if self.facts.precision != "SAME":
            return
        sizes = self.parameters.sizes_by_type()
        if len(sizes) == 1:
            precision = f"mixing.precision={_HALF_PRECISIONS[next(iter(sizes))]}"
            self._request["set"].append(precision)
            self._plan_in_engine()
        elif sum(sizes.get(dtype, 0) for dtype in _HALF_PRECISIONS) >= _MANY_ELEMENTS:
            self._add_note(
                "the trained parameters have several types, so all gradients travel in float32, "
                'where DDP sends each in its own; choose with set={"mixing.precision": "BF16"} or '
                '"F32"'
            )

    def _check_regimes(self) -> None:
        options = self._options
        if not self.asked.is_auto or (self.has_inner and _auto_request.begins_as_ddp(options)):
            return
        if self.asked.recorded_regimes is not None:
            raise ConfigError(
                'this history is of method="auto" with its own choice of workers, so it takes '
                "none of group=, site=, process_group=, lanes= and in_backward="
            )
        per_node = self._mesh.workers_per_node
        is_ungrouped = not (options.names_workers or options.site or options.process_group)
        is_ungrouped &= options.group is None
        if is_ungrouped and 1 < per_node < self._mesh.workers:
            self._add_note(
                'with these arguments method="auto" runs its recipe with a worker for each '
                f'process. group="node" would make a worker of each node, whose traffic is then at '
                f'least {per_node} times smaller. group="process" keeps the workers as they are'
            )

    def _check_with_several_optimizers(self) -> None:
        """They update the model before the engine's step, which must not need the gradient."""
        facts = self.facts
        if facts.clip_norm > 0:
            raise ConfigError(
                "with site= and several optimizers, clip the gradients in the script, and not with "
                "train.grad_clip_norm"
            )
        if not (facts.has_outer_step or facts.defers_update):
            raise ConfigError(
                'with site=, several optimizers need method="auto", DiLoCo, local SGD or plain '
                "allreduce, because other methods mix before the update"
            )

    def _check_with_process_group(self) -> None:
        if self.facts.sync_seconds is not None:
            raise ConfigError(
                "train.sync_seconds takes no process_group=, because the processes that hold the "
                "parts of one model would make different numbers of steps"
            )
        if self.facts.takes_norms:
            raise ConfigError(
                "outer_clip_norm, norm_penalty and reject_above take no process_group=, because "
                "each part of the model would have norms of its own; leave them out"
            )

    def allocate(self) -> None:
        facts = self.facts
        lazy = self.is_whole and self.inner is not None
        lazy &= not (facts.workers_are_equal or facts.in_python)
        self.parameters.allocate(facts.offsets, facts.bucket_ends, lazy, self._needs_g())

    def _needs_g(self) -> bool:
        """Returns False where only the torch optimizer reads the gradients."""
        if self.inner is None or self._options.in_backward:
            return True
        # A script may clip sparse gradients, which g has made dense by then.
        is_sparse = any(vars(one).get("sparse") is True for one in self.parameters.model.modules())
        return is_sparse or self.facts.clip_norm > 0 or not self.facts.keeps_local_steps

    def peers(self, weighs: bool) -> list[int]:
        """Returns the workers to whom later steps may send messages, beside all-reduces."""
        facts = self.facts
        if facts.has_topology:
            return self.engine_plan.neighbours(self.worker)
        if facts.compresses or facts.takes_norms or weighs:
            return [other for other in range(facts.workers) if other != self.worker]
        return []

    def check_optimizer(self, groups: _parameters.Groups) -> None:
        """Raises if the script has changed the optimizer in a way that a step cannot follow."""
        if self.inner is not None:
            updates = 1 if self.facts.defers_update else len(self.facts.bucket_ends)
            self.inner.check(updates)
            return
        self.parameters.check_trained()
        if _weight_decays(groups) != self.weight_decays:
            raise ConfigError(
                "a group's weight_decay has changed; Starling's optimizers follow only lr, so "
                "give a torch optimizer"
            )

    def facts_of_all_reduce(self) -> Facts:
        """Returns the facts of plain all-reduce for the same tensors."""
        request: _engine.PlanRequest = {
            **self._request,
            "text": None,
            "file_or_recipe": "methods/allreduce",
            "set": [],
            "has_inner": True,
            "may_defer": True,
            "rehearse": False,
        }
        return Facts.of(_engine.LoopPlan(**request))

    def of_lane(
        self,
        tensors: list[tuple[str, tuple[int, ...], int]],
        params: Sequence[torch.Tensor],
        is_shard: bool,
    ) -> _engine.LoopPlan:
        """Returns the outer step's plan for `tensors`, which are a lane's rows of `params`."""
        one_update = self.inner is not None and (is_shard or not self.inner.takes_parts)
        request: _engine.PlanRequest = {
            **self._request,
            "text": _text_without_optimizer(self.asked.method),
            "tensors": tensors,
            "half_types": _half_types(params),
            "groups": [(1.0, None)],
            "has_inner": True,
            "inner_is_sgd": self.facts.inner_is_sgd,
            "rehearse": False,
            "set": [
                setting for setting in self._request["set"] if not setting.startswith("optimizer")
            ],
            "one_update": one_update or self.is_whole,
        }
        return _engine.LoopPlan(**request)

    def _whole_tensors(self) -> tuple[list[str], list[str]]:
        """Describes the trained tensors and the others, however the processes hold them."""
        trained = self.parameters.of_worker
        model = self.parameters.model
        excluded_ids = {*map(id, trained), *_parameters.ignored(model)}

        def line(name: str, tensor: torch.Tensor) -> str:
            return f"{unwrapped_name(name)} {list(tensor.shape)} of {tensor.dtype}"

        def memory_format(tensor: torch.Tensor) -> str:
            is_channels_last = _parameters.is_channels_last(_parameters.local(tensor))
            return " channels_last" if is_channels_last else ""

        named = [*model.named_parameters(), *model.named_buffers()]
        return (
            [
                f"{line(name, p)}{memory_format(p)} in group {group}"
                for p, (name, group) in trained.items()
            ],
            [line(name, tensor) for name, tensor in named if id(tensor) not in excluded_ids],
        )

    @property
    def depends_on_sgd(self) -> bool:
        """Whether workers must exchange weights in order to agree, unless all or none have SGD."""
        return self.facts.scales_inner_lr or self.facts.weighs_rows

    def _digest_of_method(self) -> str:
        facts = self.facts
        fixes_interval = facts.tunes_interval and self.asked.sets_interval
        return digest((facts.method, facts.clip_norm, facts.tunes_interval, fixes_interval))

    def agreement(self, among_sites: bool = False) -> Agreement:
        """Returns what all workers must agree on. Sites need not hold the model alike."""
        parameters = self.parameters
        facts = self.facts
        options = self._options
        local_trained = parameters.describe()
        local_others = [(tensor.shape, tensor.dtype) for tensor in parameters.others()]
        trained, others = self._whole_tensors() if among_sites else (local_trained, local_others)
        return {
            Term.TRAINED: digest(trained),
            Term.FROZEN: digest(others),
            Term.METHOD: self._digest_of_method(),
            Term.BUCKETS: digest(list(facts.bucket_ends)),
            Term.IN_BACKWARD: bool(options.in_backward),
            Term.DETERMINISTIC: bool(options.deterministic),
            Term.BROADCAST_BUFFERS: bool(options.broadcast_buffers),
            Term.AVERAGE_BUFFERS: bool(options.average_buffers),
            Term.FIND_UNUSED: bool(options.find_unused_parameters),
            Term.API: options.is_module,
            Term.CALL: options.gradients_only,
            Term.LANES: None if among_sites else options.lanes,
            Term.OFFLOAD: None if self._sites_place_state_freely else facts.offloads,
            Term.SYNC_SECONDS: facts.sync_seconds,
            **options.terms,
        }

    def details(self) -> list[str]:
        """Returns the fields and tensors behind `agreement`, so that a refusal can name one."""
        trained, others = self._whole_tensors()
        clipping = f"train.grad_clip_norm: {self.facts.clip_norm}"
        return [*self.facts.fields, clipping, *trained, *others]
