"""Makes a new host see the results of parallel steps in the same order as the earlier hosts.

What an agent does can depend on which of two parallel steps returns first. On a new host both results are already
stored, so either could come first. Each scope (the agent, or the function of one step) therefore has a history: the
list of its step calls, cancels and results. `ReplayOrder` works through that list:

- At a call or a cancel, it waits until the code repeats it. If the code does not do so in time, the run has diverged.
- At a result, it hands the result over to the waiting step, and lets the code react before it continues.

When the list is empty, the host has caught up. New results are then also handed over one at a time.
"""

import asyncio
import time
from collections import deque
from collections.abc import Callable, Sequence

from .._api_types import JsonObject
from .._errors import RunlogError
from ._dropped_model_calls import Replies, is_model_call
from ._retry_optional_results import OptionalResults
from ._same_name_warning import EarlyCalls
from ._scope_history import HistoryEntry, scope_of

GRACE = 10.0
"""How many seconds longer than an earlier host the code may take to repeat a recorded call or cancel."""

_HURRIED_GRACE = 2.0  # instead of GRACE, in a crash test or in a read-only check of a run
# A turn is one iteration of the event loop. asyncio cannot tell when code has reacted to a result, so we wait for so
# many turns. Each task, gather or wait between the step and the code needs up to 3.
_TURNS = 20
# A task that runs alone gets this many stored results without yielding. Then timers and the network get a turn.
_RESULTS_IN_TURN = 32
_MAX_DUE = 32  # an event loop with more ready callbacks counts as busy, without inspecting them


class FatalState:
    """Holds the error with which a run must fail, whatever its agent does.

    Once it is set, no step begins or returns.
    """

    def __init__(self) -> None:
        self.error: RunlogError | None = None
        self.late_calls = 0
        """The number of steps that the agent has called after the error."""
        self.waiting: set[asyncio.Future[None]] = set()
        """The futures of waiting steps. `fail` resolves them, so that these steps wake up and raise the error."""
        self.has_short_grace = False
        """Whether a test or a check waits only briefly for a missing call."""
        self.on_divergence: Callable[[RunlogError], None] = lambda _: None
        """Gets the error `steps_diverged` before the agent does."""

    def fail(self, error: RunlogError) -> RunlogError:
        """Makes the run fail. The first error counts, and is returned."""
        self.error = self.error or error
        if self.error.code == "steps_diverged":
            self.on_divergence(self.error)
        for future in self.waiting:
            _resolve(future)
        return self.error

    def check(self) -> None:
        """Raises the error, if there is one."""
        if self.error:
            raise self.error


class StepsByName:
    """The base class of `ReplayOrder`. It matches steps with their records by name, and enforces no order.

    It is used on its own inside a framework that skips and retries parts of the agent, such as LangGraph. So its
    methods that would wait for the order return at once.
    """

    def __init__(self, entries: Sequence[HistoryEntry]) -> None:
        self.recorded = {entry.name for entry in entries}
        """The steps that earlier hosts have called."""
        self.replies = Replies()
        self.change_markers: dict[str, bool] = {}
        """The results of `Run.changed` in this scope, by step name."""
        self.undecided_races = 0
        """The number of races that are choosing their winner. Meanwhile, new results are delayed."""
        self.last_outcome = ""
        """The name of the step whose result or error the code has received last."""
        # For each kind of history entry: the names of the steps whose entry this host has not replayed yet.
        self._unused: dict[str, set[str]] = {"call": {*self.recorded}, "cancel": set(), "result": set()}

    @property
    def has_unreplayed_steps(self) -> bool:
        """Whether an earlier host has got further in this scope than this host has now."""
        return any(self._unused.values())

    @property
    def has_unrepeated_calls(self) -> bool:
        """Whether an earlier host has called or cancelled a step, and this host has not done so yet."""
        return bool(self._unused["call"] or self._unused["cancel"])

    @property
    def is_call_due(self) -> bool:
        """Whether the next entry to replay is a call or a cancel, and not a result."""
        return self.has_unrepeated_calls

    def call(self, name: str) -> JsonObject:
        """Records that the code calls a step, and returns extra fields for the step's first `begin` record.

        The caller must call `stored_result` next, without an `await` in between.
        """
        self._unused["call"].discard(name)
        return {}

    def cancel(self, name: str) -> JsonObject | None:
        """Records that the code has cancelled a step. It returns the record for that, if one is needed."""
        return None

    def forget(self, name: str) -> None:
        """Takes a step out of the order, because a framework performs it, or its outcome is optional."""
        for names in self._unused.values():
            names.discard(name)

    async def stored_result(self, name: str, *, finished: bool) -> None:
        """Returns when a step may hand over its stored result, or may run if it has none."""

    async def optional_result(self, turn: float) -> None:
        """Returns when a step may hand over an optional result of a retried run. `turn` orders such results."""

    async def new_result(self, name: str) -> None:
        """Returns when a step may hand over the result that it has just stored."""

    async def handed_over(self) -> None:
        """Returns when the code has reacted to the results that are stored."""
        await let_code_run()

    async def caught_up(self) -> None:
        """Returns when the code has done everything that earlier hosts have recorded."""


