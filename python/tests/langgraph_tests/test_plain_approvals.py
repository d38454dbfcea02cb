"""HumanInTheLoopMiddleware takes `{"approved": true}`, which the web UI and the frontends send."""

from typing import Any

import payments
import pytest
from comparison import Case, Script, compare
from features import DECISIONS, LIMA, REFUND, agent
from graphs import runs
from langchain.agents.middleware import HumanInTheLoopMiddleware
from test_reopened_interrupts import Chat
from versions import since

import ledger
from runlog.langgraph import invoke
from stage import Stage

APPROVAL = {"approved": True}
EDITED = {**APPROVAL, "editedArgs": {"euros": 90}}
SAME_DECISIONS = [("approve", APPROVAL), ("approve", {**APPROVAL, "editedArgs": {"euros": 900}}), ("edit", EDITED)]


def allowing(*decisions: str) -> Any:
    return {"allowed_decisions": [*decisions]}


async def decide(stage: Stage, host: Any, interrupt_id: str, payload: Any, status: str = "completed") -> Any:
    resume = [{"interruptId": interrupt_id, "status": "resolved", "payload": payload}]
    return await stage.turn(host, {"resume": resume}, status)


async def asked_by(stage: Stage, host: Any) -> str:
    await stage.turn(host, status="waiting")
    [asked] = await stage.interrupts()
    return str(asked["id"])


@pytest.mark.short
async def test_an_approval_covers_all_calls(stage: Stage) -> None:
    host = runs(agent(Script(rounds=[[REFUND, LIMA]]), HumanInTheLoopMiddleware({"refund": True, "weather": True})))
    await decide(stage, host, await asked_by(stage, host), {**APPROVAL, "reason": "checked", "editedArgs": None})
    assert sorted(ledger.entries("tool")) == ["tool refund 900.0", "tool weather Lima"]


