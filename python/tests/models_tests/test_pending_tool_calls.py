"""One run makes a call and ends with an interrupt. The run with the decision calls the tool."""

import asyncio
import hashlib
import json
import re
from collections.abc import Iterable
from typing import Any

import pytest
from libraries import FORMATS, Providers, call
from test_originals import ask, user_message_for

import ledger
import runlog
from callers_scope import callers_tool
from runlog.models import history_for, leave_calls_open, tool_key
from stage import ANSWERS, TWO_INTERRUPTS, Stage, decisions, resume_input


@callers_tool
async def charge(euros: int, tip: int = 0, tool_call_id: str | None = None) -> str:
    ledger.note(paid := f"paid {euros + tip}")
    return paid


def answers(decisions: dict[str, bool]) -> dict[str, Any]:
    given = [{"interruptId": id, "status": "resolved", "payload": {"approved": yes}} for id, yes in decisions.items()]
    return {"resume": given}


async def results_in(run: runlog.Run, format: str = "openai") -> list[str]:
    return re.findall(
        r"paid \d|denied|bank|is_error|No result|was interrupted", json.dumps(await history_for(run, format, model="m"))
    )


def asking(providers: Providers, amounts: dict[str, int], about: Iterable[str], format: str = "openai") -> Any:
    """The model of this agent makes a call for each id, and the agent asks about some."""
    model = providers.model({"calls": [call("charge", euros=euros) | {"id": id} for id, euros in amounts.items()]})

    async def agent(run: runlog.Run) -> None:
        await ask(model, format, [user_message_for(format, "Pay.")], stream=True)
        for id in about:
            run.interrupt(id[:3], tool_call_id=id if id in amounts else None)

    return agent


@pytest.mark.parametrize("format", FORMATS)
async def test_a_history_has_the_results_so_far_on_each_host(stage: Stage, providers: Providers, format: str) -> None:
    await stage.turn(asking(providers, {"a.1": 5, "a.2": 5}, ["a.1", "a.2"], format), status="waiting")
    seen = []

    async def pay(step: runlog.Step) -> str:
        step.text("I pay.")
        return await charge(5)

    async def agent(run: runlog.Run) -> None:
        seen.append(await results_in(run, format))
        await run.step("pay", pay)
        with pytest.raises(runlog.RunlogError, match="is denied"):
            await charge(5)
        seen.append(await results_in(run, format))
        assert "I pay" not in str(await history_for(run, format))
        if not run.taken_over:
            ledger.note("done")
            await asyncio.Event().wait()

    await stage.release_at(agent, run_id := await stage.ask(answers({"a.1": False, "a.2": True})), "done")
    await stage.take(agent, run_id)
    assert seen == [["denied", "No result"], ["denied", "paid 5"]] * 2
    assert ledger.entries() == ["paid 5", "done"]
    assert (await stage.turn(results_in)).result == ["denied", "paid 5"]


@pytest.mark.parametrize(
    ("about", "arguments", "wanted"),
    [
        (["b"], {"euros": 3}, ["No result", "No result"]),
        (["b"], {"euros": 7, "tool_call_id": "a"}, ["paid 7", "No result"]),
        (["ok"], {"euros": 7, "tip": 0}, ["No result", "paid 7"]),
        ([], {"euros": 5}, ["paid 5", "No result"]),
        ([], {"euros": 3}, ["No result", "No result"]),
    ],
    ids=["changed arguments", "an id", "a question without a call", "a plain message", "other arguments"],
)
async def test_which_call_gets_the_result_of_a_tool(
    stage: Stage, providers: Providers, about: list[str], arguments: dict[str, Any], wanted: list[str]
) -> None:
    await stage.turn(asking(providers, {"a": 5, "b": 7}, about), status="waiting" if about else "completed")
    await stage.turn(lambda _: charge(**arguments), answers(dict.fromkeys(about, True)) if about else "Yes")
    assert (await stage.turn(results_in)).result == wanted


async def test_an_id_that_the_thread_has_had_before(stage: Stage, providers: Providers) -> None:
    for euros in (5, 7):
        await stage.turn(asking(providers, {"a": euros}, ["a"]), status="waiting")
        await stage.turn(
            lambda _, euros=euros: charge(euros, tool_call_id="a"), await stage.as_shown(answers({"a": True}))
        )
    assert (await stage.turn(results_in)).result == ["paid 5", "paid 7"]


