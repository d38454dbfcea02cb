"""The crash test with graphs."""

import runpy
from typing import Any

import graphs
import pytest
from comparison import Script
from langchain_core.tools import tool

import runlog
from cluster import REPOSITORY
from runlog.testing import CrashTestFailed, Effect, crash_test
from stage import question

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

    assert (await crash_test(create, input=question("Go"))).points >= 18


async def test_an_effect_in_a_node() -> None:
    def create(effect: Effect) -> Any:
        return graphs.runs(graphs.sequence(lambda _: effect("mail")))

    with pytest.raises(CrashTestFailed, match=r'node node0, before.*\nThe effect "mail" \(.*graphs.py:\d+\) happens 2'):
        await crash_test(create, input=question("Go"))


def test_the_example(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.syspath_prepend(example := REPOSITORY / "examples/langgraph")
    monkeypatch.setattr("sys.dont_write_bytecode", True)
    runpy.run_path(str(example / "test_graph.py"))["test_an_order_survives_each_crash"]()
