"""Gives a framework's DataLoader the site's examples, and lets it begin at any step."""

import contextlib
import copy
import itertools
import math
from collections.abc import Callable, Iterator, Mapping, Sequence, Sized
from typing import Any, cast

import torch
import torch.distributed as dist
from torch.utils import data

from starling._base import _nested, _torch_internals
from starling._base._errors import ConfigError, RunError
from starling._comm._terms import Property
from starling._frameworks.sites._sampler import EpochBatchSampler, Sampler, has_jumped
from starling._frameworks.sites._site import Site
from starling._loop._site_handle import digest_of, timed_batches

_SAME_EXAMPLES = (
    "Starling cannot give each site its own examples from this loader, so all may train on the "
    "same. Use a DataLoader with shuffle=True on a dataset with a length{}, or pass "
    "own_sampler=True if each site has its own data or its own order. Give a stream another "
    "shard or another seed at each site"
)
_FEWEST_TELLING_VALUES = 16  # Fewer, such as a label beside a text, may be equal by chance.


class _SkippingBatchSampler:
    """Wraps a batch sampler, and skips its first batches without loading their examples."""

    def __init__(self, inner: Any) -> None:
        self.inner = inner
        self.skipped = 0

    def __getattr__(self, name: str) -> Any:
        return getattr(vars(self).get("inner"), name)

    def __len__(self) -> int:
        return len(self.inner)

    def __iter__(self) -> Iterator[Any]:
        # This runs only at the first next(), because a DataLoader may call iter() twice.
        skipped = self.skipped
        self.skipped = 0
        yield from itertools.islice(self.inner, skipped, None)


def _has_indices(loader: object) -> bool:
    if not isinstance(loader, data.DataLoader) or isinstance(loader.dataset, data.IterableDataset):
        return False
    is_dispatched = hasattr(loader, "slice_fn")  # Accelerate's process 0 reads for all.
    has_state = hasattr(getattr(loader, "base_dataloader", loader), "state_dict")
    return loader.batch_sampler is not None and not (is_dispatched or has_state)


def _epoch_sampler_for(
    loader: Any, site: Site, seed: int, per_step: int
) -> EpochBatchSampler | None:
    """Returns None unless the site's processes divide all examples, in order or at random."""
    if site.own_sampler or not _has_indices(loader):
        return None
    outer = loader.batch_sampler
    processes = dist.get_world_size()
    parts = getattr(outer, "num_processes", 1)  # of Accelerate's shard
    batches: Any = getattr(outer, "batch_sampler", None) if parts > 1 else outer
    if type(batches) is not data.BatchSampler:
        return None
    sampler: Any = batches.sampler
    name = type(sampler).__name__
    examples = len(loader.dataset)
    if type(sampler) is data.DistributedSampler and len(cast(Sized, sampler.dataset)) == examples:
        parts *= sampler.num_replicas
        seed = sampler.seed
        shuffle = sampler.shuffle
    elif name in ("RandomSampler", "SeedableRandomSampler", "SequentialSampler"):
        if len(sampler) != examples or getattr(sampler, "replacement", False):
            return None
        shuffle = name != "SequentialSampler"
    else:
        return None
    size = batches.batch_size // (parts if getattr(outer, "split_batches", False) else 1)
    epoch_sampler = EpochBatchSampler(
        examples,
        size,
        site.rank,
        dist.get_rank(),
        processes,
        seed,
        shuffle,
        batches.drop_last,
        split=site.split,
        batches_per_step=per_step,
    )
    return epoch_sampler if parts == processes else None


def loader_proxy(loader: object, **methods: Callable[..., object]) -> Any:
    """Returns an object with the loader's fields and class, which frameworks look at."""
    if not isinstance(loader, data.DataLoader):
        return type("Loader", (), methods)()
    subclass = type(type(loader).__name__, (type(loader),), methods)
    proxy: object = object.__new__(subclass)
    proxy.__dict__ = vars(loader)
    return proxy


def _report_first_example(site: Site, batch: object) -> None:
    fields = dict(batch) if isinstance(batch, Mapping) else batch
    tensors = _nested.search(fields, lambda value: type(value) is torch.Tensor)
    rows = [tensor[:1] for tensor in tensors if tensor.dim() and tensor.layout == torch.strided]
    if rows:
        advice = (
            "they seem to train on the same examples, so give the stream another shard or another "
            "seed at each site"
        )
        name = "the first example of their streams"
        is_certain = sum(row.numel() for row in rows) >= _FEWEST_TELLING_VALUES
        digest = digest_of(rows)[:8]
        site.report_data(Property(name, digest, is_certain, advice, should_differ=True))


