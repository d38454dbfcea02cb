"""A host that replays a run must not run a finished tool again, even if that tool is not durable."""

import asyncio
import json
import uuid
from collections.abc import Callable
from typing import Any

import httpx
import pytest
from libraries import FORMATS, Providers, call

import ledger
import runlog
from runlog.models import bind_to_run, durable_tool, transport_for
from runlog.models._tools._offered_tools import may_have_offered
from stage import Stage


class Office:
    """A loop with one tool. That has a new name, because the names of durable tools last as long as the process."""

    def __init__(self, providers: Providers, *recipients: str) -> None:
        self.name, self.mails = f"mail_{uuid.uuid4().hex}", 0
        calls = [call(self.name, to=to) for to in recipients or ["Ann"]]
        self.model = providers.model({"calls": calls}, {"text": "Reply {n}"})

        async def send(to: str) -> str:
            """Sends a mail."""
            self.mails += 1
            return f"mail {self.mails}"

        send.__name__ = self.name
        self.send = send

    async def loop(self, place: Any, tool: Any = None, offered: str = "", **options: Any) -> list[str]:
        """Returns the results of the tool, which gets the id of the call and the recipient."""
        tool = tool or (lambda _, to: self.send(to))
        messages: list[Any] = [{"role": "user", "content": "Go"}]
        request = {"model": "m", "messages": messages, "tools": [{"function": {"name": offered or self.name}}]}
        async with httpx.AsyncClient(transport=transport_for(place, **options)) as http:
            while True:
                response = await http.post(f"{self.model.url}/chat/completions", json=request)
                messages.append(reply := response.raise_for_status().json()["choices"][0]["message"])
                if not reply.get("tool_calls"):
                    return [one["content"] for one in messages if one["role"] == "tool"]
                for one in reply["tool_calls"]:
                    result = await tool(one["id"], **json.loads(one["function"]["arguments"]))
                    messages.append({"role": "tool", "tool_call_id": one["id"], "content": result})

    def wrapped(self, run: runlog.Run) -> Any:
        return bind_to_run(durable_tool(self.send), run)


async def failed_after(stage: Stage, agent: Any) -> str:
    """Returns a run that has failed after its agent had done all its work."""

    async def fails(run: runlog.Run) -> None:
        await agent(run)
        raise ValueError("for the retry")

    outcome = await stage.turn(fails, status="failed")
    assert isinstance(outcome.error, ValueError)
    return outcome.run_id


async def taken_over(stage: Stage, first: Any, second: Any, status: str) -> runlog.Outcome:
    async def leaves(run: runlog.Run) -> None:
        await first(run)
        ledger.note("left")
        await asyncio.Event().wait()

    await stage.release_at(leaves, run_id := await stage.ask(), "left")
    return await stage.take(second, run_id, status)


@pytest.mark.short
@pytest.mark.parametrize("format", FORMATS)
async def test_a_retry_returns_the_result_after_the_tool_is_wrapped(
    stage: Stage, providers: Providers, format: str
) -> None:
    office = Office(providers, "Ann", "Bob")
    plain = office.model.agent(format, office.send)
    failed = await taken_over(stage, plain, plain, "failed")
    assert (await stage.log.run(failed.run_id))["error"]["code"] == "tool_not_durable"
    failed = await stage.take(plain, await stage.log.retry(failed.run_id), "failed")
    assert failed.error.code == "tool_not_durable"

    retry = await stage.take(
        office.model.agent(format, durable_tool(office.send)), await stage.log.retry(failed.run_id)
    )
    assert (retry.result, office.mails, len(office.model.requests())) == ("Reply 2", 2, 2)


@pytest.mark.parametrize("passes_id", [True, False])
async def test_each_call_gets_its_own_result(stage: Stage, providers: Providers, passes_id: bool) -> None:
    office = Office(providers, "Ann", "Bob")

    def wrapped(run: runlog.Run) -> Any:
        tool = office.wrapped(run)
        return office.loop(run, lambda id, to: tool(to, tool_call_id=id) if passes_id else tool(to))

    outcome = await taken_over(stage, office.loop, wrapped, "completed")
    assert (outcome.result, office.mails) == (["mail 1", "mail 2"], 2)


async def test_unclear_arguments_fail_the_run(stage: Stage, providers: Providers) -> None:
    office = Office(providers, "Ann", "Bob")

    def wrapped(run: runlog.Run) -> Any:
        tool = office.wrapped(run)
        return office.loop(run, lambda _, to: tool(f"{to}@example.com"))

    outcome = await taken_over(stage, office.loop, wrapped, "failed")
    assert (outcome.error.code, office.mails) == ("ambiguous_call", 2)


