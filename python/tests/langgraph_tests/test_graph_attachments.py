"""After a provider has rejected an attachment, the thread goes on, and keeps its good ones."""

from typing import Annotated, Any, TypedDict

import httpx
import openai
import pytest
from langchain.agents import create_agent
from langchain_core.messages import convert_to_openai_messages
from langchain_openai import ChatOpenAI
from langgraph.graph import START, MessagesState, StateGraph

from attachments import CASES, Thread, url_of
from runlog.langgraph import invoke
from stage import Stage


def model_of(thread: Thread) -> ChatOpenAI:
    http = httpx.AsyncClient(transport=thread.transport)
    return ChatOpenAI(model="m", api_key="none", base_url="http://127.0.0.1/v1", http_async_client=http)


class WithoutIds(TypedDict):
    messages: Annotated[list[Any], lambda old, new: old + convert_to_openai_messages(new)]


@pytest.mark.parametrize(
    ("case", "schema"), [*((case, MessagesState) for case in CASES), ("the prompt without it fails alike", WithoutIds)]
)
async def test_threads(stage: Stage, case: str, schema: Any) -> None:
    model = model_of(thread := Thread(stage))

    async def ask(state: Any) -> Any:
        try:
            return {"messages": [await model.ainvoke(state["messages"])]}
        except openai.BadRequestError:
            if "fallback" not in thread.turn:
                raise
            image = {"type": "image_url", "image_url": {"url": url_of(thread.turn["fallback"])}}
            return {"messages": [await model.ainvoke([{"role": "user", "content": [image]}])]}

    graph = StateGraph(schema).add_node("ask", ask).add_edge(START, "ask").compile()
    await thread.play(case, lambda run: invoke(run, graph))


async def test_steering(stage: Stage) -> None:
    graph = create_agent(model_of(thread := Thread(stage)), [thread.look])
    await thread.steer(lambda run: invoke(run, graph, steer=True))
