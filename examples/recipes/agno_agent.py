"""Agno, with `session_state` and `requires_confirmation`. All tools are durable.

pip install agno openai

Copy turn.py, too. Any other pause fails the run. A tool's result is stored as text, so a picture fails the run. Agno
replaces each HTTP client that is not an `httpx.AsyncClient`.
"""

import asyncio
import copy
from collections.abc import AsyncIterator, Iterator
from dataclasses import dataclass
from typing import Any

import httpx
from agno.agent import Agent, Message
from agno.db.in_memory import InMemoryDb
from agno.exceptions import AgentRunException
from agno.models.openai import OpenAIChat
from agno.run import RunContext, RunStatus
from agno.run.agent import RunOutput
from agno.run.requirement import RunRequirement
from agno.session import AgentSession
from agno.tools import tool
from agno.tools.function import FunctionCall, FunctionExecutionResult, ToolResult
from agno.utils.timer import Timer

import runlog
from runlog.models import tool_key, transport_for
from turn import Json, ToolError, Turn, serve

OF_ONE_RUN = ("current_run_id", "current_session_id", "current_user_id")


@tool
def add_to_cart(item: str, run_context: RunContext) -> Json:
    """Adds an item to the cart."""
    assert run_context.session_state is not None
    run_context.session_state.setdefault("cart", []).append(item)
    return {"cart": run_context.session_state["cart"]}


@tool(requires_confirmation=True)
def charge(euros: float, run_context: RunContext) -> str:
    """Charges the customer, and empties the cart."""
    assert run_context.session_state is not None
    run_context.session_state["cart"] = []
    return f"Paid {euros} euros, receipt {tool_key()}"


TOOLS: list[Any] = [add_to_cart, charge]


async def agent(run: runlog.Run) -> None:
    """Runs one turn, or the rest of it after an approval."""
    if not (turn := await Turn.begin(run)):
        return
    db = InMemoryDb()  # type: ignore[no-untyped-call]
    runs = [*map(RunOutput.from_dict, copy.deepcopy(turn.history + turn.paused))]  # from_dict empties its argument
    db.upsert_session(AgentSession(run.thread_id, agent_id="cashier", session_data={}, runs=[*runs]))
    state = (runs[-1].session_state or {}) if turn.paused else turn.state

    http_client = httpx.AsyncClient(transport=transport_for(run))  # Agno replaces a client of any other class
    model = DurableChat(id="gpt-5.5", http_client=http_client, run=run, state=state)
    cashier = Agent(id="cashier", model=model, tools=TOOLS, db=db, add_history_to_context=True, telemetry=False)
    try:
        if turn.paused:
            output = await resume(cashier, runs[-1], turn, state)
        else:
            messages = [Message(**one) for one in turn.messages]
            output = await cashier.arun(messages, session_id=run.thread_id, session_state=state)
        if output.status not in (RunStatus.completed, RunStatus.paused):  # Agno raises no errors
            raise RuntimeError(output.content)
        stored = await cashier.aget_run_output(str(output.run_id), run.thread_id)  # it lacks the copy of the history
        assert stored
        if output.is_paused:
            turn.pause([stored.to_dict()], dict.fromkeys(map(call_of, output.active_requirements), "Run this tool?"))
        else:
            turn.complete([*turn.history, stored.to_dict()])
    finally:
        turn.save({key: value for key, value in state.items() if key not in OF_ONE_RUN})


async def resume(cashier: Agent, paused: RunOutput, turn: Turn, state: Json) -> RunOutput:
    """Continues a run of Agno with the decisions."""
    for requirement in paused.active_requirements:
        if turn.decisions[call_of(requirement)]:
            requirement.confirm()  # type: ignore[no-untyped-call]
        else:
            requirement.reject()
    run_id, session_id = str(paused.run_id), str(paused.session_id)
    context = RunContext(run_id=run_id, session_id=session_id, session_state=state)
    return await cashier.acontinue_run(
        run_id=run_id, session_id=session_id, requirements=paused.requirements, run_context=context
    )


@dataclass(kw_only=True)
class DurableChat(OpenAIChat):
    """Makes each call of a tool a step that also stores its changes of the state. `tool_hooks` lack the call's id."""

    run: runlog.Run
    state: Json

    async def arun_function_call(self, function_call: FunctionCall) -> Any:
        """Runs the hooks and the tool, unless an earlier host has."""

        async def call(_: runlog.Step) -> str:
            success, *_rest = await OpenAIChat.arun_function_call(self, function_call)
            if isinstance(success, AgentRunException):
                raise success
            if not success:
                raise ToolError(function_call.error)
            if isinstance(function_call.result, Iterator | AsyncIterator | ToolResult):
                raise TypeError(f"This recipe stores only text. Let {function_call.function.name} return that.")
            return str(function_call.result)

        timer = Timer()  # type: ignore[no-untyped-call]
        try:
            with timer:
                function_call.result = await self.run.tool(str(function_call.call_id), call, context=self.state)
        except runlog.StepFailed as failure:
            if not isinstance(error := failure.__cause__, ToolError | AgentRunException):
                raise
            function_call.error = str(error)
            success = error if isinstance(error, AgentRunException) else False
            return success, timer, function_call, FunctionExecutionResult(status="failure", error=str(error))
        return True, timer, function_call, FunctionExecutionResult(status="success", result=function_call.result)


def call_of(requirement: RunRequirement) -> str:
    """Returns the id of the call that needs a confirmation."""
    if not requirement.needs_confirmation or not requirement.tool_execution:
        raise TypeError("This recipe pauses only for requires_confirmation. Let the model ask the user for input.")
    return str(requirement.tool_execution.tool_call_id)


if __name__ == "__main__":
    asyncio.run(serve(agent))
