"""The step `Run.inbox`, which takes the messages that users have sent while the run works.

A message is a run that is queued behind this run in the thread. The step "takes" it: it removes that run from the
queue, and returns the run's input. With a deadline, it waits until then for the first message.

Taking cannot be undone, so the agent must get each message that is taken. Two rules follow:

- An agent can *race* the inbox against other work, and stop awaiting it when that work ends first. The inbox has then
  "lost the race", and takes nothing.
- If a cancel arrives while the step stores its messages, it still returns them. The cancel takes effect afterwards.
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
from ._race_inboxes import OpenInbox
from ._wait import Abandoned, Wait, warn_of_held_message
from ._wait_step_call import WaitStepCall

_MAX_YIELDS = 10  # an inbox lets other results go first, but it must not starve


class InboxStep(WaitStepCall):
    """One call of the inbox.

    `Run.race` cancels ("dismisses") it when it loses. But `asyncio.wait` and the like leave a losing task running, so
    the step must guess whether the agent still awaits it.
    """

    def __init__(self, execution: Execution, escaped: str, until: int | None, listens: bool) -> None:
        """`escaped` is the step's name as records spell it. `until` is the deadline, or None if it does not wait.

        With `listens` (the option `keep_listening`), the step does not guess, and assumes that the agent awaits it.
        """
        super().__init__(execution, escaped, until)
        self._has_lost_race: Callable[[], bool] = (lambda: False) if listens else race_of_caller()
        self._delayed_cancel: asyncio.CancelledError | None = None  # it arrived while the messages were being stored
        journal = execution.journal
        has_stored_result = self.name in journal.finished and self.name not in journal.cancelled
        # By this entry, `Run.race` finds the step. It does not cancel one that `is_taking`: the log has its messages,
        # or is about to get them.
        self._race_entry = OpenInbox(is_taking=has_stored_result)

    async def finish(self) -> Any:
        inboxes = self.execution.scopes.inboxes()
        with inboxes.opened(self._race_entry):
            if inputs := await super().finish():
                # The step has got messages, so each branch of a `Run.race` that encloses it (`tasks_around`) wins.
                inboxes.with_messages.update(self._race_entry.tasks_around)
        if self._delayed_cancel:
            cancel_again(self._delayed_cancel)
        return inputs

    async def _wait(self) -> JsonObject:
        execution = self.execution
        while True:
            if self._until is not None:
                await execution.waits.wait(Wait(self.name, self._surroundings, self._until, self._has_lost_race))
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
            if self.execution.waits.has_returned(self._surroundings):
                raise Abandoned

            record = {"step": self.name, "value": inbox["inputs"]}
            events = [*(text.encode() for text in inbox["events"]), step_record(record)]
            try:
                await self._append(events, takes_messages=bool(inbox["events"]))
            except RunlogError as error:
                self._race_entry.is_taking = False
                # `Run.race` has set this flag during the append, when it could not cancel the step. So cancel it now.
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

    async def _append(self, events: list[Any], *, takes_messages: bool) -> None:
        if not takes_messages:
            await self.execution.writer.commit(events)
            return
        self._race_entry.is_taking = True
        # If this task is cancelled during the append, `commit_inbox` finishes it, and returns the cancel.
        self._delayed_cancel = await self.execution.writer.commit_inbox(events)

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
