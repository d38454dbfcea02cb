"""Which call gets the result of a tool. test/models/pairing.test.js describes the cases."""

import json
from pathlib import Path
from typing import Any

import httpx
import pytest
from libraries import FORMATS, Model, Providers, call

import ledger
import runlog
from callers_scope import CallersTransport, callers_tool
from runlog.models import leave_calls_open
from stage import Stage

CASES = json.loads((Path(__file__).parents[3] / "test/models/pairing.json").read_text())


def refunds(providers: Providers, calls: Any = ({"order": "A"}, {"order": "B"})) -> Model:
    made = [call("refund", **arguments) | {"id": f"c{at}"} for at, arguments in enumerate(calls)]
    return providers.model({"calls": made}, {"text": "Done"})


async def results_of(stage: Stage) -> dict[str, str]:
    return {one["toolCallId"]: one["content"] for one in await stage.messages("tool")}


async def tell(model: Model, **results: str) -> None:
    messages = [{"role": "tool", "tool_call_id": id, "content": text} for id, text in results.items()]
    await model.openai.chat.completions.create(model="m", messages=[{"role": "user", "content": "Go"}, *messages])


@callers_tool
async def refund(id: str = "", order: str = "", euros: int = 0) -> str:
    ledger.note("refund")
    return f"use {ledger.entries().count('refund') - 1}"


@pytest.mark.parametrize("case", CASES.values(), ids=CASES)
async def test_without_a_next_request(stage: Stage, providers: Providers, case: Any) -> None:
    model, id = refunds(providers, case["calls"]), {"tool_call_id": case["id"]} if "id" in case else {}

    async def agent(run: runlog.Run) -> list[str]:
        await model.of(run).say()
        leave_calls_open(run)
        return [await refund(**arguments, **id) for arguments in case["uses"]]

    await stage.twice(agent)
    assert (await results_of(stage), len(ledger.entries())) == (case["results"], len(case["uses"]))


@pytest.mark.parametrize("point", ["tools", "request", "answer"])
@pytest.mark.parametrize("format", FORMATS)
async def test_the_next_request_pairs_the_results(stage: Stage, providers: Providers, format: str, point: str) -> None:
    script = providers.model({"calls": [call("refund", order=one) for one in "ABCD"]}, {"text": "Done"}, durable=False)

    class Late:
        def __init__(self, cls: type) -> None:
            self.client = script.http(cls)

        async def handle_async_request(self, request: httpx.Request) -> Any:
            if b"declined" in await request.aread():
                await ledger.reach("request")
            return await self.client._transport.handle_async_request(request)

        async def aclose(self) -> None: ...
        def close(self) -> None: ...

    @callers_tool(name="refund")
    async def pay(id: str) -> str:
        ledger.note(id)
        return "half" if id == "B" else "all"

    async def refund(order: str) -> str:
        """Declines the first order."""
        return "declined" if order == "A" else await paid(order)

    async def paid(order: str) -> str:
        result = await pay(order)
        done.add(order)
        if len(done) == 3:
            await ledger.reach("tools")
        return result

    async def agent(run: runlog.Run) -> None:
        await model.agent(format, refund, stream=False)(run)
        await ledger.reach("answer")

    model, done = providers.behind(lambda cls: CallersTransport(Late(cls)), script.url), set[str]()
    run_id = await stage.ask()
    with ledger.holding([point]):
        await stage.release_at(agent, run_id, point)
    await stage.take(agent, run_id)
    results, calls = await results_of(stage), (await stage.messages("assistant"))[0]["toolCalls"]
    assert [results.get(one["id"]) for one in calls] == ["declined", "half", "all", "all"]
    assert [ledger.entries().count(order) for order in "ABCD"] == [0, 1, 1, 1]


async def test_a_tool_keeps_the_step_that_e089cd4c_has_chosen_in_a_tie(stage: Stage, providers: Providers) -> None:
    model, run_id = refunds(providers), await stage.ask()

    async def before(run: runlog.Run) -> None:
        await model.say()
        await run.tool("c0", lambda _: "old")
        await ledger.reach("deploy")

    async def after(_: runlog.Run) -> None:
        await model.say()
        await tell(model, c0=await refund("A"), c1=await refund("B"))

    with ledger.holding(["deploy"]):
        await stage.release_at(before, run_id, "deploy")
    await stage.take(after, run_id)
    assert await results_of(stage) == {"c0": "old", "c1": "use 0"}


async def test_an_id_names_a_call_of_another_step(stage: Stage, providers: Providers) -> None:
    model = refunds(providers)

    async def agent(run: runlog.Run) -> str:
        await run.step("ask", lambda _: model.say())
        leave_calls_open(run)
        return await refund("B", tool_call_id="c1")

    await stage.twice(agent)
    assert await results_of(stage) == {"c1": "use 0"}
    assert await refund("outside runs", tool_call_id="c1") == "use 1"


async def test_an_id_that_two_replies_share_pairs_nothing(stage: Stage, providers: Providers) -> None:
    first, second = refunds(providers), refunds(providers, [{"order": "C"}, {"order": "D"}])

    async def agent(_: runlog.Run) -> None:
        await first.say("a")
        await second.say("b")
        await tell(second, c0=await refund("C"))

    await stage.twice(agent)
    assert await results_of(stage) == {}


async def test_a_tie_does_not_let_a_tool_run_for_a_call_with_an_interrupt(stage: Stage, providers: Providers) -> None:
    async def agent(run: runlog.Run) -> None:
        await refunds(providers).say()
        run.interrupt("ok", tool_call_id="c1")
        await refund("A")
        with pytest.raises(runlog.RunlogError, match="not_approved"):
            await refund("B")

    await stage.turn(agent, status="waiting")


async def test_different_calls_of_an_earlier_run_can_tie(stage: Stage, providers: Providers) -> None:
    await stage.turn(lambda _: refunds(providers, [{"order": "A"}, {"euros": 5}]).say())
    assert (await stage.turn(lambda _: refund(order="A", euros=5))).result == "use 0"
    assert await results_of(stage) == {}


async def test_a_call_without_an_id_follows_an_equal_declined_one(stage: Stage, providers: Providers) -> None:
    turn, decisions = {"calls": [call("ask", order="A")]}, [False, True]

    async def ask(order: str) -> str:
        return await callers_tool(name="ask")(refund.__wrapped__)(order=order) if decisions.pop(0) else "declined"

    await stage.turn(providers.model(turn, turn, {"text": "Done"}).agent("gemini", ask, stream=False))
    results, calls = await results_of(stage), [one["toolCalls"][0] for one in (await stage.messages("assistant"))[:2]]
    assert [results[one["id"]] for one in calls] == ["declined", "use 0"]
