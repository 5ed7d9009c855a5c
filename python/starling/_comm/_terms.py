"""The settings on which all workers must agree before they train together."""

import dataclasses
import enum
from typing import NamedTuple


class Term(enum.Enum):
    """A setting that must be equal in all workers, in the words that follow "differ in"."""

    TRAINED = "the trained parameters (names, shapes, types or groups)"
    FROZEN = "the model's frozen parameters or buffers"
    METHOD = "the method"
    BUCKETS = "the buckets (train.bucket_mb)"
    IN_BACKWARD = "in_backward"
    DETERMINISTIC = "deterministic"
    BROADCAST_BUFFERS = "broadcast_buffers"
    AVERAGE_BUFFERS = "average_buffers"
    FIND_UNUSED = "find_unused_parameters"
    API = "whether they use starling.DataParallel or starling.Optimizer"
    CALL = "whether they are wrapping a model or making an optimizer's first step"
    LANES = "lanes"
    OFFLOAD = "offload"
    SYNC_SECONDS = "train.sync_seconds"
    SCHEDULE = (
        "the number of steps, or those that evaluate or end an epoch (sites that differ in "
        "processes, batches or data have unequal epochs: count in steps, or give all the same "
        "steps_per_epoch=, or list each site's examples per step, as in split_epochs=[64, 32])"
    )
    SCHEDULER_STRIDE = (
        "the number of processes, by which Accelerate multiplies a prepared scheduler's steps "
        "(leave the scheduler out of prepare)"
    )


Agreement = dict[Term, object]


class Part(NamedTuple):
    """A piece of what a property covers, such as a tensor. A message names one that differs."""

    name: str
    value: str
    is_required: bool  # A property is not required of sites that differ only in other parts.


class Property(NamedTuple):
    """A fact that sites compare if both report it. Its name follows "differs in" in a message."""

    name: str
    value: str
    is_required: bool  # A difference refuses the site, and otherwise gives a warning.
    advice: str
    should_differ: bool = False  # Equal values then count as the difference.
    parts: tuple[Part, ...] = ()


@dataclasses.dataclass(frozen=True)
class FrameworkReport:
    """What a framework's adapter knows about its site."""

    properties: tuple[Property, ...] = ()
    of_data: tuple[Property, ...] = ()  # A checkpoint does not record these.
    # The framework saves a model without these weights, and their files supply them when it is
    # loaded. The names are without those of wrappers. None means that the script may save anything.
    unsaved_weights: frozenset[str] | None = None
    epoch_split: str = ""  # how the sites divide an epoch, if they do
    sampler_splits: frozenset[str] = frozenset()  # the same for each starling.Sampler
