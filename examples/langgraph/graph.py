"""An ordinary LangGraph agent. Only `durable_tools` is from runlog."""

import asyncio
import random
import uuid
from collections.abc import AsyncIterator
from typing import Any

from langchain_core.language_models import BaseChatModel
from langchain_core.messages import AIMessageChunk, BaseMessage, ToolCall
from langchain_core.outputs import ChatGenerationChunk, ChatResult
from langchain_core.runnables import RunnableConfig
from langchain_core.tools import tool
from langgraph.graph import START, MessagesState, StateGraph
from langgraph.prebuilt import ToolNode, tools_condition
from langgraph.types import interrupt

from runlog.langgraph import durable_tools


@tool
def order_pizza() -> str:
    """Orders a pizza, if the user agrees."""
    decision = interrupt("Order a pizza for 12 €?")
    approved = isinstance(decision, dict) and decision.get("approved") is True
    return "The pizza is on its way." if approved else "Then no pizza."


class ScriptedModel(BaseChatModel):
    """A model that needs no account. Like a real one, it replies differently each time."""

    @property
    def _llm_type(self) -> str:
        return "scripted"

    def _generate(self, *_: Any, **__: Any) -> ChatResult:
        raise NotImplementedError("this model only streams")

    async def _astream(self, messages: list[BaseMessage], *_: Any, **__: Any) -> AsyncIterator[ChatGenerationChunk]:
        last = messages[-1]
        calls: list[ToolCall] = []
        if last.type == "tool":
            text = str(last.text)
        elif "pizza" in last.text.lower():
            text, calls = "I can order one.", [ToolCall(id=str(uuid.uuid4()), name="order_pizza", args={})]
        else:
            dice = " ".join(str(random.randint(1, 6)) for _ in range(40))
            text = f"You said “{last.text}”. I roll the dice: {dice}. Ask me for a pizza."
        for number, word in enumerate(text.split()):
            await asyncio.sleep(0.05)
            yield ChatGenerationChunk(message=AIMessageChunk(content=f" {word}" if number else word))
        yield ChatGenerationChunk(message=AIMessageChunk(content="", tool_calls=calls))


tools = [order_pizza]
model = ScriptedModel()  # or, for example: ChatAnthropic(model=...).bind_tools(tools)


async def answer(state: MessagesState, config: RunnableConfig) -> MessagesState:
    """Asks the model."""
    return {"messages": [await model.ainvoke(state["messages"], config)]}


builder = StateGraph(MessagesState)
builder.add_node("answer", answer)
builder.add_node("tools", ToolNode(tools, awrap_tool_call=durable_tools(no_repeat=["order_pizza"])))
builder.add_edge(START, "answer")
builder.add_conditional_edges("answer", tools_condition)
builder.add_edge("tools", "answer")
graph = builder.compile()
