"""Providers that refuse, break off or hang."""

import asyncio
import json
import socket
import time
from email.utils import formatdate
from typing import Any

import httpx
import openai
import pytest
from libraries import FORMATS, KEY, QUICK, REFUSALS, Providers

import runlog
from callers_scope import CallersTransport
from runlog.models import ModelError, transport_for
from stage import DAY, TESTS, Stage, expire_timeouts, until

LONG = {"text": "Answer {n}, which is long enough"}
UNUSUAL = json.loads((TESTS / "../../test/models/unusual.json").read_text())
each_format = pytest.mark.parametrize("format", FORMATS)


def catching(agent: Any) -> Any:
    """The agent returns the class and the text of the SDK's error."""

    async def caught(run: runlog.Run) -> Any:
        with pytest.raises(REFUSALS) as raised:
            await agent(run)
        return [type(raised.value).__name__, str(raised.value)]

    return caught


@each_format
@pytest.mark.parametrize("stream", [True, False])
async def test_half_replies_are_withdrawn(stage: Stage, providers: Providers, format: str, stream: bool) -> None:
    faults = [{"status": 429}, {"status": 503}, {"cut": 0}, {"cut": 6}, {"cut": -2}, {"reset": 6}, {"error": 6}]
    model = providers.model(LONG, faults=faults, retry={"attempts": 8, "delay": 0})
    outcome = await stage.turn(model.agent(format, stream=stream))
    assert await stage.contents("assistant") == [outcome.result] == ["Answer 8, which is long enough"]


@each_format
@pytest.mark.parametrize(("fault", "requests"), [({"status": 400}, 1), ({"status": 503}, 3), ({"reset": 6}, 3)])
async def test_each_host_gets_the_error_of_the_sdk(
    stage: Stage, providers: Providers, format: str, fault: dict[str, int], requests: int
) -> None:
    model = providers.model(LONG, faults=[fault] * 9)
    result = (await stage.twice(catching(model.agent(format)))).result
    assert len(model.requests()) == requests
    assert await stage.contents("assistant") == []
    if "status" in fault:
        alone = providers.model(faults=[fault | {"headers": {"x-should-retry": "false"}}], durable=False)
        name, text = (await stage.turn(catching(alone.agent(format)))).result
        scripts = [one.url.rpartition("/")[2] for one in (alone, model)]  # the errors of Anthropic have the path
        assert result == [name, text.replace(*scripts)]
    else:
        assert "RemoteProtocolError" in result[1]


@pytest.mark.parametrize(
    ("headers", "body", "seconds"),
    [
        ({"retry-after": "600"}, {}, 600),
        ({"retry-after": "1", "retry-after-ms": "700000"}, {}, 700),
        ({"retry-after": "date"}, {}, 800),
        ({"retry-after": "nan"}, {"error": {"details": [{"retryDelay": "900.5s"}]}}, 900),
    ],
)
async def test_a_run_waits_as_long_as_the_provider_says(
    stage: Stage, providers: Providers, headers: dict[str, str], body: Any, seconds: int
) -> None:
    began = time.time()
    headers = {name: value.replace("date", formatdate(began + 800, usegmt=True)) for name, value in headers.items()}
    model = providers.model(faults=[{"status": 429, "headers": headers, "body": body}])
    run_id = await stage.ask()
    async with stage.serving(model.agent("openai")):
        await stage.released(run_id, "time")
    [pause] = [record for record in stage.cluster.step_records(run_id) if "retry" in record]
    assert began - 2 <= pause["until"] / 1000 - seconds <= time.time() + 2
    assert len(model.requests()) == 1


@pytest.mark.parametrize(
    ("fault", "requests"),
    [
        ({"status": 429, "body": {"error": {"code": "insufficient_quota"}}}, 1),
        ({"status": 500, "headers": {"x-should-retry": "false"}}, 1),
        ({"status": 404, "headers": {"x-should-retry": "true"}}, 3),
        ({"status": 200, "body": {"error": {"code": 402, "message": "No credit"}}}, 1),
        ({"status": 200, "body": 'data: {"error":{"type":"invalid_request_error"}}\n\n'}, 1),
        ({"status": 200, "body": "<html>Please log in</html>"}, 3),
        ({"status": 200, "body": {"choices": None}}, 3),
        ({"status": 502, "body": "<html>" + "é" * 50_000}, 3),
    ],
)
async def test_what_is_tried_again(stage: Stage, providers: Providers, fault: Any, requests: int) -> None:
    model = providers.model(faults=[fault] * 9)
    await stage.twice(catching(model.agent("openai")))
    assert len(model.requests()) == requests


