"""Readers get neither the exception of a tool, nor what the library masks before its next request."""

import json
from typing import Any

import httpx
import pytest
from libraries import FORMATS, Model, Providers, call

import ledger
import runlog
from last_release import LastRelease
from old_chat import load_old_chat
from readers import SECRET, TOOL_FAILED, results
from runlog.models import bind_to_run, durable_tool, history_for, transport_for
from stage import Stage, resume_input

MASKED = "Ann has ***"


@durable_tool
async def customer() -> str:
    """Returns the customer."""
    ledger.note("customer")
    return f"Ann has {SECRET}"


async def orders() -> str:
    """Returns the orders."""
    ledger.note("orders")
    raise ConnectionError(f"cannot reach 'postgres://shop:{SECRET}@db'")


def calling(providers: Providers, name: str, **options: Any) -> Model:
    return providers.model({"calls": [call(name)]}, {"text": "Done {n}"}, **options)


def last_prompt(model: Model) -> str:
    return json.dumps(model.requests()[-1]["body"])


def with_hook(model: Model, format: str, name: str, tool: Any) -> Any:
    """Returns an agent whose library masks a result, or makes a result of an exception."""

    async def agent(run: runlog.Run) -> None:
        async def hooked() -> str:
            """Calls the tool."""
            try:
                result = await bind_to_run(tool, run)()
            except ConnectionError as error:
                return repr(error)
            await ledger.reach("hook")
            return result.replace(SECRET, "***")

        hooked.__name__ = name
        await model.agent(format, hooked)(run)
        await ledger.reach("end")

    return agent


async def with_takeover_at(stage: Stage, agent: Any, point: str) -> None:
    with ledger.holding([point]):
        await stage.release_at(agent, run_id := await stage.ask(), point)
    await stage.take(agent, run_id)


@pytest.mark.parametrize("point", ["hook", "end"])
@pytest.mark.parametrize("format", FORMATS)
async def test_readers_get_a_result_as_the_next_request_has_it(
    stage: Stage, providers: Providers, format: str, point: str
) -> None:
    model = calling(providers, "customer")
    await with_takeover_at(stage, with_hook(model, format, "customer", customer), point)
    assert (await results(stage), ledger.entries("customer")) == ([MASKED], ["customer"])
    assert MASKED in str((await stage.turn(lambda run: history_for(run, format))).result)


def respond(request: httpx.Request) -> httpx.Response:
    """Calls the tool after a user message. It rejects a result while the ledger has the entry `break`."""
    messages = json.loads(request.content)["messages"]
    ledger.note(f"request {[one['content'] for one in messages if one['role'] == 'tool']}")
    if messages[-1]["role"] != "tool":
        made = {"id": f"call-{len(messages)}", "type": "function", "function": {"name": "customer", "arguments": "{}"}}
        choice = {"message": {"role": "assistant", "tool_calls": [made]}, "finish_reason": "tool_calls"}
    elif ledger.entries("break"):
        return httpx.Response(400, json={"error": {"message": "no"}})
    else:
        choice = {"message": {"role": "assistant", "content": "Done"}, "finish_reason": "stop"}
    return httpx.Response(200, json={"model": "m", "choices": [{"index": 0, **choice}]})


async def masking_agent(run: runlog.Run) -> None:
    """Its provider has a fixed address, because the names of stored steps depend on that."""
    messages = (await history_for(run, "openai"))["messages"]
    async with httpx.AsyncClient(transport=transport_for(run, httpx.MockTransport(respond)), trust_env=False) as http:
        while True:
            body = {"model": "m", "messages": messages}
            response = await http.post("http://provider.invalid/chat/completions", json=body)
            message = response.raise_for_status().json()["choices"][0]["message"]
            if not message.get("tool_calls"):
                return
            result = await bind_to_run(customer, run)()
            await ledger.reach("hook")
            call_id = message["tool_calls"][0]["id"]
            messages += [message, {"role": "tool", "tool_call_id": call_id, "content": result.replace(SECRET, "***")}]


async def test_the_last_release_continues_at_a_held_result(stage: Stage, last_release: LastRelease) -> None:
    with ledger.holding(["hook"]):
        await stage.release_at(masking_agent, run_id := await stage.ask(), "hook")
    await last_release.kill_at(masking_agent, run_id, "hook")
    assert await results(stage) == []
    assert await last_release.take(masking_agent, run_id) == "completed"
    assert (await results(stage), ledger.entries("customer")) == ([MASKED], ["customer"])
    assert ledger.entries("request") == ["request []", f"request {[MASKED]}"]


async def test_a_held_result_with_a_guard(own_stage: Stage) -> None:
    run_id = await load_old_chat(own_stage, "19-durable-tool-held")
    with ledger.holding(["hook"]):
        await own_stage.release_at(masking_agent, run_id, "hook")
    assert await results(own_stage) == []
    await own_stage.take(masking_agent, run_id)
    assert (await results(own_stage), ledger.entries()) == ([MASKED], ["hook", "hook", f"request {[MASKED]}"])


async def test_the_retry_of_a_run_with_a_guard(own_stage: Stage) -> None:
    failed = await load_old_chat(own_stage, "19-durable-tool-failed")
    await own_stage.take(masking_agent, await own_stage.log.retry(failed))
    assert (await results(own_stage), ledger.entries()) == ([MASKED], ["hook", f"request {[MASKED]}"])


