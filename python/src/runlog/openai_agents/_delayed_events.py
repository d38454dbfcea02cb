"""Publishes the replies and tool results that readers cannot get together with their steps.

Usually a step publishes its own reply or result. There are two exceptions:
- A guardrail can still reject it. It is then "held": stored in the step, but published only after the guardrail.
- The SDK creates a result without calling the tool, for example after a denial. That result has no step, and is taken
  from the input of the next model call.
"""

import asyncio
from collections.abc import Iterable, Sequence
from typing import Any

from agents import MessageOutputItem, RunResult

from .._api_types import JsonObject
from .._events import as_text, result_event
from .._step import Attempt, Step
from .._steps._execution import Execution
from .._steps._function_step import perform
from .._tool_call_ids import logged_id
from ._input_guardrail_gate import InputGuardrailGate
from ._reply_codec import reply_value
from ._reply_recorder import ReplyRecorder
from ._tool_output_codec import for_the_model

_REPLY_STEP = "%answer"  # the step that publishes a reply
_WITHHELD = '{"status":"withheld"}'  # the result of a call whose output no guardrail has released


class DelayedEvents:
    """The delayed events of one `invoke`: the function with which a host runs an agent of the SDK.

    Its methods execute in the event loop of the run.
    """

    def __init__(self, execution: Execution) -> None:
        self.input_gate = InputGuardrailGate()
        """Holds the agent's first reply back until the input guardrails have passed."""
        self.attempts: dict[str, Attempt] = {}
        """The attempts of the tools that have begun on this host, by the ids of their calls."""
        self.held_replies: list[JsonObject] = []
        """The values of model steps, until the output guardrails have passed them."""
        self.held_results: dict[str, JsonObject] = {}
        """The outcomes of tools by call id, until it is known what the model gets. Each durable tool adds its own."""
        self._execution = execution
        # An earlier run can have paused for approvals. `_awaited` has its tool calls that still need a result, whether
        # approved or not. `_denied` has those that a person has rejected, and only decides the metadata of the result.
        self._awaited: set[str] = set()
        self._denied: set[str] = set()

    def expect_results(self, call_ids: set[str], denied: set[str]) -> None:
        """Records the calls of an earlier run that get their results in this one, and the rejected ones among them."""
        self._awaited, self._denied = set(map(logged_id, call_ids)), set(denied)

    def record_result(self, call_id: str) -> None:
        """Records that a step has given a call its result."""
        self._awaited.discard(call_id)

    async def publish_results(self, items: Iterable[Any]) -> None:
        """Stores the results among some items of the SDK that readers lack."""
        outputs: dict[str, Any] = {}
        for item in items:
            if isinstance(item, dict) and item.get("type") == "function_call":
                outputs.pop(logged_id(item["call_id"]), None)  # the provider uses the id again
            elif isinstance(item, dict) and item.get("type") == "function_call_output":
                outputs[logged_id(item["call_id"])] = item["output"]
        await self._publish_outputs(outputs)

    async def finish(self, result: RunResult) -> None:
        """Publishes what readers still lack, after the SDK's `Runner` has returned and no guardrail has tripped."""
        await self.publish_results(item.raw_item for item in result.new_items if item.type.endswith("output_item"))
        for reply in self.held_replies:
            await self._publish_reply(reply)
        message = _message_of_error_handler(result)
        # Call the step only if an earlier host has recorded it, or the replay is over. Otherwise it breaks the replay.
        if message and self._execution.scopes.is_next(_REPLY_STEP):
            await self._publish_reply(reply_value(id=None, model="", output=[message.raw_item], usage=None))

    async def fail(self) -> None:
        """After an exception, cancels the waiting model calls, and gives the held results a placeholder."""
        self.input_gate.cancel_model_calls()
        await self._publish_outputs(dict.fromkeys(self.held_results, _WITHHELD))

    async def time_out(self) -> None:
        """Like `fail`, after a timeout around the SDK's `Runner`. Each tool that it has cancelled ends as timed out."""
        timeouts = [
            self._execution.store_timeout(attempt, call_id, repeat=attempt.repeat)
            for call_id, attempt in self.attempts.items()
            if _needs_timeout_record(attempt)
        ]
        await asyncio.gather(*timeouts)
        await self.fail()

    async def _publish_reply(self, reply: JsonObject) -> None:
        async def publish(step: Step) -> None:
            ReplyRecorder(step._work, self._execution).finish(reply)

        await perform(self._execution, _REPLY_STEP, publish)

    async def _publish_outputs(self, outputs: dict[str, Any]) -> None:
        """Stores a result event for each tool call that lacks one. `outputs` has what the model gets, by call id."""
        if self._is_next_model_call_replayed():
            # An earlier host has published these results. A later reply can have open tool calls with the same ids,
            # which must not get them.
            return
        for call_id, output in outputs.items():
            if self._lacks_result(call_id):
                await self._publish_output(call_id, output)

    async def _publish_output(self, call_id: str, output: Any) -> None:
        held = self.held_results.pop(call_id, None)
        if held and for_the_model(held["output"]) == output:
            output, metadata = held["output"], held["metadata"]
        else:  # the SDK has made this result without the tool, or instead of its output
            metadata = {"denied": True} if call_id in self._denied else {"failed": True}
        self._denied.discard(call_id)
        await self._execution.commit([result_event(call_id, as_text(output), metadata)])

    def _is_next_model_call_replayed(self) -> bool:
        scopes = self._execution.scopes
        return scopes.order().has_unreplayed_steps and scopes.is_next("model")

    def _lacks_result(self, call_id: str) -> bool:
        calls_of_this_run = self._execution.has_result_by_call_id
        if call_id in calls_of_this_run:
            return not calls_of_this_run[call_id]
        return call_id in self._awaited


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
