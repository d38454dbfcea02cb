"""Each prompt begins with the one before, and half a reply never gets into one. The model is the real ChatOpenAI."""

import itertools
import json
import operator
from collections.abc import Iterator
from typing import Annotated, Any, TypedDict

import httpx
import pytest
from graphs import runs
from langchain.agents import create_agent
from langchain_core.messages import AIMessage, convert_to_openai_messages
from langchain_core.tools import tool
from langchain_openai import ChatOpenAI
from langgraph.graph import START, MessagesState, StateGraph, add_messages
from langgraph.prebuilt import ToolNode, tools_condition
from langgraph.types import interrupt

from runlog.langgraph import durable_tools
from stage import Stage, resume_input, user_input


class Body(httpx.SyncByteStream, httpx.AsyncByteStream):
    def __init__(self, text: str, breaks: bool) -> None:
        self._text, self._breaks = text, breaks

    def __iter__(self) -> Iterator[bytes]:
        yield self._text.encode()
        if self._breaks:
            raise httpx.ReadError("connection reset")

    async def __aiter__(self) -> Any:
        for piece in self:
            yield piece


class Provider:
    """Each of `faults` spoils one stream.

    The user message `Go` gets calls, and the text `BROKEN` gets the status 400.
    """

    def __init__(self, *faults: str) -> None:
        self.prompts: list[Any] = []
        self._faults = [*faults]

    def model(self, **options: Any) -> ChatOpenAI:
        transport = httpx.MockTransport(self._respond)
        options |= {"http_client": httpx.Client(transport=transport)}
        options |= {"http_async_client": httpx.AsyncClient(transport=transport)}
        return ChatOpenAI(model="m", api_key="none", base_url="http://127.0.0.1/v1", **options)

    def _respond(self, request: httpx.Request) -> httpx.Response:
        body = json.loads(request.content)
        self.prompts.append(body["messages"])
        if b"BROKEN" in request.content:
            return httpx.Response(400, json={"error": {"message": "not an image"}})
        number, names = len(self.prompts), ("pay", "look") if body["messages"][-1]["content"] == "Go" else ()
        calls = [
            {"index": at, "id": f"{name}{number}", "type": "function", "function": {"name": name, "arguments": "{}"}}
            for at, name in enumerate(names)
        ]
        message = {"role": "assistant", "content": f"Answer {number}", "tool_calls": calls}
        if not body.get("stream"):
            return httpx.Response(200, json={"choices": [{"index": 0, "message": message, "finish_reason": "stop"}]})
        fault = self._faults.pop(0) if self._faults else None
        first, last = ({"choices": [{"index": 0, **one}]} for one in ({"delta": message}, _STOP))
        chunks = {
            None: [first, last],
            "is empty": [],
            "breaks at once": [],
            "fails": [first, {"error": {"message": "overloaded"}}],
        }
        text = "".join(f"data: {json.dumps(chunk)}\n\n" for chunk in chunks.get(fault, [first]))
        return httpx.Response(200, stream=Body(text, fault in ("breaks", "breaks at once")))


_STOP = {"delta": {}, "finish_reason": "stop"}


@tool
def pay() -> str:
    """Pays."""
    return f"paid: {interrupt('Pay?')}"


@tool
def look() -> str:
    """Looks."""
    return "seen"


def blocking(model: ChatOpenAI) -> Any:
    graph = StateGraph(MessagesState)
    graph.add_node("model", lambda state: {"messages": [model.invoke(state["messages"])]})
    graph.add_node("tools", ToolNode([pay, look], awrap_tool_call=durable_tools()))
    return graph.add_edge(START, "model").add_conditional_edges("model", tools_condition).add_edge("tools", "model")


@pytest.mark.parametrize("build", [create_agent, lambda model: blocking(model).compile()], ids=["async", "blocking"])
@pytest.mark.parametrize("fault", ["ends", "breaks", "breaks at once", "fails", "is empty"])
@pytest.mark.short
async def test_a_broken_stream_is_withdrawn_and_retried(stage: Stage, fault: str, build: Any) -> None:
    outcome = await stage.turn(runs(build(Provider(fault).model())))
    assert [outcome.result["messages"][-1].text] == await stage.contents("assistant") == ["Answer 2"]


async def test_a_model_that_always_streams_fails_with_half_a_reply(stage: Stage) -> None:
    outcome = await stage.turn(runs(create_agent(Provider("ends").model(streaming=True))), status="failed")
    assert ("before its reply was complete" in str(outcome.error), await stage.messages("assistant")) == (True, [])


async def test_each_prompt_begins_with_the_one_before(stage: Stage) -> None:
    provider = Provider("ends")
    agent = runs(blocking(provider.model()).compile())
    await stage.turn(agent, "Go", "waiting")
    for input in (resume_input(*await stage.interrupts(), True), "Thanks", "Bye"):
        await stage.turn(agent, input)
    assert len(provider.prompts) == 5
    for before, after in itertools.pairwise(provider.prompts):
        assert after[: len(before)] == before


