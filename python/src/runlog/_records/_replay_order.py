"""Makes a new host see the results of parallel steps in the same order as the earlier hosts.

What an agent does can depend on which of two parallel steps returns first. On a new host both results are already
stored, so either could come first. Each scope (the agent, or the function of one step) therefore has a history: the
list of its step calls, cancels and results. `ReplayOrder` works through that list:

- At a call or a cancel, it waits until the code repeats it. If the code does not do so in time, the run has diverged.
- At a result, it hands the result over to the waiting step, and lets the code react before it continues.

When the list is empty, the host has caught up. New results are then also handed over one at a time.

Two kinds of recorded steps need not be called again:

- A *dropped* model call: a deploy has changed the prompt, and no later step has used the old reply.
  `RecordedModelCalls` knows which calls may be dropped.
- An *optional* result: the retry of a run has inherited it from the failed run. `OptionalResults` orders these.
"""

import asyncio
import time
from collections.abc import Callable, Sequence

from .._api_types import JsonObject
from .._errors import RunlogError
from ._dropped_model_calls import RecordedModelCalls, is_model_call
from ._event_loop_turns import after_reactions, after_turns, has_work, let_code_run
from ._fatal_state import FatalState
from ._optional_result_order import OptionalResults
from ._same_name_warning import EarlyCalls
from ._scope_history import HistoryEntry, scope_of
from ._unordered_replay import StepsByName

GRACE = 10.0
"""How many seconds longer than an earlier host the code may take to repeat a recorded call or cancel."""

_HURRIED_GRACE = 2.0  # instead of GRACE, in a crash test or in a read-only check of a run
# A task that runs alone gets this many stored results without yielding. Then it lets timers and the network run.
_RESULTS_IN_TURN = 32