@pytest.mark.parametrize(("name", "payload"), SAME_DECISIONS)
async def test_it_equals_the_decision_of_langchain(
    stage: Stage, name: str, payload: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    graph, decision = agent(Script(rounds=[[REFUND]]), HumanInTheLoopMiddleware({"refund": True})), DECISIONS[name]
    case = Case(
        lambda: graph, ["Hello", {"decisions": [decision]}], edit=decision.get("edited_action"), payload=payload
    )
    await compare(stage, case, monkeypatch)


@since("langchain", "1.7")
@pytest.mark.parametrize(("name", "payload"), SAME_DECISIONS)
async def test_a_review_for_each_call(stage: Stage, name: str, payload: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    review, decision = HumanInTheLoopMiddleware({"refund": True}, interrupt_mode="per_call"), DECISIONS[name]
    graph = agent(Script(rounds=[[REFUND]]), review)
    case = Case(lambda: graph, ["Hello", decision], edit=decision.get("edited_action"), payload=payload)
    await compare(stage, case, monkeypatch)


@pytest.mark.parametrize(
    ("calls", "refund", "payload", "code"),
    [
        ([LIMA, REFUND], allowing("edit", "reject"), APPROVAL, "approval_not_allowed"),
        ([REFUND], allowing("approve", "reject"), EDITED, "edit_not_supported"),
        ([REFUND, LIMA], True, EDITED, "edit_not_supported"),
        ([REFUND], True, {**APPROVAL, "editedArgs": '{"euros": 90}'}, "edit_not_supported"),
        ([REFUND], True, {**EDITED, **payments.YES}, "edit_not_supported"),
        ([REFUND], True, {"editedArgs": {"euros": 90}, **payments.YES}, "edit_not_supported"),
        ([REFUND], True, {"approved": "true"}, "unclear_decision"),
        ([REFUND, LIMA], True, payments.YES, "unclear_decision"),
        ([REFUND], True, {"approved": False, "decisions": [DECISIONS["edit"]]}, "unclear_decision"),
    ],
)
async def test_a_decision_that_does_not_fit_runs_no_tool(
    stage: Stage, calls: Any, refund: Any, payload: Any, code: str
) -> None:
    host = runs(agent(Script(rounds=[calls]), HumanInTheLoopMiddleware({"refund": refund, "weather": True})))
    interrupt_id = await asked_by(stage, host)
    outcome = await decide(stage, host, interrupt_id, payload, "failed")
    assert [end["code"] for end in await stage.events(outcome.run_id, "RUN_ERROR")] == [code]
    await decide(stage, host, interrupt_id, {"approved": False})  # it has reopened
    assert ledger.entries("tool") == []


@pytest.mark.parametrize(
    ("refund", "payload", "paid"),
    [
        (True, {**EDITED, "decisions": [DECISIONS["edit"]]}, "tool refund 90.0"),
        (allowing("approve", "reject"), {**APPROVAL, "editedArgs": {"euros": 900.0}}, "tool refund 900.0"),
    ],
)
async def test_edited_arguments_that_change_nothing(stage: Stage, refund: Any, payload: Any, paid: str) -> None:
    host = runs(agent(Script(rounds=[[REFUND]]), HumanInTheLoopMiddleware({"refund": refund})))
    await decide(stage, host, await asked_by(stage, host), payload)
    assert ledger.entries("tool") == [paid]


@pytest.mark.parametrize(
    "payload",
    [
        {**APPROVAL, "edited_args": {"euros": 90}},
        {**payments.YES, "edited_args": {"euros": 90}},
        {**APPROVAL, "edited_action": {"name": "refund", "args": {"euros": 90}}},
    ],
)
async def test_an_edit_with_another_spelling_runs_no_tool(stage: Stage, payload: Any) -> None:
    host = runs(agent(Script(rounds=[[REFUND]]), HumanInTheLoopMiddleware({"refund": True})))
    interrupt_id = await asked_by(stage, host)
    outcome = await decide(stage, host, interrupt_id, payload, "failed")
    [end] = await stage.events(outcome.run_id, "RUN_ERROR")
    assert end["code"] == "edit_not_supported"
    assert "editedArgs" in end["message"]
    assert ledger.entries("tool") == []
    await decide(stage, host, interrupt_id, EDITED)  # it has reopened
    assert ledger.entries("tool") == ["tool refund 90.0"]


@pytest.mark.parametrize("decision", [{"status": "resolved", "payload": {"approved": False}}, {"status": "cancelled"}])
async def test_a_call_that_allows_no_rejection_fails_a_denial_and_a_cancel(stage: Stage, decision: Any) -> None:
    host = runs(agent(Script(rounds=[[REFUND]]), HumanInTheLoopMiddleware({"refund": allowing("approve")})))
    interrupt_id = await asked_by(stage, host)
    outcome = await stage.turn(host, {"resume": [{"interruptId": interrupt_id, **decision}]}, "failed")
    assert [end["code"] for end in await stage.events(outcome.run_id, "RUN_ERROR")] == ["agent_failed"]
    assert ledger.entries("tool") == []
    await decide(stage, host, interrupt_id, APPROVAL)  # it has reopened
    assert ledger.entries("tool") == ["tool refund 900.0"]


@since("langchain", "1.7")
@pytest.mark.parametrize(("allowed", "payload"), [("edit", APPROVAL), ("approve", EDITED)])
async def test_a_review_for_each_call_keeps_its_allowed_decisions(stage: Stage, allowed: str, payload: Any) -> None:
    review = HumanInTheLoopMiddleware({"refund": allowing(allowed, "reject")}, interrupt_mode="per_call")
    host = runs(agent(Script(rounds=[[REFUND]]), review))
    outcome = await decide(stage, host, await asked_by(stage, host), payload, "failed")
    assert [end["code"] for end in await stage.events(outcome.run_id, "RUN_ERROR")] == ["agent_failed"]
    assert ledger.entries("tool") == []


@pytest.mark.parametrize(
    ("payload", "is_allowed", "paid"),
    [
        (EDITED, False, None),
        ({"decisions": [DECISIONS["edit"]]}, False, None),
        (EDITED, True, 90.0),
        ({**APPROVAL, "editedArgs": {"euros": 900}}, False, 900.0),
    ],
)
async def test_the_edit_of_a_browser(stage: Stage, payload: Any, is_allowed: bool, paid: float | None) -> None:
    graph = agent(Script(rounds=[[REFUND]]), HumanInTheLoopMiddleware({"refund": True}))

    async def host(run: Any) -> None:
        await invoke(run, graph, allow_untrusted_edits=is_allowed)

    decision = {"interruptId": await asked_by(stage, host), "status": "resolved", "payload": payload}
    forwarded = {"resume": [decision | {"metadata": {"runlog.forwarded": True}}]}
    outcome = await stage.turn(host, forwarded, "completed" if paid else "failed")
    assert ledger.entries("tool") == ([f"tool refund {paid}"] if paid else [])
    if not paid:
        assert (outcome.error.code, len(await stage.interrupts())) == ("edit_not_supported", 1)


async def test_the_decisions_of_langchain_win(stage: Stage) -> None:
    host = runs(agent(Script(rounds=[[REFUND, LIMA]]), HumanInTheLoopMiddleware({"refund": True, "weather": True})))
    decisions = [DECISIONS["reject"], DECISIONS["approve"]]
    await decide(stage, host, await asked_by(stage, host), {**APPROVAL, "decisions": decisions})
    assert ledger.entries("tool") == ["tool weather Lima"]


@pytest.mark.parametrize("last", [APPROVAL, payments.YES, {**APPROVAL, "editedArgs": {"amount": 90}}])
async def test_a_second_approval_does_not_pay_again(stage: Stage, last: Any) -> None:
    user = Chat(stage, beside=False)
    await user.begin(runs(payments.with_middleware()))
    await user.fail(user.answers(APPROVAL), "model 2", "lost")
    await user.send(user.answers(last))
    await user.assert_results("paid 900")
    assert ledger.entries("amount") == ["amount 900"]
