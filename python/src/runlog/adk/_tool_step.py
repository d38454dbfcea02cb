"""A tool call as a step. It stores the result, and what the tool has changed in its context, such as the state."""

import copy
import json
from dataclasses import dataclass
from typing import Any

from google.adk.events import EventActions
from google.adk.tools.base_tool import BaseTool
from google.adk.tools.tool_context import ToolContext

import runlog

from ._transcript import CUT_OFF
from ._turn import Turn, with_own_errors


@dataclass(frozen=True, eq=False, repr=False)
class ToolStep:
    """Stands in for `run_async` of a tool."""

    turn: Turn
    tool: BaseTool
    can_mask: bool
    """Whether a callback can change the result, so that readers get it from the session."""
    is_step: bool

    @classmethod
    def around(cls, tool: BaseTool, turn: Turn, can_mask: bool, *, is_step: bool = True) -> BaseTool:
        """Returns a copy of a tool that calls the tool in a step."""
        if isinstance(tool.run_async, cls):
            return tool
        copied = copy.copy(tool)
        vars(copied)["run_async"] = cls(turn, tool, can_mask, is_step)
        return copied

    async def __call__(self, *, args: dict[str, Any], tool_context: ToolContext) -> Any:
        """Returns what the tool has returned on this host or on an earlier one."""
        if not self.is_step:
            return await self.tool.run_async(args=args, tool_context=tool_context)
        turn, call_id, is_in_chat = self.turn, str(tool_context.function_call_id), self.turn.is_caller_in_chat
        stored, result = await self._run_step(args, tool_context)
        if stored is None:
            return CUT_OFF
        if is_in_chat and not stored["waits"]:
            turn.history.note_finished(call_id, stored["state"])
            if is_of_mcp(self.tool) and _is_error_of_mcp(result):
                turn.readers.failed_calls.add(call_id)
            # The session gets it only when all calls of the reply have ended. A Stop can come first.
            if not self.can_mask and _is_json(result):
                await turn.readers.publish_result(call_id, result if isinstance(result, dict) else {"result": result})
        return result

    async def _run_step(self, args: dict[str, Any], context: ToolContext) -> tuple[dict[str, Any] | None, Any]:
        """Returns the step's value, unless it was cut off, and the tool's result."""
        turn, call_id, is_in_chat = self.turn, str(context.function_call_id), self.turn.is_caller_in_chat
        decision = turn.decisions.get(call_id) if is_in_chat and context.tool_confirmation else None
        own_results: list[Any] = []
        before_failure: dict[str, Any] = {}  # a failed step has no value, but a callback can let the agent go on

        async def work(step: runlog.Step) -> dict[str, Any]:
            if decision and decision.edited_arguments is not None:
                step.tool_call(call_id, self.tool.name, decision.edited_arguments)
            try:
                result = await self.tool.run_async(args=args, tool_context=context)
            except Exception:
                before_failure.update(_changes_in(context))
                raise
            own_results.append(result)
            asks = bool(context.actions.requested_tool_confirmations) and not context.tool_confirmation
            waits, changes = asks or (self.tool.is_long_running and not result), _changes_in(context)
            turn.shared.check(changes["state"])
            if waits:
                step.leave_open()
            else:
                step.hold_result()
                if is_in_chat and turn.history.note_finished(call_id, changes["state"]):
                    turn.history.save()
            return {"result": result, "waits": waits, **changes}

        options: dict[str, Any] = {"repeat": self.tool.name not in turn.no_repeat.names, "context": before_failure}
        # A tool that has asked by itself also gets the denial. That must not count as the effect of its call.
        if is_in_chat and (not decision or decision.is_approved):
            step = turn.run.tool(call_id, work, **options)
        else:
            step = turn.run.step(f"{self.tool.name} {call_id}", work, **options)
        try:
            stored = await with_own_errors(step)
        except runlog.StepInterrupted:
            return None, None
        except Exception:
            if before_failure:
                _apply(before_failure, context)
            raise
        if isinstance(stored, str):  # `run.tool` returns a text instead of StepInterrupted
            return None, None
        if own_results:  # it still has what no record can have, such as excluded fields
            return stored, own_results[0]
        _apply(stored, context)
        return stored, stored["result"]


def _changes_in(context: ToolContext) -> dict[str, Any]:
    """A step keeps the classes in the state, which the next tool depends on."""
    actions = context.actions.model_dump_json(exclude_defaults=True, exclude={"state_delta"})
    return {"state": {**context.actions.state_delta}, "actions": actions}


def _apply(changes: dict[str, Any], context: ToolContext) -> None:
    context.state.update(changes["state"])
    actions = EventActions.model_validate_json(changes["actions"])
    for name in actions.model_fields_set:
        setattr(context.actions, name, getattr(actions, name))


def is_of_mcp(value: object) -> bool:
    """The classes for MCP need an optional package, so they are not imported."""
    return any(kind.__module__.startswith("google.adk.tools.mcp_tool") for kind in type(value).__mro__)


def _is_error_of_mcp(result: object) -> bool:
    """The exception of a server comes as a result, and ADK makes one of the client's exception, too."""
    return isinstance(result, dict) and any(result.get(name) for name in ("isError", "is_error", "error"))


def _is_json(value: object) -> bool:
    try:
        json.dumps(value, allow_nan=False)
    except (TypeError, ValueError):
        return False
    return True
