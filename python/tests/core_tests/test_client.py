"""Appends, reads, the rejections of `record`, and failing nodes."""

import asyncio
import random
import signal
import subprocess
import sys
import uuid
from datetime import datetime, timedelta
from pathlib import Path
from typing import Any

import pytest
import travel

import runlog
from cluster import REPOSITORY, Cluster, free_ports
from proxy import proxy, refusal
from seeds import seeds
from stage import Stage, until, user_input

STARTED, FINISHED = {"type": "RUN_STARTED"}, {"type": "RUN_FINISHED"}


def custom(value: Any) -> dict[str, Any]:
    return {"type": "CUSTOM", "name": "n", "value": value}


async def nothing(run: runlog.Run) -> None:
    pass


async def code_of(call: Any) -> str:
    with pytest.raises(runlog.RunlogError) as raised:
        await call
    return raised.value.code


async def test_search_and_stats(log: runlog.Client) -> None:
    prefix, before = f"find {uuid.uuid4()}&", datetime.now().astimezone() - timedelta(minutes=1)
    for name in "ab":
        said = {"type": "TEXT_MESSAGE_CHUNK", "messageId": "m", "delta": f"Größe & a+b=c #{name}"}
        called = {"type": "TOOL_CALL_CHUNK", "toolCallId": "c", "toolCallName": f"tool {name}", "delta": "{}"}
        await log.append(prefix + name, [STARTED, said, called, {**FINISHED, "usage": [{"inputTokens": 3}]}])
    first = await log.search('"GRÖSSE & a+b"', prefix=prefix, since=before, status="completed", limit=1)
    assert [(hit["runId"], hit["snippet"]) for hit in first["hits"]] == [(prefix + "b", "Größe & a+b=c #b")]
    second = await log.search('"GRÖSSE & a+b"', prefix=prefix, cursor=first["cursor"])
    assert [hit["runId"] for hit in second["hits"]] == [prefix + "a"]
    assert "cursor" not in second
    assert (await log.search("a+b", prefix=prefix, until=before))["hits"] == []
    stats = await log.stats(prefix=prefix, tool="tool a")
    assert (stats["runs"]["completed"], stats["usage"][0]["inputTokens"]) == (1, 3)
    assert await code_of(log.search(" ")) == "bad_request"


async def test_append_and_read(log: runlog.Client) -> None:
    run_id = f"a/b c?ü%41-{uuid.uuid4()}"
    assert await log.run(run_id) is None
    assert await log.append(run_id, [STARTED, custom(1)]) == {"firstOffset": 0, "tail": 2, "duplicate": False}
    await asyncio.gather(*(log.append(run_id, [custom(n)]) for n in range(2, 20)))
    await log.append(run_id, (custom(n) for n in range(20, 1020)))
    assert [offset async for offset, _ in log.tail(run_id, after=1017, live=False)] == [1018, 1019]
    await log.append(run_id, [{"type": "TEXT_MESSAGE_CHUNK", "messageId": "m", "delta": "Hi"}, FINISHED])
    assert [event["value"] async for _, event in log.tail(run_id) if "value" in event] == list(range(1, 1020))
    assert [one async for one in log.tail(run_id, after=1021)] == []
    assert (await log.transcript(run_id))["messages"][0]["content"] == "Hi"
    assert (await log.run(run_id))["status"] == "completed"
    assert await code_of(log.append(run_id, [custom(0)])) == "run_ended"
    assert await code_of(anext(log.tail("unknown"))) == "run_not_found"


async def test_producer_numbers(log: runlog.Client) -> None:
    run_id = str(uuid.uuid4())
    await log.append(run_id, [STARTED], producer="pü", seq=0)
    assert (await log.append(run_id, [STARTED], producer="pü", seq=0))["duplicate"]
    assert await code_of(log.append(run_id, [custom(1)], producer="pü", seq=2)) == "producer_gap"
    assert await code_of(log.append(run_id, [{"type": "CUSTOM"}])) == "invalid_event"
    assert await code_of(log.append(run_id, [custom("x" * (18 << 20))])) == "too_large"
    assert (await log.append(run_id, [custom(1)]))["tail"] == 2
    with pytest.raises(ValueError, match="both producer and seq"):
        await log.append(run_id, [custom(1)], producer="pü")


async def test_the_same_key_gives_the_same_run(stage: Stage) -> None:
    key, input = str(uuid.uuid4()), user_input("Hello")
    assert len({await stage.log.ask(input, thread_id=stage.thread_id, key=key) for _ in range(2)}) == 1
    assert await code_of(stage.ask()) == "thread_busy"


@pytest.mark.parametrize("option", ["key", "run_id"])
async def test_a_key_or_an_id_fails_with_another_input(stage: Stage, option: str) -> None:
    once: dict[str, Any] = {"thread_id": stage.thread_id, option: f"test:{uuid.uuid4()}"}
    first = await stage.log.ask({"item": "lamp"}, **once)
    assert await stage.log.ask({"item": "lamp"}, **once) == first
    assert await code_of(stage.log.ask({"item": "desk"}, **once)) == "key_conflict"


