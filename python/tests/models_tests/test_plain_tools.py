"""Tools that are not durable. test/models/plain-tools.test.js describes the cases."""

import asyncio
import itertools
import json
from collections.abc import Sequence
from functools import partial
from typing import Any

import httpx
import pytest
from libraries import FORMATS, Providers, call

import ledger
import runlog
from cluster import REPOSITORY
from runlog.models import bind_to_run, durable_tool, history_for, transport_for
from stage import Stage, resume_input

CASES = json.loads((REPOSITORY / "test/models/plain-tools.json").read_text())
CONVERSATIONS = [
    pytest.param(case, format, id=f"{name}-{format}")
    for name, case in CASES["conversations"].items()
    for format in FORMATS
    if case.get("only", format) == format
]
PATHS = {"openai": "chat/completions", "responses": "responses", "anthropic": "messages", "gemini": "m:generateContent"}
LISTS = {"openai": "messages", "responses": "input", "anthropic": "messages", "gemini": "contents"}
ANSWERED = ["user Go", "call c0 A", "result c0 a"]


def call_of(line: str) -> dict[str, Any]:
    id, order = line.split()
    return call("ship", order=order) | ({} if id == "-" else {"id": id})


def call_in(format: str, line: str) -> dict[str, Any]:
    made = call_of(line)
    id, function = made.get("id"), {"name": "ship", "arguments": json.dumps(made["args"])}
    return {
        "openai": {"id": id, "type": "function", "function": function},
        "responses": {"type": "function_call", "call_id": id, **function},
        "anthropic": {"type": "tool_use", "id": id, "name": "ship", "input": made["args"]},
        "gemini": {"functionCall": made},
    }[format]


def result_in(format: str, line: str, fields: dict[str, Any]) -> dict[str, Any]:
    id, text = line.split(maxsplit=1)
    response = {"name": "ship", "response": {"output": text}} | ({} if id == "-" else {"id": id})
    return {
        "openai": {"role": "tool", "tool_call_id": id, "content": text} | fields,
        "responses": {"type": "function_call_output", "call_id": id, "output": text} | fields,
        "anthropic": {"type": "tool_result", "tool_use_id": id, "content": text} | fields,
        "gemini": {"functionResponse": response | fields},
    }[format]


def prompt_in(format: str, lines: Sequence[str], fields: dict[str, Any]) -> list[Any]:
    prompt = []
    for kind, group in itertools.groupby((line.split(maxsplit=1) for line in lines), lambda words: words[0]):
        role, rests = "user" if kind in ("user", "result") else "assistant", [rest for _, rest in group]
        if kind == "call":
            parts = [call_in(format, rest) for rest in rests]
        elif kind == "result":
            parts = [result_in(format, rest, fields) for rest in rests]
        else:
            parts = [{"text": rest} | ({} if format == "gemini" else {"type": "text"}) for rest in rests]
        if format == "gemini":
            prompt.append({"role": role.replace("assistant", "model"), "parts": parts})
        elif format == "anthropic" or kind in ("user", "reply"):
            prompt.append({"role": role, "content": parts})
        else:
            prompt += [{"role": role, "tool_calls": parts}] if (format, kind) == ("openai", "call") else parts
    return prompt


class Requests:
    """Sends prompts in one format. Each gets a reply with the given calls."""

    def __init__(self, providers: Providers, format: str = "openai") -> None:
        self._providers, self._format = providers, format

    async def send(
        self, place: Any, prompt: Sequence[str], calls: Sequence[str] = (), silent: bool = False, **fields: Any
    ) -> None:
        await self.send_as_it_is(place, prompt_in(self._format, prompt, fields), calls, silent)

    async def send_as_it_is(self, place: Any, prompt: Any, calls: Sequence[str] = (), silent: bool = False) -> None:
        url = self._providers.model({"text": "Reply {n}", "calls": [*map(call_of, calls)]}).url
        async with httpx.AsyncClient(transport=transport_for(place, silent=silent, may_repeat=["ship"])) as http:
            response = await http.post(f"{url}/{PATHS[self._format]}", json={"model": "m", LISTS[self._format]: prompt})
        response.raise_for_status()


async def results_of(stage: Stage) -> list[Any]:
    messages = await stage.messages()
    results = {one["toolCallId"]: one["content"] for one in messages if one["role"] == "tool"}
    return [results.get(one["id"]) for message in messages for one in message.get("toolCalls", ())]


async def leave() -> None:
    ledger.note("left")
    await asyncio.Event().wait()


