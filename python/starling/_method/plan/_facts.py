"""The properties of a resolved method, as the engine reports them."""

import dataclasses
import functools
from typing import Any

from starling import _engine


@dataclasses.dataclass(frozen=True)
class Facts:
    """The properties of a method as resolved for a model (FactsOf in loop/bindings.cc)."""

    method: str  # its resolved config
    fields: tuple[str, ...]  # the same as lines such as "mixing.every_steps: 5"
    notes: tuple[str, ...]  # warnings
    replaced_optimizer: str  # the recipe's, if a torch optimizer takes its place
    workers: int
    offsets: tuple[int, ...]  # of the tensors in the flat buffer
    sizes: tuple[int, ...]
    matrix_rows: tuple[int, ...]  # of each, as in AsMatrix (comm/block_layout.h)
    bucket_ends: tuple[int, ...]
    lrs: tuple[float, ...]  # by parameter group
    subgroups: tuple[list[int], ...]  # the workers that all-reduce among themselves
    timeout: float
    clip_norm: float
    every_steps: int
    sync_seconds: float | None
    replicated: bool  # The method is all-reduce without compression.
    defers_update: bool  # Its update can wait for the script's step().
    workers_are_equal: bool
    sends_early: bool  # It can send weights before it has a gradient.
    state_is_shared: bool
    python_parts: tuple[str, ...]  # "algorithm", "compressor" or "topology", if written in Python
    precision: str  # mixing.precision
    has_topology: bool
    is_elastic: bool  # The set of workers may change, with site= or a history.
    offloads: bool
    takes_tokens: bool
    takes_norms: bool
    algorithm: str
    compresses: bool
    compressor: str
    message_bytes: int  # of the whole model in that compressor
    overlaps: bool
    takes_shards: bool
    has_outer_step: bool  # These two are as in python/loop/loop_plan.h.
    stays_in_flight: bool
    inner_is_sgd: bool
    keeps_local_steps: bool  # The algorithm is overlapped_diloco.
    tunes_interval: bool  # With method="auto", `every_steps` is only the first interval.
    delay: int  # steps from a mixing to its outer step
    fragments: int  # that take turns; each turn then counts as a mixing (optim/timetable.h)
    may_scale_progress: bool  # It must then be told of a script that edits the weights.

    @classmethod
    def of(cls, plan: _engine.LoopPlan) -> "Facts":
        facts: dict[str, Any] = plan.facts()
        facts.update(
            {name: tuple(value) for name, value in facts.items() if isinstance(value, list)}
        )
        return cls(**facts)

    def _field(self, path: str) -> str:
        prefix = f"{path}: "
        return next((one[len(prefix) :] for one in self.fields if one.startswith(prefix)), "0")

    def algorithm_number(self, name: str) -> float:
        """Returns a numeric field of the algorithm's config, or 0 if that is absent."""
        return float(self._field(f"algorithm.config.{name}"))

    @property
    def seed(self) -> int:
        return int(self._field("seed"))

    @property
    def compressor_bits(self) -> int:
        return int(self._field("mixing.compressor.config.bits"))

    def _algorithm_flag(self, name: str) -> bool:
        return f"algorithm.config.{name}: true" in self.fields

    @property
    def scales_inner_lr(self) -> bool:
        return self._algorithm_flag("scale_inner_lr")

    @property
    def weighs_rows(self) -> bool:
        return self._algorithm_flag("row_weights")

    @property
    def has_bfloat16_state(self) -> bool:
        return self._algorithm_flag("bfloat16_state")

    @functools.cached_property
    def rejects_outliers(self) -> bool:
        limits = map(self.algorithm_number, ("reject_above", "spike_factor"))
        return self.has_outer_step and any(limits)

    @property
    def in_python(self) -> bool:
        """Whether the algorithm is written in Python."""
        return "algorithm" in self.python_parts

    @property
    def needs_steps(self) -> bool:
        """Whether the loop steps once in each iteration of steps(), and nowhere else."""
        return self.is_elastic or self.sync_seconds is not None