async def test_an_id_that_is_too_long_for_the_log(stage: Stage, providers: Providers) -> None:
    await stage.turn(asking(providers, {"a": 5, "b" * 1020: 5}, ["b" * 1020]), status="waiting")
    await stage.turn(lambda _: charge(5), answers({"bbb": True}))
    assert (await stage.turn(results_in)).result == ["No result", "paid 5"]


async def test_one_effect_if_the_run_is_retried_or_resumed_again(stage: Stage, providers: Providers) -> None:
    await stage.turn(asking(providers, {"a": 5}, ["a"]), status="waiting")
    seen = []

    async def agent(run: runlog.Run) -> None:
        seen.append([await charge(3, tool_call_id="a"), *await results_in(run)])
        raise RuntimeError("the provider is down")

    await stage.take(agent, run_id := await stage.ask(answers({"a": True})), "failed")
    await stage.take(agent, await stage.log.retry(run_id), "failed")
    await stage.turn(agent, answers({"a": True}), "failed")
    await stage.turn(agent, "Yes", "failed")
    assert (seen, ledger.entries()) == ([["paid 3", "paid 3"]] * 4, ["paid 3"])


async def test_no_effect_while_the_interrupt_is_open(stage: Stage, providers: Providers) -> None:
    await stage.turn(asking(providers, {"a": 5, "b": 7}, "ab"), status="waiting")
    await stage.turn(lambda run: run.step("chat", lambda step: step.text("It is for pizza.")))
    for input in ("Yes", answers({"b": True})):
        assert (await stage.turn(lambda _: charge(5), input, "failed")).error.code == "not_approved"
    assert ledger.entries() == []


async def test_the_newest_decision_counts_after_a_denial_or_a_failure(stage: Stage, providers: Providers) -> None:
    await stage.turn(asking(providers, {"a": 5}, "a"), status="waiting")
    seen, keys = [], []

    @callers_tool(name="charge")
    async def flaky(euros: int) -> str:
        keys.append(tool_key())
        assert len(keys) > 1, "bank"
        return f"paid {euros}"

    async def agent(run: runlog.Run) -> None:
        if run.input["resume"][0]["payload"]["approved"]:
            await flaky(5)
        seen.extend(await results_in(run, "anthropic"))
        raise RuntimeError("the provider is down")

    for approved in (False, False, True, True, False):
        await stage.turn(agent, answers({"a": approved}), "failed")
    assert (seen, keys) == (["denied", "denied", "paid 5", "paid 5"], keys[:1] * 2)


async def test_results_of_the_agent_and_parallel_histories(stage: Stage, providers: Providers) -> None:
    await stage.turn(asking(providers, {"a": 5, "b": 5, "c": 7, "d": 7}, "cd"), status="waiting")

    async def agent(run: runlog.Run) -> Any:
        await charge(1)
        await run.step("own", lambda _: run.tool("a", lambda _: "paid 0"))
        await run.tool("c", lambda _: "paid 0")
        await charge(5)
        return await asyncio.gather(results_in(run), results_in(run))

    outcome = await stage.turn(agent, answers({"c": False, "d": False}))
    assert outcome.result == [["paid 0", "paid 5", "paid 0", "denied"]] * 2


async def test_equal_calls_need_ids_if_one_has_begun(stage: Stage, providers: Providers) -> None:
    await stage.turn(asking(providers, {"a": 5, "b": 5}, "ab"), status="waiting")

    async def failing(_: runlog.Run) -> None:
        raise RuntimeError(await charge(5))

    async def exact(_: runlog.Run) -> None:
        await asyncio.gather(*(charge(5, tool_call_id=id) for id in "ab"))

    await stage.turn(failing, both := answers({"a": True, "b": True}), "failed")
    assert (await stage.turn(failing, both, "failed")).error.code == "ambiguous_call"
    await stage.turn(exact, both)
    assert ledger.entries() == ["paid 5", "paid 5"]


