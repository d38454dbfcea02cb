"""The steps that wait instead of running a function: sleep, inbox, and the call of a child run.

Each stores one `begin` record, waits (see `_wait_scheduler.py`), and stores its outcome. The host can release the run
during the wait. The next host then finds the `begin`, and continues the same wait with the same deadline.

A message is a run that is queued behind this run in the thread. An inbox step "takes" it: it removes that run from the
queue, and returns the run's input.
"""

import asyncio
import json
import math
from abc import abstractmethod
from collections.abc import Callable
from typing import Any

from .._api_types import JsonObject
from .._cluster._levels import LEVEL_10_ENDINGS, LEVEL_11_JOBS, LEVEL_16_UNSET_FIELDS
from .._errors import RunlogError, describe
from .._events import UNSET, step_record, to_text, without_none
from .._records._exception_codec import cause_of
from .._runtime._agent_tasks import cancel_again
from .._runtime._lost_race_detection import race_of_caller
from .._step import key_of
from .._typed import ALL_SET_WARNING
from .._warnings import warn_once
from ._execution import Execution
from ._race_inboxes import Listener
from ._step_call import StepCall
from ._wait import Abandoned, Wait, warn_of_held_message

_MAX_YIELDS = 10  # an inbox lets other results go first, but it must not starve


async def take_inbox(
    execution: Execution, escaped: str, wait: float = 0.0, *, listens: bool = False
) -> list[JsonObject]:
    """Runs an inbox step that waits up to `wait` seconds, and returns the inputs that it takes.

    With `listens`, the step takes messages even if it seems to have lost a race.
    """
    until = execution.held_run.clock.after(wait) if wait else None
    inputs: list[JsonObject] = await _InboxStep(execution, escaped, until, listens).run()
    return inputs


class _WaitStep(StepCall):
    """The base class of the steps that wait. `until` is the deadline, if there is one."""

    def __init__(self, execution: Execution, escaped: str, until: int | None = None) -> None:
        super().__init__(execution, escaped)
        self._until, self._around = until, execution.surroundings()

    @abstractmethod
    async def _wait(self) -> JsonObject:
        """Waits, and returns the step's record when it is stored."""

    async def _produce(self, begin: JsonObject) -> Any:
        execution = self.execution
        # `admit` waits until a new step may begin. A host that shuts down leaves the step to the next host.
        await execution.wait_until_step_may_begin()
        # Inside a framework, steps are matched by name. So the agent's replay order must not wait for this step.
        execution.scopes.leave_to_framework(self.name)
        # If an earlier host has begun the wait, keep its deadline. Otherwise store the `begin` with a new one.
        if stored := execution.journal.begin_records.get(self.name):
            self._until = stored.get("until", self._until)
        else:
            if self._until is not None:
                begin |= execution.held_run.clock.wait_fields(self._until)
            execution.journal.add_record(begin)
            # `commit_shared` lets the record share an append with other events, and returns when it is stored.
            await execution.writer.commit_shared(step_record(execution.with_host(begin)))
        try:
            record = await self._wait()
        except (RunlogError, ValueError) as error:  # for example, the log does not take the value
            record = await self._store(error=describe(error), cause=cause_of(error))
        return await self._hand_over(record)

    async def _store(self, **outcome: Any) -> JsonObject:
        record = {"step": self.name, **outcome}
        await self.execution.writer.commit_shared(step_record(record))
        return record


class SleepStep(_WaitStep):
    """Ends at the time that the first host has stored."""

    async def _wait(self) -> JsonObject:
        await self.execution.waits.wait(Wait(self.name, self._around, self._until))
        return await self._store(value=None)


class CallStep(_WaitStep):
    """Creates a child run, and waits for its end. It does not wait for a deferred child, which runs later.

    The step's result is a pair: the child's value, and the description of the pydantic fields that were not set in it.
    """

    def __init__(self, execution: Execution, escaped: str, fields: JsonObject) -> None:
        self._call = json.loads(to_text(fields))  # a copy, because the caller may change the input later
        super().__init__(execution, escaped)

    async def _wait(self) -> JsonObject:
        execution = self.execution
        call = {"key": key_of(execution.origin_of(self.name)), **self._call}
        # If the metadata only describes unset pydantic fields, an older cluster gets the call without it.
        needed = LEVEL_16_UNSET_FIELDS if "defer" in call else LEVEL_11_JOBS
        has_only_unset = list(call.get("metadata", ())) == [UNSET]
        if has_only_unset and not await execution.levels.has(needed, math.inf):
            warn_once(ALL_SET_WARNING, call.get("agent"), f"the cluster is below level {needed}")
            del call["metadata"]

        # A deferred child is only created. `require` checks that the cluster is new enough for a feature.
        if "defer" in call:
            await execution.wait_requests.require(LEVEL_10_ENDINGS, "a deferred child")
            [state] = await execution.wait_requests.create_children([call])
            return await self._store_outcome(state | {"value": None})

        # Any other child is created by the wait, which lasts until the child has ended.
        if "metadata" in call:
            await execution.wait_requests.require(LEVEL_11_JOBS, "the metadata of a call")
        if "timeoutMs" in call:
            await execution.wait_requests.require(LEVEL_10_ENDINGS, "the timeout of a call")
        wait = Wait(self.name, self._around, call=call)
        await execution.waits.wait(wait)
        return await self._store_outcome(wait.ending)

    async def _store_outcome(self, state: JsonObject) -> JsonObject:
        """Stores the child's value or error, from the state that the cluster has reported."""
        if state.get("error") is None:
            return await self._store(value=state.get("value"), **without_none({"unset": state.get("unset")}))
        details = {name: state[name] for name in ("cause", "code", "runId") if state.get(name)}
        return await self._store(error=state["error"], **details)

    def _result_of(self, record: JsonObject, raised: Exception | None = None) -> Any:
        return super()._result_of(record, raised), record.get("unset")


