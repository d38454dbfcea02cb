"""The step records of `Run.race`, which tell later hosts how a race has ended.

Normally a new host gets the results of steps in the order of the log, and so finds the same winner by itself. Code
inside a framework has no such replay order. There the race stores its winner as the step `%race`.

A race also marks the open steps of its losers as `lost`. A retry of the run needs to know them.
"""

from typing import NamedTuple

from .._events import step_record
from .._records._replay_order import ReplayOrder
from .._records._scope_history import scope_of
from ._execution import Execution
from ._race_inboxes import Racer
from ._scope import Scopes


class StoredWinner(NamedTuple):
    """How a race has ended. A branch is given by its index."""

    branch: int
    dismissed_branches: list[int]
    """The losing branches whose inbox steps the race has cancelled, so that they take no messages."""


class WinnerStep:
    """The step `%race` of one race. In a scope with a replay order, it reads and stores nothing."""

    def __init__(self, execution: Execution) -> None:
        self._execution = execution
        self._name = _reserve_name(execution.scopes)

    def read(self) -> StoredWinner | None:
        """Returns the winner, if it is stored already."""
        record = self._execution.journal.finished.get(self._name)
        return StoredWinner(record["value"], record["dismissed"]) if record else None

    def store(self, winner: StoredWinner) -> None:
        """Appends the winner in the background."""
        if not self._name:
            return
        writer = self._execution.writer
        writer.stream(step_record({"begin": self._name}))
        record = {"step": self._name, "value": winner.branch, "dismissed": winner.dismissed_branches}
        writer.stream(step_record(record))
        # If the step around this race runs again on this host, it must find the same winner.
        self._execution.journal.add_inner_outcome(record)


def store_losses(execution: Execution, losers: set[Racer], started_by_race: list[Racer]) -> None:
    """Stores a `lost` record for each open step of a losing branch. A `Racer` is the task or future of a branch.

    For example, in a race of the steps `a` and `b`, `a` returns while `b` still runs. `a` is then the deciding step,
    and the record is `{"lost": "b#1", "to": "a#1"}`. Only steps in the scope of the deciding step get a record.

    The record also has `awaitable` if the program can still get the step's result. That is so if the program has
    passed the branch as a task, and not as a coroutine whose task the race has started.
    """
    order = execution.scopes.order()
    deciding_step = order.last_outcome
    if not deciding_step or order.has_unreplayed_steps:  # a replay stores nothing
        return
    # `tasks_around` has the task that has called an open step, and the branches of races in which that task runs.
    for step, tasks_around in [*execution.tasks_around_step.items()]:
        losers_around = losers.intersection(tasks_around)
        if scope_of(step) == scope_of(deciding_step) and losers_around:
            del execution.tasks_around_step[step]
            awaitable = {"awaitable": True} if losers_around.isdisjoint(started_by_race) else {}
            execution.writer.stream(step_record({"lost": step, "to": deciding_step, **awaitable}))


def _reserve_name(scopes: Scopes) -> str:
    """Returns the full name of the step that stores the winner, or "" in a scope with a replay order."""
    order = scopes.order()
    if isinstance(order, ReplayOrder):
        return ""
    name = scopes.next_name("%race")
    # On a new host, an order lists the recorded steps that this host must still call. A race never calls `%race`, but
    # writes its record directly, so the order of its scope must not wait for it.
    order.forget(name)
    # The agent's own order can list it, too: if a race ran inside a graph, and its host died before the graph's first
    # record, the step looks like one of the agent.
    scopes.leave_to_framework(name)
    return name