class ReplayOrder(StepsByName):
    """Replays the history of one scope, and records the order of the new calls, cancels and results.

    For example, the history is `call a, call b, result b, result a`, and the code runs both steps in parallel:

    1. The code calls `a`. Its result is stored, but is not next, so `a` waits. The divergence timer starts for `b`.
    2. The code calls `b`. Both calls are now repeated, so the timer stops, and `b` gets its result.
    3. After the code has reacted to that result, `a` gets its result.
    4. The history is empty, so the replay ends. Steps without a stored result may now run.
    """

    def __init__(
        self,
        entries: Sequence[HistoryEntry],
        replies: RecordedModelCalls,
        fatal: FatalState,
        on_reordered: Callable[[str], None],
    ) -> None:
        super().__init__(entries)
        self.replies = replies
        # Calls `on_reordered` if steps with the same name may get each other's results.
        self.early_calls = EarlyCalls(self.recorded, on_reordered)
        self.on_replayed: Callable[[], None] = lambda: None
        """Is called when this host has caught up with the earlier ones."""
        self._fatal = fatal
        self._entered = time.monotonic()  # when this host entered the scope

        # From the base class: `recorded` keeps the names of all recorded steps, and `_history` shrinks in the replay.
        # This set has the steps with a cancel or a result in the history. They stay in it when they are replayed.
        self._ended_in_history = self._history.cancels | self._history.results
        self._history.drop_calls(replies.dropped)

        # The progress of the code. A record stores `_results_seen` as `seen`, which gives its position in the history.
        self._results_seen = 0
        self._open_steps: dict[str, int] = {}  # for each: `_results_seen` at its call
        self._new_result_lock = asyncio.Lock()  # lets new results pass one at a time
        self._optional = OptionalResults()

        # The state of the replay.
        self._replaying = bool(entries)
        self._pausing = False  # whether the replay pauses, so that the code can react to a stored result
        self._waiting: dict[object, asyncio.Future[None]] = {}  # the blocked steps, by the `key` of `_wait`
        self._divergence_timer: asyncio.TimerHandle | None = None  # ends the wait for a missing call or cancel
        self._last_taker: object = None  # the task that has last yielded in `_take_next`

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

    def call(self, name: str) -> JsonObject:
        """Records that the code calls a step, and returns extra fields for the step's first `begin` record."""
        self._history.mark_called(name)
        self.early_calls.call(name, is_early=self._history.is_call_early(name))
        if is_model_call(name):
            self._history.drop_calls(self.replies.add_call(name, is_recorded=name in self.recorded))
            if not self._history.has_unreplayed_end(name):
                self._ended_in_history.discard(name)  # the replay can have passed the result of a dropped call already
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
        """Returns when a step may return its stored result, or may run. `finished` says whether it has a result.

        A step whose result or cancel is in the history waits for that entry. Any other step with a result goes on at
        once.
        """
        if name in self._ended_in_history:
            has_taken_result = self._is_next(name) and await self._take_next()
            if not has_taken_result:
                await self._wait(name)  # a step that was cancelled waits until that happens again
        else:
            self._advance()
            if not finished:  # the step must run, and may do so only after the replay
                return await self.caught_up()
        del self._open_steps[name]

    async def optional_result(self, turn: float) -> None:
        """Returns when a step may return its optional result. `turn` is its rank among them: the lowest goes first."""
        await self._optional.wait(turn)

    async def new_result(self, name: str) -> None:
        """Returns when a step may return the result that this host has just stored."""
        async with self._new_result_lock:
            has_result_meanwhile = self._open_steps[name] != self._results_seen
            # The code may still be busy with another result, or a race may still be choosing its winner. `_race.py`
            # counts such races in `undecided_races`.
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
            await self._wait(object())  # a key that matches no step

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
        """The fast path for the step whose result is next: consumes it after at most one yield to the event loop.

        It returns False if other code is ready to run. The step must then use `_wait`.
        """
        loop, task = asyncio.get_running_loop(), asyncio.current_task()
        self._pausing = True
        try:
            # Yield at least once for a new task: it can be an eager task, whose creator continues only at that yield.
            is_new_task = task is not self._last_taker
            is_time_to_yield = self._results_seen % _RESULTS_IN_TURN == 0
            if is_new_task or is_time_to_yield or has_work(loop):
                self._last_taker = task
                await asyncio.sleep(0)
            if self._fatal.error or has_work(loop):
                return False
            self._consume_result()
            return True
        finally:
            self._pausing = False
            self._advance()

    async def _wait(self, key: object) -> None:
        """Waits for the stored result of the step `key`. With any other key, it waits for the end of the replay."""
        self._fatal.check()
        future = self._waiting[key] = asyncio.get_running_loop().create_future()
        self._fatal.waiting.add(future)
        self._advance()
        try:
            await future
        finally:
            self._fatal.waiting.remove(future)
            self._waiting.pop(key, None)
            self._advance()
        self._fatal.check()

    def _advance(self) -> None:
        """Drives the replay: skips the repeated entries, and then acts on the next entry.

        A result, or the end of the history, is scheduled for `_hand_over`. A missing call or cancel starts the timer.
        """
        if not self._replaying or self._pausing:
            return
        self._skip_repeated()
        front = self._history.front
        if front is None or front.kind == "result":
            self._pausing = True
            after_reactions(self._hand_over)
        elif not self._waiting:  # no step is blocked, so the code may still be working
            self._stop_divergence_timer()
        elif not self._divergence_timer:
            seconds = self._time_to_repeat(front)
            self._divergence_timer = asyncio.get_running_loop().call_later(seconds, self._expire, front)

    def _time_to_repeat(self, entry: HistoryEntry) -> float:
        """Returns as much time as the earlier host has needed for a call or a cancel, and a grace period."""
        # A crash test (`_run_probe.py`) and a check (`_read_only_replay.py`) set `has_short_grace`.
        if self._fatal.has_short_grace and entry.kind == "call":
            return min(entry.seconds, GRACE) + _HURRIED_GRACE
        return entry.seconds + GRACE

    def _skip_repeated(self) -> None:
        if self._history.skip_replayed():
            self._stop_divergence_timer()

    def _consume_result(self) -> str:
        """Removes the result at the front of the history, and returns the name of its step."""
        name = self._history.pop_result()
        self._results_seen += 1
        return name

    def _hand_over(self) -> None:
        """Gives the next stored result to its step, or ends the replay if none is left."""
        self._pausing = False
        if self._history.front:
            _resolve(self._waiting.pop(self._consume_result(), None))
            self._advance()
        else:
            self._replaying = False
            self.on_replayed()
            for future in self._waiting.values():
                _resolve(future)

    def _stop_divergence_timer(self) -> None:
        if self._divergence_timer:
            self._divergence_timer.cancel()
            self._divergence_timer = None

    def _expire(self, entry: HistoryEntry) -> None:
        """Fails the run, because the code has not repeated a recorded call or cancel in time."""

        def diverge() -> None:
            if self._waiting and self._history.is_unreplayed(entry):
                done = "cancelled" if entry.kind == "cancel" else "called"
                detail = f"An earlier host has {done} the step {entry.name}, and this host does not."
                self._fatal.fail(RunlogError("steps_diverged", f"{detail} {self._advice_for(entry.name)}"))

        after_turns(diverge)  # something may have blocked the event loop, and with it the call

    def _advice_for(self, missing: str) -> str:
        """Returns the advice for a divergence. It blames the prompt if a new model request replaces a recorded one."""
        if not (self.replies.has_new_request and any(map(is_model_call, self._history.calls))):
            return "If the code has changed, use run.changed."
        why = "a later step may have used the old reply" if scope_of(missing) else "the request is not inside a step"
        return f"The prompt has changed, and {why}. Keep the old prompt for open runs with run.changed."


def _resolve(future: asyncio.Future[None] | None) -> None:
    if future and not future.done():
        future.set_result(None)
