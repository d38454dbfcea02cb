"""A deploy replaces an earlier package and the oldest LangGraph, while a chat waits for a decision or pays."""

import asyncio
import os
import subprocess
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import payments
import pytest
from graphs import sequence
from langgraph.types import interrupt

import ledger
import runlog
from cluster import REPOSITORY
from runlog.langgraph import invoke
from stage import INTERRUPTED, TESTS, Stage, resume_input


@pytest.fixture
def old_commit() -> str:
    return "5ad7ccf2"


@pytest.fixture
def old_hosts(tmp_path: Path, old_commit: str) -> Callable[[], Any]:
    """Returns a context in which the stage starts its hosts with the old versions."""
    subprocess.run([REPOSITORY / "scripts/old-source.sh", old_commit, tmp_path, "python/src"], check=True)
    command, env = [REPOSITORY / "python/environment", "oldest"], os.environ | {"RUNLOG_PYTHON": "3.11"}
    folder = subprocess.check_output(command, env=env, text=True).strip()

    @contextmanager
    def context() -> Iterator[None]:
        paths = [tmp_path / "python/src", TESTS, Path(__file__).parent]
        with pytest.MonkeyPatch.context() as patch:
            patch.setattr("stage.sys", SimpleNamespace(executable=f"{folder}/bin/python", path=[*map(str, paths)]))
            yield

    return context


async def ask(stage: Stage, agent: Any, input: Any) -> dict[str, Any]:
    """Returns the interrupt with which a host process ends a run."""
    host = stage.spawn(agent, await stage.ask(input))
    assert (await asyncio.to_thread(host.communicate))[0] == "waiting\n"
    [asked] = await stage.interrupts()
    return asked


@pytest.mark.parametrize("graph", ["with_middleware", "in_the_tool"])
@pytest.mark.parametrize("is_cut_off", [False, True])
async def test_a_payment(
    stage: Stage, old_hosts: Any, graph: str, is_cut_off: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("GRAPH", graph)
    monkeypatch.setenv("NO_REPEAT", "pay")
    with old_hosts():
        run_id = await stage.ask(resume_input(await ask(stage, payments.agent, "!pay"), payments.EDIT))
        if is_cut_off:
            (await stage.hang(payments.agent, run_id, "pay")).kill()
    await stage.take(payments.agent, run_id)
    [result] = await stage.contents("tool")
    assert result.endswith(INTERRUPTED if is_cut_off else "paid 90")
    assert ledger.entries("amount") == ["amount 90"]


async def asks_three_times(run: runlog.Run) -> None:
    await invoke(run, sequence(lambda _: {"messages": [("ai", str([interrupt(text) for text in "abc"]))]}))


async def test_the_later_interrupts_of_a_node(stage: Stage, old_hosts: Any) -> None:
    with old_hosts():
        second = await ask(stage, asks_three_times, resume_input(await ask(stage, asks_three_times, "Hello"), 1))
    await stage.turn(asks_three_times, resume_input(second, 2), "waiting")
    await stage.turn(asks_three_times, resume_input(*await stage.interrupts(), 3))
    assert await stage.contents("assistant") == ["[1, 2, 3]"]


async def counts_to_six(run: runlog.Run) -> None:
    def node(number: int) -> Any:
        async def count(state: Any) -> dict[str, Any]:
            await ledger.reach(f"node {number}")
            return {"messages": [("ai", f"{len(state['messages'])} messages")]}

        return count

    await invoke(run, sequence(*map(node, range(1, 7))))


@pytest.mark.parametrize("old_commit", ["a141172b"])
async def test_old_and_new_hosts_take_turns(stage: Stage, old_hosts: Any) -> None:
    run_id = await stage.ask()
    with ledger.holding(["node 3"]):
        await stage.release_at(counts_to_six, run_id, "node 3")
    with old_hosts():
        (await stage.hang(counts_to_six, run_id, "node 5")).kill()
    await stage.take(counts_to_six, run_id)
    assert await stage.contents("assistant") == [f"{number} messages" for number in range(1, 7)]
    assert ledger.entries("node") == [f"node {number}" for number in (1, 2, 3, 3, 4, 5, 5, 6)]