class _InboxStep(_WaitStep):
    """Takes the runs that are queued behind this one. With a time, it waits until then for the first one.

    It takes nothing while it has lost a race, because the agent would never get that message. For the same reason,
    it returns the messages that it has begun to take when a cancel arrives.
    """

    def __init__(self, execution: Execution, escaped: str, until: int | None, listens: bool) -> None:
        super().__init__(execution, escaped, until)
        # `race_of_caller` returns a function that guesses whether this task has lost a race other than `Run.race`.
        self._has_lost: Callable[[], bool] = (lambda: False) if listens else race_of_caller()
        self._cancel: asyncio.CancelledError | None = None
        journal = execution.journal
        # `Run.race` cancels a losing inbox through its listener, unless the log has the inbox's result (`is_taking`).
        self._listener = Listener(is_taking=self.name in journal.finished and self.name not in journal.cancelled)

    async def finish(self) -> Any:
        inboxes = self.execution.scopes.inboxes()
        with inboxes.opened(self._listener):
            if inputs := await super().finish():
                # `owners` are the race branches in which this step runs. A branch with messages wins its race.
                inboxes.with_messages.update(self._listener.owners)
        # A cancel arrived while the messages were being stored. Return them, and deliver the cancel afterwards.
        if self._cancel:
            cancel_again(self._cancel)
        return inputs

    async def _wait(self) -> JsonObject:
        execution = self.execution
        while True:
            if self._until is not None:
                await execution.waits.wait(Wait(self.name, self._around, self._until, self._has_lost))
            async with execution.inbox_lock:
                is_over = self._until is None or self._until <= execution.held_run.clock.now()
                if record := await self._take(may_be_empty=is_over):
                    return record

    async def _take(self, *, may_be_empty: bool) -> JsonObject | None:
        """Takes the queued messages and stores the step's record. It returns None if the step must wait on."""
        execution = self.execution
        rejected = None  # the content of the inbox at the last rejected append
        while True:
            # Decide what to take. `inputs` is the step's result, and `events` are the serialized events to append.
            inbox = await execution.wait_requests.read_inbox()
            if inbox["inputs"]:
                await self._yield_to_results()
            if inbox["inputs"] and self._has_lost():
                warn_of_held_message(self.name)
                inbox = {"inputs": [], "events": []}
            if not inbox["inputs"] and not may_be_empty:
                return None
            # The agent or the step that has called the inbox has ended, so nobody would get the result.
            if execution.waits.has_returned(self._around):
                raise Abandoned

            # Store the messages and the step's record in one append.
            record = {"step": self.name, "value": inbox["inputs"]}
            events = [*(text.encode() for text in inbox["events"]), step_record(record)]
            try:
                if inbox["events"]:
                    self._listener.is_taking = True
                    # If this task is cancelled during the append, `commit_inbox` finishes it, and returns the cancel.
                    self._cancel = await execution.writer.commit_inbox(events)
                else:
                    await execution.writer.commit(events)
            except RunlogError as error:
                self._listener.is_taking = False
                # A race has dismissed the inbox during the append, and could not cancel it then.
                if self._listener.is_dismissed:
                    raise asyncio.CancelledError from None
                if error.code != "invalid_event" or inbox == rejected:
                    raise
                rejected = inbox  # somebody has cancelled a queued run, so read the inbox again
            else:
                return record

    async def _yield_to_results(self) -> None:
        """Lets the results of other steps reach the agent first.

        An agent often stops awaiting the inbox when another step ends. The inbox must not have taken a message by then.
        """
        writer = self.execution.writer
        # `commits` counts the appends that steps have awaited. Wait until they are stored, and until the code has
        # reacted to their results (`handed_over`). Repeat that if a step has begun another append meanwhile.
        for _ in range(_MAX_YIELDS):
            before = writer.commits
            await writer.commits_stored()
            await self.order.handed_over()
            if writer.commits == before:
                return