async def test_a_limit_keeps_an_earlier_result_short(stage: Stage, providers: Providers) -> None:
    await stage.turn(asking(providers, {"a": 5, "b": 7}, "ab"), status="waiting")
    await stage.turn(lambda run: run.tool("a", lambda _: "long " * 5000), answers({"a": True}))

    async def agent(run: runlog.Run) -> None:
        await charge(7)
        with pytest.raises(ValueError, match="large enough"):
            await history_for(run, "openai", max_chars=1000)
        assert re.search(r"characters cut.*paid 7", str(await history_for(run, "openai", max_chars=5000)))

    await stage.turn(agent, answers({"b": True}))


async def test_no_effect_in_the_interrupted_run_or_before_the_last_approval(stage: Stage, providers: Providers) -> None:
    await stage.turn(asking(providers, {"a": 7}, "a"), status="waiting")
    model = providers.model({"calls": [call("charge", euros=5) | {"id": "a"}]})

    async def hasty(run: runlog.Run) -> None:
        [said] = await ask(model, "openai", [], stream=False)  # the prompt lacks the open call with this id
        for id in ("ann", "bob"):
            run.interrupt(id, tool_call_id=said.tool_calls[0].id)
            with pytest.raises(runlog.RunlogError, match="is pending"):
                await charge(5)

    async def paying(run: runlog.Run) -> list[str]:
        await charge(5)
        return await results_in(run)

    await stage.turn(hasty, status="waiting")
    input = answers({"ann": True})
    assert (await stage.turn(paying, input, "failed")).error.code == "not_approved"
    input["resume"] += [{"interruptId": id, "status": "cancelled"} for id in ("bob", "a")]
    assert (await stage.turn(paying, input)).result == ["denied", "paid 5"]
    assert (await stage.turn(lambda _: charge(7, tool_call_id="a"), status="failed")).error.code == "not_approved"
    assert ledger.entries() == ["paid 5"]


async def test_an_id_names_the_earlier_call_and_only_once(stage: Stage, providers: Providers) -> None:
    await stage.turn(asking(providers, {"a": 5}, "a"), status="waiting")

    async def agent(run: runlog.Run) -> None:
        await asking(providers, {"b": 5}, "")(run)
        leave_calls_open(run)
        await charge(5, tool_call_id="a")
        with pytest.raises(runlog.RunlogError, match="already"):
            await charge(5, tool_call_id="a")

    await stage.turn(agent, answers({"a": True}))
    assert ((await stage.turn(results_in)).result, ledger.entries()) == (["paid 5", "No result"], ["paid 5"])


async def test_a_late_approval_and_a_later_run(stage: Stage, providers: Providers) -> None:
    await stage.turn(asking(providers, {"a": 5}, "a"), status="waiting")
    await stage.turn(lambda run: run.step("chat", lambda step: step.text("It is for pizza.")))

    async def agent(run: runlog.Run) -> None:
        await charge(5, tool_call_id="a")
        for format in FORMATS:
            [items] = (await history_for(run, format, model="m")).values()
            assert re.search(r"'user'.*now got its result", str(items[-1]))

    await stage.turn(agent, answers({"a": True}))
    assert ((await stage.turn(agent, status="failed")).error.code, ledger.entries()) == ("not_approved", ["paid 5"])


async def test_a_tool_keeps_the_key_of_commit_55acc7f4(stage: Stage, providers: Providers) -> None:
    await stage.turn(asking(providers, {"a": 5}, "a"), status="waiting")
    keys, name = [], "call:charge:" + hashlib.sha256(b'{"euros": 5}').hexdigest()[:8]

    async def noting(euros: int) -> None:
        keys.append(tool_key())
        raise RuntimeError(f"the bank refuses {euros} euros")

    await stage.turn(lambda run: run.step(name, lambda _: noting(5)), answers({"a": True}), "failed")
    await stage.turn(lambda _: callers_tool(name="charge")(noting)(5), answers({"a": True}), "failed")
    assert keys == keys[:1] * 2


@pytest.mark.parametrize(("payload", "means"), ANSWERS, ids=str)
async def test_the_table_of_decisions(stage: Stage, providers: Providers, payload: Any, means: str) -> None:
    async def agent(run: runlog.Run) -> list[str]:
        await asyncio.gather(charge(5), return_exceptions=True)
        return await results_in(run)

    await stage.turn(asking(providers, {"a": 5}, "a"), status="waiting")
    outcome = await stage.turn(
        agent, resume_input({"id": "a"}, payload), "failed" if means == "unclear" else "completed"
    )
    assert ledger.entries() == (["paid 5"] if means == "yes" else [])
    if means == "unclear":
        assert (outcome.error.code, len(await stage.interrupts())) == ("unclear_decision", 1)
    else:
        assert outcome.result == (["paid 5"] if means == "yes" else ["denied"])