@pytest.mark.parametrize(("case", "format"), CONVERSATIONS)
async def test_a_new_host_after_each_request(stage: Stage, providers: Providers, case: Any, format: str) -> None:
    async def agent(run: runlog.Run) -> None:
        for number, request in enumerate(case["requests"], 1):
            await Requests(providers, format).send(run, **request)
            if number == run.epoch:
                await leave()

    run_id = await stage.ask()
    for _ in case["requests"]:
        await stage.release_at(agent, run_id, "left")
    await stage.take(agent, run_id)
    assert await results_of(stage) == case["results"]
    assert len(await stage.events(run_id, "TOOL_CALL_RESULT")) == len([*filter(None, case["results"])])


@pytest.mark.parametrize(("case", "format"), [one for one in CONVERSATIONS if one.values[1] == "gemini"])
async def test_a_new_host_skips_the_step_with_the_call(
    stage: Stage, providers: Providers, case: Any, format: str
) -> None:
    async def agent(run: runlog.Run) -> None:
        for number, request in enumerate(case["requests"], 1):
            await run.step("ask", partial(Requests(providers, format).send, **request))
            if number == run.epoch:
                await leave()

    run_id = await stage.ask()
    for _ in case["requests"]:
        await stage.release_at(agent, run_id, "left")
    await stage.take(agent, run_id)
    assert await results_of(stage) == case["results"]


@pytest.mark.parametrize("form", CASES["forms"])
async def test_the_forms_of_a_result(stage: Stage, providers: Providers, form: Any) -> None:
    requests = Requests(providers, form["format"])

    async def agent(run: runlog.Run) -> None:
        await requests.send(run, ["user Go"], ["c0 A"])
        await requests.send(run, ANSWERED, **form["sent"])

    await stage.turn(agent)
    [result] = await stage.messages("tool")
    content = "The tool failed." if form.get("failed") else form["content"]
    assert (result["content"], result.get("metadata", {}).get("failed")) == (content, form.get("failed"))
    assert "No result" not in str((await stage.turn(lambda run: history_for(run, form["format"]))).result)


@pytest.mark.parametrize("format", FORMATS)
async def test_the_first_result_stays_if_a_listed_tool_runs_again(
    stage: Stage, providers: Providers, format: str
) -> None:
    model = providers.model({"calls": [call("ship"), call("weigh")]}, {"text": "Done, {n}"}, may_repeat=["ship"])

    async def ship() -> str:
        """Is not durable."""
        ledger.note("ship")
        return f"parcel {ledger.entries().count('ship')}"

    @durable_tool
    async def weigh() -> str:
        """Is durable."""
        ledger.note("weigh")
        return "2 kg"

    await stage.twice(model.agent(format, ship, weigh))
    assert (await results_of(stage), sorted(ledger.entries())) == (["parcel 1", "2 kg"], ["ship", "ship", "weigh"])


