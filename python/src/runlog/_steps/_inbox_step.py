"""The step `Run.inbox`, which takes the messages that users have sent while the run works.

A message is a run that is queued behind this run in the thread. The step *takes* it: one append removes that run from
the queue, and stores its input as the step's result. That cannot be undone, so the agent must get each taken message.

The danger is a race. For example, an agent waits for the first of a model call and the inbox, and the model wins:

- `Run.race` *dismisses* the inbox, which cancels it. But an inbox that is already taking messages wins the race.
- `asyncio.wait` leaves the inbox running. The step must detect that nobody awaits it, and then takes nothing.
- The agent cancels the inbox during its append. The step still returns the messages, and the cancel comes afterwards.
"""

import asyncio
from collections.abc import Callable
from typing import Any

from .._api_types import JsonObject
from .._errors import RunlogError
from .._events import step_record
from .._runtime._lost_race_detection import race_of_caller
from .._runtime._task_factory import cancel_again
from ._execution import Execution
from ._framework import Reuse
from ._race_inboxes import OpenInbox
from ._scope import StepName
from ._wait import Abandoned, Wait, warn_of_held_message
from ._wait_step_call import WaitStepCall

_MAX_YIELDS = 10  # an inbox lets other results go first, but it must not starve


class InboxStep(WaitStepCall):
    """One call of the inbox."""

    def __init__(self, execution: Execution, name: StepName, until: int | None, listens: bool) -> None:
        """`until` is the deadline, or None if it does not wait.

        With `listens`, the program promises to await the step even after a lost race.
        """
        super().__init__(execution, name, until)
        self._has_lost_race: Callable[[], bool] = (lambda: False) if listens else race_of_caller()
        self._delayed_cancel: asyncio.CancelledError | None = None  # it arrived while the messages were being stored
        journal = execution.journal
        has_stored_result = self.name in journal.finished and self.name not in journal.cancelled
        # What `Run.race` sees of this step.
        self._race_entry = OpenInbox(is_taking=has_stored_result)

    def _reuse(self) -> Reuse | None:
        is_of_program = not self.name.rpartition("/")[2].startswith("%steer")
        return super()._reuse() if is_of_program else None  # a graph's state has the steering messages already

    async def finish(self) -> Any:
        inboxes = self.execution.scopes.inboxes()
        # While it is open, a race can dismiss the step. In a branch that has lost already, that happens at once.
        with inboxes.opened(self._race_entry):
            inputs = await super().finish()
            if inputs:  # the branches of races in which this step runs must now win
                inboxes.with_messages.update(self._race_entry.tasks_around)
        if self._delayed_cancel:
            cancel_again(self._delayed_cancel)
        return inputs

    async def _wait(self) -> JsonObject:
        execution = self.execution
        while True:
            if self._until is not None:
                await execution.wait_scheduler.wait(
                    Wait(self.name, self._surroundings, self._until, self._has_lost_race)
                )
            async with execution.inbox_lock:
                is_over = self._until is None or self._until <= execution.held_run.clock.now()
                if record := await self._take(may_be_empty=is_over):
                    return record

    async def _take(self, *, may_be_empty: bool) -> JsonObject | None:
        """Takes the queued messages and stores the step's record. It returns None if the step must wait on."""
        last_rejected = None
        while True:
            inbox = await self._read_messages_to_take()
            if not inbox["inputs"] and not may_be_empty:
                return None
            # If the agent, or the step that has called the inbox, has returned, nobody would get the messages.
            # `Abandoned` ends the step like a cancel, but has no record.
            if self.execution.wait_scheduler.has_returned(self._surroundings):
                raise Abandoned

            record = {"step": self.name, "value": inbox["inputs"]}
            events = [*(text.encode() for text in inbox["events"]), step_record(record)]
            try:
                await self._append(events, takes_messages=bool(inbox["events"]))
            except RunlogError as error:
                self._race_entry.is_taking = False
                # A race could not cancel the step during the append. Nothing was taken, so that cancel is due now.
                if self._race_entry.is_dismissed:
                    raise asyncio.CancelledError from None
                if error.code != "invalid_event" or inbox == last_rejected:
                    raise
                last_rejected = inbox  # somebody has cancelled a queued run, so read the inbox again
            else:
                return record

    async def _read_messages_to_take(self) -> JsonObject:
        """Returns the `inputs` of the queued runs, and the serialized `events` whose append takes them."""
        inbox = await self.execution.wait_requests.read_inbox()
        if not inbox["inputs"]:
            return inbox
        await self._yield_to_results()
        if self._has_lost_race():
            warn_of_held_message(self.name)
            return {"inputs": [], "events": []}
        return inbox

    async def _yield_to_results(self) -> None:
        """Lets the results of other steps reach the agent first.

        An agent often stops awaiting the inbox when another step ends. The inbox must not have taken a message by then.
        """
        writer = self.execution.writer
        for _ in range(_MAX_YIELDS):
            appends_before = writer.commits
            await writer.commits_stored()  # the results that other steps are storing
            await self.order.handed_over()  # the agent's reaction to them
            if writer.commits == appends_before:  # no step has begun another append meanwhile
                return

    async def _append(self, events: list[Any], *, takes_messages: bool) -> None:
        if not takes_messages:
            await self.execution.writer.commit(events)
            return
        self._race_entry.is_taking = True
        # If this task is cancelled during the append, `commit_inbox` finishes it, and returns the cancel.
        self._delayed_cancel = await self.execution.writer.commit_inbox(events)