async def test_record_names_why_it_cannot_have_a_run(stage: Stage) -> None:
    run_id, go_on = f"test:{uuid.uuid4()}", asyncio.Event()

    async def agent(run: runlog.Run) -> Any:
        await go_on.wait()
        return run.input["n"], run.thread_id, run.taken_over

    recording = asyncio.create_task(stage.log.record(agent, run_id=run_id, thread_id=stage.thread_id, input={"n": 1}))
    await until(lambda: stage.log.run(run_id))
    async with runlog.Client(stage.cluster.urls) as other:
        assert await code_of(stage.log.record(nothing, run_id=run_id)) == "lease_held"
        assert await code_of(other.record(nothing, run_id=run_id, wait=0.2)) == "lease_held"
        assert await code_of(other.record(nothing, run_id=run_id, thread_id="test:other")) == "run_exists"
        assert await code_of(other.record(nothing, thread_id=stage.thread_id)) == "thread_busy"
        waiting = asyncio.create_task(other.record(nothing, thread_id=stage.thread_id, wait=60))
        go_on.set()
        assert (await recording).result == (1, stage.thread_id, False)
        assert (await waiting).status == "completed"
        assert await code_of(other.record(nothing, run_id=run_id)) == "run_ended"
    assert await code_of(other.run(run_id)) == "closed"


async def test_no_node_responds(cluster: Cluster) -> None:
    async with runlog.Client(f"http://127.0.0.1:{free_ports(1)[0]}") as log:
        assert await code_of(log.record(nothing)) == "unreachable"
    with proxy(cluster.urls[0], lambda *_: (200, b"<html>Please sign in</html>")) as url:
        async with runlog.Client(url) as log:
            with pytest.raises(runlog.RunlogError, match=r"not from a runlog node.*Please sign in"):
                await log.run("any")


@pytest.mark.parametrize(
    ("arguments", "text"),
    [
        ({"urls": "localhost:4437"}, "not the address of a node"),
        ({"urls": "http://a:1,http://b:2"}, "as a list"),
        ({"urls": []}, "at least one node"),
        ({"urls": "http://a", "lease": 15_000}, "seconds"),
        ({"urls": "http://a", "access": "rlk_secret\nmore"}, "^access does not contain a key or a ticket$"),
    ],
)
def test_wrong_arguments(arguments: dict[str, Any], text: str) -> None:
    with pytest.raises(ValueError, match=text):
        runlog.Client(**arguments)


def test_no_framework_is_imported() -> None:
    check = "import runlog, sys; assert not {'agents', 'langgraph', 'pydantic'} & set(sys.modules)"
    subprocess.run([sys.executable, "-c", check], cwd=REPOSITORY / "python/src", check=True)


@pytest.mark.parametrize("seed", seeds(3))
async def test_each_event_is_stored_once_if_responses_get_lost(stage: Stage, seed: int) -> None:
    chance, run_id = random.Random(seed), str(uuid.uuid4())
    with proxy(stage.cluster.urls[0], lambda *_: chance.choice(["before", "after", (502, b""), None, None])) as url:
        async with runlog.Client([url] * 8) as log:
            for event in [STARTED, *map(custom, range(20)), FINISHED]:
                await log.append(run_id, [event])
            assert [event.get("value") async for _, event in log.tail(run_id)] == [None, *range(20), None]
            outcome = await log.record(travel.agent, thread_id=stage.thread_id, input=user_input("Hello"), wait=60)
    assert await stage.contents("assistant") == [outcome.result[0], outcome.result[3]]
    assert len(stage.cluster.step_records(outcome.run_id)) == 8


async def test_nodes_die_and_hang_during_a_run(binary: str, tmp_path: Path) -> None:
    async def agent(run: runlog.Run) -> None:
        async def model(step: runlog.Step, node: int) -> None:
            for number in range(20):
                step.text(f"{number} ")
                await asyncio.sleep(0.005)
                if number == 10:
                    cluster.processes[node % 3].send_signal(signal.SIGKILL if node < 3 else signal.SIGSTOP)

        for node in range(4):
            await run.step("model", lambda step, node=node: model(step, node))
            cluster.kill(node % 3)
            cluster.start(node % 3)
            await asyncio.to_thread(cluster.wait_until_ready)

    async def read(run_id: str) -> list[tuple[int, dict[str, Any]]]:
        return [one async for one in log.tail(run_id)]

    with Cluster(binary, tmp_path) as cluster:
        async with runlog.Client(cluster.urls, lease=4) as log:
            run_id = await log.ask({})
            outcome, events = await asyncio.gather(log.record(agent, run_id=run_id), read(run_id))
    assert outcome.status == "completed"
    assert [offset for offset, _ in events] == list(range(len(events)))
    assert "".join(event.get("delta", "") for _, event in events) == "".join(f"{n} " for n in range(20)) * 4


async def test_each_node_is_asked_once_for_a_damaged_run(cluster: Cluster) -> None:
    asked: list[str] = []

    def damaged(method: str, path: str) -> tuple[int, bytes]:
        asked.append(path)
        return refusal(500, "archive_damaged")

    with proxy(cluster.urls[0], damaged) as first, proxy(cluster.urls[1], damaged) as second:
        async with runlog.Client([first, second]) as log:
            assert await code_of(log.transcript("r")) == "archive_damaged"
    assert len(asked) == 2
