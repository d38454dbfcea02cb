"""The cost of a graph's model calls, with LangChain's own models."""

import asyncio
import gzip
import json
import random
from typing import Any

import httpx
import openai
import pytest
from langchain_core.caches import InMemoryCache
from langchain_core.language_models import FakeListLLM
from langchain_core.runnables import RunnableConfig
from langchain_openai import ChatOpenAI
from langgraph.graph import MessagesState, StateGraph

import ledger
import runlog
from billing_provider import BillingProvider
from cluster import Cluster
from old_chat import load_old_chat
from random_bills import Chat, check_bills
from runlog.langgraph import invoke
from runlog.models import transport_for
from seeds import seeds
from stage import Stage


def _options(chat: Chat) -> dict[str, Any]:
    """A client's own retries are off, because LangChain does not report them."""
    common = {"model": "small", "api_key": "none", "base_url": chat.provider.url, "max_retries": 0}
    return common | {"disable_streaming": chat.choice("stream", False, False, True)}


def _output_version(chat: Chat) -> dict[str, Any]:
    return chat.choice("version", {}, {"output_version": "v1"})


def chat_completions(chat: Chat, **options: Any) -> Any:
    tier = chat.choice("tier", None, "priority", "flex")
    return ChatOpenAI(**_options(chat), **_output_version(chat), service_tier=tier, stream_usage=True, **options)


def responses(chat: Chat) -> Any:
    return chat_completions(chat, use_responses_api=True)


def claude(chat: Chat) -> Any:
    model = pytest.importorskip("langchain_anthropic").ChatAnthropic
    cache = chat.choice("cache", {}, *({"cache_control": {"type": "ephemeral", "ttl": ttl}} for ttl in ("5m", "1h")))
    tool = {"type": "web_search_20250305", "name": "web_search"}
    return model(**_options(chat), **_output_version(chat), max_tokens=1000, betas=["advisor"]).bind(
        tools=[tool], **cache
    )


def gemini(chat: Chat) -> Any:
    model = pytest.importorskip("langchain_google_genai").ChatGoogleGenerativeAI
    options = _options(chat) | {"max_retries": 1}  # this client counts attempts
    return model(**options, **_output_version(chat), service_tier=chat.choice("tier", None, "priority", "flex"))


@pytest.mark.short
@pytest.mark.parametrize(
    ("model_for", "hidden"),
    [
        (chat_completions, []),
        (responses, []),
        (claude, ["stream: tier", "stream: advisor"]),
        (gemini, ["stream: tier", "body: tier"]),
    ],
)
async def test_the_cost_is_the_bill_or_incomplete(priced_cluster: Cluster, model_for: Any, hidden: list[str]) -> None:
    def agent_for(chat: Chat) -> Any:
        model = model_for(chat)

        async def summary(_: runlog.Step) -> None:
            await asyncio.to_thread(model.invoke, "Sum up") if chat.seed % 4 == 0 else await model.ainvoke("Sum up")

        async def without_langchain(step: runlog.Step) -> None:
            http = openai.DefaultAsyncHttpxClient(transport=transport_for(step))
            client = openai.AsyncOpenAI(api_key="none", base_url=chat.provider.url, http_client=http)
            request: Any = {"model": "small", "messages": [], "stream_options": {"include_usage": True}}
            async for _ in await client.chat.completions.create(**request, stream=True):
                pass

        async def research(_: MessagesState) -> None:
            await runlog.current_run().step("summary", summary, retry={"attempts": 2, "delay": 0})
            await chat.between_calls()
            if chat.choice("direct", True, False):
                await runlog.current_run().step("direct", without_langchain)

        async def reply(_: MessagesState) -> Any:
            return {"messages": [await model.ainvoke("Write")]}

        graph = StateGraph(MessagesState).add_sequence([research, reply]).set_entry_point("research").compile()
        return lambda run: invoke(run, graph)

    await check_bills(priced_cluster, seeds(18), agent_for, hidden=hidden)


def _model(*chunks: dict[str, Any], **options: Any) -> ChatOpenAI:
    """Returns a model whose stream has these chunks."""
    head = {"id": "1", "model": "small", "choices": []}
    text = "".join(f"data: {json.dumps(head | chunk)}\n\n" for chunk in chunks)
    response = {"headers": {"content-type": "text/event-stream"}, "text": f"{text}data: [DONE]\n\n"}
    http = httpx.AsyncClient(transport=httpx.MockTransport(lambda _: httpx.Response(200, **response)))
    return ChatOpenAI(model="small", api_key="none", base_url="http://127.0.0.1", http_async_client=http, **options)


def _graph(node: Any) -> Any:
    return StateGraph(MessagesState).add_node("node", node).set_entry_point("node").compile()


