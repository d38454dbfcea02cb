"""What nodes and tools give to LangGraph's stream writer."""

import math
from typing import Any

import pytest
from comparison import Script
from features import Forecast, chain, loop
from langchain_core.tools import tool
from langgraph.config import get_stream_writer
from langgraph.types import interrupt

from runlog.langgraph import invoke
from stage import Stage


def writes(value: Any) -> Any:
    return lambda _: get_stream_writer()(value)


async def progress_of(stage: Stage, *nodes: Any, status: str = "completed", is_on: bool = True) -> list[Any]:
    outcome = await stage.turn(lambda run: invoke(run, chain(*nodes).compile(), stream_custom=is_on), status=status)
    return [one["value"] for one in await stage.events(outcome.run_id, "CUSTOM") if one["name"] == "data-custom"]


@pytest.mark.parametrize("is_on", [True, False])
async def test_nodes_subgraphs_and_tools(stage: Stage, is_on: bool) -> None:
    @tool
    async def search() -> str:
        """Searches."""
        get_stream_writer()({"__interrupt__": ["only data"]})
        return str(interrupt("More?"))

    nodes = writes("node"), chain(writes("subgraph")).compile(), loop(Script(rounds=[[("search", {})]]), search)
    progress = await progress_of(stage, *nodes, status="waiting", is_on=is_on)
    assert progress == (["node", "subgraph", {"__interrupt__": ["only data"]}] if is_on else [])
    assert [one["message"] for one in await stage.interrupts()] == ["More?"]


async def test_values_that_are_not_json(stage: Stage, warned: pytest.LogCaptureFixture) -> None:
    circle: list[Any] = []
    circle.append(circle)
    values = Forecast(celsius=21), circle, (b"ab", math.nan), None
    assert await progress_of(stage, *map(writes, values)) == [{"celsius": 21}, ["YWI=", None], None]
    assert "stream_custom drops" in warned.text


async def test_readers_get_it_while_the_node_runs_and_before_a_failure(stage: Stage) -> None:
    async def work(_: Any) -> None:
        get_stream_writer()("begun")
        async for _, event in stage.log.follow(stage.thread_id):
            if event.get("value") == "begun":
                get_stream_writer()("giving up")
                raise ConnectionError

    assert await progress_of(stage, work, status="failed") == ["begun", "giving up"]
