"""Runs the SDK's handoffs as steps. Readers see a handoff as a tool call with its result.

A handoff runs the user's `on_handoff`, and returns the next agent. An agent object cannot be stored, so the step record
has its name (`agent`), and a new host looks for that name among the handoff's possible targets. If the handoff has
failed with a message for the model, the record has `declined` instead.
"""

import copy
from collections.abc import Callable
from typing import Any

from agents import Agent, Handoff, HandoffInputData, RunContextWrapper

from .._api_types import JsonObject
from .._runtime._user_functions import await_if_needed
from .._step import Attempt
from .._steps._scope import escape
from ._agent_discovery import targets_of
from ._delayed_events import LiveEvents
from ._invoke_state import Invocation
from ._private_api import agent_of_handoff, set_agent_of_handoff
from ._reply_layout import METADATA


class _Declined(Exception):
    """Carries the text that the `failure_error_function` of a handoff has made inside its step."""


def durable_handoff(
    invocation: Invocation, handoff: Handoff[Any, Any], copy_of: Callable[[Agent[Any]], Agent[Any]]
) -> Handoff[Any, Any]:
    """Returns a copy of a handoff whose `on_handoff` runs once, and that leads to the copy of its agent."""
    targets = targets_of(handoff)
    # A fixed handoff was made by the SDK's `handoff(agent)`, and so has exactly one target.
    is_fixed = bool(agent_of_handoff(handoff))
    describe_failure = getattr(handoff, "failure_error_function", None)

    async def invoke(context: RunContextWrapper[Any], arguments: str) -> Agent[Any]:
        chosen: list[Agent[Any]] = []  # gets the agent if the handoff runs on this host
        record: JsonObject = {}  # gets the step record if an earlier host has stored it

        async def work(attempt: Attempt) -> Any:
            try:
                agent = await handoff.on_invoke_handoff(context, arguments)
                chosen.append(agent)
            except Exception as error:
                if not describe_failure:
                    raise
                text = await await_if_needed(describe_failure(context, error))
                record["declined"] = attempt.record_fields["declined"] = True
                attempt.result_metadata = {"failed": True}
                return text
            attempt.record_fields["agent"] = agent.name
            attempt.result_metadata = {METADATA: {"handoff": agent.name}}
            return handoff.get_transfer_message(agent)

        # An inner agent can outlive the tool that has started it. Its handoffs then run without a step, further below.
        if not invocation.caller.ended:
            # The SDK does not pass the id of the tool call, so look it up in the model's newest reply.
            id = invocation.id_of_step(next(one.call_id for one in invocation.calls if one.name == handoff.tool_name))
            text = await invocation.step(
                f"tool:{escape(id)}",
                work,
                label=handoff.tool_name,
                context=context.context,
                call_id=id if invocation.live_events else None,
                recall=record.update,
            )
            if invocation.live_events:
                # The step has stored the call's result, so `live_events` need not publish one.
                invocation.live_events.record_result(id)
            if record.get("declined"):
                raise _Declined(text)

        # After a replay, find the agent by its stored name. A fixed handoff has only one target, whatever its name is.
        found = chosen or [agent for agent in targets if record.get("agent") == agent.name or (record and is_fixed)]
        # A custom handoff can create its agent when it runs. If no unique target is found, it must run again.
        return copy_of(found[0] if len(found) == 1 else await handoff.on_invoke_handoff(context, arguments))

    copied = copy.copy(handoff)
    # `own` marks the wrapper, so that this invocation does not wrap it a second time.
    copied.on_invoke_handoff = invocation.own(invoke)
    if describe_failure:
        copied.failure_error_function = lambda context, error: (
            str(error) if isinstance(error, _Declined) else describe_failure(context, error)
        )
    copies = [copy_of(agent) for agent in targets]
    if is_fixed:
        set_agent_of_handoff(copied, copies[0])
    if invocation.live_events and (input_filter := handoff.input_filter or invocation.config.handoff_input_filter):
        copied.input_filter = _publishing_results(invocation.live_events, input_filter)
    return copied


def _publishing_results(live_events: LiveEvents, input_filter: Callable[[HandoffInputData], Any]) -> Any:
    """Wraps a handoff's `input_filter`. It is for the next model, so readers still get the results that it removes."""

    async def filtered(data: HandoffInputData) -> Any:
        await live_events.publish_results(item.raw_item for item in data.new_items)
        return await await_if_needed(input_filter(data))

    return filtered
