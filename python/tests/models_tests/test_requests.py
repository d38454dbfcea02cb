"""Which requests become steps, and how a new host finds their replies."""

import asyncio
import gzip
import itertools
import json
import re
import threading
from typing import Any

import anthropic
import httpx
import httpx2
import openai
import pytest
from libraries import FORMATS, Providers, openai_httpx

import runlog
from callers_scope import CallersTransport
from runlog.models import bind_to_run, durable_tool, transport_for
from stage import Stage, until, user_input

ECHO = {"text": "{system} {n}"}


@pytest.fixture(autouse=True)
def _short_sibling_wait(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("runlog.models._step_names.MAX_SIBLING_WAIT", 0.05)


async def test_other_requests_pass_through(stage: Stage, providers: Providers) -> None:
    model = providers.model()
    assert await model.say() == "Answer 1"

    async def agent(run: runlog.Run) -> None:
        await model.openai.models.list()
        for path, body in {"messages": {"text": "a chat"}, "responses": {"survey": 1}, "chat/completions": []}.items():
            await model.http(httpx.AsyncClient).post(f"{model.url}/{path}", json=body)

    outcome = await stage.turn(agent)
    assert len(model.requests()) == 5
    assert stage.cluster.step_records(outcome.run_id) == []


async def test_the_default_transport_follows_the_proxy(
    stage: Stage, providers: Providers, monkeypatch: pytest.MonkeyPatch
) -> None:
    lines = []

    async def proxy(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        lines.append((await reader.readuntil(b"}")).partition(b"\r")[0].decode())
        writer.write(b"HTTP/1.1 403 Forbidden\r\ncontent-length: 0\r\nconnection: close\r\n\r\n")
        await reader.read()
        writer.close()

    url = providers.model().url
    async with await asyncio.start_server(proxy, "127.0.0.1", 0) as server:

        async def agent(_: runlog.Run) -> int:
            with monkeypatch.context() as patch:
                patch.setenv("http_proxy", f"http://127.0.0.1:{server.sockets[0].getsockname()[1]}")
                patch.setenv("no_proxy", "")
                async with httpx.AsyncClient(transport=CallersTransport()) as client:
                    return (await client.post(f"{url}/responses", json={"input": "Hi"})).status_code

        assert (await stage.turn(agent)).result == 403
    assert lines == [f"POST {url}/responses HTTP/1.1"]


async def test_compression_a_redirect_and_a_repeated_transport(stage: Stage) -> None:
    answer = {"choices": [{"message": {"content": "Hi"}}], "usage": {"prompt_tokens": 3}}

    def provider(request: httpx.Request) -> httpx.Response:
        if request.url.path.startswith("/old"):
            return httpx.Response(307, headers={"location": "/v1/chat/completions"})
        content = httpx.ByteStream(gzip.compress(json.dumps(answer).encode()))
        return httpx.Response(200, headers={"content-encoding": "gzip"}, stream=content)

    async def agent(_: runlog.Run) -> Any:
        async with httpx.AsyncClient(
            transport=CallersTransport(CallersTransport(httpx.MockTransport(provider)))
        ) as http:
            body = {"content": gzip.compress(b'{"messages":[]}'), "headers": {"content-encoding": "gzip"}}
            return (await http.post("http://127.0.0.1/old/chat/completions", **body)).json()

    outcome = await stage.twice(agent)
    assert outcome.result == answer
    assert await stage.contents("assistant") == ["Hi"]
    assert sum("usage" in record for record in stage.cluster.step_records(outcome.run_id)) == 1


@pytest.mark.parametrize("prompts", [("It is 10:00", "It is 10:07"), ("Be brief", "Be very brief")])
async def test_a_prompt_may_change(stage: Stage, providers: Providers, prompts: tuple[str, str]) -> None:
    model, hosts = providers.model(), iter(prompts)

    async def agent(_: runlog.Run) -> list[str]:
        prompt = next(hosts)
        return [await model.say("Plan", prompt), await model.say("Plan", "Check it"), await model.say("Go", prompt)]

    assert (await stage.twice(agent)).result == ["Answer 1", "Answer 2", "Answer 3"]


@pytest.mark.parametrize("has_clock", [False, True])
async def test_parallel_requests_in_any_order(stage: Stage, providers: Providers, has_clock: bool) -> None:
    model, roles = providers.model(ECHO), ["Lawyer", "Doctor", "Poet"]

    async def agent(run: runlog.Run) -> dict[str, str]:
        order, clock = roles[:: 1 if run.epoch == 1 else -1], f" at {run.epoch}" * has_clock
        return dict(zip(order, await asyncio.gather(*(model.say("Review", one + clock) for one in order)), strict=True))

    assert all(text.startswith(role) for role, text in (await stage.twice(agent)).result.items())
    assert len(model.requests()) == 3


async def test_a_new_sibling_does_not_take_a_stored_reply(
    stage: Stage, providers: Providers, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("runlog.models._step_names.MAX_SIBLING_WAIT", 300)
    model = providers.model(ECHO)

    async def agent(run: runlog.Run) -> Any:
        if run.epoch == 1:
            return ["Judge 2 2", await model.say("Review", "Judge 1")]
        return await asyncio.gather(model.say("Review", "Judge 2"), model.say("Review", "Judge 1"))

    run_id = await stage.ask()
    await release_after(stage, agent, run_id)
    assert (await stage.take(agent, run_id)).result == ["Judge 2 2", "Judge 1 1"]


@pytest.mark.parametrize("in_steps", [False, True])
async def test_a_host_does_not_guess(stage: Stage, providers: Providers, in_steps: bool) -> None:
    model = providers.model(ECHO)

    async def agent(run: runlog.Run) -> Any:
        async def judge(number: int) -> str:
            async def ask(_: object) -> str:
                return await model.say("Review", f"Judge {number} on day {run.epoch}")

            return await (run.step(f"judge {number}", ask) if in_steps else ask(None))

        return await asyncio.gather(judge(1), judge(2))

    run_id = await stage.ask()
    await release_after(stage, agent, run_id)
    outcome = await stage.take(agent, run_id, "completed" if in_steps else "failed")
    assert in_steps or "Put each call or branch into its own step" in outcome.error.detail
    assert len(model.requests()) == 2


async def test_numbers_tell_requests_apart_in_spite_of_a_clock(stage: Stage, providers: Providers) -> None:
    model = providers.model(ECHO)

    async def agent(run: runlog.Run) -> Any:
        if run.epoch == 1:
            return [await model.say("Review", f"{number} at 2030-01-01T23:59:59.1Z") for number in "12"]
        return await asyncio.gather(*(model.say("Review", f"{number} at 2030-01-02T00:00:07.5Z") for number in "21"))

    await release_after(stage, agent, run_id := await stage.ask())
    assert [text[0] for text in (await stage.take(agent, run_id)).result] == ["2", "1"]
    assert len(model.requests()) == 2


async def test_a_loop_with_a_clock_goes_by_its_order_and_says_so(
    stage: Stage, providers: Providers, caplog: pytest.LogCaptureFixture
) -> None:
    model = providers.model(ECHO)

    async def agent(run: runlog.Run) -> list[str]:
        return [await model.say("Check", f"{run.epoch}:0{minute}") for minute in "01"]

    assert (await stage.twice(agent)).result == ["1:00 1", "1:01 2"]
    assert "differ only in their times" in caplog.text


@pytest.mark.parametrize(
    ("before", "after"),
    [
        (["Kind", "Harsh"], ["Very harsh", "Very kind"]),
        (["Kind"], ["Very harsh", "Very kind"]),
        (["1 on day 7"], ["2 on day 8", "1 on day 8"]),
        (["1 at 9:59"], ["2 at 10:05", "1 at 10:05"]),
        (["1", "2"], ["page 2", "page 1"]),
    ],
)
async def test_timers_can_reverse_two_changed_requests(
    stage: Stage, providers: Providers, before: list[str], after: list[str]
) -> None:
    model = providers.model(ECHO)

    async def agent(run: runlog.Run) -> list[str]:
        return [await model.say("Review", one) for one in (before if run.epoch == 1 else after)]

    run_id = await stage.ask()
    await release_after(stage, agent, run_id)
    assert "cannot tell their replies apart" in (await stage.take(agent, run_id, "failed")).error.detail
    assert len(model.requests()) == len(before)


async def test_a_request_to_bedrock_is_a_step_or_needs_one(stage: Stage, providers: Providers) -> None:
    model, claude = providers.model(), {"anthropic_version": "v", "messages": [{"role": "user", "content": "Hi"}]}

    async def status_of(action: str, body: Any = claude) -> int:
        return (await model.http(httpx.AsyncClient).post(f"{model.url}/model/c-v1:0/{action}", json=body)).status_code

    async def agent(run: runlog.Run) -> list[int]:
        known = [await status_of(one) for one in ("invoke", "invoke-with-response-stream", "converse")]
        return [
            *known,
            await status_of("invoke", {"prompt": "Hi"}),
            await run.step("own", lambda _: status_of("converse")),
        ]

    assert (await stage.twice(agent)).result == [200, 400, 400, 400, 200]
    assert len(model.requests()) == 2


@pytest.mark.parametrize(("system", "sent"), [("Be brief", [0, 1, 2]), ("Be kind", [0, 0, 0])])
async def test_thinking_is_sent_only_with_its_system_prompt(
    stage: Stage, providers: Providers, system: str, sent: list[int]
) -> None:
    model = providers.model({"reasoning": "Hm", "text": "Done"})
    for prompt in ("Be brief", system, system):
        await stage.turn(model.agent("anthropic", system=prompt))
    assert [json.dumps(request["body"]).count('"signature"') for request in model.requests()] == sent


@pytest.mark.parametrize(("system", "signatures"), [("It is 10:00", 1), ("It is 10:05", 0)])
async def test_a_new_host_sends_thinking_only_with_its_system_prompt(
    stage: Stage, providers: Providers, system: str, signatures: int
) -> None:
    model, question = providers.model({"reasoning": "Hm", "text": "Done"}), {"role": "user", "content": "Go"}

    async def say(system: str, *messages: Any) -> Any:
        request = {"model": "m", "max_tokens": 9, "system": system, "messages": [question, *messages]}
        async with model.anthropic.messages.stream(**request) as stream:
            return {"role": "assistant", "content": (await stream.get_final_message()).content}

    async def agent(run: runlog.Run) -> None:
        await (say("It is 10:00") if run.epoch == 1 else say(system, await say(system), question))

    run_id = await stage.ask()
    await release_after(stage, agent, run_id)
    await stage.take(agent, run_id)
    assert [json.dumps(request["body"]).count('"signature"') for request in model.requests()] == [0, signatures]


async def test_a_signature_that_fits_into_an_append_only_once(stage: Stage, providers: Providers) -> None:
    content = [{"type": "thinking", "thinking": "Hm", "signature": "S" * 1_200_000}, {"type": "text", "text": "Done"}]
    provider = httpx.MockTransport(lambda _: httpx.Response(200, json={"type": "message", "content": content}))
    http = providers.behind(lambda _: CallersTransport(provider)).http(httpx.AsyncClient)

    async def agent(_: runlog.Run) -> bool:
        answer = await http.post("http://127.0.0.1/messages", json={"model": "m", "messages": []})
        return answer.json().get("content") == content

    assert (await stage.twice(agent)).result is True


@pytest.mark.parametrize("format", FORMATS)
async def test_a_rejected_attachment_becomes_a_placeholder_but_not_after_an_outage(
    stage: Stage, providers: Providers, format: str
) -> None:
    model = providers.model(faults=[None, {"status": 503}, {"status": 400}], retry={"attempts": 1})
    good, bad = ({"type": "data", "mimeType": "image/png", "value": value} for value in ("GOOD", "BAD-BAD"))
    contents = [*([{"type": "image", "source": one}] for one in (good, bad)), "Try again", "Then without it", "Thanks"]
    for at, content in enumerate(contents):
        await stage.turn(model.agent(format), user_input(content), "failed" if at in (1, 2) else "completed")
    found = [",".join(re.findall("GOOD|BAD(?=.BA)|left out", json.dumps(one["body"]))) for one in model.requests()]
    assert found == ["GOOD", "GOOD,BAD", "GOOD,BAD", "GOOD,left out", "GOOD,left out"]


@pytest.mark.parametrize("format", ["openai", "responses", "anthropic"])
async def test_prompts_keep_their_ids_if_a_provider_repeats_one(
    stage: Stage, providers: Providers, format: str
) -> None:
    @durable_tool
    async def charge(euros: int) -> str:
        """Charges a card."""
        return f"paid {euros}"

    calls = [{"name": "charge", "args": {"euros": euros}, "id": "call_0"} for euros in (5, 7)]
    model = providers.model({"calls": calls}, {"calls": calls[1:]}, {"text": "Done"})
    for stream in (True, False, True):
        await stage.turn(model.agent(format, charge, stream=stream))
    prompts = [
        re.findall(r': "(call_\w+|paid \d)', json.dumps(one["body"], sort_keys=True)) for one in model.requests()
    ]
    assert prompts == [prompts[-1][:length] for length in (0, 6, 9, 9, 15, 18, 18, 24, 27)]


@pytest.mark.parametrize("reaction", ["nothing", "apology", "model"])
@pytest.mark.parametrize("fault", [{"status": 400}, {"status": 200, "body": {"error": {"code": "invalid_image"}}}])
async def test_an_attachment_becomes_a_placeholder_if_the_agent_catches_the_rejection(
    stage: Stage, providers: Providers, reaction: str, fault: Any
) -> None:
    model, other = providers.model(faults=[fault]), providers.model()

    async def apologize(step: runlog.Step) -> None:
        step.text("Sorry")

    async def agent(run: runlog.Run) -> None:
        try:
            await model.agent("responses", stream=False)(run)
        except openai.BadRequestError:
            if reaction != "nothing":
                await (other.say() if reaction == "model" else run.step("sorry", apologize))

    image = {"type": "image", "source": {"type": "data", "mimeType": "image/png", "value": "BAD-BAD"}}
    for content in ([image], "Then without it", "Thanks"):
        is_swallowed = reaction == "nothing" and content == [image]
        await stage.turn(agent, user_input(content), "failed" if is_swallowed else "completed")
    found = [re.findall("BAD|left out", json.dumps(one["body"]))[0] for one in model.requests()]
    assert found == ["BAD", "left out", "left out"]


@pytest.mark.parametrize("stream", [False, True])
@pytest.mark.parametrize("format", FORMATS)
async def test_the_forms_of_gateways(stage: Stage, providers: Providers, format: str, stream: bool) -> None:
    model = providers.model(faults=[{"form": form} for form in ("gzip", "crlf", "comments", "nulls")])

    async def agent(run: runlog.Run) -> list[str]:
        return [await model.agent(format, stream=stream)(run) for _ in range(4)]

    assert (await stage.turn(agent)).result == await stage.contents("assistant") == [f"Answer {n}" for n in "1234"]


async def test_counting_tokens_on_vertex_passes_through(stage: Stage, providers: Providers) -> None:
    model = providers.model(faults=[{"status": 200, "body": {"input_tokens": 7}}])
    http = model.http(httpx2.AsyncClient)
    vertex = anthropic.AsyncAnthropicVertex(
        region="r", project_id="p", access_token="t", base_url=model.url, http_client=http
    )

    async def agent(_: runlog.Run) -> int:
        return (
            await vertex.messages.count_tokens(model="m", messages=[{"role": "user", "content": "Hi"}])
        ).input_tokens

    outcome = await stage.turn(agent)
    assert (outcome.result, stage.cluster.step_records(outcome.run_id)) == (7, [])


async def test_no_key_of_a_gateway_is_stored(stage: Stage, providers: Providers) -> None:
    model = providers.model(faults=[{"status": 401, "body": "secret-one and secret-two are wrong"}])

    async def agent(_: runlog.Run) -> str:
        url, headers = f"{model.url}/responses?code=secret-one", {"x-credential": "secret-two"}
        return (await model.http(httpx.AsyncClient).post(url, headers=headers, json={"model": "m"})).text

    assert (await stage.turn(agent)).result == "[redacted] and [redacted] are wrong"


async def release_after(stage: Stage, agent: Any, run_id: str) -> None:
    done = []

    async def stays(run: runlog.Run) -> None:
        done.append(await agent(run))
        await asyncio.Event().wait()

    recording = asyncio.create_task(stage.log.record(stays, run_id=run_id))
    await until(lambda: done or recording.done())
    recording.cancel()
    await asyncio.wait([recording])
    assert done


async def test_replies_outside_the_conversation(stage: Stage, providers: Providers) -> None:
    model, silent = providers.model(), providers.model({"text": "A title"}, silent=True)
    attempts = itertools.count(1)

    @durable_tool(retry={"attempts": 2, "delay": 0})
    async def research() -> str:
        text = await model.say()
        if next(attempts) == 1:
            raise OSError("the disk is full")
        return text

    async def agent(run: runlog.Run) -> list[str]:
        return [await bind_to_run(research, run)(), await silent.say(), await run.step("shown", lambda _: model.say())]

    outcome = await stage.twice(agent)
    assert outcome.result == ["Answer 1", "A title", "Answer 2"]
    assert await stage.contents("assistant") == ["Answer 2"]
    assert sum("usage" in record for record in stage.cluster.step_records(outcome.run_id)) == 3


async def test_a_synchronous_client_in_the_event_loop_names_the_cause(stage: Stage, providers: Providers) -> None:
    model = providers.model()

    async def agent(_: runlog.Run) -> None:
        with pytest.raises(openai.BadRequestError, match=r"asyncio\.to_thread"):
            model.blocking_openai.responses.create(model="m", input="Hi")

    assert (await stage.turn(agent, status="failed")).error.code == "blocking_call"
    assert model.requests() == []


async def test_a_cancel_ends_a_thread_and_its_request(stage: Stage, providers: Providers) -> None:
    is_closed, raised = threading.Event(), []

    def endless() -> Any:
        try:
            while not is_closed.wait(0.01):
                yield b'data: {"choices":[{"delta":{"content":"la"}}]}\n\n'
        finally:
            is_closed.set()

    class Stream(openai_httpx.SyncByteStream):
        __iter__, close = staticmethod(endless), staticmethod(is_closed.set)

    provider = openai_httpx.MockTransport(lambda _: openai_httpx.Response(200, stream=Stream()))
    client = providers.behind(lambda _: CallersTransport(provider)).blocking_openai

    def ask() -> None:
        try:
            client.chat.completions.create(model="m", messages=[], stream=True)
        except BaseException as error:
            raised.append(type(error))

    run_id = await stage.ask()
    recording = asyncio.create_task(stage.log.record(lambda _: asyncio.to_thread(ask), run_id=run_id))
    await until(lambda: stage.contents("assistant"))
    await stage.log.cancel(run_id)
    assert (await recording).status == "cancelled"
    await until(lambda: raised and is_closed.is_set())
    assert raised == [openai.BadRequestError]  # a cancel would end the worker of a shared queue


def test_wrong_options() -> None:
    with pytest.raises(TypeError, match="Use retry"):
        transport_for(None, max_retries=3)
    with pytest.raises(TypeError, match="takes a transport"):
        transport_for(None, httpx.Limits())
    with pytest.raises(ValueError, match="attempts"):
        transport_for(None, retry={"attempts": 0})


async def test_instructions_are_stored_once_for_all_hosts(stage: Stage, providers: Providers) -> None:
    model, run_id, asked = providers.model(ECHO, store_instructions=True), await stage.ask(), asyncio.Event()

    async def agent(_: runlog.Run) -> None:
        for system in ["one", "one", *(["one", "two"] if asked.is_set() else [])]:
            await model.say(system=system)
        if not asked.is_set():
            asked.set()
            await asyncio.Event().wait()

    first = asyncio.create_task(stage.log.record(agent, run_id=run_id))
    await asked.wait()
    first.cancel()
    await asyncio.wait([first])
    await stage.take(agent, run_id)
    records = [record for record in stage.cluster.step_records(run_id) if "told" in record]
    assert [record.get("instructions") for record in records] == ["one", None, None, "two"]
    assert records[0]["settings"] == {"model": "m"}


async def test_an_attachment_stays_if_only_a_request_without_it_fails(stage: Stage, providers: Providers) -> None:
    model, titles = providers.model(), providers.model(faults=[{"status": 404}] * 3)

    async def agent(run: runlog.Run) -> str:
        await model.agent("openai", stream=False)(run)
        with pytest.raises(openai.NotFoundError):
            await titles.say()
        return "No title"

    image = {"type": "image", "source": {"type": "data", "mimeType": "image/png", "value": "GOOD"}}
    for content in ([image], "Two", "Three"):
        await stage.turn(agent, user_input(content))
    assert "GOOD" in str(model.requests()[2])


async def test_the_model_of_a_summary_is_silent(stage: Stage, providers: Providers) -> None:
    model = providers.model()
    await stage.turn(lambda _: model.say())
    await stage.served(lambda _: model.say(), summarize=runlog.Summarize(1, lambda messages, step: model.say()))
    assert await stage.roles() == ["user", "assistant", "user", "activity", "assistant"]
