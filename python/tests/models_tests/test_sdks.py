"""The real SDKs against the mock: crashes, what readers get, and later turns."""

import asyncio
import json
import threading
from typing import Any

import anthropic
import pytest
from google import genai
from libraries import CLAUDE_HAS_THREADS, FORMATS, KEY, Providers, call

import runlog
from callers_scope import CallersTransport, callers_tool
from runlog.models import bind_to_run, durable_tool, history_for, tool_key
from runlog.testing import Effect, crash_test
from stage import Stage, until, user_input

PAYING = (
    {"reasoning": "Two bills.", "text": "I pay 🥨.", "calls": [call("charge", euros=30), call("charge", euros=12)]},
    {"text": "Done: {results}"},
)
each_way = pytest.mark.parametrize(("format", "stream"), [(one, way) for one in FORMATS for way in (True, False)])


@durable_tool
async def charge(euros: int) -> str:
    """Charges the card."""
    return f"paid {euros}"


def charging(effect: Effect) -> Any:
    @durable_tool
    async def charge(euros: int) -> str:
        """Charges the card."""
        effect(f"charge {euros}", tool_key())
        return f"paid {euros}"

    return charge


@pytest.mark.usefixtures("kit")
@pytest.mark.parametrize("format", FORMATS)
async def test_a_crash_at_each_point(providers: Providers, format: str) -> None:
    model = providers.model({"text": "I pay.", "calls": [call("charge", euros=30)]}, {"text": "Done: {results}"})
    done = await crash_test(lambda effect: model.agent(format, charging(effect)), input=user_input("Pay"))
    assert done.points >= 12


@pytest.mark.usefixtures("kit")
async def test_crashes_of_a_synchronous_agent_in_a_thread(providers: Providers) -> None:
    model = providers.model({"calls": [call("charge", euros=30)]}, {"text": "Done: {results}"})

    def create(effect: Effect) -> Any:
        @anthropic.beta_tool
        @callers_tool
        def charge(euros: int) -> str:
            """Charges the card."""
            effect("charge", tool_key())
            return f"paid {euros}"

        def loop(history: dict[str, Any]) -> str:
            messages = model.blocking_anthropic.beta.messages
            return messages.tool_runner(model="m", max_tokens=9, tools=[charge], **history).until_done().content[0].text

        async def agent(run: runlog.Run) -> None:
            assert await asyncio.to_thread(loop, await history_for(run, "anthropic")) == "Done: paid 30"

        return agent

    assert (await crash_test(create, input=user_input("Pay"))).points >= 10


@each_way
async def test_what_the_log_has(stage: Stage, providers: Providers, format: str, stream: bool) -> None:
    model = providers.model(*PAYING)
    outcome = await stage.twice(model.agent(format, charge, stream=stream, system="The secret recipe"))
    assert outcome.result == "Done: paid 30, paid 12"
    assert len(model.requests()) == 2

    _, thought, first, *results, last = await stage.messages()
    assert [(one["role"], one["content"]) for one in (thought, first, last)] == [
        ("reasoning", "Two bills."),
        ("assistant", "I pay 🥨."),
        ("assistant", outcome.result),
    ]
    euros = {one["id"]: json.loads(one["function"]["arguments"])["euros"] for one in first["toolCalls"]}
    assert {euros[one["toolCallId"]]: one["content"] for one in results} == {30: "paid 30", 12: "paid 12"}

    records = stage.cluster.step_records(outcome.run_id)
    wanted = {"inputTokens": 100, "outputTokens": 20, "totalTokens": 120, "cachedInputTokens": 60}
    assert [{name: one[name] for name in wanted} for record in records for one in record.get("usage", ())] == [
        wanted
    ] * 2
    assert (await stage.events(outcome.run_id, "RUN_FINISHED"))[0]["usage"]
    assert not any(text in json.dumps(records) for text in (KEY, "secret", model.url))


@pytest.mark.parametrize("format", FORMATS)
async def test_live_text_is_withdrawn_after_a_takeover(stage: Stage, providers: Providers, format: str) -> None:
    model = providers.model({"text": "Answer {n}, which is long enough"}, faults=[{"hang": 6}])
    run_id = await stage.ask()
    first = asyncio.create_task(stage.log.record(model.agent(format), run_id=run_id))

    async def is_shown() -> bool:
        return any(text.startswith("Answer 1") for text in await stage.contents("assistant"))

    await until(is_shown)
    first.cancel()
    await asyncio.wait([first])
    await stage.take(model.agent(format), run_id)
    assert await stage.contents("assistant") == ["Answer 2, which is long enough"]


@pytest.mark.parametrize("format", FORMATS)
async def test_the_next_turn(stage: Stage, providers: Providers, format: str) -> None:
    model = providers.model(PAYING[0], PAYING[1] | {"reasoning": "Both are paid."})
    image = {"type": "image", "source": {"type": "data", "mimeType": "image/png", "value": "iVBORw0KGgo="}}
    await stage.turn(model.agent(format, charge), user_input([{"type": "text", "text": "Pay this"}, image]))
    await stage.turn(model.agent(format, charge), "Again")
    body = model.requests()[2]["body"]
    sent = json.dumps(body.get("messages") or body.get("input") or body["contents"], ensure_ascii=False)
    wanted = ["Pay this", "iVBORw0KGgo=", "I pay 🥨.", "charge", '"paid 30"', '"paid 12"', "Done: paid 30", "Again"]
    assert sorted(wanted, key=sent.index) == wanted
    if format == "anthropic":
        assert body["messages"][1]["content"][0] == {
            "type": "thinking",
            "thinking": "Two bills.",
            "signature": "signed-1",
        }
    if format == "gemini":
        assert [(one["role"], len(one["parts"])) for one in body["contents"]][1:3] == [("model", 3), ("user", 2)]


