"""Retention purges the old runs of a live chat, and the chat goes on with its whole state."""

from typing import Any

import graphs
import pytest
from langchain_core.messages import AIMessage, HumanMessage
from langgraph.graph import START, MessagesState, StateGraph
from langgraph.types import interrupt
from test_storage import ECHO, branch

import ledger
import runlog
from last_release import LastRelease
from old_chat import load_old_chat
from stage import Stage, resume_input, until

pytestmark = pytest.mark.short


def expire(stage: Stage, *run_ids: str) -> None:
    for run_id in run_ids:
        stage.cluster.http.patch(f"/v1/runs/{run_id}", json={"retainMs": 0}).raise_for_status()


async def purged(stage: Stage, *run_ids: str) -> None:
    await until(lambda: all(stage.cluster.http.get(f"/v1/runs/{run_id}").status_code == 410 for run_id in run_ids))


def stores(stage: Stage, run_id: str, field: str) -> bool:
    return any(field in record for record in stage.cluster.step_records(run_id))


async def test_a_chat_outlasts_its_first_runs(stage: Stage) -> None:
    a, b = [(await stage.turn(ECHO, text)).run_id for text in "ab"]
    expire(stage, a)
    c = (await stage.turn(ECHO, "c")).run_id  # `b` has kept `a`
    assert stores(stage, c, "state")
    await stage.take(ECHO, edit := await branch(stage, "x", parentRunId=b))
    assert (await stage.contents("assistant"))[-1] == "a+b+x"

    expire(stage, b)
    await purged(stage, a, b)
    await stage.take(ECHO, d := await branch(stage, "d", parentRunId=c))
    await stage.turn(ECHO, "e")
    assert not stores(stage, d, "state")
    assert stores(stage, edit, "state")
    assert await stage.contents() == ["c", "a+b+c", "x", "a+b+x", "d", "a+b+c+d", "e", "a+b+c+d+e"]


async def test_a_deletion_after_a_purge_still_fails_later_turns(stage: Stage) -> None:
    a, b = [(await stage.turn(ECHO, text)).run_id for text in "ab"]
    expire(stage, a)
    await stage.turn(ECHO, "c")
    stage.cluster.http.delete(f"/v1/runs/{b}").raise_for_status()
    assert (await stage.turn(ECHO, "d", "failed")).error.code == "run_deleted"


async def test_a_chat_that_is_purged_whole_begins_again(stage: Stage) -> None:
    expire(stage, a := (await stage.turn(ECHO, "a")).run_id)
    await purged(stage, a)
    await stage.turn(ECHO, "b")
    assert await stage.contents("assistant") == ["b"]


def interview() -> Any:
    """Takes each message through `interrupt()`. A step before it must run once for each question."""

    async def listen(state: MessagesState) -> dict[str, Any]:
        await runlog.current_run().step("notify", lambda _: ledger.note(f"notify {len(state['messages'])}"))
        return {"messages": [HumanMessage(interrupt("Next?"))]}

    def reply(state: MessagesState) -> dict[str, Any]:
        said = [message.text for message in state["messages"] if message.type == "human"]
        if said[-1] == "fail":
            raise ValueError("the model is down")
        return {"messages": [AIMessage("+".join(said))]}

    graph = StateGraph(MessagesState).add_sequence([reply, listen]).add_edge(START, "reply")
    return graphs.runs(graph.add_edge("listen", "reply").compile())


async def answer(stage: Stage, agent: Any, text: str, status: str = "waiting") -> str:
    asked = (await stage.interrupts())[-1]
    return (await stage.turn(agent, resume_input(asked, text), status)).run_id


async def test_a_chat_of_resumed_runs_outlasts_its_first_runs(stage: Stage) -> None:
    agent = interview()
    a = (await stage.turn(agent, "a", "waiting")).run_id
    b = await answer(stage, agent, "b")
    expire(stage, a)
    c = await answer(stage, agent, "c")
    assert not stores(stage, b, "closingState")
    assert stores(stage, c, "closingState")

    await answer(stage, agent, "d")
    expire(stage, b, c)
    await purged(stage, b)  # `a` has the input of a work that is not finished
    e = await answer(stage, agent, "e")
    assert stores(stage, e, "closingState")
    # The first answer after a closing state fails, so the next one rolls the state back to it.
    await answer(stage, agent, "fail", "failed")
    await answer(stage, agent, "f")
    assert (await stage.contents("assistant"))[-1] == "a+b+c+d+e+f"
    assert ledger.entries("notify") == [f"notify {count}" for count in range(2, 14, 2)]


async def pays_for_each_message(run: runlog.Run) -> None:
    """It fails after a payment, until the ledger has as many entries `mended` as `broken`."""

    def listen(_: MessagesState) -> dict[str, Any]:
        return {"messages": [HumanMessage(interrupt("Next?"))]}

    def pay(state: MessagesState) -> None:
        ledger.note(f"pay {state['messages'][-1].text}")

    def reply(_: MessagesState) -> dict[str, Any]:
        if len(ledger.entries("broken")) > len(ledger.entries("mended")):
            raise ValueError("the model is down")
        return {"messages": [AIMessage("Paid")]}

    graph = StateGraph(MessagesState).add_sequence([listen, pay, reply]).add_edge(START, "listen")
    await graphs.runs(graph.add_edge("reply", "listen").compile())(run)


async def fail_after_a_closing_state(stage: Stage) -> None:
    first = (await stage.turn(pays_for_each_message, "a", "waiting")).run_id
    await answer(stage, pays_for_each_message, "b")
    expire(stage, first)
    assert stores(stage, await answer(stage, pays_for_each_message, "c"), "closingState")
    ledger.note("broken")
    await answer(stage, pays_for_each_message, "d", "failed")
    ledger.note("mended")


async def ask_beside(stage: Stage) -> str:
    """Sends the decision of the failed run again, in another branch."""
    asked = (await stage.log.thread(stage.thread_id))["interrupts"][-1]
    return await stage.ask(resume_input(asked["interrupt"], "d"), parent_run_id=asked["runId"])


@pytest.mark.parametrize("host", ["this release", "the last release"])
async def test_a_sibling_continues_a_failed_resume_after_a_closing_state(
    stage: Stage, last_release: LastRelease, host: str
) -> None:
    await fail_after_a_closing_state(stage)
    run_id = await ask_beside(stage)
    if host == "this release":
        await stage.take(pays_for_each_message, run_id, "waiting")
    else:
        assert await last_release.take(pays_for_each_message, run_id) == "waiting"
    assert ledger.entries("pay") == ["pay b", "pay c", "pay d"]


async def test_a_sibling_continues_a_failed_resume_that_has_from_closing(own_stage: Stage) -> None:
    failed = await load_old_chat(own_stage, "19-failure-after-a-closing-state")
    assert stores(own_stage, failed, "fromClosing")
    await own_stage.take(pays_for_each_message, await ask_beside(own_stage), "waiting")
    assert ledger.entries("pay") == []
