"""What a checkpoint holds of the stages of method="auto" in one job."""

import json
from typing import NamedTuple

from starling._base._errors import ConfigError
from starling._method.plan._stages import Method, Stage


class SavedStages(NamedTuple):
    """The state of AutoStages, which is equal in all processes."""

    stages: list[Stage]
    order: list[int] | None = None
    overlaps: bool = True
    stalls: int = 0

    def to_text(self) -> str:
        stages = [[one.at_step, one.method.value, one.offloads] for one in self.stages]
        return json.dumps([stages, *self[1:]])

    @classmethod
    def from_text(cls, text: str) -> "SavedStages":
        try:
            (first, *others), order, overlaps, stalls = json.loads(text)
            entries = [first, *others]
            stages = [
                Stage(int(at), Method(name), bool(offloads)) for at, name, offloads in entries
            ]
            return cls(stages, order and [*map(int, order)], bool(overlaps), int(stalls))
        except (TypeError, ValueError, OverflowError) as error:
            raise ConfigError(f'the state of method="auto" is damaged: {error}') from error
