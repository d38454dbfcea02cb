"""Microsoft Agent Framework, with its session and `approval_mode`. All tools are durable.

pip install agent-framework-core agent-framework-openai

Copy turn.py, too. Put `DurableTools` before your other middleware. Attachments are not read. A tool's result is stored
as text, so a picture fails the run.
"""

import asyncio
import copy
from collections.abc import Awaitable, Callable
from typing import Any

from agent_framework import (
    Agent,
    AgentSession,
    Content,
    FunctionInvocationContext,
    FunctionMiddleware,
    Message,
    MiddlewareFailure,
    tool,
)
from agent_framework.openai import OpenAIChatCompletionClient
from openai import AsyncOpenAI, DefaultAsyncHttpxClient

import runlog
from runlog.models import tool_key, transport_for
from turn import Json, Turn, serve, text_of

HISTORY = "in_memory"  # the key of the default history provider
OF_ONE_TURN = (HISTORY, "tool_approval", "_pending_function_settlement", "_function_invocation_budget_state")


@tool
def add_to_cart(item: str, context: FunctionInvocationContext) -> Json:
    """Adds an item to the cart."""
    assert context.session
    context.session.state.setdefault("cart", []).append(item)
    return {"cart": context.session.state["cart"]}


@tool(approval_mode="always_require")
def charge(euros: float, context: FunctionInvocationContext) -> str:
    """Charges the customer, and empties the cart."""
    assert context.session
    context.session.state["cart"] = []
    return f"Paid {euros} euros, receipt {tool_key()}"


TOOLS: list[Any] = [add_to_cart, charge]


async def agent(run: runlog.Run) -> None:
    """Runs one turn, or the rest of it after an approval."""
    if not (turn := await Turn.begin(run)):
        return
    if turn.paused:
        *history, pause = copy.deepcopy(turn.paused)  # a Stop saves the pause again
        state = pause["state"]
        requests = {id: Content.from_dict(request) for id, request in pause["requests"].items()}
        responses = [one.to_function_approval_response(bool(turn.decisions[id])) for id, one in requests.items()]
        prompt = [Message("user", responses)]
    else:
        failed = {one.get("toolCallId") for one in run.messages if (one.get("metadata") or {}).get("failed")}
        history, state, prompt = turn.history, turn.state, [message_of(one, failed) for one in turn.messages]
    session = AgentSession.from_dict({"session_id": run.thread_id, "state": state | {HISTORY: {"messages": history}}})

    openai = AsyncOpenAI(http_client=DefaultAsyncHttpxClient(transport=transport_for(run)))
    client = OpenAIChatCompletionClient(model="gpt-5.5", async_client=openai)
    cashier = Agent(client, tools=TOOLS, middleware=[DurableTools(run, session)])
    try:
        response = await cashier.run(prompt, session=session)
        state = session.to_dict()["state"]
        history = state.pop(HISTORY)["messages"]
        if asked := {call_of(request): request.to_dict() for request in response.user_input_requests}:
            turn.pause([*history, {"state": state, "requests": asked}], dict.fromkeys(asked, "Run this tool?"))
        else:
            turn.complete(history)
    finally:
        turn.save({key: value for key, value in session.to_dict()["state"].items() if key not in OF_ONE_TURN})


class DurableTools(FunctionMiddleware):
    """Makes each call a step that also stores its changes of the session. Put it before your other middleware."""

    def __init__(self, run: runlog.Run, session: AgentSession) -> None:
        self._run, self._session = run, session

    async def process(self, context: FunctionInvocationContext, call_next: Callable[[], Awaitable[None]]) -> None:
        """Runs the other middleware and the tool, unless an earlier host has."""

        async def call(_: runlog.Step) -> str:
            await call_next()
            contents = context.function.parse_result(context.result)
            if any(content.type != "text" for content in contents):
                raise MiddlewareFailure(f"This recipe stores only text. Let {context.function.name} return that.")
            return "\n".join(content.text or "" for content in contents)

        try:
            text = await self._run.tool(context.metadata["call_id"], call, context=self._session.state)
        except runlog.StepFailed as failure:
            raise failure.__cause__ or failure from None  # the framework handles an error by its class
        context.result = [Content.from_text(text)]


def call_of(request: Content) -> str:
    """Returns the id of the call that needs an approval."""
    if not request.function_call or not request.function_call.call_id:
        raise TypeError(f"This recipe asks only for approvals, not for {request.type}. Let the model ask the user.")
    return request.function_call.call_id


def message_of(one: Json, failed: set[str | None]) -> Message:
    """Converts a message of the transcript. The framework hides the exceptions of `failed` calls from the model."""
    text = text_of(one)
    if one["role"] == "tool":
        result = "Error: Function failed." if one["tool_call_id"] in failed else text
        return Message("tool", [Content.from_function_result(one["tool_call_id"], result=result)])
    calls = [Content.from_function_call(call["id"], **call["function"]) for call in one.get("tool_calls", ())]
    return Message(one["role"], [text, *calls] if text else calls)


if __name__ == "__main__":
    asyncio.run(serve(agent))