@pytest.mark.parametrize(("payload", "code"), [({"approved": False}, "not_approved"), ("no", "unclear_decision")])
async def test_a_call_with_a_result_needs_a_yes_too(
    stage: Stage, providers: Providers, payload: Any, code: str
) -> None:
    await stage.turn(asking(providers, {"a": 5}, "a"), status="waiting")
    result = {"type": "TOOL_CALL_RESULT", "toolCallId": "a", "messageId": "a-result", "content": "superseded"}
    await stage.turn(lambda run: run.step("close", lambda step: step.emit(result)))
    outcome = await stage.turn(lambda _: charge(5, tool_call_id="a"), resume_input({"id": "a"}, payload), "failed")
    assert (outcome.error.code, ledger.entries()) == (code, [])


@pytest.mark.parametrize("id", [{}, {"tool_call_id": "a"}], ids=["without id", "with id"])
@pytest.mark.parametrize(("edited", "passed", "runs"), [(1, 5, False), (1, 1, True), (5.0, 5, True)])
async def test_an_edit_of_the_approver(
    stage: Stage, providers: Providers, id: dict[str, str], edited: float, passed: int, runs: bool
) -> None:
    async def agent(run: runlog.Run) -> list[str]:
        await asyncio.gather(charge(passed, **id), return_exceptions=True)
        return await results_in(run)

    await stage.turn(asking(providers, {"a": 5}, "a"), status="waiting")
    approval = resume_input({"id": "a"}, {"approved": True, "editedArgs": {"euros": edited}})
    outcome = await stage.turn(agent, approval, "completed" if runs else "failed")
    if runs:
        assert outcome.result == ledger.entries() == [f"paid {passed}"]
    else:
        assert (outcome.error.code, ledger.entries(), len(await stage.interrupts())) == ("edit_not_supported", [], 1)


@pytest.mark.parametrize(("point", "wanted"), [("before", "not_approved"), ("in", "interrupted"), ("after", "paid")])
async def test_an_older_host_has_missed_a_denial(stage: Stage, providers: Providers, point: str, wanted: str) -> None:
    async def reach(here: str) -> str:
        if here == point:
            ledger.note(point)
            await asyncio.Event().wait()
        return "paid"

    async def older(run: runlog.Run) -> None:
        await run.step("history:results", lambda _: {"runId": run.run_id, "at": 1})
        await reach("before")
        await run.tool("a", lambda _: reach("in"))
        await reach("after")

    async def agent(run: runlog.Run) -> str:
        await results_in(run)
        return repr(await asyncio.gather(charge(5), return_exceptions=True))

    await stage.turn(asking(providers, {"a": 5}, "a"), status="waiting")
    await stage.release_at(older, run_id := await stage.ask(resume_input({"id": "a"}, {"approved": 0})), point)
    assert wanted in (await stage.take(agent, run_id)).result
    assert ledger.entries() == [point]


@pytest.mark.parametrize("row", TWO_INTERRUPTS, ids=str)
async def test_the_interrupts_of_two_turns(stage: Stage, providers: Providers, row: dict[str, Any]) -> None:
    async def asks(run: runlog.Run) -> None:
        euros = int(run.messages[-1]["content"])
        id = "call-1" if row["ids"] == "repeated" else f"call-{euros}"
        await asking(providers, {id: euros}, [])(run)
        [made] = (await stage.messages("assistant"))[-1]["toolCalls"]
        run.interrupt(str(euros), tool_call_id=made["id"])

    async def pays(run: runlog.Run) -> None:
        for one in run.input["resume"]:
            if one["status"] == "resolved" and one["payload"]["approved"]:
                await charge(int(one["interruptId"]))

    approvals = await stage.ask_twice(asks)
    for run in row["runs"]:
        await stage.turn(pays, decisions(approvals, run))
    results = sorted(f"paid {euros}" for run in row["runs"] for euros in run["approves"])
    assert (await stage.amounts(), await stage.contents("tool")) == ([10, 900], results)
