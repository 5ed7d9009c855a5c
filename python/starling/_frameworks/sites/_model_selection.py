"""Makes early stopping and the choice of the best model the run's, and not each site's."""

import math
import zlib
from collections.abc import Callable

from starling._base import _warnings
from starling._base._errors import RunError
from starling._frameworks.sites._site import Site
from starling._loop._site_handle import property_of_setting

_ROUNDING = 0.01  # Hardware and batch sizes move a metric by less than this share.


def _mean(values: list[float]) -> float:
    """Keeps the bits of equal values."""
    return values[0] if len(set(values)) == 1 else sum(values) / len(values)


class ModelSelection:
    """The sites' agreement on the monitored metrics, on an early stop, and on the best model.

    Each average is followed by exactly one exchange of metrics and one vote, if all its members
    monitor the same `names`.
    """

    def __init__(self, site: Site, names: list[str]) -> None:
        self._site = site
        self._handle = site.handle
        self.names = [] if site.own_metrics else names
        self.is_common = False  # among the members of the last average
        self.stops_early = False
        self._owes_metrics = False
        self._owes_vote = False
        self._has_warned = False
        advice = "each site decides by itself, so they may end with different models"
        name = "the metrics for early stopping and the best model"
        site.report(property_of_setting(name, self.names, advice))

    def start(self) -> None:
        if self.names:
            self._handle.set_offer(1 + zlib.crc32(repr(self.names).encode()))

    def after_average(self) -> None:
        self.is_common = self._handle.is_offer_common
        self._owes_metrics = self.is_common
        self._owes_vote = self.is_common

    def common_metrics(self, own: dict[str, float]) -> dict[str, float]:
        """Returns the mean over the sites for each metric that this one has measured."""
        if not self._owes_metrics:
            return own
        self._owes_metrics = False
        rows = self._handle.gather_from_sites([own.get(name, math.nan) for name in self.names])
        common = dict(own)
        for index, name in enumerate(self.names):
            values = [row[index] for row in rows.values() if not math.isnan(row[index])]
            if values and name in own:
                self._warn_if_unequal(name, values)
                common[name] = _mean(values)
        return common

    def _warn_if_unequal(self, name: str, values: list[float]) -> None:
        if self._has_warned or math.isclose(min(values), max(values), rel_tol=_ROUNDING):
            return
        self._has_warned = True
        if self._handle.in_worker.rank == 0:
            _warnings.warn(
                f"the sites measure {name} from {min(values):.4g} to {max(values):.4g} on one "
                "model. Early stopping and the best model follow their mean, which shifts when a "
                "site leaves or joins, so prefer a common validation set"
            )

    def vote(self, stops_early: bool) -> bool:
        """Returns whether the run stops early, which it does if any site says so."""
        if self._owes_vote:
            self.common_metrics({})
            self._owes_vote = False
            rows = self._handle.gather_from_sites([float(stops_early)])
            self.stops_early = any(vote for (vote,) in rows.values())
        return self.stops_early

    def share_best(self, score: list[float], load: Callable[[], None]) -> tuple[list[float], bool]:
        """Gives all sites the model with the highest score.

        `load` puts this site's candidate into the model. If all have the same score, no model
        changes. Returns the highest score, and whether this site's candidate has it.
        """
        scores = self._handle.gather_from_sites(score)
        source = max(scores, key=scores.__getitem__)
        if any(other != scores[source] for other in scores.values()):
            if source == self._site.rank:
                load()
            self._handle.copy_model_from(source)
            if source not in self._handle.gather_from_sites([0]):
                raise RunError(f"site {source} was lost while it sent the best model of the run")
        return scores[source], scores[source] == scores[self._site.rank]
