"""Batch samplers whose order is a function of the seed, the site and the step."""

import dataclasses
import itertools
import math
import weakref
from collections.abc import Callable, Iterable, Iterator, Sequence, Sized
from typing import TypeVar

import numpy

from starling._base._errors import ConfigError
from starling._frameworks.sites._epoch_split import BatchPart, EpochSplit, warn_of_whole_epochs
from starling._loop._site_handle import SiteHandle
from starling._loop._training_mixin import TrainingMixin

_Batch = TypeVar("_Batch")

# How the samplers of each run divide their epochs. Sites must agree on all of them.
_splits: "weakref.WeakKeyDictionary[TrainingMixin, set[str]]" = weakref.WeakKeyDictionary()


def check_count(name: str, value: object, least: int = 1) -> None:
    if isinstance(value, bool) or not isinstance(value, int | numpy.integer) or value < least:
        raise ConfigError(f"{name} is a whole number of at least {least}, not {value!r}")


def has_jumped(previous_step: int | None, step: int) -> bool:
    return previous_step is None or step - previous_step not in (0, 1)


@dataclasses.dataclass
class EpochBatchSampler:
    """A batch sampler for one process's share of an epoch.

    Its site reads all examples, unless it has a `split`. Accelerate reads the fields.
    """

    examples: int
    batch_size: int
    site: int
    process: int
    num_processes: int
    seed: int
    shuffle: bool
    drop_last: bool
    epoch: int = 0
    split: EpochSplit | None = None
    batches_per_step: int = 1

    def set_epoch(self, epoch: int) -> None:
        self.epoch = epoch

    def _part(self) -> BatchPart:
        assert self.split is not None
        return self.split.part(self.batch_size * self.num_processes * self.batches_per_step)

    def describe_split(self) -> str:
        """Returns what must be equal at all sites, so that their examples are disjoint."""
        assert self.split is not None
        order = f"seed {self.seed}" if self.shuffle else "in order"
        size = self._part().global_size
        return (
            f"{self.examples} examples in {self._count_batches(size)} steps of {size}, {order}, "
            f"divided {self.split.describe()}"
        )

    def _count_batches(self, size: int) -> int:
        full_batches, remainder = divmod(self.examples, size)
        if remainder and not self.drop_last:
            return full_batches + 1
        return full_batches

    def __len__(self) -> int:
        if self.split is None:
            return self._count_batches(self.batch_size * self.num_processes)
        return self._count_batches(self._part().global_size) * self.batches_per_step

    def _of_site(self, order: numpy.ndarray) -> numpy.ndarray:
        if self.split is not None:
            first, size, global_size = self._part()
            by_step = numpy.resize(order, (self._count_batches(global_size), global_size))
            return by_step[:, first : first + size].ravel()
        # Sites begin at 0, 1/2, 1/4, 3/4 and so on, which spreads them however many will come.
        bits = f"{self.site:b}"
        offset = (self.examples * int(bits[::-1], 2)) >> len(bits)
        return numpy.roll(order, -offset)

    def __iter__(self) -> Iterator[list[int]]:
        order = numpy.arange(self.examples)
        if self.shuffle:
            # RandomState's stream is the same in all versions of NumPy, in which sites may differ.
            key = [*divmod(int(self.seed) % 2**64, 2**32), self.epoch]
            numpy.random.RandomState(key).shuffle(order)
        order = self._of_site(order)
        site_batch_size = self.batch_size * self.num_processes
        if self.num_processes > 1:  # Pad the epoch, so that every process has a last batch.
            order = numpy.resize(order, len(self) * site_batch_size)
        for start in range(
            self.process * self.batch_size, len(self) * site_batch_size, site_batch_size
        ):
            yield order[start : start + self.batch_size].tolist()


