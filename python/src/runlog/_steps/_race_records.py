"""The step records of `Run.race`, which tell later hosts how a race has ended.

For example, an agent races the steps `a` and `b`, and `a` returns while `b` still runs. There are two kinds of records:

- `{"lost": "b#1", "to": "a#1"}` tells a retry of the run that `b` has lost.
- `{"step": "%race#1", "value": 0, ...}` has the index of the winner. Only a race inside a framework such as LangGraph
  stores it. Elsewhere a new host gets the results of steps in the recorded order, and so finds the same winner.
"""

from typing import NamedTuple

from .._api_types import JsonObject
from .._events import step_record
from .._records._replay_order import ReplayOrder
from .._records._scope_history import scope_of
from ._execution import Execution
from ._framework import Reuse, current_framework
from ._race_inboxes import Racer


class StoredWinner(NamedTuple):
    """How a race has ended. A branch is given by its index."""

    branch: int
    dismissed_branches: list[int]
    """The losing branches whose inbox steps the race has cancelled, so that they take no user messages."""


class WinnerStep:
    """The step `%race` of one race. Outside frameworks, it has no name, and reads and stores nothing."""

    def __init__(self, execution: Execution) -> None:
        self._execution = execution
        self._name = ""
        self._before_pause = current_framework.get().before_pause
        scopes = execution.scopes
        order = scopes.order()
        is_in_framework = not isinstance(order, ReplayOrder)
        if is_in_framework:
            self._name = scopes.next_name("%race")
            # A new host is expected to call each recorded step again. But nobody calls this one, because the race
            # writes its records directly. So neither the race's scope nor the agent's may wait for that call.
            order.forget(self._name)
            scopes.leave_to_framework(self._name)

    async def read(self) -> StoredWinner | None:
        """Returns the winner, if an earlier host or a run before a pause has stored it."""
        record = self._execution.journal.finished.get(self._name)
        if not record and self._before_pause:
            record = (await self._before_pause.take(self._name, None, Reuse.SAME_DECISIONS)).outcome
        return StoredWinner(record["value"], record["dismissed"]) if record else None

    def store(self, winner: StoredWinner) -> None:
        """Appends the winner in the background."""
        if not self._name:
            return
        writer = self._execution.writer
        marks = self._before_pause.marks_for(None) if self._before_pause else {}
        writer.stream(step_record({"begin": self._name, **marks}))
        record = {"step": self._name, "value": winner.branch, "dismissed": winner.dismissed_branches}
        writer.stream(step_record(record))
        # If the step around this race runs again on this host, it must find the same winner.
        self._execution.journal.add_inner_outcome(record)


def store_losses(execution: Execution, losers: set[Racer], started_by_race: list[Racer]) -> None:
    """Stores a `lost` record for each open step that runs in a losing branch.

    A `Racer` is the task of a branch. `started_by_race` has those that the race itself has created.
    """
    order = execution.scopes.order()
    winning_step = order.last_outcome  # `a` in the example: its result is the last that the code has got
    if not winning_step or order.has_unreplayed_steps:  # a replay stores nothing
        return
    for open_step, enclosing_tasks in [*execution.tasks_around_step.items()]:
        losing_branches = losers.intersection(enclosing_tasks)
        if scope_of(open_step) != scope_of(winning_step) or not losing_branches:
            continue
        del execution.tasks_around_step[open_step]  # a step loses only once
        record: JsonObject = {"lost": open_step, "to": winning_step}
        if losing_branches.isdisjoint(started_by_race):
            record["awaitable"] = True  # the program has made these tasks itself, so it can still get the result
        execution.writer.stream(step_record(record))
