"""A tool call as a step. Readers get its result only later, when the hooks have passed it: see `_reader_events.py`."""

from collections.abc import Awaitable, Callable
from dataclasses import replace
from typing import Any

from pydantic_ai import RunContext, ToolFailed
from pydantic_ai.durable_exec import ResultCodec

import runlog

from ._open_calls import EFFECT_WARNING
from ._turn import current_turn, turn_of

# Pydantic AI turns the end of a tool into an *outcome*, whose `kind` is part of its stored form.
_RETURNED = ("tool_return", "tool_content_result")
_PAUSED = ("approval_required", "call_deferred")

_CUT_OFF = f"The call was cut off. {EFFECT_WARNING}"


async def tool_step(
    run: runlog.Run[Any], ctx: RunContext[Any], name: str, call: Callable[[], Awaitable[Any]], codec: ResultCodec[Any]
) -> Any:
    """Returns the outcome that `call` has returned on this host or on an earlier one."""
    call_id, turn, outer_turn = str(ctx.tool_call_id), turn_of(ctx), current_turn.get()
    edit = turn.edits.get(call_id) if turn and ctx.tool_call_approved else None
    is_shown = turn is not None and call_id in turn.readers.open_calls
    own_outcome: Any = None

    async def work(step: runlog.Step) -> dict[str, Any]:
        nonlocal own_outcome
        if edit is not None:
            step.tool_call(call_id, ctx.tool_name or name, edit)
        outcome = own_outcome = await call()
        if outcome.kind in _PAUSED:
            step.leave_open()
        else:
            step.hold_result()
        if outcome.kind not in _RETURNED:
            return {"outcome": codec.dump(outcome)}
        # The codec would make it plain JSON. A step keeps its classes, which hooks and the prompt depend on.
        return {"outcome": codec.dump(replace(outcome, result=None)), "result": outcome.result}

    repeat = not (outer_turn and outer_turn.no_repeat & {name, ctx.tool_name})
    stored: dict[str, Any] | str
    try:
        if is_shown:
            stored = await run.tool(call_id, work, repeat=repeat, context=ctx.deps)
        else:  # a private tool, or that of an inner agent
            stored = await run.step(f"{name} {call_id}", work, repeat=repeat, context=ctx.deps)
    except runlog.StepInterrupted:
        raise ToolFailed(_CUT_OFF) from None
    if isinstance(stored, str):  # `run.tool` returns this text instead of that error
        raise ToolFailed(_CUT_OFF)
    if own_outcome is not None:  # it still has what no record can have, such as excluded fields
        return own_outcome
    outcome = codec.load(stored["outcome"])
    return replace(outcome, result=stored["result"]) if "result" in stored else outcome