class ReplayOrder(StepsByName):
    """Replays the history of one scope, and records the order of the new calls, cancels and results.

    For example, the history is `call a, call b, result b, result a`, and the code runs both steps in parallel:

    1. The code calls `a`. Its result is stored, but is not next, so `a` waits. The divergence timer starts for `b`.
    2. The code calls `b`. Both calls are now repeated, so the timer stops, and `b` gets its result.
    3. After the code has reacted to that result, `a` gets its result.
    4. The history is empty, so the replay ends. Steps without a stored result may now run.

    The collections differ as follows:

    - `recorded` has the names of all steps in the history, and `_ended` those with a result or a cancel there.
    - `_entries` is the rest of the history, in order. It shrinks only at its front.
    - `_unused` says which entries this host has yet to replay. The code can repeat a call early, so an entry can leave
      `_unused` while it is still in `_entries`.
    - `_open` has the steps that this host has called, and that have neither returned nor been cancelled.
    - `_waiting` has a future for each step that is blocked by the replay.
    """

    def __init__(
        self, entries: Sequence[HistoryEntry], replies: Replies, fatal: FatalState, on_reordered: Callable[[str], None]
    ) -> None:
        super().__init__(entries)
        self.replies = replies
        self.early_calls = EarlyCalls(self.recorded, on_reordered)
        self.on_replayed: Callable[[], None] = lambda: None
        """Is called when this host has caught up with the earlier ones."""
        self._fatal = fatal
        self._entered = time.monotonic()  # when this host entered the scope

        # The history.
        self._entries = deque(entries)  # the entries that are left to replay
        self._result_before: dict[str, str] = {}  # for each step: the step whose result came last before its call
        last_result = ""
        for entry in entries:
            if entry.kind == "call":
                self._result_before[entry.name] = last_result
            else:
                self._unused[entry.kind].add(entry.name)
                if entry.kind == "result":
                    last_result = entry.name
        self._ended = self._unused["cancel"] | self._unused["result"]  # the steps with a recorded cancel or result
        self._drop(replies.dropped)

        # The progress of the code. A record stores `_seen` as `seen`, which gives its position in the history.
        self._seen = 0  # the number of results that were handed over
        self._open: dict[str, int] = {}  # for each step in progress: the value of `_seen` at its call
        self._new_result_lock = asyncio.Lock()  # lets new results pass one at a time
        self._optional = OptionalResults(_after_reactions)

        # The state of the replay.
        self._replaying = bool(entries)
        self._pausing = False  # whether the replay pauses, so that the code can react to a stored result
        self._waiting: dict[object, asyncio.Future[None]] = {}  # by the `key` of `_wait`
        self._divergence_timer: asyncio.TimerHandle | None = None  # ends the wait for a missing call or cancel
        self._last_taker: object = None  # the task that has last yielded in `_take_next`

    @property
    def missing(self) -> HistoryEntry | None:
        """The first recorded call or cancel that the code has not repeated."""
        return next((one for one in self._entries if one.kind != "result" and self._is_unused(one)), None)

    @property
    def is_call_due(self) -> bool:
        return next((one.kind != "result" for one in self._entries if self._is_unused(one)), False)

    def call(self, name: str) -> JsonObject:
        self._unused["call"].discard(name)
        # The call is early if this host has not yet handed over the result that preceded it on the earlier host.
        self.early_calls.call(name, is_early=self._result_before.get(name) in self._unused["result"])
        if is_model_call(name):
            self._drop(self.replies.add_call(name, is_recorded=name in self.recorded))
            if name not in self._unused["result"] and name not in self._unused["cancel"]:
                self._ended.discard(name)  # the replay can have passed the result of a dropped call already
        # If no other step is open, the record's position in the log shows which results the code has seen.
        is_only_step = not self._open and not self._replaying
        self._open[name] = self._seen
        # An earlier host has stored the first `begin` of this step already.
        if name in self.recorded:
            return {}
        fields: JsonObject = {} if is_only_step else {"seen": self._seen}
        return fields | self._elapsed_field() | self.replies.take_fields()

    def cancel(self, name: str) -> JsonObject | None:
        self._open.pop(name, None)
        self._unused["cancel"].discard(name)
        self._advance()
        # The history has the end of this step already, so the cancel needs no record.
        if name in self._ended:
            return None
        return {"cancelled": name, "seen": self._seen} | self._elapsed_field()

    def forget(self, name: str) -> None:
        super().forget(name)
        self._advance()

    async def stored_result(self, name: str, *, finished: bool) -> None:
        # The history has no end of this step. If the step must run, it waits until the replay is over.
        if name not in self._ended:
            self._advance()
            if not finished:
                return await self.caught_up()
        # The history has the step's result or cancel. Try the fast path, and otherwise wait for the step's turn.
        elif not (self._is_next(name) and await self._take_next()):
            await self._wait(name)  # a step that was cancelled waits until that happens again
        del self._open[name]

    async def optional_result(self, turn: float) -> None:
        await self._optional.wait(turn)

    async def new_result(self, name: str) -> None:
        async with self._new_result_lock:
            if self._open[name] != self._seen or self.undecided_races:  # the code may still be busy with another result
                await let_code_run()
        del self._open[name]
        self._seen += 1

    async def handed_over(self) -> None:
        await let_code_run()  # a step whose record has just been stored queues for the lock
        async with self._new_result_lock:
            await let_code_run()

    async def caught_up(self) -> None:
        if self._replaying:
            await self._wait(object())  # a key that matches no step

    def _drop(self, names: set[str]) -> None:
        """Stops expecting some model calls. Their results stay in the history, because `seen` counts them."""
        self._unused["call"] -= names
        self._unused["cancel"] -= names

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
        return bool(self._entries) and self._entries[0].kind == "result" and self._entries[0].name == name

    async def _take_next(self) -> bool:
        """The fast path for the step whose result is next: consumes that result after at most one turn.

        It returns False if other code is ready to run. The step must then use `_wait`.
        """
        loop, task = asyncio.get_running_loop(), asyncio.current_task()
        self._pausing = True
        try:
            # Yield at least once for a new task: it can be an eager task, whose creator continues only at that yield.
            if task is not self._last_taker or self._seen % _RESULTS_IN_TURN == 0 or _has_work(loop):
                self._last_taker = task
                await asyncio.sleep(0)
            if self._fatal.error or _has_work(loop):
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
        if not self._entries or self._entries[0].kind == "result":
            self._pausing = True
            _after_reactions(self._hand_over)
        elif not self._waiting:  # no step is blocked, so the code may still be working
            self._stop_divergence_timer()
        elif not self._divergence_timer:
            # A step is blocked by a call or cancel that the code has not repeated. Allow as much time as the earlier
            # host needed, and a grace period.
            entry = self._entries[0]
            if self._fatal.has_short_grace and entry.kind == "call":
                seconds = min(entry.seconds, GRACE) + _HURRIED_GRACE
            else:
                seconds = entry.seconds + GRACE
            self._divergence_timer = asyncio.get_running_loop().call_later(seconds, self._expire, entry)

    def _is_unused(self, entry: HistoryEntry) -> bool:
        """Returns whether this host has yet to replay an entry."""
        return entry.name in self._unused[entry.kind]

    def _skip_repeated(self) -> None:
        """Removes the entries that this host has already replayed from the front of the history."""
        while self._entries and not self._is_unused(self._entries[0]):
            self._entries.popleft()
            self._stop_divergence_timer()

    def _consume_result(self) -> str:
        """Removes the result at the front of the history, and returns the name of its step."""
        name = self._entries.popleft().name
        self._unused["result"].discard(name)
        self._seen += 1
        return name

    def _hand_over(self) -> None:
        """Gives the next stored result to its step, or ends the replay if none is left."""
        self._pausing = False
        if self._entries:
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
            if self._waiting and self._is_unused(entry):
                done = "cancelled" if entry.kind == "cancel" else "called"
                detail = f"An earlier host has {done} the step {entry.name}, and this host does not."
                self._fatal.fail(RunlogError("steps_diverged", f"{detail} {self._advice_for(entry.name)}"))

        _after_turns(diverge)  # something may have blocked the event loop, and with it the call

    def _advice_for(self, missing: str) -> str:
        """Returns the advice for a divergence. It blames the prompt if a new model request replaces a recorded one."""
        if not (self.replies.has_new_request and any(map(is_model_call, self._unused["call"]))):
            return "If the code has changed, use run.changed."
        why = "a later step may have used the old reply" if scope_of(missing) else "the request is not inside a step"
        return f"The prompt has changed, and {why}. Keep the old prompt for open runs with run.changed."


