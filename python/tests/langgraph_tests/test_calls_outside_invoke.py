"""The cost of LangChain's models that an agent calls itself, as for a title."""

import asyncio
import json
from typing import Any

import httpx
import openai
import pytest
from langchain_core.callbacks import get_usage_metadata_callback
from langchain_core.messages import HumanMessage
from langchain_core.output_parsers import StrOutputParser
from langchain_openai import ChatOpenAI
from langgraph.graph import MessagesState, StateGraph

import ledger
import runlog
from runlog.langgraph import invoke
from runlog.models import bind_to_run, durable_tool, transport_for
from stage import Stage

pytestmark = pytest.mark.short

HEAD = {"id": "1", "model": "large"}
COUNTS = {"usage": {"prompt_tokens": 7, "completion_tokens": 5, "total_tokens": 12}}
MESSAGE = {"role": "assistant", "content": "Hi"}
CHUNKS = [
    {"choices": [{"delta": MESSAGE}]},
    {"choices": [{"delta": {}, "finish_reason": "stop"}]},
    {"choices": []} | COUNTS,
]


def _stream_of(chunks: list[Any]) -> httpx.Response:
    text = "".join(f"data: {json.dumps(HEAD | chunk)}\n\n" for chunk in chunks)
    return httpx.Response(200, headers={"content-type": "text/event-stream"}, text=f"{text}data: [DONE]\n\n")


def _respond(request: httpx.Request) -> httpx.Response:
    if json.loads(request.content).get("stream"):
        return _stream_of(CHUNKS)
    return httpx.Response(200, json=HEAD | COUNTS | {"choices": [{"message": MESSAGE, "finish_reason": "stop"}]})


PROVIDER = httpx.MockTransport(_respond)


def _model(transport: Any = PROVIDER, name: str = "small") -> ChatOpenAI:
    clients: Any = {
        "http_client": httpx.Client(transport=transport),
        "http_async_client": httpx.AsyncClient(transport=transport),
    }
    return ChatOpenAI(model=name, api_key="x", base_url="http://127.0.0.1", stream_usage=True, max_retries=0, **clients)


def _graph(node: Any) -> Any:
    return StateGraph(MessagesState).add_node("node", node).set_entry_point("node").compile()


async def _usage_of(stage: Stage, agent: Any) -> tuple[int, bool]:
    """Returns the input tokens of a turn, and whether they are complete."""
    own = stage.cluster.get(f"/v1/runs/{(await stage.turn(agent)).run_id}/usage")["own"]
    return own.get("inputTokens", 0), own["complete"]


async def _call_in_each_way(model: ChatOpenAI) -> None:
    """Makes eight calls."""
    await model.ainvoke("Title")
    await (model | StrOutputParser()).ainvoke("Title")
    await model.abatch(["Title", "Summary"])
    await model.agenerate([[HumanMessage("Title")], [HumanMessage("Summary")]])
    await asyncio.get_running_loop().run_in_executor(None, model.invoke, "Title")
    async for _ in model.astream("Title"):
        pass


@pytest.mark.parametrize("has_transport", [False, True])
@pytest.mark.parametrize("place", ["agent", "step", "tool", "step in a node", "graph in a step"])
async def test_each_call_counts_once(stage: Stage, place: str, has_transport: bool) -> None:
    async def work(_: object = None) -> None:
        owner = runlog.current_step() or runlog.current_run()
        await _call_in_each_way(_model(transport_for(owner, PROVIDER, silent=True) if has_transport else PROVIDER))

    async def node(_: MessagesState) -> None:
        await runlog.current_run().step("title", work)

    async def title() -> None:
        await work()

    async def agent(run: runlog.Run) -> None:
        async def with_graph(_: runlog.Step) -> None:
            await _graph(work).ainvoke({"messages": []})

        await {
            "agent": work,
            "step": lambda: run.step("title", work),
            "tool": bind_to_run(durable_tool(title), run),
            "step in a node": lambda: invoke(run, _graph(node)),
            "graph in a step": lambda: run.step("graph", with_graph),
        }[place]()

    assert await _usage_of(stage, agent) == (8 * 7, True)


async def test_the_records_name_the_step_and_the_model_that_has_replied(stage: Stage) -> None:
    async def agent(run: runlog.Run) -> None:
        await run.step("title", lambda _: _model().invoke("Title").text)
        await _model().ainvoke("Title")

    await _model().ainvoke("Outside all runs")
    records = stage.cluster.step_records((await stage.turn(agent)).run_id)
    ends = [(record.get("in"), record["usage"][0]["model"]) for record in records if "usage" in record]
    assert (ends, await stage.contents("assistant")) == ([("title#1", "large"), (None, "large")], [])


async def titles(run: runlog.Run) -> None:
    await _model(transport_for(run, PROVIDER, silent=True)).ainvoke("Replayed")
    await _model().ainvoke("Billed on each host")
    await run.step("store", lambda _: None)
    await ledger.reach("titled")


