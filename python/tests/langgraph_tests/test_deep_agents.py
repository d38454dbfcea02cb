"""The real Deep Agents. Their messages and files are in DeltaChannels, and their middleware follows `durable_tools`."""

from typing import Any

import payments
import pytest
from comparison import Case, Script, compare, compare_move
from features import DECISIONS, LIMA, REFUND, refund, weather
from graphs import runs
from langchain.agents.middleware import wrap_tool_call
from langchain_core.tools import tool
from payments import EDIT, NO, YES, Cashier
from test_reopened_interrupts import Chat, keys

import ledger
from runlog.langgraph import durable_tools
from stage import INTERRUPTED, Stage, until, user_input

create_deep_agent = pytest.importorskip("deepagents").create_deep_agent

WRITE = ("write_file", {"file_path": "/plan.md", "content": "Pack"})
READ = ("read_file", {"file_path": "/plan.md"})
DELEGATE = ("task", {"subagent_type": "clerk", "description": "!pay"})


def deep_agent(model: Any, tools: Any = (refund, weather), no_repeat: Any = (), **options: Any) -> Any:
    return create_deep_agent(model, tools, middleware=[wrap_tool_call(durable_tools(no_repeat=no_repeat))], **options)


def clerk(model: Any, *middleware: Any) -> Any:
    return {"name": "clerk", "description": "Helps.", "system_prompt": "Help", "model": model, "middleware": middleware}


async def test_files(stage: Stage, monkeypatch: pytest.MonkeyPatch) -> None:
    case = Case(lambda: deep_agent(Script(rounds=[[READ], [WRITE]])), ["One", "Two"])
    await compare_move(stage, case)
    await compare(stage, case, monkeypatch)
    assert "Pack" in (await stage.contents("tool"))[2]


@pytest.mark.parametrize("name", DECISIONS)
async def test_a_review(stage: Stage, name: str, monkeypatch: pytest.MonkeyPatch) -> None:
    graph, decision = deep_agent(Script(rounds=[[REFUND]]), interrupt_on={"refund": True}), DECISIONS[name]
    case = Case(lambda: graph, ["Hello", {"decisions": [decision]}], edit=decision.get("edited_action"))
    await compare(stage, case, monkeypatch)


async def test_a_review_in_a_subagent(stage: Stage, monkeypatch: pytest.MonkeyPatch) -> None:
    inner = clerk(Script(text="Inner", rounds=[[LIMA]]), wrap_tool_call(durable_tools()))
    graph = deep_agent(Script(rounds=[[DELEGATE]]), subagents=[inner], interrupt_on={"weather": True})
    await compare(stage, Case(lambda: graph, ["Hello", YES], has_inner_agent=True), monkeypatch)


