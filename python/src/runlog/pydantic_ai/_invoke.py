"""The public function `invoke`, which runs an agent with the conversation of a run."""

from collections.abc import AsyncIterator, Collection
from typing import Any, Literal

from ag_ui.core import RunFinishedEvent
from pydantic import BaseModel
from pydantic_ai import (
    AgentRunResult,
    AgentRunResultEvent,
    DeferredToolRequests,
    ExternalToolset,
    ToolDefinition,
    UserError,
)
from pydantic_ai.agent import AbstractAgent
from pydantic_ai.capabilities import ReinjectSystemPrompt
from pydantic_ai.ui import StateHandler
from pydantic_ai.ui.ag_ui import AGUIEventStream

import runlog

from ._durability import RunlogDurability
from ._history import History
from ._open_calls import OpenCalls
from ._toolset_checks import NoRepeat, ToolReference, check_toolsets
from ._turn import Turn, current_turn

_SET_BY_INVOKE = ("user_prompt", "message_history", "deferred_tool_results", "conversation")


async def invoke[Deps, Output](
    run: runlog.Run[Any],
    agent: AbstractAgent[Deps, Output],
    *,
    deps: Deps | None = None,
    no_repeat: Collection[ToolReference] = (),
    approvals_need: Literal["write"] | None = None,
    allow_untrusted_edits: bool = False,
    partial_history: bool = False,
    **options: Any,
) -> AgentRunResult[Output | DeferredToolRequests]:
    """Runs an agent that has the capability `RunlogDurability`, and returns the result of `agent.run`.

    The agent gets its own history of the branch, the user's new messages, and the frontend's tools. If `deps` has a
    `state`, that becomes the shared state. `options` go to `agent.run`.

    If a tool needs an approval, the run ends as `waiting`, and `invoke` continues in the run with the decision. With
    `approvals_need`, only a credential that may write to the thread can decide. With `allow_untrusted_edits`, a browser
    can edit the arguments of a call.

    `no_repeat` has the tools, or their names, that do not run again if a host dies during their call. If an earlier run
    of the history was deleted, this raises RunlogError. With `partial_history`, the agent gets the transcript instead.

    A second call in a run continues the history of the first. A deferred call raises no interrupt: the run completes,
    and a later run brings the result as a tool message. A broken stream fails the run, as it does without runlog.

    If a capability wraps the stream of events, readers get a reply only when it is whole. A listener for the events of
    a running tool must not start steps, because a new host skips that tool. On a new host, a tool's result lacks the
    fields that its class excludes from serialization.
    """
    _check(agent, options)
    protected = NoRepeat(no_repeat, agent)
    approvals = await run.approvals(allow_untrusted_edits=allow_untrusted_edits)
    transcript: list[Any] = run.messages
    # A new message ends all waits, so the usual turn needs no interrupts.
    has_new_message = bool(transcript) and transcript[-1]["role"] == "user"
    interrupts = [] if has_new_message else (await run.history())["interrupts"]
    history = History(await run.recall("pydantic-ai", partial=partial_history), transcript, run.run_id)
    calls = OpenCalls(history, transcript, interrupts, approvals)
    if isinstance(deps, StateHandler):
        await _set_state(run, deps)
    _add_frontend_tools(run, agent, options)

    turn = Turn(run, history, calls, protected)
    # The user's message is part of the history, so the library would not add the system prompt by itself.
    options["capabilities"] = [turn, ReinjectSystemPrompt(id=None), *(options.get("capabilities") or ())]
    options.setdefault("conversation_id", run.thread_id)
    history.save_progress(calls.messages)
    token = current_turn.set(turn)
    try:
        result: AgentRunResult[Any] = await agent.run(
            message_history=calls.messages,
            deferred_tool_results=calls.results if calls.results.approvals or calls.are_waiting else None,
            deps=deps,  # type: ignore[arg-type]
            **options,
        )
    except BaseException:
        turn.save()
        raise
    finally:
        current_turn.reset(token)

    if isinstance(result.output, DeferredToolRequests):
        history.unapproved = {call.tool_call_id for call in result.output.approvals}
        history.deferred |= {call.tool_call_id for call in result.output.calls}
        if result.output is not calls.waiting:
            await _ask_for_approvals(run, result, approvals_need)
    history.save(result.all_messages())
    return result


def _check(agent: AbstractAgent[Any, Any], options: dict[str, Any]) -> None:
    if not RunlogDurability.from_agent(agent):
        raise UserError("invoke needs an agent with capabilities=[RunlogDurability()]")
    if given := [name for name in _SET_BY_INVOKE if name in options]:
        raise TypeError(f"invoke takes no {given[0]}. To change the conversation, use the capability ProcessHistory")
    check_toolsets([*agent.toolsets, *(options.get("toolsets") or ())])


async def _set_state(run: runlog.Run[Any], deps: StateHandler) -> None:
    """The frontend's state replaces that of the thread. A decision from elsewhere comes without one."""
    state, given = await run.state(), _field_of(run.input, "state")
    if given is not None and given != state:
        await run.emit("pydantic-ai state", {"type": "STATE_SNAPSHOT", "snapshot": (state := given)})
    if given is not None or state:
        deps.state = type(deps.state).model_validate(state) if isinstance(deps.state, BaseModel) else state


def _add_frontend_tools(run: runlog.Run[Any], agent: AbstractAgent[Any, Any], options: dict[str, Any]) -> None:
    tools = _field_of(run.input, "tools")
    if tools is None and _field_of(run.input, "resume"):
        tools = _field_of(run.first_input, "tools")
    if not tools:
        return
    definitions = [
        ToolDefinition(
            name=tool["name"], description=tool.get("description"), parameters_json_schema=tool.get("parameters") or {}
        )
        for tool in tools
    ]
    options["toolsets"] = [*(options.get("toolsets") or ()), ExternalToolset(definitions)]
    options["output_type"] = [options.get("output_type") or agent.output_type, DeferredToolRequests]


def _field_of(input: object, name: str) -> Any:
    """The input of a TypedAgent can be an object."""
    return input.get(name) if isinstance(input, dict) else getattr(input, name, None)


async def _ask_for_approvals(run: runlog.Run[Any], result: AgentRunResult[Any], needs: Literal["write"] | None) -> None:
    """Raises the interrupts that Pydantic AI's own route would."""

    async def only_result() -> AsyncIterator[AgentRunResultEvent[Any]]:
        yield AgentRunResultEvent(result)

    *_, last = [event async for event in AGUIEventStream[Any, Any]().transform_stream(only_result())]
    if not isinstance(last, RunFinishedEvent):
        raise UserError(f"The approvals cannot be sent to a frontend: {last}")
    for interrupt in last.model_dump(mode="json")["outcome"].get("interrupts", ()):
        fields = {name: interrupt.get(name) for name in ("message", "tool_call_id", "response_schema", "metadata")}
        run.interrupt(interrupt["id"], reason="tool_call", needs=needs, **fields)