async def test_an_unreadable_attachment_fails_only_its_own_run(stage: Stage) -> None:
    provider = Provider()
    agent = runs(create_agent(provider.model()))
    unreadable = {"messages": [{"id": "u", "role": "user", "content": [{"type": "binary", "mimeType": "image/png"}]}]}
    assert "cannot read" in str((await stage.turn(agent, unreadable, "failed")).error)
    await stage.turn(agent, "Then without it")
    assert "left out" in str(provider.prompts)


async def test_a_rejected_attachment_fails_only_its_own_run(stage: Stage) -> None:
    provider = Provider()
    agent = runs(create_agent(provider.model()))
    image = {"type": "image", "source": {"type": "data", "mimeType": "image/png", "value": "BROKEN"}}
    await stage.turn(agent, user_input([image]), "failed")
    for text in ("Then without it", "Thanks"):
        await stage.turn(agent, text)
    assert "left out" in str(provider.prompts[-1][0])
    assert await stage.contents("user") == [[image], "Then without it", "Thanks"]


REDUCERS = {"ids": add_messages, "add": operator.add, "no ids": lambda old, new: old + convert_to_openai_messages(new)}
BROKEN = {"type": "image", "source": {"type": "data", "mimeType": "image/png", "value": "BROKEN"}}
UNSUPPORTED = {"type": "document", "source": {"type": "url", "value": "http://127.0.0.1/BROKEN.pdf"}}


@pytest.mark.parametrize(
    ("reducer", "catches", "part"),
    [("add", False, BROKEN), ("no ids", False, BROKEN), ("ids", True, BROKEN), ("add", True, UNSUPPORTED)],
)
async def test_a_rejected_attachment_leaves_any_state(stage: Stage, reducer: str, catches: bool, part: Any) -> None:
    provider = Provider()

    async def ask(state: Any) -> Any:
        try:
            return {"messages": [await provider.model().ainvoke(state["messages"])]}
        except Exception:
            if not catches:
                raise
            apology = AIMessage("Sorry") if reducer == "add" else await provider.model().ainvoke("Apologize")
            return {"messages": [apology]}

    class State(TypedDict):
        messages: Annotated[list[Any], REDUCERS[reducer]]

    agent = runs(StateGraph(State).add_node("ask", ask).add_edge(START, "ask").compile())
    good = {"type": "image", "source": {"type": "data", "mimeType": "image/png", "value": "GOOD"}}
    await stage.turn(agent, user_input([good]))
    await stage.turn(agent, user_input([part]), "completed" if catches else "failed")
    for text in ("Then without it", "Thanks"):
        await stage.turn(agent, text)
    *_, before, last = provider.prompts
    assert [str(before).count(word) for word in ("GOOD", "left out", "BROKEN")] == [1, 1, 0]
    assert last[: len(before)] == before
    assert await stage.contents("user") == [[good], [part], "Then without it", "Thanks"]


async def test_an_attachment_stays_if_only_a_request_without_it_fails(stage: Stage) -> None:
    provider = Provider()

    async def ask(state: MessagesState) -> Any:
        reply = await provider.model().ainvoke(state["messages"])
        with pytest.raises(Exception, match="400"):
            await provider.model().ainvoke("BROKEN")
        return {"messages": [reply]}

    agent = runs(StateGraph(MessagesState).add_node("ask", ask).add_edge(START, "ask").compile())
    image = {"type": "image", "source": {"type": "data", "mimeType": "image/png", "value": "GOOD"}}
    for content in ([image], "Two", "Three"):
        await stage.turn(agent, user_input(content))
    assert "GOOD" in str(provider.prompts[4])


async def test_a_reply_may_name_the_url_of_a_rejected_attachment(stage: Stage) -> None:
    fetch = {"type": "server_tool_use", "id": "1", "name": "web_fetch", "input": {"url": "http://127.0.0.1/BROKEN.pdf"}}
    fetched = {"type": "web_fetch_tool_result", "tool_use_id": "1", "content": {}}
    seen = []

    async def ask(state: MessagesState) -> Any:
        seen[:] = [message.content for message in state["messages"]]
        await Provider().model().ainvoke(state["messages"][-1:])
        return {"messages": [AIMessage([fetch, fetched, {"type": "text", "text": "Found"}])]}

    agent = runs(StateGraph(MessagesState).add_node("ask", ask).add_edge(START, "ask").compile())
    await stage.turn(agent, "Find it")
    await stage.turn(agent, user_input([UNSUPPORTED]), "failed")
    await stage.turn(agent, "Then without it")
    assert (seen[1][0], "left out" in str(seen[2])) == (fetch, True)
