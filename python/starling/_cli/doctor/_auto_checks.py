"""The list of the checks of method="auto", and the loop that runs them."""

import contextlib
import io
from collections.abc import Callable, Sequence

import torch
import torch.distributed as dist

from starling._cli.doctor._loopback import Loopback
from starling._cli.doctor._regime_check import check_change
from starling._cli.doctor._report import Log, Report, check_line
from starling._cli.doctor._site_checks import SiteChecks
from starling._cli.doctor._verdict import SKIPPED, Verdict
from starling._comm._nodes import ProcessLocation

_OF_SITES: dict[str, Callable[[SiteChecks], Verdict]] = {
    "float32_state": SiteChecks.float32_state,
    "bfloat16_state": SiteChecks.bfloat16_state,
    "bfloat16_weights": SiteChecks.bfloat16_weights,
    "offloaded_state": SiteChecks.offloaded_state,
    "pinned_messages": SiteChecks.pinned_messages,
    "state_move": SiteChecks.state_move,
    "compressed_average": SiteChecks.compressed_average,
}
_CHANGE = "change_from_all_reduce"
NAMES = [*_OF_SITES, _CHANGE]


def _is_on_one_machine() -> bool:
    places = [ProcessLocation.of_process()] * dist.get_world_size()
    dist.all_gather_object(places, places[0])
    return len(set(places)) == 1


def _run_check(name: str, loopback: Loopback, device: torch.device) -> Verdict:
    if torch.__version__ < "2.7":
        return Verdict(SKIPPED, "starling.DataParallel needs torch 2.7")
    is_on_one_machine = _is_on_one_machine()
    if name == _CHANGE:
        return check_change(device, is_on_one_machine).of_job()
    if not is_on_one_machine:
        return Verdict(SKIPPED, "it needs a job on one machine")
    return _OF_SITES[name](SiteChecks(loopback, device)).of_job()


def check_auto(report: Report, names: Sequence[str], device: torch.device, log: Log) -> None:
    """Runs the checks of these names, and fills in `report`."""
    report["checks"] = {}
    log('\nThe checks of method="auto":')
    with contextlib.closing(Loopback()) as loopback:
        for name in names:
            result = {"status": "running", "detail": ""}
            report["checks"][name] = result
            log(None)
            # The runs tell of their choices and of an allocation that fails on purpose.
            with contextlib.redirect_stderr(io.StringIO()):
                verdict = _run_check(name, loopback, device)
            result.update(status=verdict.status, detail=verdict.detail)
            log(check_line(name, result))