def _counts(input: Any, output: Any, total: Any = None) -> dict[str, Any]:
    return {"usage": {"prompt_tokens": input, "completion_tokens": output, "total_tokens": total}}


TEXT = {"choices": [{"delta": {"role": "assistant", "content": "Hi"}}]}
END = {"choices": [{"delta": {}, "finish_reason": "stop"}]}


@pytest.mark.parametrize(
    ("chunks", "counts"),
    [
        pytest.param([TEXT, END], (None, None), id="none"),
        pytest.param([TEXT, END, _counts(None, 5)], (None, 5), id="LangChain fills in the input"),
        pytest.param([TEXT, END, _counts(7, None)], (7, None), id="LangChain fills in the output"),
        pytest.param([TEXT, END, _counts(7, 5, 112)], (7, 105), id="reasoning only in the total"),
        pytest.param([TEXT | _counts(7, 1), END | _counts(7, 5), END | _counts(7, 5)], (7, 5), id="in each chunk"),
    ],
)
async def test_the_counts_of_a_stream(stage: Stage, chunks: list[Any], counts: tuple[Any, Any]) -> None:
    async def node(_: MessagesState, config: RunnableConfig) -> None:
        await _model(*chunks).ainvoke("Hello", config)

    run_id = (await stage.turn(lambda run: invoke(run, _graph(node)))).run_id
    [[entry]] = [record["usage"] for record in stage.cluster.step_records(run_id) if "usage" in record]
    assert (entry["model"], entry.get("inputTokens"), entry.get("outputTokens")) == ("small", *counts)


async def test_a_stream_that_breaks_after_its_counts_is_not_final(stage: Stage) -> None:
    """The content of the stream is lost, and only that shows some billed work."""
    chunks = "".join(f"data: {json.dumps({'choices': []} | one)}\n\n" for one in (TEXT, END, _counts(7, 5)))
    whole = {"choices": [{"message": {"role": "assistant", "content": "Hi"}}], **_counts(7, 6)}
    replies = iter([httpx.Response(200, text=f"{chunks}data: {{\n\n"), httpx.Response(200, json=whole)])
    http = httpx.AsyncClient(transport=httpx.MockTransport(lambda _: next(replies)))
    model = ChatOpenAI(api_key="none", base_url="http://127.0.0.1", http_async_client=http)

    async def node(_: MessagesState, config: RunnableConfig) -> None:
        await model.ainvoke("Hello", config)

    run_id = (await stage.turn(lambda run: invoke(run, _graph(node)))).run_id
    ends = [record for record in stage.cluster.step_records(run_id) if "usage" in record]
    assert [(end["usage"][0]["outputTokens"], "partial" in end) for end in ends] == [(5, True), (6, False)]


async def test_a_reply_from_the_cache_is_free(stage: Stage) -> None:
    model = _model(TEXT, END, _counts(7, 5), cache=InMemoryCache())

    async def node(_: MessagesState, config: RunnableConfig) -> None:
        for _ in range(2):
            await model.ainvoke("Hello", config)

    run_id = (await stage.turn(lambda run: invoke(run, _graph(node)))).run_id
    assert [len(record["usage"]) for record in stage.cluster.step_records(run_id) if "usage" in record] == [1, 0]


async def test_a_model_without_messages_has_a_record(stage: Stage) -> None:
    async def node(_: MessagesState, config: RunnableConfig) -> None:
        await FakeListLLM(responses=["Hi"]).ainvoke("Hello", config)

    run_id = (await stage.turn(lambda run: invoke(run, _graph(node)))).run_id
    assert [gap["reason"] for gap in stage.cluster.get(f"/v1/runs/{run_id}/usage")["own"]["gaps"]] == ["no_counts"]


@pytest.mark.parametrize("in_graph", [False, True])
async def test_a_stream_of_claude_has_the_region_of_its_model(stage: Stage, in_graph: bool) -> None:
    claude = pytest.importorskip("langchain_anthropic").ChatAnthropic
    provider = BillingProvider(random.Random(0), lambda: None)

    async def ask(_: object) -> None:
        options = {"api_key": "none", "base_url": provider.url, "max_tokens": 1000, "streaming": True}
        model = claude(model="small", inference_geo="us", **options)
        await model.ainvoke("Hello", tools=[{"type": "web_search_20250305", "name": "web_search"}])

    async with provider.serving():
        run_id = (await stage.turn(lambda run: invoke(run, _graph(ask)) if in_graph else ask(run))).run_id
    ends = [record["usage"] for record in stage.cluster.step_records(run_id) if record.get("usage")]
    assert {entries[-1].get("region") for entries in ends} == {"us"}


