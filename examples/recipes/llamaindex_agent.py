"""LlamaIndex, with the store of its `Context` and `wait_for_event`. All tools are durable.

pip install llama-index-core llama-index-llms-openai

Copy turn.py, too. A tool can wait once, and gets "yes" or "no". Tools run one after another. A tool's result is stored
as text, so a picture fails the run. The streams have no tokens, so the sums are incomplete.
"""

import asyncio
import copy
from typing import Any, cast

from llama_index.core.agent.workflow import FunctionAgent, ToolCall, ToolCallResult
from llama_index.core.llms import ChatMessage, TextBlock
from llama_index.core.memory import ChatMemoryBuffer
from llama_index.core.tools import ToolOutput
from llama_index.llms.openai import OpenAI
from llama_index.llms.openai.utils import from_openai_message_dicts
from openai import AsyncOpenAI, DefaultAsyncHttpxClient
from workflows import Context, step
from workflows.events import HumanResponseEvent, InputRequiredEvent, WorkflowIdleEvent

import runlog
from runlog.models import tool_key, transport_for
from turn import Json, ToolError, Turn, serve

OF_THE_AGENT = {
    *("memory", "scratchpad", "user_msg_str", "formatted_input_with_state", "current_tool_calls", "num_tool_calls"),
    *("num_iterations", "max_iterations", "early_stopping_method"),
}
"""The keys of the store that are not yours."""


async def add_to_cart(ctx: Context, item: str) -> Json:
    """Adds an item to the cart."""
    cart = [*await ctx.store.get("cart", []), item]
    await ctx.store.set("cart", cart)
    return {"cart": cart}


async def charge(ctx: Context, euros: float) -> str:
    """Charges the customer, and empties the cart."""
    question = InputRequiredEvent(prefix=f"Charge {euros} euros?")  # type: ignore[call-arg]
    if (await ctx.wait_for_event(HumanResponseEvent, waiter_event=question)).response != "yes":  # or "no"
        return "The customer has declined."
    await ctx.store.set("cart", [])
    return f"Paid {euros} euros, receipt {tool_key()}"


TOOLS: list[Any] = [add_to_cart, charge]


async def agent(run: runlog.Run) -> None:
    """Runs one turn, or the rest of it after an approval."""
    if not (turn := await Turn.begin(run)):
        return
    openai = AsyncOpenAI(http_client=DefaultAsyncHttpxClient(transport=transport_for(run)))
    llm = OpenAI(model="gpt-5.5", async_openai_client=openai, max_retries=0)
    cashier = DurableAgent(llm=llm, tools=TOOLS, hosted_run=run, turn=turn)
    if turn.paused:
        *history, context = turn.paused
        ctx = Context.from_dict(cashier, context)
        handler = cashier.run(ctx=ctx)
        await ctx.store.set("memory", ChatMemoryBuffer.from_defaults([*map(ChatMessage.model_validate, history)], llm))
        ctx.send_event(Decided())
    else:
        ctx = Context(cashier)
        await write_state(ctx, turn.state)
        *earlier, question = [*map(ChatMessage.model_validate, turn.history), *from_openai_message_dicts(turn.messages)]
        handler = cashier.run(user_msg=question, chat_history=earlier, ctx=ctx)
    try:
        async for event in handler.stream_events(expose_internal=True):
            if isinstance(event, WorkflowIdleEvent) and cashier.questions:
                history = await history_in(ctx)
                await ctx.store.set("memory", None)  # `to_dict` can skip it
                turn.pause([*history, ctx.to_dict()], cashier.questions)
                return
        await handler
        turn.complete(await history_in(ctx))
    finally:
        turn.save(turn.state)
        await handler.cancel_run()


class Decided(HumanResponseEvent):
    """Wakes the calls that wait."""


class DurableAgent(FunctionAgent):
    """Makes each call of a tool a step that also stores its changes of the store."""

    hosted_run: Any
    turn: Any
    questions: dict[str, str] = {}  # noqa: RUF012  # Pydantic copies it

    @step(num_workers=1)  # so each change belongs to one call
    async def call_tool(self, ctx: Context, ev: ToolCall) -> ToolCallResult:
        """Runs the tool, unless an earlier host has."""
        state = self.turn.state

        async def call(step: runlog.Step) -> str | Json:
            tool_ctx = cast(Context, ToolContext(ctx, self.turn.decisions.get(ev.tool_id)))
            output = (await FunctionAgent.call_tool(self, tool_ctx, ev)).tool_output
            await read_state(ctx, state)
            if isinstance(output.exception, Question):
                step.leave_open()
                return {"question": str(output.exception)}
            if output.is_error:
                raise ToolError(output.content)
            if not all(isinstance(block, TextBlock) for block in output.blocks):
                raise TypeError(f"This recipe stores only text. Let {ev.tool_name} return that.")
            return str(output.content)

        await read_state(ctx, state)
        try:
            outcome = await self.hosted_run.tool(ev.tool_id, call, context=state)
        except runlog.StepFailed as failure:
            if not isinstance(outcome := failure.__cause__, ToolError):
                raise
        await write_state(ctx, state)
        if isinstance(outcome, dict):
            self.questions[ev.tool_id] = outcome["question"]
            await ctx.wait_for_event(Decided, waiter_id=ev.tool_id, timeout=None)  # a later run repeats this method

        has_failed = isinstance(outcome, ToolError)
        output = ToolOutput(ev.tool_name, str(outcome), raw_input=ev.tool_kwargs, is_error=has_failed)
        tools = [one.metadata for one in await self.get_tools(ev.tool_name)]
        is_direct = any(one.return_direct for one in tools if one.name == ev.tool_name)
        return ToolCallResult(
            tool_name=ev.tool_name,
            tool_kwargs=ev.tool_kwargs,
            tool_id=ev.tool_id,
            tool_output=output,
            return_direct=is_direct,
        )


class Question(Exception):
    """Ends a tool that waits for a person."""


class ToolContext:
    """The `Context` of one call. Its wait for a person gets the decision about that call."""

    def __init__(self, ctx: Context, decision: bool | None) -> None:
        self._ctx, self._decision, self._has_waited = ctx, decision, False

    def __getattr__(self, name: str) -> Any:
        return getattr(self._ctx, name)

    async def wait_for_event(self, event_type: type, waiter_event: Any = None, *_: Any, **_options: Any) -> Any:
        """Returns the response "yes" or "no". Without a decision, the run asks for one."""
        if event_type is not HumanResponseEvent or self._has_waited:
            raise TypeError("In this recipe, a tool can wait only once, and only for a HumanResponseEvent.")
        self._has_waited = True
        if self._decision is None:
            raise Question(getattr(waiter_event, "prefix", "Run this tool?"))
        return HumanResponseEvent(response="yes" if self._decision else "no")  # type: ignore[call-arg]


async def history_in(ctx: Context) -> list[Json]:
    """Returns the messages in the agent's memory."""
    memory = await ctx.store.get("memory")
    return [message.model_dump(mode="json") for message in await memory.aget_all()]


async def read_state(ctx: Context, state: Json) -> None:
    """Copies your keys of the store into `state`."""
    stored = await ctx.store.get_state()
    state |= copy.deepcopy({key: value for key, value in stored.items() if key not in OF_THE_AGENT})


async def write_state(ctx: Context, state: Json) -> None:
    """Copies `state` into the store."""
    for key, value in copy.deepcopy(state).items():
        await ctx.store.set(key, value)


if __name__ == "__main__":
    asyncio.run(serve(agent))
