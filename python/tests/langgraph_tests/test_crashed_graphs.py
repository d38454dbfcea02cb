"""The crash test with graphs."""

import runpy
from typing import Any

import graphs
import pytest
from comparison import Script
from langchain_core.tools import tool

import ledger
import runlog
from cluster import REPOSITORY
from runlog.testing import CrashTestFailed, Effect, crash_test
from stage import Stage, user_input

pytestmark = pytest.mark.usefixtures("kit")


async def test_a_graph_with_parallel_tools() -> None:
    def create(effect: Effect) -> Any:
        @tool
        def book(city: str) -> str:
            """Books a flight."""
            effect("book", runlog.current_step().key)
            return f"booked {city}"

        model = Script(rounds=[[("book", {"city": "Bern"}), ("book", {"city": "Genf"})]], is_exact=True)
        return graphs.runs(graphs.chat(model, graphs.tool_node([book])))

    assert (await crash_test(create, input=user_input("Go"))).points >= 18


async def test_an_effect_in_a_node() -> None:
    def create(effect: Effect) -> Any:
        return graphs.runs(graphs.sequence(lambda _: effect("mail")))

    with pytest.raises(CrashTestFailed, match=r'node node0, before.*\nThe effect "mail" \(.*graphs.py:\d+\) happens 2'):
        await crash_test(create, input=user_input("Go"))


def test_the_example(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.syspath_prepend(example := REPOSITORY / "examples/langgraph")
    monkeypatch.setattr("sys.dont_write_bytecode", True)
    runpy.run_path(str(example / "test_graph.py"))["test_an_order_survives_each_crash"]()


async def test_a_check_runs_no_node_and_no_tool(stage: Stage, monkeypatch: pytest.MonkeyPatch) -> None:
    async def agent(run: runlog.Run) -> None:
        await run.step("first", lambda _: None)
        await graphs.agent(run)

    run_id = await stage.ask("!pay")
    with ledger.holding(["pay"]):
        await stage.release_at(agent, run_id, "pay")
    before = ledger.entries(), (await stage.log.run(run_id))["tail"]
    assert await stage.log.check(agent, prefix=stage.thread_id) == runlog.Checked(1, [])
    monkeypatch.setattr("runlog._read_only_replay._AGENT_TIMEOUT", 0.5)  # the graph waits before its next node
    [diverged] = (await stage.log.check(graphs.agent, prefix=stage.thread_id)).diverged
    assert diverged.step == "first#1"
    assert (ledger.entries(), (await stage.log.run(run_id))["tail"]) == before
