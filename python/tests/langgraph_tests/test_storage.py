"""How much the checkpoints store, and which runs they need."""

import json
import random
from typing import Any

import graphs
import pytest
from langchain_core.messages import AIMessage
from langchain_core.tools import tool
from langgraph.graph import START, MessagesState, StateGraph
from langgraph.prebuilt import ToolNode
from langgraph.types import Send

import runlog
from runlog.langgraph._state._record_format import RecordFormat, SerializedValue
from seeds import seeds
from stage import Stage, user_input


def record_bytes(stage: Stage, run_id: str) -> int:
    """Counts the whole events, as they are stored."""
    wrapped = [{"type": "RAW", "source": "runlog.record", "event": one} for one in stage.cluster.step_records(run_id)]
    return sum(len(json.dumps(event, separators=(",", ":"))) for event in wrapped)


def whole_state_bytes(stage: Stage, run_id: str) -> int:
    return sum(len(record.get("state", record.get("statePart", ""))) for record in stage.cluster.step_records(run_id))


async def test_the_records_of_100_turns_grow_linearly(stage: Stage) -> None:
    agent, chance = graphs.runs(graphs.chat()), random.Random(1)
    asked = [chance.randbytes(150).hex() + (" !weather" if turn % 2 else "") for turn in range(100)]
    outcomes = [await stage.turn(agent, text) for text in asked]
    whole_states = [whole_state_bytes(stage, outcome.run_id) for outcome in outcomes]
    sizes = [record_bytes(stage, one.run_id) - whole for one, whole in zip(outcomes, whole_states, strict=True)]
    assert 0 < sum(whole_states) < 2 * sum(sizes)
    transcript = len(stage.cluster.http.get(f"/v1/threads/{stage.thread_id}/transcript").content)
    print(f"records: {sum(sizes)} bytes, transcript: {transcript} bytes, turns 3 and 4: {sizes[2:4]}")
    # If each turn stored the earlier messages again, the second half would be three times as large as the first.
    assert sum(sizes[50:]) < 1.2 * sum(sizes[:50])
    assert sum(sizes[90:]) < 1.3 * sum(sizes[10:20])
    assert sum(sizes) < 4 * transcript  # about 3 is usual, and a new release of LangGraph can add fields
    assert await stage.contents() == [message.text for message in outcomes[-1].result["messages"]]


async def test_subgraphs_and_send_do_not_store_earlier_messages_again(stage: Stage) -> None:
    builder = StateGraph(MessagesState).add_node("inner", graphs.chat())
    graph = builder.add_conditional_edges(START, lambda state: [Send("inner", state)]).compile()
    first = await stage.turn(graphs.runs(graph), random.Random(1).randbytes(200_000).hex())
    second = await stage.turn(graphs.runs(graph), "!weather")
    assert 200_000 < record_bytes(stage, first.run_id) < 400_000
    assert record_bytes(stage, second.run_id) < 15_000


@pytest.mark.parametrize("node", [graphs.tool_node, ToolNode])
async def test_a_large_tool_result(stage: Stage, node: Any) -> None:
    content = random.Random(1).randbytes(1 << 20).hex()

    @tool
    def download() -> str:
        """Returns 2 MiB."""
        return content

    agent = graphs.runs(graphs.chat(tools=node([download])))
    await stage.turn(agent, "!download")
    assert (await stage.turn(agent)).result["messages"][2].text == content


def echo(state: MessagesState) -> dict[str, Any]:
    return {"messages": [AIMessage("+".join(m.text for m in state["messages"] if m.type == "human"))]}


ECHO = graphs.runs(graphs.sequence(echo))


async def branch(stage: Stage, text: str, **members: Any) -> str:
    return stage.cluster.post("/v1/runs", {"threadId": stage.thread_id, "input": user_input(text), **members})["runId"]


async def test_the_state_is_that_of_the_branch(stage: Stage) -> None:
    first, second = await stage.turn(ECHO, "a"), await stage.turn(ECHO, "b")
    await stage.take(ECHO, await branch(stage, "c", parentRunId=first.run_id))
    stage.cluster.http.delete(f"/v1/runs/{second.run_id}").raise_for_status()
    await stage.turn(ECHO, "d")
    await stage.take(ECHO, await branch(stage, "e", newBranch=True))
    assert await stage.contents("assistant") == ["a", "a+c", "a+c+d", "e"]


@pytest.mark.parametrize(("deleted", "named_as_parent"), [(0, False), (1, False), (2, True)])
async def test_a_missing_run_is_named(stage: Stage, deleted: int, named_as_parent: bool) -> None:
    ids = [(await stage.turn(ECHO, text)).run_id for text in "abc"]
    run_id = await branch(stage, "d", **({"parentRunId": ids[2]} if named_as_parent else {}))
    stage.cluster.http.delete(f"/v1/runs/{ids[deleted]}").raise_for_status()
    error = (await stage.take(ECHO, run_id, "failed")).error
    assert isinstance(error, runlog.RunlogError)
    assert error.code == "run_deleted"
    assert ids[deleted] in str(error)


@pytest.mark.parametrize("seed", seeds(20))
def test_a_reader_gets_each_value_that_was_written(seed: int) -> None:
    chance, writer, reader, data = random.Random(seed), RecordFormat(), RecordFormat(), b""
    for _ in range(30):
        at, size = chance.randint(0, len(data)), chance.choice([0, 1, 100, 5000, 600_000 if seed == 0 else 40_000])
        added = chance.choice([chance.randbytes(size), b"\0" * size, b"ab\n" * size, data[:size]])
        data = (data[:at] + added + data[at + chance.choice([0, 10, 3000]) :])[:1_000_000]
        operations = writer.split([["value", SerializedValue("bytes", data)]])
        if chance.random() < 0.2:
            if chance.random() < 0.5:
                writer.encode(operations)
            continue  # the log has rejected the record
        while not writer.fits():
            text = writer.encode(writer.split([]))
            assert writer.decode(text) == reader.decode(text) == []
        text = writer.encode(operations)
        for format in (writer, reader):
            assert format.join(format.decode(text)[0][1]) == ("bytes", data)