async def test_a_replayed_reply_is_free(stage: Stage) -> None:
    await stage.kill_at(titles, run_id := await stage.ask(), "titled")
    await stage.take(titles, run_id)
    own = stage.cluster.get(f"/v1/runs/{run_id}/usage")["own"]
    assert (own["inputTokens"], own["gaps"]) == (3 * 7, [{"reason": "host_lost"}])


async def test_a_transport_takes_only_its_own_call(stage: Stage) -> None:
    async def work(step: runlog.Step) -> None:
        durable = _model(transport_for(step, PROVIDER, silent=True))
        await asyncio.gather(_model().ainvoke("Title"), durable.ainvoke("Summary"))
        stream = _model().astream("Title")
        await anext(stream)
        await durable.ainvoke("During a stream")
        async for _ in stream:
            pass

    assert await _usage_of(stage, lambda run: run.step("title", work)) == (4 * 7, True)


@pytest.mark.parametrize("in_graph", [False, True])
@pytest.mark.parametrize(
    ("reports", "input_tokens"),
    [([(7, 5)] * 3, 21), ([(14, 10), (7, 5)], 21), ([(21, 15)], 21), ([(7, 5)] * 4, 28), ([(7, 6)], 28)],
    ids=["each call", "each model", "all calls", "one more", "another call"],
)
async def test_a_reported_call_counts_once(stage: Stage, reports: Any, input_tokens: int, in_graph: bool) -> None:
    async def work(step: runlog.Step) -> None:
        with get_usage_metadata_callback():  # LangChain's own hook works beside that of runlog
            for name in ("small", "small", "other"):
                await _model(name=name).ainvoke("Title")
        for input, output in reports:
            step.usage({"inputTokens": input, "outputTokens": output})

    async def node(_: MessagesState) -> None:
        await runlog.current_run().step("title", work)

    def agent(run: runlog.Run) -> Any:
        return invoke(run, _graph(node)) if in_graph else run.step("title", work)

    assert await _usage_of(stage, agent) == (input_tokens, True)


@pytest.mark.parametrize("streams", [False, True])
@pytest.mark.parametrize(("model", "is_complete"), [("small", True), ("large", True), ("other", False)])
async def test_another_model_with_the_same_tokens_is_a_gap(
    stage: Stage, model: str, is_complete: bool, streams: bool
) -> None:
    async def work(step: runlog.Step) -> None:
        await _model().ainvoke("Title", stream=streams)
        step.usage({"model": model, "inputTokens": 7, "outputTokens": 5})

    assert await _usage_of(stage, lambda run: run.step("title", work)) == (7, is_complete)


@pytest.mark.parametrize("report", [{"inputTokens": 14, "outputTokens": 10}, {"inputTokens": 14}, {"totalTokens": 24}])
async def test_a_step_reports_the_calls_of_a_step_inside_it(stage: Stage, report: Any) -> None:
    async def inner(_: runlog.Step) -> None:
        await _model().abatch(["Title", "Summary"])

    async def outer(step: runlog.Step) -> None:
        await _model().ainvoke("Plan")
        await runlog.current_run().step("inner", inner)
        step.usage(report)

    assert await _usage_of(stage, lambda run: run.step("outer", outer)) == (3 * 7, True)


async def test_a_call_that_is_reported_during_its_stream_counts_once(stage: Stage) -> None:
    async def work(step: runlog.Step) -> None:
        async for chunk in _model().astream("Title"):
            if counts := chunk.usage_metadata:
                step.usage({"inputTokens": counts["input_tokens"], "outputTokens": counts["output_tokens"]})

    assert await _usage_of(stage, lambda run: run.step("title", work)) == (7, True)


async def test_a_stream_that_ends_early_is_incomplete(stage: Stage) -> None:
    async def work(_: runlog.Step) -> str:
        model = _model(httpx.MockTransport(lambda _: _stream_of([CHUNKS[0] | COUNTS])))
        return "".join([chunk.text async for chunk in model.astream("Title")])

    assert await _usage_of(stage, lambda run: run.step("title", work)) == (7, False)


async def test_a_cancelled_call_is_incomplete(stage: Stage) -> None:
    async def work(step: runlog.Step) -> None:
        async def hang(_: httpx.Request) -> Any:
            sent.set()
            await asyncio.Event().wait()

        sent = asyncio.Event()
        call = asyncio.create_task(_model(httpx.MockTransport(hang)).ainvoke("Title"))
        await sent.wait()
        call.cancel()
        await asyncio.wait([call])

    assert await _usage_of(stage, lambda run: run.step("title", work)) == (0, False)


async def test_an_http_error_is_free(stage: Stage) -> None:
    async def work(_: runlog.Step) -> None:
        with pytest.raises(openai.InternalServerError):
            await _model(httpx.MockTransport(lambda _: httpx.Response(503))).ainvoke("Title")
        await _model().ainvoke("Title")

    assert await _usage_of(stage, lambda run: run.step("title", work)) == (7, True)