class SeekableBatches:
    """An endless stream of a loader's batches, epoch after epoch, that can start at any batch."""

    def __init__(self, loader: Any, epoch_sampler: EpochBatchSampler | None) -> None:
        self._skipping: _SkippingBatchSampler | None = None
        self._epoch_sampler = epoch_sampler
        self._generator = torch.Generator()
        self._iterate: Callable[[Any], Iterator[Any]] = iter
        if _has_indices(loader):
            self._skipping = _SkippingBatchSampler(
                loader.batch_sampler if epoch_sampler is None else epoch_sampler
            )
            base = getattr(loader, "base_dataloader", None)
            if base is None:
                loader = copy.copy(loader)  # It may be the script's own.
                base = loader
            vars(base).update(batch_sampler=self._skipping)
            _torch_internals.drop_persistent_workers(base)
            # A loader seeds its workers at each start, which must not shift the model's dropout.
            if epoch_sampler:
                vars(base).update(generator=self._generator)
        self.loader = loader
        try:
            self.length: int | None = len(loader)
        except (TypeError, NotImplementedError):
            self.length = None

    def time_reads(self) -> None:
        """Lets method="auto" know the time of reading, which an idle step does not save."""
        base = getattr(self.loader, "base_dataloader", None)
        if base is None:
            self._iterate = timed_batches
            return
        # Accelerate's loader also waits for the GPU's kernels, when it copies a batch there.
        timed = loader_proxy(base, __iter__=lambda _: timed_batches(base))
        vars(self.loader).update(base_dataloader=timed)

    def rest_of_epoch(self, epoch: int, skipped: int) -> Iterator[Any]:
        if epoch_sampler := self._epoch_sampler:
            key = epoch_sampler.seed, epoch_sampler.site, epoch_sampler.process, epoch, skipped
            self._generator.manual_seed(hash(key))
        parts = [self.loader]
        for name in "batch_sampler", "batch_sampler", "sampler":
            parts += [getattr(part, name, None) for part in parts]
        for part in parts:
            if hasattr(part, "set_epoch"):
                part.set_epoch(epoch)
        if self._skipping is not None:
            self._skipping.skipped = skipped
        return self._iterate(self.loader)

    def _epochs(self, first: int, skipped: int) -> Iterator[Any]:
        for epoch in itertools.count(first):
            is_empty = True
            for batch in self.rest_of_epoch(epoch, skipped if epoch == first else 0):
                is_empty = False
                yield batch
            if is_empty:
                raise RunError(f"the training loader has given no batch in its pass {epoch}")

    def open_stream(self, site: Site, position: int) -> None:
        """Reads a stream up to `position` before the site joins, so that no member waits for that.

        The stream then ignores `seek`. A loader with indices is left alone.
        """
        if self._skipping is not None:
            return
        epoch, skipped = divmod(position, self.length) if self.length else (0, position)
        batches = self._epochs(epoch, 0)
        first = next(batches)
        _report_first_example(site, first)
        rest = itertools.islice(itertools.chain([first], batches), skipped, None)
        self.iterator: Iterator[Any] = itertools.chain([next(rest)], rest)

    def seek(self, position: int) -> None:
        """Makes `iterator` an endless iterator from that batch on."""
        if self._skipping is None:
            return
        if self.length:
            self.iterator = self._epochs(*divmod(position, self.length))
        else:  # A batch sampler need not have a length.
            self.iterator = itertools.islice(self._epochs(0, 0), position, None)

    def close(self) -> None:
        """Ends the loader's workers, whose forks hold the site's sockets."""
        self.iterator = iter(())
        if self._skipping is not None:
            base = getattr(self.loader, "base_dataloader", self.loader)
            _torch_internals.drop_persistent_workers(base)


def epoch_and_batch(step: int, per_step: int, per_epoch: int) -> tuple[int, int]:
    """Returns a step's epoch, and its first batch in that. An epoch's last step may be short."""
    epoch, steps = divmod(step, math.ceil(per_epoch / per_step))
    return epoch, steps * per_step


def first_batch(step: int, per_step: int, per_epoch: int) -> int:
    """Returns how many batches the steps before `step` have."""
    epoch, batch = epoch_and_batch(step, per_step, per_epoch)
    return epoch * per_epoch + batch


