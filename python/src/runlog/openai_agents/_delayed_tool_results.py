"""Publishes the tool results that no step has published, as soon as no guardrail can change or reject them.

- The tool `lookup` has an output guardrail, so its step only *holds* the output "card 4242". The guardrail replaces it
  with "blocked", or masks it in place. Readers get the same as the model.
- A person denies the tool `refund`, which therefore has no step. The SDK makes up a result, and readers get that.

Readers get a result after the last guardrail of its tool, or else from what the SDK gives the model. If the run ends
before that, they learn that the tool has finished, and that its result is withheld.
"""

import asyncio
import json
from collections.abc import Callable, Iterable
from typing import Any

from .._api_types import JsonObject
from .._errors import RunlogError
from .._events import TOOL_ERROR, WITHHELD, as_text, object_in, result_event
from .._records._steps_of_earlier_resumes import EarlierStep
from .._steps._execution import Execution
from .._tool_call_ids import logged_id
from ._reply_layout import METADATA, own_metadata
from ._tool_outcome import ERROR_FOR_READERS, with_change
from ._tool_output_codec import for_the_model


class DelayedToolResults:
    """The tool results of one top-level agent that readers still lack. Use it only in the run's event loop."""

    def __init__(self, execution: Execution) -> None:
        self._held: dict[str, JsonObject] = {}
        """The outcomes that the steps of tools hold, by call id."""
        self._execution = execution
        self._open_earlier_calls: set[str] = set()
        self._denied_calls: set[str] = set()
        self.passed_earlier: set[str] = set()
        """The held calls whose guardrails do not run again. `adopt_passed_result` has found their change."""
        self._possible_final_outputs: dict[str, tuple[object, Callable[[], JsonObject | None]]] = {}
        self._publishing = asyncio.Lock()  # a guardrail can still pass a result while another tool fails the run
        execution.held_run.stopped.add_done_callback(self._withhold_after_cancel)

    def expect(self, earlier_calls: set[str], denied_calls: set[str]) -> None:
        """Records the calls at which an earlier run has paused for approvals. They get their results in this run."""
        self._open_earlier_calls = set(map(logged_id, earlier_calls))
        self._denied_calls = set(denied_calls)

    def hold(self, call_id: str, outcome: JsonObject) -> None:
        """Records that a tool has finished, and that its step has not published the result."""
        self._held[call_id] = outcome
        self.passed_earlier.discard(call_id)

    def change(self, call_id: str, change: JsonObject) -> None:
        """Records that a guardrail has changed a held output in place. `ToolSubject` describes `change`."""
        if held := self._held.get(call_id):
            self._held[call_id] = with_change(held, change)

    def adopt_passed_result(self, call_id: str, step_name: str) -> Any:
        """Returns the output of a held call as its guardrails have passed it in an earlier run, or None."""
        held, tool = self._held.get(call_id), self._execution.journal.earlier_steps.continued_tools.get(step_name)
        if not held or not tool or not tool.outcome:
            return None
        results = (message for message in reversed(self._execution.messages) if message["role"] == "tool")
        result = next((result for result in results if result["toolCallId"] == tool.call_id), None)
        if not result or result["content"] == WITHHELD:
            return None
        if object_in(result, "metadata").keys() & {"failed", "denied", "interrupted"}:
            return None
        format = own_metadata(result)
        output = json.loads(result["content"]) if format else result["content"]
        if result["content"] != as_text(held["output"]):  # otherwise the guardrails keep their steps, as in old runs
            self.change(call_id, {"output": output, "format": {METADATA: format} if format else {}})
            self.passed_earlier.add(call_id)
        return output

    async def release(self, call_id: str, replacement: str | None) -> None:
        """Publishes a held result that has passed its checks, or the text with which a guardrail has replaced it."""
        if held := self._held.get(call_id):
            output = for_the_model(held["output"]) if replacement is None else replacement
            await self._publish_outputs({call_id: output})

    def watch_possible_final_output(
        self, call_id: str, output: object, change: Callable[[], JsonObject | None]
    ) -> None:
        """Takes an output that a guardrail of the agent can mask in place, and the function that finds the change."""
        self._possible_final_outputs[call_id] = output, change

    async def release_if_masked(self, final_output: object) -> None:
        """Publishes a final output that has changed. The SDK has made the item for its call before that."""
        for call_id, (output, find_change) in self._possible_final_outputs.items():
            if output is final_output and (change := find_change()):
                self.change(call_id, change)
                await self.release(call_id, None)

    def mark_published(self, call_id: str) -> None:
        """Records that a step has given a call its result."""
        self._held.pop(call_id, None)
        self._open_earlier_calls.discard(call_id)

    async def publish(self, items: Iterable[Any]) -> None:
        """Publishes the results that readers lack. `items` are the SDK's input items for a model."""
        outputs: dict[str, Any] = {}
        for item in items:
            if isinstance(item, dict) and item.get("type") == "function_call":
                outputs.pop(logged_id(item["call_id"]), None)  # the provider uses the id again
            elif isinstance(item, dict) and item.get("type") == "function_call_output":
                outputs[logged_id(item["call_id"])] = item["output"]
        await self._publish_outputs(outputs)
        for call_id in outputs:  # the next reply can use these ids again
            self._held.pop(call_id, None)

    async def withhold(self) -> None:
        """Publishes a placeholder for each held result, because no guardrail will release it any more."""
        await self._publish_outputs(dict.fromkeys(self._calls_to_withhold(), WITHHELD))

    def earlier_tool(self, call_id: str) -> EarlierStep | None:
        """Returns the step that this run continues for a call, from an earlier run with the same interrupt."""
        continued = self._execution.journal.earlier_steps.continued_tools.values()
        return next((tool for tool in continued if call_id in (tool.call_id, tool.original_id)), None)

    def _calls_to_withhold(self) -> list[str]:
        """Returns the held calls without a result. A placeholder must not replace the result from an earlier run."""

        def has_earlier_result(call_id: str) -> bool:
            is_of_this_run = call_id in self._execution.has_result_by_call_id
            tool = None if is_of_this_run else self.earlier_tool(call_id)
            return bool(tool and tool.outcome and tool.has_result_in_branch)

        return [call_id for call_id in self._held if self._lacks_result(call_id) and not has_earlier_result(call_id)]

    def _withhold_after_cancel(self, stopped: asyncio.Future[RunlogError]) -> None:
        """Like `withhold`, for a cancelled run. Its host and the cluster would mark these calls as interrupted."""
        if stopped.cancelled() or stopped.result().code != "cancelled":
            return
        # If the append with the real result is still under way, the log rejects the placeholder.
        for call_id in self._calls_to_withhold():
            placeholder = result_event(call_id, WITHHELD)
            self._execution.writer.add_after_stop(placeholder)
            self._execution.journal.add_events([placeholder])

    async def _publish_outputs(self, output_by_call_id: dict[str, Any]) -> None:
        if self._is_next_model_call_replayed():
            # An earlier host has published these results. A later reply can have open tool calls with the same ids,
            # which must not get them.
            return
        for call_id, output in output_by_call_id.items():
            async with self._publishing:
                if self._lacks_result(call_id):
                    await self._publish_output(call_id, output)

    def _is_next_model_call_replayed(self) -> bool:
        scopes = self._execution.scopes
        return scopes.order().has_unreplayed_steps and scopes.is_next("model")  # the name of each model step

    def _lacks_result(self, call_id: str) -> bool:
        """Returns whether a call of this run, or one that `expect` has recorded, has no result in the log."""
        calls_of_this_run = self._execution.has_result_by_call_id
        if call_id in calls_of_this_run:
            return not calls_of_this_run[call_id]
        return call_id in self._open_earlier_calls

    async def _publish_output(self, call_id: str, output: Any) -> None:
        held = self._held.get(call_id)
        record = None
        if held and ERROR_FOR_READERS in held:  # also if a guardrail has replaced the text, which it can quote
            record = {TOOL_ERROR: as_text(output)}
            output, metadata = held[ERROR_FOR_READERS], {"failed": True}
        elif held and for_the_model(held["output"]) == output:
            output, metadata = held["output"], held["metadata"]
        else:  # the SDK has made this result without the tool, or instead of its output
            metadata = {"denied": True} if call_id in self._denied_calls else {"failed": True}
        self._denied_calls.discard(call_id)
        await self._execution.commit([result_event(call_id, as_text(output), metadata)], record)
