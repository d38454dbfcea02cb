"""Makes a new host see the results of parallel steps in the same order as the earlier hosts.

What an agent does can depend on which step returns first. On a new host all results are stored, so any could come
first. Each scope therefore has a history of its calls, cancels and results, which the new host replays.

For example, the history is `call a, call b, result b, result a`, and the code runs both steps in parallel:

1. The code calls `a`. Its result is stored, but `call b` is next. So `a` is blocked, and `_missing_call_timer` starts.
   If it expires, the run diverges.
2. The code calls `b`. The timer stops, and `b` gets its result.
3. The replay pauses while the code reacts to that result. Then `a` gets its result.
4. The history is empty, so the replay ends. Steps without a stored result may now run. Their results reach the code one
   at a time, too, so that the log has their true order.
"""

import asyncio
import time
from collections.abc import Callable, Sequence

from .._api_types import JsonObject
from ._dropped_model_calls import RecordedModelCalls, is_model_call
from ._early_calls import EarlyCalls
from ._event_loop_turns import after_reactions, has_work, let_code_run
from ._fatal_state import FatalState
from ._missing_call_timer import MissingCallTimer
from ._optional_result_order import OptionalResultOrder
from ._scope_history import HistoryEntry
from ._step_callers import StepCallers
from ._unordered_replay import UnorderedReplay

GRACE = 10.0
"""How many seconds longer than an earlier host the code may take to repeat a recorded call or cancel."""

_SHORT_GRACE = 2.0  # instead of GRACE, in a crash test or in a read-only check of a run
# A task that runs alone gets this many stored results without yielding. Then it lets timers and the network run.
_RESULTS_PER_YIELD = 32


