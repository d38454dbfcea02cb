"""Publishes the tool results that no step has published. It reads them from what the SDK gives the model.

- The tool `lookup` has an output guardrail, so its step only *holds* the output "card 4242". The guardrail replaces it
  with "blocked". The model gets "blocked", and so do readers.
- A person denies the tool `refund`, which therefore has no step. The SDK makes up a result, and readers get that.
"""

from collections.abc import Iterable
from typing import Any

from .._api_types import JsonObject
from .._events import as_text, result_event
from .._steps._execution import Execution
from .._tool_call_ids import logged_id
from ._tool_output_codec import for_the_model

_WITHHELD = '{"status":"withheld"}'


class DelayedToolResults:
    """The tool results of one top-level agent that readers still lack. Use it only in the run's event loop."""

    def __init__(self, execution: Execution) -> None:
        self.held: dict[str, JsonObject] = {}
        """The outcomes that the steps of tools hold, by call id. Each durable tool adds its own."""
        self._execution = execution
        self._open_earlier_calls: set[str] = set()
        self._denied_calls: set[str] = set()

    def expect(self, earlier_calls: set[str], denied_calls: set[str]) -> None:
        """Records the calls at which an earlier run has paused for approvals. They get their results in this run."""
        self._open_earlier_calls = set(map(logged_id, earlier_calls))
        self._denied_calls = set(denied_calls)

    def mark_published(self, call_id: str) -> None:
        """Records that a step has given a call its result."""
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

    async def withhold(self) -> None:
        """Publishes a placeholder for each held result, because no guardrail will release it any more."""
        await self._publish_outputs(dict.fromkeys(self.held, _WITHHELD))

    async def _publish_outputs(self, output_by_call_id: dict[str, Any]) -> None:
        if self._is_next_model_call_replayed():
            # An earlier host has published these results. A later reply can have open tool calls with the same ids,
            # which must not get them.
            return
        for call_id, output in output_by_call_id.items():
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
        held = self.held.pop(call_id, None)
        if held and for_the_model(held["output"]) == output:
            output, metadata = held["output"], held["metadata"]
        else:  # the SDK has made this result without the tool, or instead of its output
            metadata = {"denied": True} if call_id in self._denied_calls else {"failed": True}
        self._denied_calls.discard(call_id)
        await self._execution.commit([result_event(call_id, as_text(output), metadata)])