async def test_the_options_of_a_history(stage: Stage, providers: Providers) -> None:
    await stage.turn(providers.model({"reasoning": "Hm", "text": "Hi"}).agent("anthropic"), "old " * 1000)

    async def agent(run: runlog.Run) -> None:
        plain = await history_for(run, "anthropic", thinking=False)
        assert plain["messages"][1]["content"] == [{"type": "text", "text": "Hi"}]
        assert len(json.dumps(await history_for(run, "openai", max_chars=1000))) < 1000
        assert plain["system"] == (await history_for(run, "gemini"))["config"]["system_instruction"] == "Be kind"
        with pytest.raises(ValueError, match="anthropic"):
            await history_for(run, "claude")

    rule = {"id": "rule", "role": "system", "content": "Be kind"}
    await stage.turn(agent, {"messages": [rule, *user_input("More")["messages"]]})


async def test_an_asynchronous_client_in_another_event_loop(stage: Stage, providers: Providers) -> None:
    model = providers.model({"text": "Answer {n}"})

    async def in_own_loop() -> list[str]:
        await model.openai.models.list()  # this connection belongs to the loop
        try:
            return [await model.say(), await bind_to_run(charge, runlog.current_run())(5)]
        finally:
            await model.openai.close()
            model.clients.clear()

    outcome = await stage.twice(lambda _: asyncio.to_thread(asyncio.run, in_own_loop()))
    assert outcome.result == ["Answer 2", "paid 5"]


async def test_other_ways_to_give_an_sdk_the_transport(stage: Stage, providers: Providers) -> None:
    url = providers.model().url
    claude = anthropic.AsyncAnthropic(
        base_url=url, api_key=KEY, http_client=anthropic.DefaultAsyncHttpxClient(transport=CallersTransport())
    )
    arguments = {"transport": CallersTransport()}
    options = {"base_url": url, "client_args": arguments, "async_client_args": arguments}
    gemini = genai.Client(api_key=KEY, http_options=options)
    request = {"model": "m", "contents": "Hi", "config": {"http_options": {"timeout": 300_000}}}

    async def agent(run: runlog.Run) -> list[str]:
        message = await claude.messages.create(model="m", max_tokens=9, **await history_for(run, "anthropic"))
        texts = [
            message.content[0].text,
            message._request_id,
            (await gemini.aio.models.generate_content(**request)).text,
        ]
        thread = threading.Thread(target=lambda: texts.append(gemini.models.generate_content(**request).text))
        thread.start()
        await asyncio.to_thread(thread.join)
        return texts

    async with claude, gemini.aio:
        assert (await stage.twice(agent)).result == ["Answer 1", "req_1", "Answer 2", "Answer 3"]
    gemini.close()


async def test_thinking_is_left_out_after_a_result_that_the_sdk_has_reworded(
    stage: Stage, providers: Providers
) -> None:
    model = providers.model({"calls": [call("fail")]}, {"reasoning": "Hm", "text": "Sorry"})

    @durable_tool
    async def fail() -> str:
        """Fails."""
        raise OSError("down")

    await stage.turn(model.agent("anthropic", fail))
    history = (await stage.turn(lambda run: history_for(run, "anthropic"))).result
    assert history["messages"][3]["content"] == [{"type": "text", "text": "Sorry"}]


@pytest.mark.skipif(not CLAUDE_HAS_THREADS, reason="this client sends whole prompts")
@pytest.mark.parametrize("stream", [True, False])
async def test_a_conversation_that_anthropic_keeps(stage: Stage, providers: Providers, stream: bool) -> None:
    model = providers.model(PAYING[0], PAYING[1] | {"reasoning": "Both are paid."})

    async def agent(run: runlog.Run) -> str:
        request = {"model": "m", "max_tokens": 9, "stream": stream, **await history_for(run, "anthropic", model="m")}
        tools = [anthropic.beta_async_tool(bind_to_run(charge, run))]
        runner = model.of(run).anthropic.beta.messages.tool_runner(tools=tools, **request)
        return (await runner.until_done()).content[-1].text

    assert (await stage.twice(agent)).result == "Done: paid 30, paid 12"
    await stage.turn(agent, "Again")
    bodies = [request["body"] for request in model.requests()]
    assert [body["thread"].get("previous_message_id") for body in bodies] == [None, "msg_1", None, "msg_3"]
    # The transport has not seen the whole prompt of the second reply, so it cannot check its thinking.
    blocks = [[block["type"] for block in message["content"]] for message in bodies[2]["messages"][1:4]]
    assert blocks == [["text", "tool_use", "tool_use"], ["tool_result", "tool_result"], ["text"]]


async def test_the_result_of_a_step_keeps_the_properties_of_a_response(
    stage: Stage, providers: Providers, warned: pytest.LogCaptureFixture
) -> None:
    model = providers.model(durable=False)

    async def agent(run: runlog.Run) -> list[str]:
        gemini = await run.step("gemini", lambda _: model.gemini.aio.models.generate_content(model="m", contents="Hi"))
        response = await run.step("openai", lambda _: model.openai.responses.create(model="m", input="Hi"))
        return [gemini.text, response.output_text]

    assert (await stage.twice(agent)).result == ["Answer 1", "Answer 2"]
    assert "loses" not in warned.text
