"""Runs the SDK's guardrails as steps. Many call a model, so a new host could otherwise get another verdict.

The guardrail of an agent gets three arguments: the context, the agent, and its input or final output. That of a tool
gets one object with the context, and with the `output` if the tool has run.

A new host can have only the text of a tool's output. A guardrail that masks a field would find none there, and allow
it. So the guardrail does not run. Its step rejects the output as withheld, which later hosts replay.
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
from .._errors import RunlogError
from .._events import WITHHELD
from .._runtime._threads import in_loop
from .._runtime._user_functions import await_if_needed
from ._guardrail_records import AgentSubject, ToolSubject, restore_agent_subject, step_name_of, value_with, verdict_in
from ._invoke_state import Invocation
from ._tool_output_codec import decoded, encoded
from ._tool_step_value import may_be_checked_as_final_output


def durable_guardrails(invocation: Invocation, guardrails: list[Any] | None) -> list[Any]:
    """Returns copies of some guardrails, whose functions run as steps."""
    return [_durable(invocation, guardrail) for guardrail in guardrails or ()]


def durable_output_guardrails(invocation: Invocation, tool: FunctionTool) -> list[Any]:
    """Like `durable_guardrails`, for the output guardrails of a tool. The one that decides publishes the result."""
    guardrails = [_durable(invocation, guardrail, tool) for guardrail in tool.tool_output_guardrails or ()]
    return [_publishing(invocation, tool, guardrail, is_last=guardrail is guardrails[-1]) for guardrail in guardrails]


def _publishing(invocation: Invocation, tool: FunctionTool, guardrail: Any, *, is_last: bool) -> Any:
    async def check(data: Any) -> Any:
        call_id, events = invocation.id_of_step(data.context.tool_call_id), invocation.delayed_events
        has_passed = events and call_id in events.tool_results.passed_earlier
        output: Any = ToolGuardrailFunctionOutput.allow() if has_passed else await guardrail.guardrail_function(data)
        kind = output.behavior["type"]
        # The SDK skips the remaining guardrails after one has replaced the result.
        is_decided = kind == "reject_content" or (kind == "allow" and is_last)
        if events and is_decided and not may_be_checked_as_final_output(invocation, tool):
            await events.tool_results.release(call_id, output.behavior.get("message"))
        return output

    copied = copy.copy(guardrail)
    copied.guardrail_function = invocation.mark_durable(check)
    return copied


def _durable(invocation: Invocation, guardrail: Any, tool: FunctionTool | None = None) -> Any:
    """`tool` is the one whose output the guardrail checks."""
    if invocation.is_durable(guardrail.guardrail_function):  # `mark_durable` below has marked it as wrapped
        return guardrail
    label = guardrail.get_name()

    async def check(*arguments: Any) -> Any:
        output = await _Check(invocation, guardrail, label, arguments, tool).perform()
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

    def __init__(
        self, invocation: Invocation, guardrail: Any, label: str, arguments: tuple[Any, ...], tool: FunctionTool | None
    ) -> None:
        self._invocation, self._guardrail, self._label, self._arguments = invocation, guardrail, label, arguments
        self._tool = tool
        self._is_of_agent = isinstance(guardrail, InputGuardrail | OutputGuardrail)
        self._sdk_context = arguments[0] if self._is_of_agent else arguments[0].context
        self._step_name = step_name_of(label, None if self._is_of_agent else self._sdk_context.tool_call_id)
        self._outputs_on_this_host: list[Any] = []  # the guardrail's own output, or empty if the step is replayed

    async def perform(self) -> Any:
        """Runs or replays the guardrail, and returns its output for the SDK."""
        invocation = self._invocation
        if invocation.caller.ended:  # an agent inside a tool has outlived that tool, so no step can begin
            return await self._call_guardrail()
        if await in_loop(invocation.execution.held_run.loop, self._skip_step_if_unrecorded()):
            stored = await self._check()
        else:
            stored = await invocation.step(
                self._step_name, lambda _: self._attempt(), label=self._label, context=self._sdk_context.context
            )
        change = stored.get("change")
        if change and self._tool and invocation.delayed_events:
            invocation.delayed_events.tool_results.change(invocation.id_of_step(self._sdk_context.tool_call_id), change)
        if self._outputs_on_this_host:
            return self._outputs_on_this_host[0]
        if change and self._is_of_agent:
            restore_agent_subject(invocation.execution, self._label, self._arguments[-1], change)
        output_class = GuardrailFunctionOutput if self._is_of_agent else ToolGuardrailFunctionOutput
        output_info = decoded(stored, otherwise=None)
        return output_class(output_info, verdict_in(stored))

    async def _skip_step_if_unrecorded(self) -> bool:
        """Returns True if this host replays an old run, whose records have no step for the check."""
        scopes, name = self._invocation.execution.scopes, self._invocation.prefix + self._step_name
        if scopes.is_next(name):  # an earlier host has recorded the step, or the replay is over
            return False
        scopes.next_name(name)  # uses up the 1 in `NAME#1`, so that later calls have the same numbers on all hosts
        return True

    async def _attempt(self) -> JsonObject:
        """Returns the value of the step. The guardrail runs only if it gets what a tool has returned."""
        invocation = self._invocation
        if self._tool and self._sdk_context.tool_call_id in invocation.outputs_without_types:
            return value_with(ToolGuardrailFunctionOutput.reject_content(WITHHELD).behavior, None)
        if self._has_final_output_lost_types():  # the guardrail of an agent has no verdict that replaces the output
            cause = f"The guardrail {self._label} cannot check a tool's output, because this host has only its text."
            remedy = "Let the tool return data that needs at most 8 MiB."
            raise invocation.execution.fail(RunlogError("context_lost", f"{cause} {remedy}"))
        return await self._check()

    def _has_final_output_lost_types(self) -> bool:
        if not isinstance(self._guardrail, OutputGuardrail):
            return False
        _, agent, final_output = self._arguments
        is_text_anyway = agent.output_type in (None, str)  # the SDK then converts a tool's output
        outputs = self._invocation.outputs_without_types.values()
        return not is_text_anyway and any(output is final_output for output in outputs)

    async def _check(self) -> JsonObject:
        """Runs the guardrail, and returns its verdict and its change."""
        subject = self._subject()
        output = await self._call_guardrail()
        self._outputs_on_this_host.append(output)
        verdict = bool(output.tripwire_triggered) if self._is_of_agent else output.behavior
        has_passed = not verdict if self._is_of_agent else output.behavior["type"] == "allow"
        change = subject.change() if subject and has_passed else None
        return value_with(verdict, change) | encoded(output.output_info)

    def _subject(self) -> AgentSubject | ToolSubject | None:
        if self._is_of_agent:
            return AgentSubject(self._arguments[-1])
        # The SDK keeps this object, also if the guardrail assigns another one to `output`.
        return ToolSubject(self._tool, self._arguments[0].output) if self._tool else None

    async def _call_guardrail(self) -> Any:
        return await await_if_needed(self._guardrail.guardrail_function(*self._arguments))
