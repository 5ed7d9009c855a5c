"""Gives the quantized hook to each DDP and HSDP model that a program builds, for `starling run`."""

import functools
import os
from typing import Any

import torch
from torch.nn.parallel import DistributedDataParallel

from starling._auto._report import print_message
from starling._base import _torch_internals
from starling._base._errors import ConfigError
from starling._loop import _closing_report, _sharding_advice
from starling._loop._hooked_model import Bits, HookedModel
from starling._loop._quantized_hook import check_bits, why_unsupported
from starling._model._hooks import not_compiled

# With one of these, all processes run this command. A program's own child processes would not.
_OF_LAUNCHERS = "LOCAL_RANK", "SLURM_PROCID", "OMPI_COMM_WORLD_RANK"
_NO_LAUNCHER = "its processes were not started by torchrun, srun or mpirun"


def _is_first_process() -> bool:
    if torch.distributed.is_initialized():
        return torch.distributed.get_rank() == 0
    return os.environ.get("RANK", "0") == "0"


class EveryModel:
    """Hooks each model at its first forward pass, by when a script has set its own hooks."""

    def __init__(self, bits: Bits) -> None:
        check_bits(bits)
        if torch.__version__ < "2.7":
            raise ConfigError(f"this command needs torch 2.7, and not {torch.__version__}")
        self._bits = bits
        self._has_launcher = any(name in os.environ for name in _OF_LAUNCHERS)
        self._latest: HookedModel | None = None
        self._told: set[str] = set()
        self._watch_ddp()
        _torch_internals.after_fsdp_setup(not_compiled(self._serve))

    def _watch_ddp(self) -> None:
        construct = DistributedDataParallel.__init__

        @functools.wraps(construct)
        def construct_and_watch(ddp: DistributedDataParallel, *given: Any, **named: Any) -> None:
            construct(ddp, *given, **named)

            @not_compiled
            def before_forward(model: torch.nn.Module, _: object) -> None:
                if torch.is_grad_enabled():
                    handle.remove()
                    self._serve(model)

            handle = _torch_internals.before_forward(ddp, before_forward)

        DistributedDataParallel.__init__ = construct_and_watch  # type: ignore[method-assign, assignment]

    def _serve(self, model: torch.nn.Module) -> None:
        if advice := _sharding_advice.of(model):
            self._tell_once(advice)
        elif problem := why_unsupported(model, self._bits) if self._has_launcher else _NO_LAUNCHER:
            self._tell_once(f"A model runs unchanged, because {problem}.")
        else:
            self._latest = HookedModel(model, self._bits)

    def _tell_once(self, message: str) -> None:
        if message not in self._told and _is_first_process():
            print_message([message])
        self._told.add(message)

    def report(self) -> None:
        """Tells what compression has saved the last model, or that there was none."""
        if self._latest is None and not self._told:
            self._tell_once(
                "The program has run unchanged, because this process has trained no model with "
                "DistributedDataParallel or fully_shard."
            )
        elif self._latest is not None and self._latest.is_first:
            if compression := self._latest.compression:
                print_message(_closing_report.describe_compression(compression))
