"""After a provider has rejected an attachment, the thread goes on, and keeps its good ones."""

from typing import Annotated, Any, TypedDict

import httpx
import openai
import pytest
from langchain.agents import create_agent
from langchain_core.messages import convert_to_openai_messages
from langchain_openai import ChatOpenAI
from langgraph.graph import START, MessagesState, StateGraph

from attachments import CASES, Thread, converted, url_of, with_images
from runlog.langgraph import invoke
from stage import Stage


def model_of(thread: Thread) -> ChatOpenAI:
    http = httpx.AsyncClient(transport=thread.transport)
    return ChatOpenAI(model=thread.model, api_key="none", base_url="http://127.0.0.1/v1", http_async_client=http)


class WithoutIds(TypedDict):
    messages: Annotated[list[Any], lambda old, new: old + convert_to_openai_messages(new)]


@pytest.mark.parametrize(
    ("case", "schema"), [*((case, MessagesState) for case in CASES), ("the prompt without it fails alike", WithoutIds)]
)
async def test_threads(stage: Stage, case: str, schema: Any) -> None:
    thread, names_model = Thread(stage), any("model" in turn for turn in CASES[case])

    async def ask(state: Any) -> Any:
        model = model_of(thread)
        try:
            return {"messages": [await model.ainvoke(state["messages"])]}
        except openai.BadRequestError:
            if "fallback" not in thread.turn:
                raise
            image = {"type": "image_url", "image_url": {"url": url_of(thread.turn["fallback"])}}
            return {"messages": [await model.ainvoke([{"role": "user", "content": [image]}])]}

    graph = StateGraph(schema).add_node("ask", ask).add_edge(START, "ask").compile()
    await thread.play(case, lambda run: invoke(run, graph, model=thread.model if names_model else None))


async def test_the_host_trims_its_messages(stage: Stage) -> None:
    graph = create_agent(model_of(thread := Thread(stage)))

    async def agent(run: Any) -> None:
        del run.messages[:-1]
        await invoke(run, graph, {"messages": run.messages})

    await thread.play("two bad ones in a row", agent)


async def test_steering(stage: Stage) -> None:
    graph = create_agent(model_of(thread := Thread(stage)), [thread.look])
    await thread.steer(lambda run: invoke(run, graph, steer=True))


@pytest.mark.parametrize("keeps_id", [False, True])
@pytest.mark.parametrize("case", ["two bad ones in a row", "the error names the place"])
async def test_the_host_converts_the_files(stage: Stage, case: str, keeps_id: bool) -> None:
    graph = create_agent(model_of(thread := Thread(stage)))

    async def agent(run: Any) -> None:
        if isinstance(content := run.messages[-1]["content"], list):
            content = [{"type": "image_url", "image_url": {"url": converted(p["source"]["value"])}} for p in content]
        message = {"role": "user", "content": content, "id": run.messages[-1]["id"] if keeps_id else None}
        await invoke(run, graph, input={"messages": [message]})

    await thread.play(case, agent)


async def test_a_resized_file_may_be_sent_again(stage: Stage) -> None:
    graph = create_agent(model_of(thread := Thread(stage)))
    message = {"role": "user", "content": [{"type": "image_url", "image_url": {"url": url_of("GOODtiny")}}]}
    for thread.turn, status in (({"error": "400 wrong media type"}, "failed"), ({}, "completed")):
        await stage.turn(lambda run: invoke(run, graph, input={"messages": [message]}), with_images("GOOD"), status)
    assert thread.prompts[-1].endswith("GOOD")
