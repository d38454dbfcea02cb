"""Runs the SDK's guardrails as steps. Many call a model, so a new host could otherwise get another verdict.

The guardrails of agents and of tools differ. One of an agent gets the context as its first argument, and returns
`tripwire_triggered`. One of a tool gets an object with the context, and returns a `behavior`. The step stores either
as `verdict`.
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
    """Returns copies of the guardrails of an agent, a run or a tool."""
    return [_durable(invocation, guardrail) for guardrail in guardrails or ()]


def _durable(invocation: Invocation, guardrail: Any) -> Any:
    """Returns a copy of a guardrail whose function runs as a step. Such a copy is returned as it is."""
    if invocation.owns(guardrail.guardrail_function):
        return guardrail
    label = guardrail.get_name()
    is_agent_guardrail = isinstance(guardrail, InputGuardrail | OutputGuardrail)

    async def check_once(*arguments: Any) -> Any:
        wrapper = arguments[0] if is_agent_guardrail else arguments[0].context
        name = f"%guardrail:{escape(label)}" + ("" if is_agent_guardrail else f":{escape(wrapper.tool_call_id)}")
        outputs = []  # gets the original output if the guardrail runs on this host

        async def work(_: Attempt) -> JsonObject:
            output = await await_if_needed(guardrail.guardrail_function(*arguments))
            outputs.append(output)
            outcome = bool(output.tripwire_triggered) if is_agent_guardrail else output.behavior
            return {"verdict": outcome, **encoded(output.output_info)}

        # Run without a step if an inner agent has outlived its tool, or if the replayed history has no such step.
        if invocation.caller.ended or await in_loop(invocation.execution.held_run.loop, _was_no_step(invocation, name)):
            return await await_if_needed(guardrail.guardrail_function(*arguments))
        value = await invocation.step(name, work, label=label, context=wrapper.context)
        kind = GuardrailFunctionOutput if is_agent_guardrail else ToolGuardrailFunctionOutput
        return outputs[0] if outputs else kind(decoded(value, None), value["verdict"])

    async def check_input(*arguments: Any) -> Any:
        """Also reports a pass to the gate that hides the first reply until all input guardrails have passed."""
        output = await check_once(*arguments)
        if invocation.delayed_events and not output.tripwire_triggered:
            invocation.delayed_events.input_gate.record_pass()
        return output

    copied = copy.copy(guardrail)
    copied.name = label
    copied.guardrail_function = invocation.own(check_input if isinstance(guardrail, InputGuardrail) else check_once)
    return copied


async def _was_no_step(invocation: Invocation, name: str) -> bool:
    """Reports whether an earlier version of this package has run this guardrail without a step."""
    # `is_next` is False if this host is still replaying, and the records lack this step.
    if invocation.execution.scopes.is_next(invocation.prefix + name):
        return False
    invocation.execution.scopes.next_name(invocation.prefix + name)  # later calls have the same numbers on all hosts
    return True