@pytest.mark.parametrize("case", UNUSUAL, ids=lambda case: case["name"])
async def test_an_unusual_reply_is_requested_once(stage: Stage, case: dict[str, Any]) -> None:
    requests = []
    text = "".join(f"data: {json.dumps(frame)}\n\n" for frame in case.get("frames", ())) or json.dumps(case["body"])
    provider = httpx.MockTransport(lambda request: requests.append(request) or httpx.Response(200, text=text))

    async def agent(run: runlog.Run) -> int:
        client = httpx.AsyncClient(transport=transport_for(run, provider), base_url="http://127.0.0.1")
        body = {"model": "m", "messages": [], "stream": "frames" in case}
        return (await client.post(case["path"], json=body)).status_code

    status = (await stage.twice(agent)).result
    calls = [call["function"]["name"] for one in await stage.messages("assistant") for call in one.get("toolCalls", ())]
    assert (status, len(requests), calls) == (case["status"], 1, case["calls"])


async def test_own_rules_for_retries(stage: Stage, providers: Providers) -> None:
    def when(error: ModelError) -> bool:
        return error.is_transient or error.status == 401

    model = providers.model(faults=[{"status": 401}, {"status": 503}], retry=QUICK | {"when": when})
    assert (await stage.turn(model.agent("openai"))).result == "Answer 3"


async def test_a_retry_of_the_run_does_not_replay_the_outage(stage: Stage, providers: Providers) -> None:
    model = providers.model(faults=[None, *[{"status": 503}] * 3])

    async def agent(_: runlog.Run) -> list[str]:
        return [await model.say("Plan"), await model.say("Go")]

    failed = await stage.turn(agent, status="failed")
    assert isinstance(failed.error, openai.InternalServerError)
    assert (await stage.take(agent, await stage.log.retry(failed.run_id))).result == ["Answer 1", "Answer 5"]


async def test_errors_quote_no_key(stage: Stage, providers: Providers) -> None:
    quoting = f"{KEY} {KEY.replace('/', '%2F')} mcp-0123456789"
    model = providers.model(faults=[{"status": 401, "body": {"error": {"message": quoting}}}])
    with socket.socket() as unused:
        unused.bind(("127.0.0.1", 0))
        closed = f"http://127.0.0.1:{unused.getsockname()[1]}"

        async def agent(_: runlog.Run) -> list[int]:
            path, body = "/models/m:generateContent", {"contents": [], "tools": [{"authorization": "mcp-0123456789"}]}
            post, in_url = model.http(httpx.AsyncClient).post, {"params": {"key": KEY}, "json": body}
            answers = [await post(url + path, **in_url) for url in (model.url, closed)]
            answers.append(await post(model.url + path, json=body, headers={"authorization": f"Bearer {KEY}\n"}))
            return [answer.status_code for answer in answers]

        outcome = await stage.twice(agent)
    assert outcome.result == [401, 502, 502]
    stored = json.dumps(stage.cluster.step_records(outcome.run_id))
    assert "0123456789" not in stored
    assert all(text in stored for text in ("[redacted] [redacted] [redacted]", "ConnectError", "LocalProtocolError"))


@pytest.mark.parametrize("of_sdk", [True, False])
async def test_a_timeout_ends_an_attempt(stage: Stage, providers: Providers, of_sdk: bool) -> None:
    model = providers.model(
        faults=[{"hang": 3}] * 9, retry={"attempts": 2, "delay": 0}, timeout=None if of_sdk else 0.05
    )

    async def agent(_: runlog.Run) -> None:
        await model.openai.responses.create(model="m", input="Hi", stream=True, timeout=0.05 if of_sdk else None)

    outcome = await stage.twice(catching(agent))
    assert "504" in outcome.result[1]
    assert sum("begin" in record for record in stage.cluster.step_records(outcome.run_id)) == 2


async def test_a_timeout_around_a_request_passes_through_the_sdk(stage: Stage, providers: Providers) -> None:
    model = providers.model(LONG, faults=[{"hang": 6}])

    async def agent(run: runlog.Run) -> str:
        with pytest.raises(asyncio.TimeoutError):
            await asyncio.wait_for(model.agent("anthropic")(run), DAY)
        return await model.say("Shorter, please")

    turn = asyncio.create_task(stage.turn(agent))
    await until(lambda: stage.contents("assistant"))
    expire_timeouts()
    run_id = (await turn).run_id
    assert await stage.contents("assistant") == ["Answer 2, which is long enough"]
    records = stage.cluster.step_records(run_id)
    [cancelled] = [record["cancelled"] for record in records if "cancelled" in record]
    [cut_off] = [record for record in records if record.get("partial")]
    assert (cut_off["in"], cut_off["usage"][0]["inputTokens"]) == (cancelled, 100)


async def test_a_connection_may_break_after_the_last_event(stage: Stage, providers: Providers) -> None:
    model = providers.model(faults=[{"reset": 1000}, {"hang": 1000}])
    assert (await stage.turn(model.agent("anthropic"))).result == "Answer 1"
    assert (await stage.turn(model.agent("openai"))).result == "Answer 2"


async def test_a_fault_of_the_inner_transport_is_named(stage: Stage, providers: Providers) -> None:
    model = providers.behind(lambda _: CallersTransport(httpx.MockTransport(lambda _: 1 / 0)))
    assert "ZeroDivisionError" in (await stage.turn(catching(model.agent("openai")))).result[1]