@pytest.mark.parametrize(("name", "more"), [("approve", {}), ("edit", {"editedArgs": {"euros": 90}})])
async def test_a_plain_approval(stage: Stage, name: str, more: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    graph, decision = deep_agent(Script(rounds=[[REFUND]]), interrupt_on={"refund": True}), DECISIONS[name]
    turns, payload = ["Hello", {"decisions": [decision]}], {"approved": True, **more}
    await compare(stage, Case(lambda: graph, turns, edit=decision.get("edited_action"), payload=payload), monkeypatch)


async def test_a_plain_approval_in_a_subagent(stage: Stage, monkeypatch: pytest.MonkeyPatch) -> None:
    inner = clerk(Script(text="Inner", rounds=[[LIMA]]), wrap_tool_call(durable_tools()))
    graph = deep_agent(Script(rounds=[[DELEGATE]]), subagents=[inner], interrupt_on={"weather": True})
    case = Case(lambda: graph, ["Hello", YES], has_inner_agent=True, payload={"approved": True})
    await compare(stage, case, monkeypatch)


async def test_a_subagent_without_durable_tools_does_not_pay(stage: Stage) -> None:
    graph = deep_agent(Script(rounds=[[DELEGATE]]), [payments.pay], ["pay"], subagents=[clerk(Cashier())])
    outcome = await stage.turn(runs(graph), status="failed")
    assert "no_repeat cannot protect the tool pay in the agent inside the tool task" in str(outcome.error)
    assert keys() == (0, 0)


async def test_without_that_rejection_it_would_pay_twice(stage: Stage, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("runlog.langgraph._tools._durable_tools.ToolCalls.on_tool_start", lambda *_, **__: None)
    agent = runs(deep_agent(Script(rounds=[[DELEGATE]]), [payments.pay], ["pay"], subagents=[clerk(Cashier())]))
    with ledger.holding(["pay"]):
        await stage.release_at(agent, run_id := await stage.ask(), "pay")
    await stage.take(agent, run_id)
    assert ledger.entries("pay") == ["pay", "pay"]


async def test_no_repeat_also_holds_in_a_subagent_with_other_options(stage: Stage) -> None:
    inner = clerk(Cashier(), wrap_tool_call(durable_tools()))
    agent = runs(deep_agent(Script(rounds=[[DELEGATE]]), [payments.pay], ["pay"], subagents=[inner]))
    with ledger.holding(["pay"]):
        await stage.release_at(agent, run_id := await stage.ask(), "pay")
    await stage.take(agent, run_id)
    assert (keys(), ledger.entries("model reads")) == ((1, 1), [f"model reads {INTERRUPTED}"])


@pytest.mark.parametrize("last", [EDIT, NO], ids=["edit", "no"])
@pytest.mark.parametrize(("point", "result"), [("model 2", "paid 900"), ("pay", INTERRUPTED)])
async def test_another_decision_does_not_pay_again(stage: Stage, point: str, result: str, last: Any) -> None:
    user = Chat(stage, beside=False)
    await user.begin(runs(deep_agent(Cashier(), [payments.pay], interrupt_on={"pay": True})))
    await user.fail(user.answers(YES), point, "lost")
    await user.send(user.answers(last))
    await user.assert_results(result)
    assert ledger.entries("amount") == ["amount 900"]


async def test_no_repeat_protects_the_tool_that_a_reviewer_has_chosen(stage: Stage) -> None:
    user = Chat(stage, beside=False)
    graph = deep_agent(Cashier(), [payments.pay, payments.ship], ["pay"], interrupt_on={"ship": True})
    await user.begin(runs(graph), "!ship")
    await user.fail(user.answers(EDIT), "pay", "lost")
    await user.send(user.answers(EDIT))
    assert (await user.results(), ledger.entries("amount")) == ([INTERRUPTED], ["amount 90"])


async def test_an_ignored_review(stage: Stage) -> None:
    agent = runs(deep_agent(Cashier(), [payments.pay], interrupt_on={"pay": True}))
    await stage.turn(agent, "!pay", "waiting")
    state = (await stage.turn(agent, "Forget it")).result
    assert ([message.text for message in state["messages"]], keys()) == (await stage.contents(), (0, 0))


async def test_a_summary_and_a_large_result(stage: Stage, monkeypatch: pytest.MonkeyPatch) -> None:
    """Both go to files, outside the step of a tool."""
    from deepagents.backends import StateBackend
    from deepagents.middleware import FilesystemMiddleware, SummarizationMiddleware

    summaries = SummarizationMiddleware(
        Script(text="Notes"), backend=StateBackend(), trigger=("messages", 4), keep=("messages", 1)
    )
    middleware = [summaries, FilesystemMiddleware(tool_token_limit_before_evict=1), wrap_tool_call(durable_tools())]
    graph = create_deep_agent(Script(rounds=[[LIMA]]), [weather], middleware=middleware)
    await compare(stage, Case(lambda: graph, ["One", "Two"]), monkeypatch)
    assert ledger.entries("prompt ['Notes'")


@pytest.mark.parametrize("how", ["failed", "cancelled", "lost"])
async def test_a_file_stays_if_another_call_does_not_finish(stage: Stage, how: str) -> None:
    @tool
    async def slow() -> None:
        """Ends after the other call."""
        await until(lambda: stage.contents("tool"))
        await payments.reach("slow")

    user = Chat(stage, beside=False)
    user.agent = runs(deep_agent(Script(rounds=[[WRITE, ("slow", {})], [READ]], rounds_once=True), [slow]))
    await user.fail(user_input("Write"), "slow", how)
    await user.send(user_input("Read"))
    written, _, read = await user.results()
    assert (written, "Pack" in read) == ("Updated file /plan.md", True)
