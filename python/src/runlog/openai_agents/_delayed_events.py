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
from .._call_ids import logged_id
from .._events import as_text, result_event
from .._step import Attempt, Step
from .._steps._execution import Execution
from .._steps._function_step import perform
from ._reply_recorder import ReplyEvents, reply_value
from ._tool_output_codec import for_the_model

_WITHHELD = '{"status":"withheld"}'  # the result of a call whose output no guardrail has released


class LiveEvents:
    """Belongs to one call of `invoke`. Its methods run in the event loop of the run."""

    def __init__(self, execution: Execution) -> None:
        self.input_is_checked = asyncio.Event()
        """Set when all input guardrails have passed. Until then, the first reply is hidden and its tools wait."""
        self.attempts: dict[str, Attempt] = {}
        """The attempts of the tools that have begun on this host, by the ids of their calls."""
        self.held_replies: list[JsonObject] = []
        """The values of model steps, until the output guardrails have passed them."""
        self.held_results: dict[str, JsonObject] = {}
        """The outcomes of tools, until it is known what the model gets."""
        self._execution = execution
        self._unchecked = 0  # the number of input guardrails that have yet to pass
        self._first_calls: list[asyncio.Task[Any]] = []  # the model calls that wait for the input guardrails
        self._awaited: set[str] = set()  # the tool calls of an earlier run that still need a result
        self._denied: set[str] = set()  # the tool calls that a person has rejected

    def await_input_guardrails(self, count: int) -> None:
        """Sets how many guardrails must pass the input."""
        self._unchecked = count
        if not count:
            self.input_is_checked.set()

    def input_has_passed(self) -> None:
        """Records that one guardrail has passed the input."""
        self.await_input_guardrails(self._unchecked - 1)

    def record_model_call(self) -> None:
        """Records a model call that will wait for the input guardrails. If one raises, the SDK does not cancel it."""
        if not self.input_is_checked.is_set() and (task := asyncio.current_task()):
            self._first_calls.append(task)

    def await_results(self, call_ids: set[str], denied: set[str]) -> None:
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
        await self._publish(outputs)

    async def finish(self, result: RunResult) -> None:
        """Publishes the rest of a run that no guardrail has stopped."""
        await self.publish_results(item.raw_item for item in result.new_items if item.type.endswith("output_item"))
        for value in self.held_replies:
            await self._publish_reply(value)
        last = result.new_items[-1] if result.new_items else None
        # An error handler can supply the final message instead of the model. No model step has published that message.
        if isinstance(last, MessageOutputItem) and not result.interruptions:
            model_output: Sequence[Any] = result.raw_responses[-1].output if result.raw_responses else ()
            # `is_next` is False during the replay of a host that went on without this step. Adding it would diverge.
            if last.raw_item not in model_output and self._execution.scopes.is_next("%answer"):
                await self._publish_reply(reply_value(None, "", [last.raw_item], None))

    async def fail(self) -> None:
        """After an exception, cancels the waiting model calls, and gives the held results a placeholder."""
        for task in self._first_calls:
            task.cancel()
        await self._publish(dict.fromkeys(self.held_results, _WITHHELD))

    async def time_out(self) -> None:
        """Like `fail`, after a timeout around the run. The SDK has cancelled its tools, and they time out."""
        # Store a timeout for each unfinished tool, except for those whose attempts have timed out on their own. An
        # attempt `is_given_up` if it was cancelled or cut off, even if its function has returned since.
        running = {id: one for id, one in self.attempts.items() if one.is_given_up or not one.returned}
        await asyncio.gather(
            *(
                self._execution.store_timeout(one, id, repeat=one.repeat)
                for id, one in running.items()
                if not one.timeout
            )
        )
        await self.fail()

    async def _publish_reply(self, value: JsonObject) -> None:
        async def publish(step: Step) -> None:
            ReplyEvents(step._work, self._execution).finish(value)

        await perform(self._execution, "%answer", publish)

    async def _publish(self, outputs: dict[str, Any]) -> None:
        """Stores a result event for each tool call that lacks one. `outputs` has what the model gets, by call id."""
        # The order is `has_unreplayed_steps` while this host has records of earlier hosts left to replay. `is_next`
        # then says whether the next step with that name is among them.
        is_replaying = self._execution.scopes.order().has_unreplayed_steps
        if is_replaying and self._execution.scopes.is_next("model"):
            # An earlier host got as far as the next model call, so it has published these results. A later reply can
            # have open tool calls with the same ids, which must not get them.
            return
        for call_id, output in outputs.items():
            # `execution.has_result_by_call_id` says for each tool call of this run whether it has a result. A tool call
            # of an earlier run is not in there, and lacks its result only if it is in `_awaited`.
            has_result = self._execution.has_result_by_call_id.get(call_id, call_id not in self._awaited)
            if has_result:
                continue
            held = self.held_results.pop(call_id, None)
            if held and for_the_model(held["output"]) == output:
                output, metadata = held["output"], held["metadata"]
            else:  # the SDK has made this result without the tool, or instead of its output
                metadata = {"denied": True} if call_id in self._denied else {"failed": True}
            self._denied.discard(call_id)
            await self._execution.commit([result_event(call_id, as_text(output), metadata)])
