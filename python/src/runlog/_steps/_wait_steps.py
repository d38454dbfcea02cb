"""The entry points of the steps that wait instead of running a function: sleep, inbox, and the call of a child run.

Steps with the same name are numbered (`nap#1`, `nap#2`) here. That must happen in the host's event loop, so each entry
point is a coroutine. The base class of these steps is in `_wait_step_call.py`.
"""

import json

from .._api_types import JsonObject
from .._events import to_text
from ._child_step import ChildResult, ChildStep
from ._execution import Execution
from ._inbox_step import InboxStep
from ._scope import StepName, escape_step_name
from ._wait import Wait
from ._wait_step_call import WaitStepCall


async def sleep(execution: Execution, name: str, until: int) -> None:
    """Runs a step that waits until a time on the run's clock, in milliseconds."""
    await _SleepStep(execution, await execution.scopes.name_in_task(escape_step_name(name), None), until).run()


async def call_child(execution: Execution, name: str, fields: JsonObject) -> ChildResult:
    """Runs a step that creates a child run with these fields, and waits for it.

    It does not wait for a deferred child, which begins only after this run has ended.
    """
    text = to_text(fields)  # for a copy, because the caller may change the input later
    step_name = await execution.scopes.name_in_task(escape_step_name(name), text)
    result: ChildResult = await ChildStep(execution, step_name, json.loads(text)).run()
    return result


async def take_inbox(
    execution: Execution, escaped_name: str, wait: float = 0.0, *, listens: bool = False, by_task: bool = False
) -> list[JsonObject]:
    """Runs an inbox step that waits up to `wait` seconds, and returns the inputs that it takes.

    The caller escapes the name, so an integration can pass a name that no user step can have. An inbox takes no
    messages if the agent seems to have stopped awaiting it, as after a lost race. With `listens`, it takes them.
    With `by_task`, parallel tasks may share the name.
    """
    until = execution.held_run.clock.after(wait) if wait else None
    scopes = execution.scopes
    name = await scopes.name_in_task(escaped_name, None) if by_task else StepName(scopes.next_name(escaped_name))
    inputs: list[JsonObject] = await InboxStep(execution, name, until, listens).run()
    return inputs


class _SleepStep(WaitStepCall):
    """Ends at the time that the first host has stored."""

    async def _wait(self) -> JsonObject:
        await self.execution.wait_scheduler.wait(Wait(self.name, self._surroundings, self._until))
        return await self._store(value=None)
