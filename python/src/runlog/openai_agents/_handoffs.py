"""Runs the SDK's handoffs as steps. Readers see a handoff as a tool call with its result.

A handoff runs the user's `on_handoff`, and returns the next agent. An agent object cannot be stored, so the step record
has its name (`agent`), and a new host looks for that name among the handoff's possible targets. If the handoff has
failed with a message for the model, the record has `declined` instead.

An `Invocation` is the state of one call of the SDK's `Runner`. A tool can call `Runner` again, for an *inner agent*.
Readers see only the top-level agent, and only its invocation has `delayed_events`, which publishes the tool results
that no step has published.
"""

import copy
from collections.abc import Callable
from typing import Any

from agents import Agent, Handoff, HandoffInputData, RunContextWrapper

from .._api_types import JsonObject
from .._runtime._user_functions import await_if_needed
from .._step import Attempt
from .._steps._scope import escape_step_name
from ._agent_discovery import targets_of
from ._delayed_events import DelayedEvents
from ._invoke_state import Invocation
from ._private_api import agent_of_handoff, set_agent_of_handoff
from ._reply_layout import METADATA
from ._tool_failures import mark_exception


class _Declined(Exception):
    """Carries the text that the `failure_error_function` of a handoff has made inside its step."""


def durable_handoff(
    invocation: Invocation, handoff: Handoff[Any, Any], copy_of: Callable[[Agent[Any]], Agent[Any]]
) -> Handoff[Any, Any]:
    """Returns a copy of a handoff whose `on_handoff` runs once.

    It leads to the durable copy of the next agent, which `copy_of` returns.
    """
    targets = targets_of(handoff)
    # A fixed handoff was made by the SDK's `handoff(agent)`, and so has exactly one target.
    is_fixed = bool(agent_of_handoff(handoff))
    describe_failure = getattr(handoff, "failure_error_function", None)

    async def invoke(context: RunContextWrapper[Any], arguments: str) -> Agent[Any]:
        call = _HandoffCall(handoff, describe_failure, context, arguments)
        # An inner agent can outlive the tool that has started it (its `caller`). Its handoffs then run without a step.
        if not invocation.caller.ended:
            await call.perform(invocation)
        agent = call.next_agent(targets, is_fixed=is_fixed)
        if agent is None:  # also after a replay, if a custom handoff creates its agent when it runs
            agent = await handoff.on_invoke_handoff(context, arguments)
        return copy_of(agent)

    copied = copy.copy(handoff)
    copied.on_invoke_handoff = invocation.mark_durable(invoke)
    if describe_failure:
        copied.failure_error_function = lambda context, error: (
            str(error) if isinstance(error, _Declined) else describe_failure(context, error)
        )
    copies = [copy_of(agent) for agent in targets]
    if is_fixed:
        set_agent_of_handoff(copied, copies[0])
    input_filter = handoff.input_filter or invocation.config.handoff_input_filter
    if invocation.delayed_events and input_filter:
        copied.input_filter = _publishing_results(invocation.delayed_events, input_filter)
    return copied


class _HandoffCall:
    """One call of a handoff."""

    def __init__(
        self, handoff: Handoff[Any, Any], describe_failure: Any, context: RunContextWrapper[Any], arguments: str
    ) -> None:
        self._handoff, self._describe_failure = handoff, describe_failure
        self._context, self._arguments = context, arguments
        self._agents_chosen_here: list[Agent[Any]] = []  # by the attempts on this host
        self._record: JsonObject = {}  # the step record, if an earlier host has stored it

    async def perform(self, invocation: Invocation) -> None:
        """Runs or replays the handoff's step. It raises `_Declined` if the handoff has failed with a message."""
        tool_name = self._handoff.tool_name
        # The SDK does not pass the id of the tool call, so look it up in the model's newest reply. `id_of_step`
        # shortens a long id, as the events do.
        call_id = invocation.id_of_step(next(call.call_id for call in invocation.calls if call.name == tool_name))
        text = await invocation.step(
            f"tool:{escape_step_name(call_id)}",
            self._attempt,
            label=tool_name,
            context=self._context.context,
            call_id=call_id if invocation.is_top_level else None,
            on_replay=self._record.update,
        )
        if invocation.delayed_events:
            invocation.delayed_events.tool_results.mark_published(call_id)
        if self._record.get("declined"):
            raise _Declined(text)

    def next_agent(self, targets: list[Agent[Any]], *, is_fixed: bool) -> Agent[Any] | None:
        """Returns the agent that the step has chosen, or None if that is unknown or ambiguous."""
        if self._agents_chosen_here:
            candidates = self._agents_chosen_here
        elif self._record and is_fixed:  # its only target can have another name by now
            candidates = targets
        else:
            candidates = [agent for agent in targets if agent.name == self._record.get("agent")]
        return candidates[0] if len(candidates) == 1 else None

    async def _attempt(self, attempt: Attempt) -> Any:
        """Runs the handoff, and returns the text that the model gets as its result."""
        try:
            agent = await self._handoff.on_invoke_handoff(self._context, self._arguments)
            self._agents_chosen_here.append(agent)
        except Exception as error:
            if not self._describe_failure:
                raise
            text = await await_if_needed(self._describe_failure(self._context, error))
            self._record["declined"] = attempt.record_fields["declined"] = True
            mark_exception(attempt, error)
            return text
        attempt.record_fields["agent"] = agent.name
        attempt.result_metadata = {METADATA: {"handoff": agent.name}}
        return self._handoff.get_transfer_message(agent)


def _publishing_results(delayed_events: DelayedEvents, input_filter: Callable[[HandoffInputData], Any]) -> Any:
    """Wraps a handoff's `input_filter`. It is for the next model, so readers still get the results that it removes."""

    async def filtered(data: HandoffInputData) -> Any:
        await delayed_events.tool_results.publish(item.raw_item for item in data.new_items)
        return await await_if_needed(input_filter(data))

    return filtered
