"""A deploy replaces an old package and an old LangGraph, while a chat waits for a decision or pays."""

from typing import Any

import payments
import pytest
from graphs import sequence
from langgraph.types import interrupt

import ledger
import runlog
from last_release import LastRelease
from old_chat import load_old_chat
from runlog.langgraph import invoke
from stage import INTERRUPTED, Stage, resume_input


@pytest.mark.parametrize("graph", ["with_middleware", "in_the_tool"])
@pytest.mark.parametrize("is_cut_off", [False, True])
async def test_a_payment(own_stage: Stage, graph: str, is_cut_off: bool, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("GRAPH", graph)
    monkeypatch.setenv("NO_REPEAT", "pay")
    run_id = await load_old_chat(own_stage, f"14-{'payment' if is_cut_off else 'approval'}-{graph.replace('_', '-')}")
    if not is_cut_off:
        run_id = await own_stage.ask(resume_input(*await own_stage.interrupts(), payments.EDIT))
    await own_stage.take(payments.agent, run_id)
    [result] = await own_stage.contents("tool")
    assert result.endswith(INTERRUPTED if is_cut_off else "paid 90")
    assert ledger.entries("amount") == ([] if is_cut_off else ["amount 90"])


async def asks_three_times(run: runlog.Run) -> None:
    await invoke(run, sequence(lambda _: {"messages": [("ai", str([interrupt(text) for text in "abc"]))]}))


async def test_the_later_interrupts_of_a_node(own_stage: Stage) -> None:
    await load_old_chat(own_stage, "14-second-interrupt")
    await own_stage.turn(asks_three_times, resume_input(*await own_stage.interrupts(), 2), "waiting")
    await own_stage.turn(asks_three_times, resume_input(*await own_stage.interrupts(), 3))
    assert await own_stage.contents("assistant") == ["[1, 2, 3]"]


async def counts_to_six(run: runlog.Run) -> None:
    def node(number: int) -> Any:
        async def count(state: Any) -> dict[str, Any]:
            await ledger.reach(f"node {number}")
            return {"messages": [("ai", f"{len(state['messages'])} messages")]}

        return count

    await invoke(run, sequence(*map(node, range(1, 7))))


@pytest.mark.parametrize("level", [15, 18])
async def test_a_graph_goes_on_at_the_node_in_which_its_old_host_has_died(own_stage: Stage, level: int) -> None:
    await own_stage.take(counts_to_six, await load_old_chat(own_stage, f"{level}-four-nodes"))
    assert await own_stage.contents("assistant") == [f"{number} messages" for number in range(1, 7)]
    assert ledger.entries("node") == ["node 5", "node 6"]


async def test_hosts_of_the_last_release_and_new_ones_take_turns(stage: Stage, last_release: LastRelease) -> None:
    run_id = await stage.ask()
    with ledger.holding(["node 3"]):
        await stage.release_at(counts_to_six, run_id, "node 3")
    await last_release.kill_at(counts_to_six, run_id, "node 5")
    await stage.take(counts_to_six, run_id)
    assert await stage.contents("assistant") == [f"{number} messages" for number in range(1, 7)]
    assert ledger.entries("node") == [f"node {number}" for number in (1, 2, 3, 3, 4, 5, 5, 6)]
