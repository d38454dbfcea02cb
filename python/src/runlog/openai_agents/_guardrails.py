"""Runs the SDK's guardrails as steps. Many call a model, so a new host could otherwise get another verdict.

| guardrail of | its first argument         | the stored `verdict` | name of the step          |
| an agent     | the context                | `tripwire_triggered` | `%guardrail:NAME`         |
| a tool       | an object with the context | `behavior`           | `%guardrail:NAME:CALL_ID` |
"""

import copy
from typing import Any

from agents import (
    FunctionTool,
    GuardrailFunctionOutput,
    InputGuardrail,
    OutputGuardrail,
    ToolGuardrailFunctionOutput,
)

from .._api_types import JsonObject
from .._runtime._threads import in_loop
from .._runtime._user_functions import await_if_needed
from .._step import Attempt
from .._steps._scope import escape_step_name
from ._invoke_state import Invocation
from ._tool_output_codec import decoded, encoded
from ._tool_step_value import may_be_checked_as_final_output


def durable_guardrails(invocation: Invocation, guardrails: list[Any] | None) -> list[Any]:
    """Returns copies of some guardrails, whose functions run as steps."""
    return [_durable(invocation, guardrail) for guardrail in guardrails or ()]


def durable_output_guardrails(invocation: Invocation, tool: FunctionTool) -> list[Any]:
    """Like `durable_guardrails`, for the output guardrails of a tool. The one that decides publishes the result."""
    guardrails = durable_guardrails(invocation, tool.tool_output_guardrails)
    return [_publishing(invocation, tool, guardrail, is_last=guardrail is guardrails[-1]) for guardrail in guardrails]


def _publishing(invocation: Invocation, tool: FunctionTool, guardrail: Any, *, is_last: bool) -> Any:
    async def check(data: Any) -> Any:
        output = await guardrail.guardrail_function(data)
        kind, events = output.behavior["type"], invocation.delayed_events
        # The SDK skips the remaining guardrails after one has replaced the result.
        is_decided = kind == "reject_content" or (kind == "allow" and is_last)
        if events and is_decided and not may_be_checked_as_final_output(invocation, tool):
            call_id = invocation.id_of_step(data.context.tool_call_id)
            await events.tool_results.release(call_id, output.behavior.get("message"))
        return output

    copied = copy.copy(guardrail)
    copied.guardrail_function = invocation.mark_durable(check)
    return copied


def _durable(invocation: Invocation, guardrail: Any) -> Any:
    if invocation.is_durable(guardrail.guardrail_function):  # `mark_durable` below has marked it as wrapped
        return guardrail
    label = guardrail.get_name()

    async def check(*arguments: Any) -> Any:
        output = await _Check(invocation, guardrail, label, arguments).perform()
        # Readers get the first reply of the top-level agent only after all its input guardrails have passed. Only that
        # agent has `delayed_events`, which holds the reply back.
        if isinstance(guardrail, InputGuardrail) and invocation.delayed_events and not output.tripwire_triggered:
            invocation.delayed_events.input_gate.record_pass()
        return output

    copied = copy.copy(guardrail)
    copied.name = label
    copied.guardrail_function = invocation.mark_durable(check)
    return copied


class _Check:
    """One call of a guardrail."""

    def __init__(self, invocation: Invocation, guardrail: Any, label: str, arguments: tuple[Any, ...]) -> None:
        self._invocation, self._guardrail, self._label, self._arguments = invocation, guardrail, label, arguments
        self._is_of_agent = isinstance(guardrail, InputGuardrail | OutputGuardrail)
        self._sdk_context = arguments[0] if self._is_of_agent else arguments[0].context
        self._step_name = f"%guardrail:{escape_step_name(label)}"  # in the names of the user's steps, `%` is escaped
        if not self._is_of_agent:
            self._step_name += f":{escape_step_name(self._sdk_context.tool_call_id)}"
        self._outputs_on_this_host: list[Any] = []  # the guardrail's own output, or empty if the step is replayed

    async def perform(self) -> Any:
        """Runs or replays the guardrail, and returns its output for the SDK."""
        invocation = self._invocation
        if invocation.caller.ended:  # an agent inside a tool has outlived that tool, so no step can begin
            return await self._call_guardrail()
        if await in_loop(invocation.execution.held_run.loop, self._skip_step_if_unrecorded()):
            return await self._call_guardrail()
        stored = await invocation.step(
            self._step_name, self._attempt, label=self._label, context=self._sdk_context.context
        )
        if self._outputs_on_this_host:
            return self._outputs_on_this_host[0]
        output_class = GuardrailFunctionOutput if self._is_of_agent else ToolGuardrailFunctionOutput
        output_info = decoded(stored, otherwise=None)
        return output_class(output_info, stored["verdict"])

    async def _skip_step_if_unrecorded(self) -> bool:
        """Returns True if this host replays a run in which an older version of this package gave the check no step."""
        scopes, name = self._invocation.execution.scopes, self._invocation.prefix + self._step_name
        if scopes.is_next(name):  # an earlier host has recorded the step, or the replay is over
            return False
        scopes.next_name(name)  # uses up the 1 in `NAME#1`, so that later calls have the same numbers on all hosts
        return True

    async def _attempt(self, _: Attempt) -> JsonObject:
        output = await self._call_guardrail()
        self._outputs_on_this_host.append(output)
        verdict = bool(output.tripwire_triggered) if self._is_of_agent else output.behavior
        return {"verdict": verdict, **encoded(output.output_info)}

    async def _call_guardrail(self) -> Any:
        return await await_if_needed(self._guardrail.guardrail_function(*self._arguments))
