"""The interface through which the steps of one scope follow the history that earlier hosts have recorded.

A scope is the agent, or the function of one step. Usually its steps must return in their recorded order, which the
subclass `ReplayOrder` enforces. But a framework such as LangGraph skips and retries parts of the agent by itself.
Inside it, this base class is used: it matches steps with their records only by name.

A step *hands over* its result when it returns it to the code that has called the step. A result is *optional* if it is
from a failed run that this run retries, and the code need not call its step again.
"""

from collections.abc import Sequence

from .._api_types import JsonObject
from ._dropped_model_calls import RecordedModelCalls
from ._event_loop_turns import let_code_run
from ._remaining_history import RemainingHistory
from ._scope_history import HistoryEntry


class UnorderedReplay:
    """Enforces no order, so its methods that would wait for the order return at once."""

    def __init__(self, entries: Sequence[HistoryEntry]) -> None:
        self.recorded = {entry.name for entry in entries}
        """The steps that earlier hosts have called."""
        self.recorded_seconds = max((entry.seconds for entry in entries), default=0.0)
        """The longest time for which an earlier host has been in the scope."""
        self.replies = RecordedModelCalls()
        """The recorded model calls of this scope."""
        self.change_markers: dict[str, bool] = {}
        """The results of `Run.changed` in this scope, by step name."""
        self.undecided_races = 0
        """The number of races that are choosing their winner. Meanwhile, new results are delayed."""
        self.last_outcome = ""
        """The name of the step whose result or error the code has received last."""
        self._history = RemainingHistory(entries)

    @property
    def has_unreplayed_steps(self) -> bool:
        """Whether an earlier host has got further in this scope than this host has now.

        Here, this equals `has_unrepeated_calls`. `ReplayOrder` also counts the results that it has not handed over.
        """
        return bool(self._history.calls)

    @property
    def has_unrepeated_calls(self) -> bool:
        """Whether an earlier host has called or cancelled a step, and this host has not done so yet."""
        return bool(self._history.calls)

    @property
    def is_call_due(self) -> bool:
        """Whether the next entry to replay is a call or a cancel, and not a result."""
        return self.has_unrepeated_calls

    def call(self, name: str) -> JsonObject:
        """Records that the code calls a step, and returns extra fields for the step's first `begin` record.

        The caller must call `stored_result` next, without an `await` in between.
        """
        self._history.mark_called(name)
        return {}

    def cancel(self, name: str) -> JsonObject | None:
        """Records that the code has cancelled a step. It returns the record for that, if one is needed."""
        return None

    def forget(self, name: str) -> None:
        """Takes a step out of the order, because a framework performs it, or its outcome is optional."""
        self._history.forget(name)

    async def stored_result(self, name: str, *, finished: bool) -> None:
        """Returns when a step may hand over its stored result (if it is `finished`), or else may run."""

    async def optional_result(self, turn: float) -> None:
        """Returns when a step may hand over an optional result. `turn` is its position among such results."""

    async def new_result(self, name: str) -> None:
        """Returns when a step may hand over the result that it has just stored."""

    async def handed_over(self) -> None:
        """Returns when the code has got the results that this host has stored, and had time to react to them."""
        await let_code_run()

    async def caught_up(self) -> None:
        """Returns when the code has done everything that earlier hosts have recorded."""