async def let_code_run() -> None:
    """Returns when the agent's code has done what it can do without waiting."""
    for _ in range(_TURNS):
        await asyncio.sleep(0)


def _resolve(future: asyncio.Future[None] | None) -> None:
    if future and not future.done():
        future.set_result(None)


def _after_turns(callback: Callable[[], None], turns: int = _TURNS) -> None:
    """Calls a callback after some iterations of the event loop."""
    if turns:
        asyncio.get_running_loop().call_soon(_after_turns, callback, turns - 1)
    else:
        callback()


def _after_reactions(callback: Callable[[], None], turns: int = _TURNS) -> None:
    """Like `_after_turns`, but it calls the callback early once the event loop has nothing else to run."""
    loop = asyncio.get_running_loop()
    # Always wait for the first turn. Wait for further ones only while the event loop is busy.
    if turns == _TURNS or (turns and _has_work(loop)):
        loop.call_soon(_after_reactions, callback, turns - 1)
    else:
        callback()


def _has_work(loop: asyncio.AbstractEventLoop) -> bool:
    """Returns whether other callbacks are due in an event loop.

    asyncio has no public list of them. Another event loop, such as uvloop, always counts as busy.
    """
    if (due := getattr(loop, "_ready", None)) is None or len(due) > _MAX_DUE:
        return True
    ready = [*due]  # a copy, because other threads can add callbacks
    return any(handle._callback is not _after_reactions for handle in ready)
