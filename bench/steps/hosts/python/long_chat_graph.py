"""The graph of long-chats.js. Each turn calls a tool with a result of 4 kB, and replies with 512 characters."""

import secrets
from typing import Any

from langchain_core.messages import AIMessage, RemoveMessage, ToolMessage
from langgraph.graph import START, MessagesState, StateGraph

KEPT_MESSAGES = {"last20": 20, "all": 1_000_000}


def builder(name: str) -> StateGraph[MessagesState]:
    """Returns the graph that keeps the last 20 messages, or all."""

    async def model(_: MessagesState) -> dict[str, Any]:
        return {"messages": [AIMessage("", tool_calls=[{"id": secrets.token_hex(), "name": "read", "args": {}}])]}

    async def tool(state: MessagesState) -> dict[str, Any]:
        call = state["messages"][-1]
        assert isinstance(call, AIMessage)
        return {"messages": [ToolMessage(secrets.token_hex(2048), tool_call_id=call.tool_calls[0]["id"])]}

    async def reply(state: MessagesState) -> dict[str, Any]:
        removals = [RemoveMessage(str(old.id)) for old in state["messages"][: 1 - KEPT_MESSAGES[name]]]
        return {"messages": [*removals, AIMessage(secrets.token_hex(256))]}

    nodes: list[Any] = [model, tool, reply]
    return StateGraph(MessagesState).add_sequence(nodes).add_edge(START, "model")
