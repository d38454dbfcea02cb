"""Strands, with its state and its interrupts. All tools are durable, also those of an `MCPClient`.

pip install strands-agents openai

Copy turn.py, too. An interrupt gets `True` or `False`. Of `invocation_state`, a new host restores only `request_state`.
With `client_args`, the run fails after the tool has run. The model for Bedrock takes no transport. Attachments are not
read.
"""

import asyncio
import json
from collections.abc import AsyncGenerator
from typing import Any

from openai import AsyncOpenAI, DefaultAsyncHttpxClient
from strands import Agent, ToolContext, tool
from strands.hooks import AfterToolCallEvent
from strands.interrupt import Interrupt, InterruptException
from strands.middleware import ExecuteToolContext, ExecuteToolStage, ToolResultEvent
from strands.models.openai import OpenAIModel
from strands.types.session import decode_bytes_values, encode_bytes_values

import runlog
from runlog.models import tool_key, transport_for
from turn import Json, ToolError, Turn, serve, text_of


@tool(context=True)
def add_to_cart(item: str, tool_context: ToolContext) -> Json:
    """Adds an item to the cart."""
    cart = [*(tool_context.agent.state.get("cart") or []), item]
    tool_context.agent.state.set("cart", cart)
    return {"cart": cart}


@tool(context=True)
def charge(euros: float, tool_context: ToolContext) -> str:
    """Charges the customer, and empties the cart."""
    if not tool_context.interrupt("approval", reason=f"Charge {euros} euros?"):  # the response is True or False
        return "The customer has declined."
    tool_context.agent.state.set("cart", [])
    return f"Paid {euros} euros, receipt {tool_key()}"


TOOLS: list[Any] = [add_to_cart, charge]


async def agent(run: runlog.Run) -> None:
    """Runs one turn, or the rest of it after an approval."""
    if not (turn := await Turn.begin(run)):
        return
    openai = AsyncOpenAI(http_client=DefaultAsyncHttpxClient(transport=transport_for(run)))
    model = OpenAIModel(client=openai, model_id="gpt-5.5")
    cashier = Agent(model, tools=TOOLS, state=turn.state, callback_handler=None, retry_strategy=None)
    if session := turn.paused or turn.history:
        *messages, rest = decode_bytes_values(session)
        snapshot = cashier.take_snapshot(preset="session")
        snapshot.data |= rest | {"messages": messages} | ({} if turn.paused else {"state": turn.state})
        cashier.load_snapshot(snapshot)
    request_state = make_tools_durable(run, cashier)

    prompt: Any = responses_to(turn) if turn.paused else [*map(message_of, turn.messages)]
    try:
        result = await cashier.invoke_async(prompt, invocation_state={"request_state": request_state})
        rest = encode_bytes_values(cashier.take_snapshot(preset="session").data)
        session = [*rest.pop("messages"), rest]
        if result.interrupts:
            turn.pause(session, {call_of(one.id): str(one.reason or one.name) for one in result.interrupts})
        else:
            turn.complete(session)
    finally:
        turn.save(cashier.state.get())


def make_tools_durable(run: runlog.Run, cashier: Agent) -> Json:
    """Makes each call a step that also stores its changes of the agent's state, and of the returned request state."""
    request_state: Json = {}
    changeable = [cashier.state._data, request_state]  # the public `get` returns a copy

    async def as_step(context: ExecuteToolContext, call_next: Any) -> AsyncGenerator[Any]:
        async def call(step: runlog.Step) -> Json:
            *_, last = [event async for event in call_next(context)]
            if not isinstance(last, ToolResultEvent):
                step.leave_open()
                return {"interrupt": last.interrupts[0].to_dict()}
            if last.tool_result["status"] == "error":
                raise ToolError(text_in(last.tool_result))
            step.hold_result()  # a hook can still mask it
            return {"result": last.tool_result}

        call_id = context.tool_use["toolUseId"]
        try:
            outcome = await run.tool(call_id, call, context=changeable)
        except runlog.StepFailed as failure:
            if not isinstance(error := failure.__cause__, ToolError):
                raise
            yield ToolResultEvent({"toolUseId": call_id, "status": "error", "content": [{"text": str(error)}]}, error)
            return
        if "interrupt" in outcome:
            raise InterruptException(Interrupt(**outcome["interrupt"]))
        yield ToolResultEvent(outcome["result"])

    async def show_result(event: AfterToolCallEvent) -> None:
        if not event.retry:
            call_id = event.tool_use["toolUseId"]
            content = "The tool failed." if event.exception else text_in(event.result)
            result = {"type": "TOOL_CALL_RESULT", "messageId": f"{call_id}-result", "toolCallId": call_id}
            await run.emit(call_id, result | {"content": content})

    cashier.add_middleware(ExecuteToolStage, as_step)
    cashier.add_hook(show_result, AfterToolCallEvent, order=float("inf"))  # after all other hooks
    return request_state


def call_of(interrupt_id: str) -> str:
    """Returns the id of the tool call in an id such as `v1:tool_call:CALL:NAME`."""
    kind, _, rest = interrupt_id.removeprefix("v1:").partition(":")
    if kind not in ("tool_call", "before_tool_call", "middleware_execute_tool"):
        raise TypeError(f"This recipe asks only about single calls, not {kind}. Interrupt in BeforeToolCallEvent.")
    return rest.rpartition(":")[0]


def responses_to(turn: Turn) -> list[Json]:
    """Gives each open interrupt the decision about its call."""
    interrupts = turn.paused[-1]["interrupt_state"]["interrupts"]
    open_ids = [id for id, interrupt in interrupts.items() if interrupt["response"] is None]
    return [{"interruptResponse": {"interruptId": id, "response": turn.decisions[call_of(id)]}} for id in open_ids]


def text_in(result: Any) -> str:
    """Returns what readers get of a tool's result."""
    blocks = [block for block in result["content"] if "text" in block or "json" in block]
    return "\n".join(block["text"] if "text" in block else json.dumps(block["json"]) for block in blocks)


def message_of(one: Json) -> Json:
    """Converts a message of the transcript."""
    content: list[Json] = [{"text": text}] if (text := text_of(one)) else []
    if one["role"] == "tool":
        content = [{"toolResult": {"toolUseId": one["tool_call_id"], "status": "success", "content": content}}]
    for call in one.get("tool_calls", ()):
        name, arguments = call["function"]["name"], json.loads(call["function"]["arguments"])
        content.append({"toolUse": {"toolUseId": call["id"], "name": name, "input": arguments}})
    return {"role": "assistant" if one["role"] == "assistant" else "user", "content": content}


if __name__ == "__main__":
    asyncio.run(serve(agent))
