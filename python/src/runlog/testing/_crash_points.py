"""The points in a run at which the crash test lets a host die, and how to find the same point in another trial.

A trial is one run of the agent with at most one crash.
"""

from collections import Counter
from collections.abc import Callable, Collection
from typing import NamedTuple

from .._lease._crash_points import Moment

_MOMENT_TEXTS = {
    "before": "before the function of the {}",
    "text": "inside the text of the {}",
    "after": "after the function of the {}, before its result is stored",
    "stored": "after the result of the {} is stored",
    "waits": "while the {} waits",
    "end": "before the end of the run is stored",
}


class CrashPoint(NamedTuple):
    """Where a host can die."""

    moment: Moment
    part: str
    """The part of the agent: `step NAME`, or `node NAME` in a LangGraph graph."""
    child: str | None
    """The name of the agent, if the point is in a child run."""
    line: str
    """The location in the user's code as ` (FILE:LINE)`, or empty."""

    def __str__(self) -> str:
        in_child = f" in the child {self.child}" if self.child else ""
        return _MOMENT_TEXTS[self.moment].format(self.part) + in_child + self.line


class CrashPointIds:
    """Gives each point of a trial an id that is the same in all trials, also if parallel steps change their order."""

    def __init__(self, fixed_parts: Collection[str]) -> None:
        """`fixed_parts` has the steps and nodes whose names are the same in all trials.

        Other names contain an id that is new in each trial, such as that of a tool call. So they all count as "?".
        """
        self._fixed_parts = fixed_parts
        self._count_by_kind = Counter[object]()

    def next_id(self, point: CrashPoint) -> object:
        """Returns the id of the trial's next point: its kind, and how many points of that kind there have been."""
        part = point.part if point.part in self._fixed_parts else "?"
        kind = (point.moment, point.child, part)
        self._count_by_kind[kind] += 1
        return kind, self._count_by_kind[kind]

    def matcher_for(self, point_id: object) -> Callable[[CrashPoint], bool]:
        """Returns a function that gets each point of a trial in order, and is true for the point with this id."""
        return lambda point: self.next_id(point) == point_id


def describe_first_difference(first_trial: list[CrashPoint], second_trial: list[CrashPoint]) -> str:
    """Describes the first point at which two trials without a crash differ, or returns ""."""
    for first, second in zip(first_trial, second_trial, strict=False):
        # The name of a tool's step has the id of its call, which can be new in each trial.
        if first.line != second.line or (first.part != second.part and "tool:" not in first.part):
            return f"One run is {first}, and the other is {second}.\n"
    return ""