async def test_a_host_stores_what_an_older_one_has_left_out(
    stage: Stage, providers: Providers, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def agent(run: runlog.Run) -> None:
        await Requests(providers).send(run, ["user Go"], ["c0 A"])
        await Requests(providers).send(run, ANSWERED)
        if not run.taken_over:
            await leave()

    with monkeypatch.context() as older:
        older.setattr("runlog.models._model_call.results_in", lambda _: [])
        await stage.release_at(agent, run_id := await stage.ask(), "left")
    assert await results_of(stage) == [None]
    await stage.take(agent, run_id)
    assert await results_of(stage) == ["a"]


async def test_a_retry_stores_no_second_result(stage: Stage, providers: Providers) -> None:
    async def agent(run: runlog.Run) -> None:
        await Requests(providers).send(run, ["user Go"], ["c0 A"])
        await Requests(providers).send(run, ANSWERED)
        assert run.run_id != failed

    await stage.take(agent, failed := await stage.ask(), "failed")
    await stage.take(agent, retry := await stage.log.retry(failed))
    assert (await results_of(stage), await stage.events(retry, "TOOL_CALL_RESULT")) == (["a"], [])


async def test_the_requests_inside_a_tool_give_no_results(stage: Stage, providers: Providers) -> None:
    requests = Requests(providers)

    async def delegate(step: runlog.Step) -> str:
        await requests.send(step, ["user Go", "call c0 A", "call c1 B", "result c0 soon", "result c1 soon"], ["c2 C"])
        await requests.send(step, ["user Go", "call c2 C", "result c2 secret"])
        return "a"

    async def agent(run: runlog.Run) -> None:
        await requests.send(run, ["user Go"], ["c0 A", "c1 B"])
        await run.tool("c0", delegate)
        await run.tool("c1", lambda _: "b")
        await requests.send(run, ["user Go", "call c0 A", "call c1 B", "result c0 changed", "result c1 changed"])

    await stage.twice(agent)
    assert await results_of(stage) == ["a", "b"]


@pytest.mark.parametrize(("is_cancelled", "wanted"), [(False, "late"), (True, "a")])
async def test_a_tool_that_still_works_keeps_its_call(
    stage: Stage, providers: Providers, is_cancelled: bool, wanted: str
) -> None:
    has_begun, may_end = asyncio.Event(), asyncio.Event()

    async def work(_: runlog.Step) -> str:
        has_begun.set()
        await may_end.wait()
        return "late"

    async def agent(run: runlog.Run) -> None:
        await Requests(providers).send(run, ["user Go"], ["c0 A"])
        tool = asyncio.create_task(run.tool("c0", work))
        await has_begun.wait()
        if is_cancelled:
            tool.cancel()
            await asyncio.wait([tool])
        await Requests(providers).send(run, ANSWERED)
        may_end.set()
        await asyncio.wait([tool])

    await stage.turn(agent)
    assert await results_of(stage) == [wanted]


async def test_a_tool_can_still_run_after_its_call_was_declined(
    stage: Stage, providers: Providers, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("runlog.models._tools._copied_results.durable_tool_names", names := set())
    monkeypatch.setattr("runlog.models._durable_tool.durable_tool_names", names)

    @durable_tool
    async def ship(order: str) -> str:
        return "shipped"

    async def agent(run: runlog.Run) -> str:
        await Requests(providers).send(run, ["user Go"], ["c0 A"])
        await Requests(providers).send(run, ["user Go", "call c0 A", "result c0 declined"])
        return await bind_to_run(ship, run)("A", tool_call_id="c0")  # a program can still change its mind

    assert (await stage.twice(agent)).result == "shipped"
    assert await results_of(stage) == ["declined"]


@pytest.mark.parametrize("format", FORMATS)
async def test_only_a_decision_gives_a_call_with_an_interrupt_its_result(
    stage: Stage, providers: Providers, format: str
) -> None:
    requests, calls = Requests(providers, format), ["c0 A", "c1 B", "c2 C"]

    def prompt(*texts: str) -> list[str]:
        results = [f"result c{at} {text}" for at, text in enumerate(texts)]
        return ["user Go", *(f"call {one}" for one in calls), *results]

    async def asks(run: runlog.Run) -> None:
        await requests.send(run, ["user Go"], calls)
        for id in ("c0", "c1", "c2"):
            run.interrupt(id, tool_call_id=id)
        await requests.send(run, prompt("waits", "waits", "waits"))

    async def approves(run: runlog.Run) -> None:
        await requests.send_as_it_is(run, (await history_for(run, format))[LISTS[format]])
        await requests.send(run, prompt("refused", "b", "waits"))

    await stage.turn(asks, status="waiting")
    await stage.turn(lambda run: requests.send(run, prompt("refused", "waits", "waits")), decision(0))
    assert await results_of(stage) == ["refused", None, None]
    assert (await stage.messages("tool"))[0]["metadata"]["denied"]
    await stage.turn(approves, decision(1))
    assert await results_of(stage) == ["refused", "b", None]


async def test_a_tool_can_still_run_after_a_placeholder(stage: Stage, providers: Providers) -> None:
    requests = Requests(providers)

    async def agent(run: runlog.Run) -> str:
        await requests.send(run, ["user Go"], ["c0 A"])
        await requests.send(run, ["user Go", "call c0 A", "result c0 begun"])
        return await run.tool("c0", lambda _: "paid")

    assert ((await stage.turn(agent)).result, await results_of(stage)) == ("paid", ["begun"])


def decision(call: int) -> dict[str, Any]:
    """Denies the first call, or approves another one."""
    return resume_input({"id": f"c{call}"}, {"approved": call > 0})


async def test_the_placeholder_of_a_waiting_call_is_no_result(stage: Stage, providers: Providers) -> None:
    requests = Requests(providers)

    async def asks(run: runlog.Run) -> None:
        await requests.send(run, ["user Go"], ["c0 A"])
        run.interrupt("ok", tool_call_id="c0", expects="approval")

    async def replies(run: runlog.Run) -> str:
        [placeholder] = [one for one in (await history_for(run, "openai"))["messages"] if one["role"] == "tool"]
        await requests.send(run, ["user Go", "call c0 A", f"result c0 {placeholder['content']}", "user Again"])
        return placeholder["content"]

    await stage.turn(asks, "Go", "waiting")
    assert "waits for a person's decision" in (await stage.turn(replies, "Again")).result
    assert await results_of(stage) == [None]


async def test_a_later_turn_stores_no_made_up_result(stage: Stage, providers: Providers) -> None:
    await stage.turn(lambda run: Requests(providers).send(run, ["user Go"], ["c0 A"]))
    await stage.turn(lambda run: Requests(providers).send(run, [*ANSWERED, "user Again"]))
    assert await results_of(stage) == [None]