async def test_a_host_that_continues_after_a_wait_fails(stage: Stage, providers: Providers) -> None:
    office = Office(providers)

    async def agent(run: runlog.Run) -> None:
        if run.run_id == run_id:
            await office.loop(run)
            await run.inbox("more", wait=3600)

    run_id = await stage.ask()
    async with stage.serving(agent):
        await stage.released(run_id, "message")
        await stage.ask("More", on_busy="enqueue")
        assert await stage.status(run_id) == "failed"
    assert ((await stage.log.run(run_id))["error"]["code"], office.mails) == ("tool_not_durable", 1)


async def test_a_finished_step_is_skipped(stage: Stage, providers: Providers) -> None:
    office = Office(providers)
    assert (await stage.twice(lambda run: run.step("loop", office.loop))).result == ["mail 1"]


async def declined(*_: object, **__: object) -> str:
    return "declined"


def with_step(office: Office, run: runlog.Run) -> dict[str, Any]:
    return {"tool": lambda id, to: run.tool(id, lambda _: office.send(to))}


def declining(office: Office, run: runlog.Run) -> dict[str, Any]:
    office.wrapped(run)
    return {"tool": declined}


PASSING: dict[str, Callable[[Office, runlog.Run], dict[str, Any]]] = {
    "a listed name": lambda office, _: {"may_repeat": [office.name]},
    "a name that was not offered": lambda *_: {"offered": "other", "tool": declined},
    "a call with run.tool": with_step,
    "a declined call of a durable tool": declining,
}


@pytest.mark.parametrize("case", PASSING)
async def test_a_retry_passes(stage: Stage, providers: Providers, case: str) -> None:
    office = Office(providers)

    def agent(run: runlog.Run) -> Any:
        return office.loop(run, **PASSING[case](office, run))

    await stage.take(agent, await stage.log.retry(await failed_after(stage, agent)))


def with_second_attempt(office: Office, options_of: Callable[[Office, runlog.Run], dict[str, Any]]) -> Any:
    """Returns an agent whose step fails once after its loop, and then makes another attempt."""

    async def agent(run: runlog.Run) -> None:
        async def attempt(step: runlog.Step) -> None:
            await office.loop(step, **options_of(office, run))
            assert step.attempt == 2

        await run.step("loop", attempt, retry=runlog.Retry(attempts=3, delay=0.001))

    return agent


async def test_the_next_attempt_of_a_step_fails(stage: Stage, providers: Providers) -> None:
    office = Office(providers)
    failed = await stage.turn(with_second_attempt(office, lambda *_: {}), status="failed")
    assert ((await stage.log.run(failed.run_id))["error"]["code"], office.mails) == ("tool_not_durable", 1)

    async def wrapped(step: Any) -> list[str]:
        tool = office.wrapped(step)
        return await office.loop(step, lambda id, to: tool(to, tool_call_id=id))

    retry = await stage.take(lambda run: run.step("loop", wrapped), await stage.log.retry(failed.run_id))
    assert (retry.result, office.mails) == (["mail 1"], 1)


@pytest.mark.parametrize("case", PASSING)
async def test_the_next_attempt_of_a_step_passes(stage: Stage, providers: Providers, case: str) -> None:
    await stage.turn(with_second_attempt(Office(providers), PASSING[case]))


@pytest.mark.parametrize("names", ["mail", True, [1]])
def test_may_repeat_takes_only_names(names: Any) -> None:
    with pytest.raises(TypeError, match="may_repeat"):
        transport_for(None, may_repeat=names)


def test_a_name_counts_as_offered_unless_the_request_lists_all_tools_without_it() -> None:
    other, mail = {"type": "function", "name": "other"}, {"type": "function", "name": "mail"}
    offering = [
        {},
        {"tools": [{"type": "custom", "custom": {"name": "mail"}}, other]},
        {"functions": [other, mail]},
        {"tools": [{"functionDeclarations": [other, mail]}]},
        {"tools": [{"type": "namespace", "name": "office", "tools": [mail]}]},
        {"tools": [other], "input": [{"type": "tool_search_output", "tools": [mail]}]},
        {"tools": [{"type": "tool_search"}], "previous_response_id": "r1"},
        {"tools": [other], "prompt": {"id": "p1"}},
    ]
    lacking = [{"tools": [other], "previous_response_id": "r1"}, {"tools": [{"functionDeclarations": [other]}]}]
    assert [body for body in offering + lacking if may_have_offered(body, "mail")] == offering