def for_trainer(
    loader: Any, site: Site, seed: int, per_step: int, max_steps: int
) -> tuple[SeekableBatches, int]:
    """Returns the batches for a framework's own loop, and how many make an epoch."""
    epoch_sampler = _epoch_sampler_for(loader, site, seed, per_step)
    if epoch_sampler is None and not site.own_sampler:
        raise ConfigError(_SAME_EXAMPLES.format(""))
    batches = SeekableBatches(loader, epoch_sampler)
    if batches.length == 0:
        raise ConfigError("the training loader has no batch")
    batches.time_reads()
    if epoch_sampler is not None:
        site.report_split(epoch_sampler)
        site.add_dataset(epoch_sampler.examples)
    if max_steps <= 0:
        site.warn_of_whole_epochs()
    requested = (site.steps_per_epoch or 0) * per_step
    count = requested or batches.length or max_steps * per_step
    if count <= 0:
        raise ConfigError("a loader without a length needs max_steps or steps_per_epoch")
    site.set_examples_per_step(batch_size_of(loader) * per_step)
    return batches, count


def for_script(loader: Any, site: Site, seed: int, per_step: int, epoch_ends_step: bool) -> Any:
    """Returns a loader that follows steps().

    One that does not shuffle is returned as it is, because it may be for evaluation.
    `epoch_ends_step` says that the end of an epoch also ends a step.
    """
    epoch_sampler = _epoch_sampler_for(loader, site, seed, per_step)
    if not epoch_sampler or not epoch_sampler.shuffle:
        return loader
    batches = SeekableBatches(loader, epoch_sampler)
    length = len(epoch_sampler)
    if length == 0 and site.split:
        raise ConfigError("split_epochs leaves the loader no batch, because it drops the last one")
    site.report_split(epoch_sampler)
    last_step: int | None = None  # the step of the last batch
    epoch = 0
    consumed = 0

    def position() -> tuple[int, int]:
        step = site.trained_steps
        return (
            epoch_and_batch(step, per_step, length)
            if epoch_ends_step
            else divmod(step * per_step, length)
        )

    def iterate(_loader: object) -> Iterator[Any]:
        nonlocal last_step, epoch, consumed
        if not (site.is_training and torch.is_grad_enabled()):  # Evaluation needs a whole epoch.
            step = site.trained_steps
            current_epoch, _ = position()
            for batch in batches.rest_of_epoch(current_epoch, 0):
                yield batch
                if site.trained_steps != step and length > per_step:  # The script does train on it.
                    break
            else:
                return
            last_step = None
        total = site.handle.total_steps
        if total and total % math.ceil(length / per_step) == 0:
            site.warn_of_whole_epochs()
        while True:
            if has_jumped(last_step, site.trained_steps):
                epoch, consumed = position()
            elif consumed == length:
                epoch += 1
                consumed = 0
            for batch in batches.rest_of_epoch(epoch, consumed):
                site.set_examples_per_step(epoch_sampler.batch_size * per_step)
                site.warn_of_absent_sites()
                last_step = site.trained_steps
                consumed += 1
                yield batch
                if has_jumped(last_step, site.trained_steps):
                    break
            else:
                return

    return loader_proxy(batches.loader, __iter__=iterate)


def weighing(loader: Any, site: Site, per_step: int) -> Any:
    """Returns a loader whose batch size becomes the site's weight, if the script trains on it."""
    examples = batch_size_of(loader) * per_step
    if not site.examples_per_step:
        site.set_examples_per_step(examples)

    def weigh(batch: object) -> object:
        if site.is_training and torch.is_grad_enabled():
            site.set_examples_per_step(examples)
        return batch

    return loader_proxy(loader, __iter__=lambda _: map(weigh, loader))


def refuse_same_examples(site: Site, loaders: Sequence[object], hint: str) -> None:
    """One of `loaders` is trained on, so one must give each site its own examples."""
    samplers = [getattr(loader, "batch_sampler", None) for loader in loaders]
    samplers += [getattr(sampler, "batch_sampler", None) for sampler in samplers]
    is_ours = any(isinstance(sampler, _SkippingBatchSampler | Sampler) for sampler in samplers)
    if loaders and not (is_ours or site.own_sampler):
        raise ConfigError(_SAME_EXAMPLES.format(hint))


def batch_size_of(loader: object) -> int:
    """Returns the examples in one process's batch, or 0 if the loader does not tell."""
    # Accelerate's loaders know the batch of all processes.
    with contextlib.suppress(AttributeError, TypeError):
        return int(cast(Any, loader).total_batch_size) // dist.get_world_size()
    for owner in getattr(loader, "batch_sampler", None), loader:
        size = getattr(owner, "batch_size", None)
        if isinstance(size, int):
            return size
    return 0
