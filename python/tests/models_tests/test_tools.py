"""The decorator for tools."""

import asyncio
import dataclasses
import inspect
import json
from datetime import date
from types import SimpleNamespace
from typing import Any

import pytest
from libraries import Providers, call, openai_httpx

import ledger
import runlog
from callers_scope import CallersTransport, callers_tool
from runlog.models import durable_tool, leave_calls_open, tool_key
from stage import INTERRUPTED, Stage, until


@dataclasses.dataclass
class Order:
    item: str
    day: date


class DeclinedError(Exception):
    pass


async def results_by_arguments(stage: Stage) -> dict[str, str]:
    messages = await stage.messages()
    calls = {one["id"]: one["function"]["arguments"] for message in messages for one in message.get("toolCalls", ())}
    return {calls[one["toolCallId"]]: one["content"] for one in messages if one["role"] == "tool"}


async def test_a_tool_stays_the_function_that_it_is() -> None:
    def plain(euros: int, *, note: str = "") -> str:
        """Charges the card."""
        return tool_key()

    async def awaited(euros: int) -> int:
        return euros

    for fn in (plain, awaited):
        tool = durable_tool(repeat=False)(fn)
        assert (tool.__name__, tool.__doc__, inspect.signature(tool)) == (
            fn.__name__,
            fn.__doc__,
            inspect.signature(fn),
        )
        assert inspect.iscoroutinefunction(tool) == (fn is awaited)
    assert await durable_tool(awaited)(3) == 3
    assert durable_tool(plain)(3) != durable_tool(plain)(3)


@pytest.mark.parametrize(("wrong", "advice"), [("charge", "name="), (object(), "below"), (lambda: (yield), "list")])
def test_what_is_no_tool(wrong: Any, advice: str) -> None:
    with pytest.raises(TypeError, match=advice):
        durable_tool(wrong)


async def test_each_use_finds_its_call(stage: Stage, providers: Providers) -> None:
    calls = [call("order", item=item, day=f"2030-01-0{day}") for item, day in (("tea", 1), ("tea", 2), ("jam", 1))]
    model = providers.model({"calls": [*calls, call("look", at=1), call("look", at=2)]})

    class Shop:
        @callers_tool(name="order")
        def place(self, order: Order, express: bool = False) -> Any:
            return order.item, order.day

    @callers_tool
    async def look(context: Any) -> str:
        return context.tool_call_id

    async def agent(run: runlog.Run) -> list[Any]:
        await model.say()
        orders = [Order("jam", date(2030, 1, 1)), Order("tea", date(2030, 1, 2)), Order("tea", date(2030, 1, 1))]
        results = await asyncio.gather(*(asyncio.to_thread(Shop().place, one, express=True) for one in orders))
        leave_calls_open(run)  # the first call of `look`
        return [*results, await look(SimpleNamespace(tool_call_id="call_1_4"))]

    assert (await stage.twice(agent)).result[0] == ("jam", date(2030, 1, 1))
    results = await results_by_arguments(stage)
    assert results.pop('{"at":2}') == "call_1_4"
    assert [json.loads(text) for text in results.values()] == [[*json.loads(given).values()] for given in results]
    assert len(results) == 3


async def test_a_call_has_one_use(stage: Stage, providers: Providers) -> None:
    model = providers.model({"calls": [call("outer"), call("charge", euros=5)]})

    @callers_tool
    async def charge(euros: int) -> str:
        ledger.note(tool_key())
        return f"charge {len(ledger.entries())}"

    @callers_tool
    async def outer() -> str:
        return await charge(5)

    async def agent(run: runlog.Run) -> list[str]:
        await model.say()
        return [await outer(), await run.step("pay", lambda _: charge(5)), await charge(5)]

    assert (await stage.twice(agent)).result == ["charge 1", "charge 2", "charge 3"]
    assert await results_by_arguments(stage) == {"{}": "charge 1", '{"euros":5}': "charge 2"}
    assert len({*ledger.entries()}) == 3


async def test_threads_do_not_guess_among_calls(stage: Stage, providers: Providers) -> None:
    model = providers.model({"calls": [call("charge", euros=5), call("charge", euros=7)]})
    charge = callers_tool(name="charge")(lambda cents: f"paid {cents}")

    async def agent(run: runlog.Run) -> dict[int, str]:
        await model.say()
        amounts = [500, 700][:: 1 if run.epoch == 1 else -1]
        return dict(
            zip(amounts, await asyncio.gather(*(asyncio.to_thread(charge, one) for one in amounts)), strict=True)
        )

    assert (await stage.twice(agent)).result == {500: "paid 500", 700: "paid 700"}


async def test_a_provider_may_use_an_id_again(stage: Stage, providers: Providers) -> None:
    def provider(request: openai_httpx.Request) -> openai_httpx.Response:
        results = sum(one["role"] == "tool" for one in json.loads(request.content)["messages"])
        functions = [{"name": "double", "arguments": f'{{"n":{results + at}}}'} for at in range(2 * (results < 4))]
        message = {"role": "assistant", "tool_calls": [{"id": "0", "function": one} for one in functions]}
        return openai_httpx.Response(200, json={"choices": [{"message": message}]})

    @callers_tool
    async def double(n: int) -> str:
        return str(2 * n)

    model = providers.behind(lambda _: CallersTransport(openai_httpx.MockTransport(provider)))
    await stage.twice(model.agent("openai", double, stream=False))
    assert await results_by_arguments(stage) == {f'{{"n":{n}}}': str(2 * n) for n in range(4)}