class Sampler:
    """An endless `batch_sampler` whose batches follow from the seed, the worker and the step.

        sampler = starling.Sampler(optimizer, dataset, batch_size=8)
        batches = sampler.follow(DataLoader(dataset, batch_sampler=sampler, num_workers=4))
        for step in optimizer.steps(total):
            batch = next(batches)

    With `split_epochs`, the sites or workers make each pass together. Otherwise each passes over
    all examples, from a place of its own in their common order. A site or worker divides its
    examples among its processes. There is no state to save or share.

    Args:
        run: The `starling.Optimizer` or `starling.DataParallel` whose steps count.
        dataset: Anything with a length.
        batch_size: That of one process. Sites may differ in it.
        seed: It is equal in all processes.
        shuffle: Gives each pass a random order.
        drop_last: Leaves out a pass's last batch if that is short. Otherwise a worker of several
            processes fills it with the pass's first examples.
        batches_per_step: How many a process accumulates in each step.
        split_epochs: Divides each pass among the sites or workers, as for `starling.hf.Trainer`.
            This site then has no idle steps. Create such a sampler before the loop, so that sites
            can compare it. With None, a site whose loop has a whole number of epochs is warned.

    Attributes:
        steps_per_epoch: The steps of one pass, rounded up.
    """

    def __init__(
        self,
        run: TrainingMixin,
        dataset: Sized,
        batch_size: int,
        *,
        seed: int = 0,
        shuffle: bool = True,
        drop_last: bool = False,
        batches_per_step: int = 1,
        split_epochs: bool | Sequence[int] | None = None,
    ) -> None:
        if not isinstance(run, TrainingMixin) or not isinstance(dataset, Sized):
            raise ConfigError(
                "Sampler takes a starling.Optimizer or DataParallel and a dataset with a length, "
                f"not a {type(run).__name__} and a {type(dataset).__name__}"
            )
        check_count("batch_size", batch_size)
        check_count("batches_per_step", batches_per_step)
        check_count("seed", seed, least=0)
        self._handle = SiteHandle(run)
        self._run = run
        workers = self._handle.listed_workers
        may_grow = self._handle.facts.is_elastic
        split = EpochSplit.from_option(split_epochs, run.worker, workers, may_grow)
        self._warns_of_epochs = split_epochs is None and workers > 1
        self._epoch_sampler = EpochBatchSampler(
            examples=len(dataset),
            batch_size=batch_size,
            site=run.worker,
            process=self._handle.in_worker.rank,
            num_processes=self._handle.in_worker.processes,
            seed=seed,
            shuffle=shuffle,
            drop_last=drop_last,
            split=split,
            batches_per_step=batches_per_step,
        )
        self._per_step = batches_per_step
        if not len(self._epoch_sampler):
            raise ConfigError(f"{len(dataset)} examples are too few for a batch in each process")
        self.steps_per_epoch = math.ceil(len(self._epoch_sampler) / batches_per_step)
        if split is not None:
            self._handle.forbid_idle_steps()
            splits = _splits.setdefault(run, set())
            splits.add(self._epoch_sampler.describe_split())
            self._handle.report(sampler_splits=frozenset(splits))

    def _from_this_step(self) -> Iterator[list[int]]:
        if self._handle.has_lost_step():
            raise ConfigError(
                "starling.Sampler would begin at the first batch, because the loaded checkpoint "
                "holds no step. Draw the batches inside a loop over steps(total, start=step), "
                "where a new run has start=0"
            )
        first_epoch, skip = divmod(
            self._handle.trained_steps * self._per_step, len(self._epoch_sampler)
        )
        epochs = (
            dataclasses.replace(self._epoch_sampler, epoch=epoch)
            for epoch in itertools.count(first_epoch)
        )
        return itertools.islice(itertools.chain.from_iterable(epochs), skip, None)

    def __iter__(self) -> Iterator[list[int]]:
        return self._restart_on_jump(self._from_this_step)

    def follow(self, loader: Iterable[_Batch]) -> Iterator[_Batch]:
        """Yields the batches of a loader that has this sampler.

        When the site goes on at another step, it drops those that the loader has read ahead.
        Without `num_workers`, `iter(loader)` does as well.
        """
        if getattr(loader, "batch_sampler", None) is not self:
            raise ConfigError("follow() takes a DataLoader with this sampler as its batch_sampler")
        return self._restart_on_jump(loader.__iter__)

    def _restart_on_jump(self, start: Callable[[], Iterator[_Batch]]) -> Iterator[_Batch]:
        previous_step = None
        while True:
            step = self._handle.trained_steps
            if has_jumped(previous_step, step):
                batches = start()
            previous_step = step
            if self._handle.is_in_site_loop and self._handle.in_worker.rank == 0:
                self._warn_of_coverage()
            yield next(batches)

    def _warn_of_coverage(self) -> None:
        """Says once that an epoch leaves out examples, or has each of them at every site."""
        if split := self._epoch_sampler.split:
            split.warn_of_absent_sites(self._run.members)
        total = self._handle.total_steps
        if self._warns_of_epochs and total and total % self.steps_per_epoch == 0:
            self._warns_of_epochs = False
            warn_of_whole_epochs("to the Sampler")
