"""A read that does not follow gives everything or raises, also if its node stops or its run is deleted."""

from collections.abc import Iterator
from urllib.parse import parse_qs, urlsplit

import pytest

import runlog
from cluster import Cluster
from proxy import proxy
from runlog._cluster._step_record_reads import read_thread_step_records

COUNT = 8
"""The events of a long run, which need several pages."""


@pytest.fixture(scope="module")
def nodes(binary: str, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    with Cluster(binary, tmp_path_factory.mktemp("reads")) as started:
        yield started


def write_long_run(nodes: Cluster, run_id: str, thread_id: str, *, records: bool = False) -> None:
    padding = "x" * 1_500_000
    record = {"type": "RAW", "source": "runlog.record", "event": {"step": "a#1", "value": padding}}
    large = record if records else {"type": "CUSTOM", "name": "padding", "value": padding}
    for event in [{"type": "RUN_STARTED", "threadId": thread_id}, *[large] * (COUNT - 2), {"type": "RUN_FINISHED"}]:
        nodes.post(f"/v1/runs/{run_id}/events", [event])


async def test_tail_continues_on_another_node(nodes: Cluster) -> None:
    write_long_run(nodes, "stopped", "stopped")
    offsets = []
    async with runlog.Client(nodes.urls[::-1]) as log:
        async for offset, _ in log.tail("stopped", live=False):
            if offset == 0:
                nodes.processes[2].terminate()
                nodes.processes[2].wait()
            offsets.append(offset)
    nodes.start(2)
    nodes.wait_until_ready()
    assert offsets == [*range(COUNT)]


async def test_tail_raises_if_the_run_is_deleted(nodes: Cluster) -> None:
    write_long_run(nodes, "deleted", "deleted")
    async with runlog.Client(nodes.urls) as log:
        events = aiter(log.tail("deleted", live=False))
        await anext(events)
        nodes.http.delete("/v1/runs/deleted").raise_for_status()
        with pytest.raises(runlog.RunlogError) as raised:
            _ = [event async for event in events]
    assert raised.value.code == "run_deleted"


async def test_a_takeover_gets_no_part_of_the_records_of_a_deleted_run(nodes: Cluster) -> None:
    write_long_run(nodes, "first", "graph", records=True)
    write_long_run(nodes, "second", "graph", records=True)

    def delete_after_the_first_page(method: str, path: str) -> None:
        if "cursor" in parse_qs(urlsplit(path).query):
            nodes.http.delete("/v1/runs/first")

    with proxy(nodes.urls[0], delete_after_the_first_page) as url:
        async with runlog.Client(url) as log:
            records = (await read_thread_step_records(log._nodes, "graph", None, 30)).records
    assert [record["runId"] for record in records] == ["second"] * (COUNT - 2)
