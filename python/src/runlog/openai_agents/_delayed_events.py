"""Keeps the replies and tool results that readers cannot get yet, and publishes them when the SDK's `Runner` ends.

Usually a step publishes its own reply or result. But if an agent has an output guardrail, its reply "Your PIN is 1234"
is only *held*: stored in the step. If the guardrail passes it, `finish` publishes it. If the guardrail trips, `Runner`
raises an exception, `fail` is called, and readers never see the reply.
"""

import asyncio
from collections.abc import Sequence
from typing import Any

from agents import MessageOutputItem, RunResult

from .._api_types import JsonObject
from .._runtime._own_tasks import start_task
from .._step import Attempt, Step
from .._steps._execution import Execution
from .._steps._function_step import run_step
from ._delayed_tool_results import DelayedToolResults
from ._input_guardrail_gate import InputGuardrailGate
from ._reply_codec import reply_value
from ._reply_recorder import ReplyRecorder

_REPLY_STEP = "%answer"  # the step that publishes a reply


class DelayedEvents:
    """The delayed events of one top-level agent. Use it only in the run's event loop."""

    def __init__(self, execution: Execution) -> None:
        self.input_gate = InputGuardrailGate()
        """Holds the agent's first reply back until the input guardrails have passed."""
        self.tool_attempts: dict[str, Attempt] = {}
        """The attempts of the tools that have begun on this host, by call id. `_durable_tools.py` adds them."""
        self.held_replies: list[JsonObject] = []
        """The values of model steps, until the output guardrails have passed them. `_durable_model.py` adds them."""
        self.tool_results = DelayedToolResults(execution)
        """The results that no step has published: of a tool with an output guardrail, or of a denied call."""
        self._execution = execution

    async def finish(self, result: RunResult) -> None:
        """Publishes what readers still lack, after the SDK's `Runner` has returned and no guardrail has tripped."""
        await self.tool_results.release_if_masked(result.final_output)
        tool_outputs = (item.raw_item for item in result.new_items if item.type.endswith("output_item"))
        await self.tool_results.publish(tool_outputs)
        for reply in self.held_replies:
            await self._publish_reply(reply)
        message = _message_of_error_handler(result)
        # Call the step only if an earlier host has recorded it, or the replay is over. Otherwise it breaks the replay.
        if message and self._execution.scopes.is_next(_REPLY_STEP):
            await self._publish_reply(reply_value(id=None, model="", output=[message.raw_item], usage=None))

    async def fail(self) -> None:
        """After an exception, cancels the waiting model calls, and gives the held results a placeholder."""
        self.input_gate.cancel_model_calls()
        await self.tool_results.withhold()

    async def time_out(self) -> None:
        """Like `fail`, after a timeout around the SDK's `Runner`. Each tool that it has cancelled ends as timed out."""
        timeouts = [
            self._execution.store_timeout(attempt, call_id, repeat=attempt.repeat)
            for call_id, attempt in self.tool_attempts.items()
            if _needs_timeout_record(attempt)
        ]
        await asyncio.gather(*map(start_task, timeouts))
        await self.fail()

    async def _publish_reply(self, reply: JsonObject) -> None:
        async def publish(step: Step) -> None:
            ReplyRecorder(step._work, self._execution).finish(reply)

        await run_step(self._execution, _REPLY_STEP, publish)


def _needs_timeout_record(attempt: Attempt) -> bool:
    """Returns whether a tool is unfinished, and has not timed out on its own."""
    # An attempt `is_given_up` if it was cancelled or cut off, even if its function has returned since.
    is_unfinished = attempt.is_given_up or not attempt.returned
    return is_unfinished and not attempt.timeout


def _message_of_error_handler(result: RunResult) -> MessageOutputItem | None:
    """Returns the final message if an error handler has supplied it instead of the model. It has no model step."""
    last = result.new_items[-1] if result.new_items else None
    if not isinstance(last, MessageOutputItem) or result.interruptions:
        return None
    model_output: Sequence[Any] = result.raw_responses[-1].output if result.raw_responses else ()
    return None if last.raw_item in model_output else last
