"""Runs the SDK's guardrails as steps. Many call a model, so a new host could otherwise get another verdict.

The guardrails of agents and of tools differ. One of an agent gets the context as its first argument, and returns
`tripwire_triggered`. One of a tool gets an object with the context, and returns a `behavior`. The step stores either
as `verdict`.

An `Invocation` is the state of one call of the SDK's `Runner`. A tool, a handoff or a guardrail can make such a call
itself, to run an *inner agent*. That tool, handoff or guardrail is then the `caller` of the inner invocation.
"""

import copy
from typing import Any

from agents import (
    GuardrailFunctionOutput,
    InputGuardrail,
    OutputGuardrail,
    ToolGuardrailFunctionOutput,
)

from .._api_types import JsonObject
from .._runtime._threads import in_loop
from .._runtime._user_functions import await_if_needed
from .._step import Attempt
from .._steps._scope import escape
from ._invoke_state import Invocation
from ._tool_output_codec import decoded, encoded


def durable_guardrails(invocation: Invocation, guardrails: list[Any] | None) -> list[Any]:
    """Returns copies of some guardrails, whose functions run as steps."""
    return [_durable(invocation, guardrail) for guardrail in guardrails or ()]


def _durable(invocation: Invocation, guardrail: Any) -> Any:
    """Returns a copy of a guardrail whose function runs as a step.

    `invocation.own` marks that function, so a guardrail that is such a copy already is returned as it is.
    """
    if invocation.owns(guardrail.guardrail_function):
        return guardrail
    label = guardrail.get_name()
    is_agent_guardrail = isinstance(guardrail, InputGuardrail | OutputGuardrail)

    async def check_once(*arguments: Any) -> Any:
        wrapper = arguments[0] if is_agent_guardrail else arguments[0].context
        # `escape` encodes each `%` in the names of the user's steps, so none of them can have this name.
        name = f"%guardrail:{escape(label)}" + ("" if is_agent_guardrail else f":{escape(wrapper.tool_call_id)}")
        local_outputs = []  # gets the original output if the guardrail runs on this host, and stays empty in a replay

        async def work(_: Attempt) -> JsonObject:
            output = await await_if_needed(guardrail.guardrail_function(*arguments))
            local_outputs.append(output)
            verdict = bool(output.tripwire_triggered) if is_agent_guardrail else output.behavior
            return {"verdict": verdict, **encoded(output.output_info)}

        # The guardrail runs without a step in either of two cases:
        # - It belongs to an inner agent that has outlived its caller, so no step can begin.
        # - This host replays a run in which an older version of this package gave the guardrail no step.
        runs_without_step = invocation.caller.ended or await in_loop(
            invocation.execution.held_run.loop, _skip_step_if_unrecorded(invocation, name)
        )
        if runs_without_step:
            return await await_if_needed(guardrail.guardrail_function(*arguments))
        value = await invocation.step(name, work, label=label, context=wrapper.context)
        if local_outputs:
            return local_outputs[0]
        output_class = GuardrailFunctionOutput if is_agent_guardrail else ToolGuardrailFunctionOutput
        output_info = decoded(value, otherwise=None)
        return output_class(output_info, value["verdict"])

    async def check_input(*arguments: Any) -> Any:
        """Also reports a pass to the gate that hides the first reply until all input guardrails have passed."""
        output = await check_once(*arguments)
        # Only the top-level agent has `delayed_events`, which holds its events back from readers.
        if invocation.delayed_events and not output.tripwire_triggered:
            invocation.delayed_events.input_gate.record_pass()
        return output

    copied = copy.copy(guardrail)
    copied.name = label
    copied.guardrail_function = invocation.own(check_input if isinstance(guardrail, InputGuardrail) else check_once)
    return copied


async def _skip_step_if_unrecorded(invocation: Invocation, name: str) -> bool:
    """Reports whether an earlier version of this package has run this guardrail without a step.

    If so, it uses up the number that the step would get, such as the 1 in `NAME#1`.
    """
    # The step may be called if an earlier host has recorded it, or if the replay is over.
    if invocation.execution.scopes.is_next(invocation.prefix + name):
        return False
    invocation.execution.scopes.next_name(invocation.prefix + name)  # later calls have the same numbers on all hosts
    return True
