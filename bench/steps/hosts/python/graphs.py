"""The graphs of LangGraph that runlog and the Postgres checkpointer run."""

import asyncio
import json
import uuid
from collections.abc import AsyncIterator, Sequence
from typing import Any, NoReturn, Self

from jobs import GRAPH_NODES, Outcome, reply_to
from langchain.agents import create_agent
from langchain.agents.middleware import AgentMiddleware
from langchain_core.language_models import BaseChatModel
from langchain_core.messages import AIMessage, AIMessageChunk, BaseMessage, ToolMessage
from langchain_core.messages.tool import tool_call_chunk
from langchain_core.outputs import ChatGenerationChunk
from langchain_core.tools import tool
from langgraph.graph import START, MessagesState, StateGraph
from langgraph.pregel import Pregel

Graph = Pregel[Any, Any, Any, Any]

TOKEN_BYTES = 4


def sequence() -> Graph:
    """Returns a graph whose nodes run one after the other. Each adds a message."""

    async def node(state: MessagesState) -> MessagesState:
        return {"messages": [AIMessage(reply_to(state["messages"][-1].text))]}

    builder = StateGraph(MessagesState).add_sequence([(f"n{n}", node) for n in range(GRAPH_NODES)])
    return builder.add_edge(START, "n0").compile()


@tool
async def look_up(question: str) -> str:
    """Looks up the facts for a user message."""
    return reply_to(question)


class ScriptedModel(BaseChatModel):
    """Calls the tool, and then streams a reply to its result. Each token takes one pass of the event loop."""

    @property
    def _llm_type(self) -> str:
        return "scripted"

    def bind_tools(self, *_: Any, **__: Any) -> Self:
        """The script knows its tool."""
        return self

    def _generate(self, *_: Any, **__: Any) -> NoReturn:
        raise AssertionError("the system must ask the model for a stream")

    async def _astream(self, messages: list[BaseMessage], *_: Any, **__: Any) -> AsyncIterator[ChatGenerationChunk]:
        last = messages[-1]
        if isinstance(last, ToolMessage):
            reply = reply_to(last.text)
            for at in range(0, len(reply), TOKEN_BYTES):
                await asyncio.sleep(0)
                yield ChatGenerationChunk(message=AIMessageChunk(content=reply[at : at + TOKEN_BYTES]))
        else:
            arguments = json.dumps({"question": last.text})
            call = tool_call_chunk(name=look_up.name, args=arguments, id=uuid.uuid4().hex, index=0)
            yield ChatGenerationChunk(message=AIMessageChunk(content="", tool_call_chunks=[call]))


def agent(middleware: Sequence[AgentMiddleware[Any, Any]] = ()) -> Graph:
    """Returns LangChain's agent with the scripted model and its tool."""
    return create_agent(ScriptedModel(), [look_up], middleware=middleware)


def outcome_of(state: dict[str, Any]) -> Outcome:
    """Returns the result of a turn that has ended with this state."""
    return {"text": str(state["messages"][-1].text), "messages": len(state["messages"])}