class ReplayOrder(UnorderedReplay):
    """Replays the history of one scope, and records the order of the new calls, cancels and results.

    The base class has `recorded`, the names of all steps in the history, and `_history`, the part that is left to
    replay. The sets `calls`, `cancels` and `results` of that part name the steps that still have such an entry.

    A step uses `call`, then `stored_result`, and then `new_result` if it had to run.
    """

    def __init__(
        self,
        entries: Sequence[HistoryEntry],
        replies: RecordedModelCalls,
        fatal: FatalState,
        callers: StepCallers,
    ) -> None:
        super().__init__(entries)
        self.replies = replies
        """Knows the recorded model calls that the code need not repeat ("drops"), because their prompt has changed."""
        self.early_calls = EarlyCalls(self.recorded)
        """Knows whether steps with the same name may get each other's results."""
        self.on_replayed: Callable[[], None] = lambda: None
        """Is called when this host has caught up with the earlier ones."""
        self._fatal = fatal  # holds the error, if any, with which the run must fail. `check` raises it
        self._callers = callers
        self._entered = time.monotonic()  # when this host entered the scope

        # The steps with a recorded cancel or result, whether it is replayed already or not.
        self._ended_in_history = self._history.cancels | self._history.results
        self._history.drop_calls(replies.dropped)

        # The progress of the code.
        self._results_seen = 0
        self._open_steps: dict[str, int] = {}  # for each: `_results_seen` at its call
        self._new_result_lock = asyncio.Lock()  # lets new results pass one at a time
        self._optional = OptionalResultOrder()

        # The state of the replay.
        self._replaying = bool(entries)
        self._pausing = False  # whether the replay pauses, so that the code can react to a stored result
        self._blocked: dict[object, asyncio.Future[None]] = {}  # by the `key` of `_block`
        self._missing_call_timer = MissingCallTimer(self._history, replies, callers, fatal, self._blocked)
        self._last_yielding_task: object = None  # in `_take_next`

    def call(self, name: str) -> JsonObject:
        """Records that the code calls a step, and returns extra fields for the step's first `begin` record."""
        self._history.mark_called(name)
        # A call is early if the result that preceded it on the earlier host is still to come. That does no harm if
        # the step is found by its caller.
        self.early_calls.call(name, is_early=self._history.is_call_early(name) and not self._callers.of(name))
        if is_model_call(name):
            self._drop_replaced_model_calls(name)
        # `seen` tells a later host how many results the code had got at this call. If no other step is open and the
        # replay has ended, the field is not needed, because the record's position in the log shows the same.
        is_only_step = not self._open_steps and not self._replaying
        self._open_steps[name] = self._results_seen
        if name in self.recorded:  # an earlier host has stored its first `begin`
            return {}
        fields: JsonObject = {} if is_only_step else {"seen": self._results_seen}
        return fields | self._elapsed_field() | self.replies.take_fields()

    def cancel(self, name: str) -> JsonObject | None:
        """Records that the code cancels a step. Returns the record to store, unless the history has the step's end."""
        self._open_steps.pop(name, None)
        self._history.mark_cancelled(name)
        self._advance()
        if name in self._ended_in_history:
            return None
        return {"cancelled": name, "seen": self._results_seen} | self._elapsed_field()

    def forget(self, name: str) -> None:
        """Takes a step out of the order, so that the replay does not wait for it."""
        super().forget(name)
        self._advance()

    async def stored_result(self, name: str, *, finished: bool) -> None:
        """Returns when a step may return its stored result (if it is `finished`), or else may run."""
        if name in self._ended_in_history:
            has_taken_result = self._is_next(name) and await self._take_next()
            if not has_taken_result:
                await self._block(name)  # a step that was cancelled waits until that happens again
        else:
            self._advance()
            if not finished:  # the step must run, and may do so only after the replay
                return await self.caught_up()
        del self._open_steps[name]

    async def optional_result(self, turn: float) -> None:
        """Orders the results that a retry has inherited outside the history. The lowest `turn` returns first."""
        await self._optional.wait(turn)

    async def new_result(self, name: str) -> None:
        """Returns when a step may return the result that this host has just stored."""
        async with self._new_result_lock:
            has_result_meanwhile = self._open_steps[name] != self._results_seen
            # The code may still be busy with another result, or a `Run.race` may still be choosing its winner.
            if has_result_meanwhile or self.undecided_races:
                await let_code_run()
        del self._open_steps[name]
        self._results_seen += 1

    async def handed_over(self) -> None:
        """Returns when the code has reacted to the results that are stored."""
        await let_code_run()  # a step whose record has just been stored queues for the lock
        async with self._new_result_lock:
            await let_code_run()

    async def caught_up(self) -> None:
        """Returns when the replay has ended."""
        if self._replaying:
            await self._block(object())  # a key that matches no step

    @property
    def missing(self) -> HistoryEntry | None:
        """The first recorded call or cancel that the code has not repeated."""
        return next((entry for entry in self._history.unreplayed() if entry.kind != "result"), None)

    @property
    def has_unreplayed_steps(self) -> bool:
        return self.has_unrepeated_calls or bool(self._history.results)

    @property
    def has_unrepeated_calls(self) -> bool:
        return bool(self._history.calls or self._history.cancels)

    @property
    def is_call_due(self) -> bool:
        """Whether the next entry to replay is a call or a cancel, and not a result."""
        entry = next(self._history.unreplayed(), None)
        return entry is not None and entry.kind != "result"

    def _drop_replaced_model_calls(self, name: str) -> None:
        """Registers a model call. The replay stops waiting for the recorded calls that `replies` drops for it."""
        self._history.drop_calls(self.replies.add_call(name, is_recorded=name in self.recorded))
        if not self._history.has_unreplayed_end(name):
            self._ended_in_history.discard(name)  # the replay can have passed the result of a dropped call already

    def _elapsed_field(self) -> JsonObject:
        """Returns the field `ms`: how long this host has been in the scope, if that is a second or more.

        A later host replays the history before it writes its first record, so the log's timestamps omit that time.
        """
        milliseconds = round((time.monotonic() - self._entered) * 1000)
        return {"ms": milliseconds} if self.recorded and milliseconds >= 1000 else {}

    def _is_next(self, name: str) -> bool:
        """Returns whether no result and no call comes before the stored result of a step."""
        if self._pausing:
            return False
        self._skip_repeated()
        front = self._history.front
        return front is not None and front.kind == "result" and front.name == name

    async def _take_next(self) -> bool:
        """Tries to consume the next result without the cost of `_block`. That fails if other code is ready to run."""
        loop, task = asyncio.get_running_loop(), asyncio.current_task()
        self._pausing = True
        try:
            # A new task may have started eagerly, inside `create_task`. Its creator continues only when it yields.
            is_new_task = task is not self._last_yielding_task
            is_time_to_yield = self._results_seen % _RESULTS_PER_YIELD == 0
            if is_new_task or is_time_to_yield or has_work(loop):
                self._last_yielding_task = task
                await asyncio.sleep(0)
            if self._fatal.error or has_work(loop):
                return False
            self._consume_result()
            return True
        finally:
            self._pausing = False
            self._advance()

    async def _block(self, key: object) -> None:
        """Waits for the stored result of the step `key`. With any other key, it waits for the end of the replay."""
        self._fatal.check()
        future = self._blocked[key] = asyncio.get_running_loop().create_future()
        self._fatal.waiting.add(future)  # a fatal error resolves it, too
        self._advance()
        try:
            await future
        finally:
            self._fatal.waiting.remove(future)
            self._blocked.pop(key, None)
            self._advance()
        self._fatal.check()

    def _advance(self) -> None:
        """Acts on the first entry that the code has not repeated. Each change of the state calls this."""
        if not self._replaying or self._pausing:
            return
        self._skip_repeated()
        front = self._history.front
        if front is None or front.kind == "result":
            self._pausing = True
            after_reactions(self._hand_over)
        elif not self._blocked:  # no step is blocked, so the code may still be working
            self._missing_call_timer.stop()
        elif not self._missing_call_timer.is_running:
            self._missing_call_timer.start(front, self._time_to_repeat(front))

    def _hand_over(self) -> None:
        """Gives the next stored result to its step, or ends the replay if none is left."""
        self._pausing = False
        if self._history.front:
            _resolve(self._blocked.pop(self._consume_result(), None))
            self._advance()
        else:
            self._replaying = False
            self.on_replayed()
            for future in self._blocked.values():
                _resolve(future)

    def _time_to_repeat(self, entry: HistoryEntry) -> float:
        """Returns as much time as the earlier host has needed for a call or a cancel, and a grace period."""
        if self._fatal.has_short_grace and entry.kind == "call":
            return min(entry.seconds, GRACE) + _SHORT_GRACE
        return entry.seconds + GRACE

    def _skip_repeated(self) -> None:
        if self._history.skip_replayed():
            self._missing_call_timer.stop()

    def _consume_result(self) -> str:
        """Removes the result at the front of the history, and returns the name of its step."""
        name = self._history.pop_result()
        self._results_seen += 1
        return name


def grace_of(fatal: FatalState) -> float:
    """Returns how many seconds longer than an earlier host the code may take to repeat a call."""
    return _SHORT_GRACE if fatal.has_short_grace else GRACE


def _resolve(future: asyncio.Future[None] | None) -> None:
    if future and not future.done():
        future.set_result(None)