@pytest.mark.parametrize(("source", "count"), [("maps", 1), ("web", None)])
async def test_a_reply_of_gemini_from_google_maps_is_marked(stage: Stage, source: str, count: int | None) -> None:
    google = pytest.importorskip("langchain_google_genai")
    grounding = {"groundingChunks": [{source: {"title": "A source"}}]}
    candidate = {"content": {"parts": [{"text": "Hi"}]}, "finishReason": "STOP", "groundingMetadata": grounding}
    reply = {"candidates": [candidate], "usageMetadata": {"promptTokenCount": 7, "candidatesTokenCount": 5}}
    transport = httpx.MockTransport(lambda _: httpx.Response(200, text=f"data: {json.dumps(reply)}\n\n"))
    options = {"api_key": "none", "base_url": "http://127.0.0.1", "client_args": {"transport": transport}}

    async def node(_: MessagesState) -> None:
        await google.ChatGoogleGenerativeAI(model="small", **options).ainvoke("Hello")

    run_id = (await stage.turn(lambda run: invoke(run, _graph(node)))).run_id
    [[entry]] = [record["usage"] for record in stage.cluster.step_records(run_id) if "usage" in record]
    assert (entry["inputTokens"], entry.get("mapsGroundings")) == (7, count)


async def test_audio_for_gemini_leaves_the_cost_open(priced_cluster: Cluster) -> None:
    google = pytest.importorskip("langchain_google_genai")
    provider = BillingProvider(random.Random(0), lambda: None)
    prompt = [("user", [{"type": "audio", "base64": "AAAA", "mime_type": "audio/wav"}])]

    async def node(_: MessagesState) -> None:
        await google.ChatGoogleGenerativeAI(model="small", api_key="none", base_url=provider.url).ainvoke(prompt)

    async with provider.serving(), runlog.Client(priced_cluster.urls) as log:
        await (stage := Stage(priced_cluster, log)).turn(lambda run: invoke(run, _graph(node)))
    stats = priced_cluster.get("/v1/stats", threadId=stage.thread_id)
    assert (stats["tokens"]["complete"], [gap["reason"] for gap in stats["cost"]["gaps"]]) == (True, ["unpriced_count"])


async def test_a_blocking_request_in_a_step_counts_and_keeps_its_body(stage: Stage) -> None:
    reply = {"choices": [{"message": {"content": "Hi"}}], **_counts(7, 5)}
    body = {"headers": {"content-encoding": "gzip"}, "content": gzip.compress(json.dumps(reply).encode())}

    def ask(step: runlog.Step) -> None:
        http = httpx.Client(transport=transport_for(step, httpx.MockTransport(lambda _: httpx.Response(200, **body))))
        assert http.post("http://127.0.0.1/chat/completions", json={"model": "m", "messages": []}).json() == reply

    async def node(_: MessagesState) -> None:
        await runlog.current_run().step("ask", ask)

    run_id = (await stage.turn(lambda run: invoke(run, _graph(node)))).run_id
    own = stage.cluster.get(f"/v1/runs/{run_id}/usage")["own"]
    assert (own["inputTokens"], own["complete"], await stage.contents("assistant")) == (7, True, [])


async def reads_pages(run: runlog.Run) -> None:
    async def summary(_: runlog.Step) -> None:
        await _model(TEXT, END, _counts(7, 5)).ainvoke("Sum up")

    async def node(_: MessagesState) -> None:
        for _ in range(3):
            await runlog.current_run().step("page", summary)
        await ledger.reach("read")
        await run.step("end", summary)

    await invoke(run, _graph(node))


@pytest.mark.parametrize("host", ["this release", "the last release"])
async def test_finished_calls_outlast_their_host(stage: Stage, request: pytest.FixtureRequest, host: str) -> None:
    await stage.kill_at(reads_pages, run_id := await stage.ask(), "read")
    if host == "this release":
        await stage.take(reads_pages, run_id)
    else:
        assert await request.getfixturevalue("last_release").take(reads_pages, run_id) == "completed"
    assert stage.cluster.get(f"/v1/runs/{run_id}/usage")["own"]["inputTokens"] == 4 * 7
    assert [one["inputTokens"] for one in (await stage.events(run_id))[-1]["usage"]] == [4 * 7]


async def test_all_calls_count_in_a_run_that_a_host_of_level_18_has_taken_over(own_stage: Stage) -> None:
    run_id = await load_old_chat(own_stage, "18-model-calls-after-a-takeover")
    assert own_stage.cluster.get(f"/v1/runs/{run_id}/usage")["own"]["inputTokens"] == 4 * 7
    assert [one["inputTokens"] for one in (await own_stage.events(run_id))[-1]["usage"]] == [4 * 7]