async def test_parallel_agents_get_their_own_calls_among_equal_ones(
    stage: Stage, providers: Providers, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("runlog.models._tools._expected_tool_calls.HEAD_START", 300)
    model = providers.model({"calls": [call("charge", euros=5)]})

    async def agent(run: runlog.Run) -> dict[str, str]:
        async def one(name: str) -> tuple[str, str]:
            charge = callers_tool(name="charge")(lambda euros: name)
            messages = [{"role": "user", "content": name}]
            answer = await model.openai.chat.completions.create(model="m", messages=messages)
            await until(lambda: sum("value" in record for record in stage.cluster.step_records(run.run_id)) >= 2)
            return answer.choices[0].message.tool_calls[0].id, await asyncio.to_thread(charge, 5)

        return dict(await asyncio.gather(one("a"), one("b")))

    results = (await stage.twice(agent)).result
    assert {one["toolCallId"]: one["content"] for one in await stage.messages("tool")} == results
    assert [*results.values()] == ["a", "b"]


async def test_a_tool_does_not_guess_among_replies(
    stage: Stage, providers: Providers, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("runlog.models._tools._expected_tool_calls.HEAD_START", 0)
    model = providers.model({"calls": [call("charge", euros=5)]})

    @callers_tool
    async def charge(euros: int) -> None:
        ledger.note("charge")

    async def agent(_: runlog.Run) -> None:
        await asyncio.gather(model.say("a"), model.say("b"))
        await charge(5)
        await charge(5)

    await stage.twice(agent)
    assert (ledger.entries(), await stage.messages("tool")) == (["charge"] * 2, [])


async def test_parallel_replies_may_have_one_id(stage: Stage, providers: Providers) -> None:
    def provider(request: openai_httpx.Request) -> openai_httpx.Response:
        function = {"name": "double", "arguments": json.loads(request.content)["messages"][-1]["content"]}
        return openai_httpx.Response(
            200, json={"choices": [{"message": {"tool_calls": [{"id": "0", "function": function}]}}]}
        )

    @callers_tool
    async def double(n: int, tool_call_id: str) -> str:
        return str(2 * n)

    async def agent(_: runlog.Run) -> list[str]:
        for arguments in ('{"n":1}', '{"n":2}'):
            await model.say(arguments)
        return [await double(2, "0"), await double(1, "0")]

    model = providers.behind(lambda _: CallersTransport(openai_httpx.MockTransport(provider)))
    await stage.twice(agent)
    assert await results_by_arguments(stage) == {'{"n":1}': "2", '{"n":2}': "4"}


async def test_each_host_gets_the_exception(stage: Stage, providers: Providers) -> None:
    model = providers.model({"calls": [call("charge")]}, {"text": "Sorry: {results}"})

    @callers_tool
    async def charge() -> str:
        """Charges the card."""
        ledger.note("charge")
        raise DeclinedError("no funds")

    async def agent(run: runlog.Run) -> str:
        with pytest.raises(DeclinedError, match="no funds"):
            await charge()
        return await model.agent("anthropic", charge)(run)

    assert (await stage.twice(agent)).result == "Sorry: DeclinedError('no funds')"
    assert ledger.entries() == ["charge"] * 2
    assert (await stage.messages("tool"))[0]["metadata"]["failed"]


async def test_a_tool_that_must_not_repeat(stage: Stage, providers: Providers) -> None:
    model = providers.model({"calls": [call("send")]}, {"text": "{results}"})

    @callers_tool(repeat=False)
    async def send() -> str:
        await ledger.reach("send")
        return "sent"

    run_id = await stage.ask()
    with ledger.holding(["send"]):
        await stage.release_at(model.agent("gemini", send), run_id, "send")
    assert (await stage.take(model.agent("gemini", send), run_id)).result == INTERRUPTED
    assert ledger.entries() == ["send"]


async def test_a_synchronous_tool_in_the_event_loop_fails_the_run(stage: Stage) -> None:
    async def agent(_: runlog.Run) -> None:
        with pytest.raises(runlog.RunlogError):  # as a library does that tells the model
            callers_tool(ledger.note)("effect")

    assert "The synchronous tool note" in (await stage.turn(agent, status="failed")).error.detail
    assert ledger.entries() == []


async def test_nothing_runs_after_a_failure(stage: Stage, providers: Providers) -> None:
    model, later = providers.model(), []

    async def branch(run_id: str) -> list[Any]:
        await stage.status(run_id)
        return await asyncio.gather(
            model.say(), asyncio.to_thread(callers_tool(ledger.note), "x"), return_exceptions=True
        )

    async def agent(run: runlog.Run) -> None:
        later.append(asyncio.create_task(branch(run.run_id)))
        raise DeclinedError

    await stage.turn(agent, status="failed")
    assert all("run_ended" in str(error) for error in await later[0])
    assert ledger.entries() == model.requests() == []