async def test_the_turn_after_a_run_with_a_guard(own_stage: Stage) -> None:
    await load_old_chat(own_stage, "19-durable-tool-completed")
    await own_stage.turn(masking_agent)
    assert (await results(own_stage), ledger.entries("request")[-1]) == ([MASKED] * 2, f"request {[MASKED] * 2}")


async def test_a_retry_keeps_the_masked_result(stage: Stage, providers: Providers) -> None:
    model = calling(providers, "customer", faults=[None, {"status": 400}])
    failed = await stage.turn(agent := with_hook(model, "openai", "customer", customer), status="failed")
    await stage.take(agent, await stage.log.retry(failed.run_id))
    assert (await results(stage), ledger.entries("customer")) == ([MASKED], ["customer"])
    assert SECRET not in last_prompt(model)


async def test_a_sibling_run_gets_the_masked_result(stage: Stage, providers: Providers) -> None:
    model = calling(providers, "customer")

    async def asks(run: runlog.Run) -> None:
        reply = await model.openai.chat.completions.create(model="m", **await history_for(run, "openai"))
        run.interrupt("ok", tool_call_id=reply.choices[0].message.tool_calls[0].id)

    async def fails_after_the_request(run: runlog.Run) -> None:
        *messages, placeholder = (await history_for(run, "openai"))["messages"]
        result = placeholder | {"content": (await bind_to_run(customer, run)()).replace(SECRET, "***")}
        await model.openai.chat.completions.create(model="m", messages=[*messages, result])
        raise RuntimeError("after the reply")

    paused = await stage.turn(asks, status="waiting")
    decision = resume_input({"id": "ok"}, {"approved": True})
    await stage.turn(fails_after_the_request, decision, "failed")
    sibling = await stage.ask(decision, parent_run_id=paused.run_id)
    assert MASKED in str((await stage.take(lambda run: history_for(run, "openai"), sibling)).result)
    assert set(await results(stage)) == {MASKED}


@pytest.mark.parametrize("end", ["return", "raise", "stop", "history", "id", "takeover"])
async def test_the_own_result_stands_in_without_a_request(stage: Stage, providers: Providers, end: str) -> None:
    model, seen = calling(providers, "look"), []

    @durable_tool
    async def look() -> dict[str, int]:
        return {"celsius": 21}

    async def turn(step: runlog.Step) -> None:
        reply = await model.openai.chat.completions.create(model="m", messages=[{"role": "user", "content": "Hi"}])
        id = {"tool_call_id": reply.choices[0].message.tool_calls[0].id} if end == "id" else {}
        await bind_to_run(look, step)(**id)

    async def agent(run: runlog.Run) -> None:
        await run.step("turn", turn)
        if end == "history":
            await history_for(run, "openai")
        seen.append(await stage.contents("tool"))
        await ledger.reach("end")
        assert end != "raise"

    if end == "stop":
        await stage.stop_at(agent, await stage.ask(), "end")
    elif end == "takeover":
        await with_takeover_at(stage, agent, "end")
    else:
        await stage.turn(agent, status="failed" if end == "raise" else "completed")
    assert (await results(stage), bool(seen[-1])) == (['{"celsius":21}'], end in ("history", "id"))


@pytest.mark.parametrize("name", ["orders", "unknown_to_the_model"])
@pytest.mark.parametrize("format", FORMATS)
async def test_only_the_model_gets_an_exception(stage: Stage, providers: Providers, format: str, name: str) -> None:
    model = calling(providers, "orders")
    agent = with_hook(model, format, "orders", durable_tool(name=name)(orders))
    if name != "orders":  # the result is then copied from the request, as for a tool that is not durable
        await stage.turn(agent)
    else:
        await with_takeover_at(stage, agent, "end")
    assert (await results(stage), SECRET in last_prompt(model)) == ([TOOL_FAILED], True)

    async def next_turn(run: runlog.Run) -> tuple[bool, bool]:
        return SECRET in str(await history_for(run, format)), SECRET in str(await run.history())

    assert (await stage.turn(next_turn)).result == (True, False)


@pytest.mark.parametrize("format", ["anthropic", "gemini"])
async def test_a_plain_tool_that_has_failed(stage: Stage, providers: Providers, format: str) -> None:
    async def stock() -> str:
        """Counts the stock."""
        return await orders()

    await stage.turn(calling(providers, "stock").agent(format, stock))
    assert await results(stage) == [TOOL_FAILED]
    assert SECRET in str((await stage.turn(lambda run: history_for(run, format))).result)


@pytest.mark.parametrize(
    ("change", "status"),
    [
        (lambda messages: messages[0].update(content="***"), "failed"),
        (lambda messages: messages.insert(0, messages.pop(0) | {"content": "***"}), "failed"),
        (list.pop, "failed"),
        (lambda messages: messages.append({"role": "user", "content": "More"}), "completed"),
        (lambda messages: messages.insert(0, {"role": "system", "content": "Be brief"}), "completed"),
    ],
)
async def test_a_history_rejects_changed_messages(stage: Stage, change: Any, status: str) -> None:
    async def agent(run: runlog.Run) -> None:
        change(run.messages)
        await history_for(run, "openai")

    outcome = await stage.turn(agent, status=status)
    assert isinstance(outcome.error, TypeError) == (status == "failed")


async def test_a_result_that_is_too_large_is_withheld(stage: Stage, providers: Providers) -> None:
    async def export() -> str:
        """Returns all rows."""
        return "x" * (17 << 20)

    await stage.turn(calling(providers, "export").agent("openai", export, stream=False))
    assert [json.loads(content)["status"] for content in await stage.contents("tool")] == ["withheld"]
