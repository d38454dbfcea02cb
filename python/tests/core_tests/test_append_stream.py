"""A busy client sends its appends in one long request. A proxy that passes bytes on watches it, and disturbs it."""

import asyncio
import gc
import signal
import uuid
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager, closing, suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

import pytest

import runlog
from cluster import Cluster
from stage import until

STREAM = "runlog._cluster._append_stream"
NUMBERS = range(5)


@pytest.fixture(autouse=True)
def _independent_of_speed(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(f"{STREAM}._BUSY_REQUESTS", 1)
    monkeypatch.setattr(f"{STREAM}._CHECK_INTERVAL", 0.02)
    monkeypatch.setattr(f"{STREAM}._SHORT_PAUSE", 0)
    for limit in ("_PROBE_TIMEOUT", "_MAX_PROBE_DELAY", "_IDLE_TIME", "_MAX_AGE", "_OVERDUE_TIME"):
        monkeypatch.setattr(f"{STREAM}.{limit}", 600)


@dataclass
class Connection:
    sent: bytes = b""
    is_open: bool = True

    @property
    def is_stream(self) -> bool:
        return b"Transfer-Encoding: chunked" in self.sent

    @property
    def appends(self) -> int:
        """The number of appends in its stream."""
        return self.sent.partition(b"Transfer-Encoding: chunked")[2].count(b'"producerSeq"')


class Proxy:
    def __init__(self, node: str) -> None:
        self.url, self._node = "", urlsplit(node)
        self.connections: list[Connection] = []
        self.tasks: list[asyncio.Task[None]] = []
        self.fault: Callable[[Connection, str], str | None] = lambda *_: None
        """Gets a stream, and `request` or `response`. It returns `drop` or `break` for the next bytes, or None."""

    @property
    def streams(self) -> list[Connection]:
        return [connection for connection in self.connections if connection.is_stream]

    async def serve(self, from_client: asyncio.StreamReader, to_client: asyncio.StreamWriter) -> None:
        self.connections.append(connection := Connection())
        with closing(to_client):
            from_node, to_node = await asyncio.open_connection(self._node.hostname, self._node.port)
            await asyncio.gather(
                self._pass_on(connection, "request", from_client, to_node),
                self._pass_on(connection, "response", from_node, to_client),
            )
        connection.is_open = False

    async def _pass_on(
        self, connection: Connection, direction: str, reader: asyncio.StreamReader, writer: asyncio.StreamWriter
    ) -> None:
        with closing(writer), suppress(ConnectionError):
            while data := await reader.read(1 << 16):
                if direction == "request":
                    connection.sent += data
                fault = connection.is_stream and self.fault(connection, direction)
                if fault == "break":
                    return
                if fault != "drop":
                    writer.write(data)


@asynccontextmanager
async def proxy_of(cluster: Cluster) -> AsyncIterator[Proxy]:
    proxy = Proxy(cluster.urls[0])
    server = await asyncio.start_server(
        lambda *ends: proxy.tasks.append(asyncio.create_task(proxy.serve(*ends))), "127.0.0.1", 0
    )
    proxy.url = f"http://127.0.0.1:{server.sockets[0].getsockname()[1]}"
    with closing(server):
        yield proxy
    for task in proxy.tasks:
        task.cancel()
    await asyncio.wait(proxy.tasks)


async def counting(run: runlog.Run) -> None:
    async def count(step: runlog.Step, value: int) -> None:
        step.text(str(value))
        await asyncio.sleep(0)
        step.emit({"type": "CUSTOM", "name": run.run_id, "value": value})

    for value in NUMBERS:
        await run.step("count", lambda step, value=value: count(step, value))


async def assert_runs_count(log: runlog.Client, runs: int = 5) -> None:
    for outcome in await asyncio.gather(*(log.record(counting) for _ in range(runs))):
        assert outcome.status == "completed"
        events = [event async for _, event in log.tail(outcome.run_id)]
        counted = [(event["name"], event["value"]) for event in events if event["type"] == "CUSTOM"]
        assert counted == [(outcome.run_id, value) for value in NUMBERS]
        assert [event["delta"] for event in events if "delta" in event] == [*map(str, NUMBERS)]


async def start_run(log: runlog.Client) -> dict[str, Any]:
    return await log.append(str(uuid.uuid4()), [{"type": "RUN_STARTED"}])


async def append_until(log: runlog.Client, condition: Callable[[], object]) -> None:
    async def append() -> object:
        await start_run(log)
        return condition()

    await until(append)


def has_stream(log: runlog.Client) -> bool:
    return log._session.appends._usable_stream() is not None


async def test_all_appends_of_a_busy_client_share_one_request_with_its_headers(cluster: Cluster) -> None:
    async with proxy_of(cluster) as proxy:
        async with runlog.Client(proxy.url, headers={"X-Team": "blue"}, takeover=600) as log:
            await append_until(log, lambda: has_stream(log))
            single_appends = sum(connection.sent.count(b"Producer-Seq") for connection in proxy.connections)
            await assert_runs_count(log, 20)
            assert await start_run(log) == {"firstOffset": 0, "tail": 1, "duplicate": False}
            assert sum(connection.sent.count(b"Producer-Seq") for connection in proxy.connections) == single_appends
            [stream] = proxy.streams
            assert stream.appends > 20 * len(NUMBERS)
            assert b"X-Team: blue" in stream.sent.partition(b"POST /v1/append ")[2]
        await until(lambda: not stream.is_open)


async def test_a_rejected_large_or_cancelled_append_concerns_only_its_run(cluster: Cluster) -> None:
    def emitting(event: dict[str, Any]) -> Any:
        return lambda run: run.step("emit", lambda step: step.emit(event))

    async def cancelled(run: runlog.Run) -> None:
        await log.cancel(run.run_id, within=600)
        await counting(run)

    invalid = emitting({"type": "TEXT_MESSAGE_END", "messageId": "none"})
    large = emitting({"type": "CUSTOM", "name": "large", "value": "x" * 100_000})
    async with proxy_of(cluster) as proxy, runlog.Client(proxy.url, takeover=600) as log:
        await append_until(log, lambda: has_stream(log))
        outcomes = await asyncio.gather(*map(log.record, [counting, invalid, large, cancelled]))
        assert [outcome.status for outcome in outcomes] == ["completed", "failed", "completed", "cancelled"]
        with pytest.raises(runlog.RunlogError, match="run_not_found"):
            await log.append(str(uuid.uuid4()), [{"type": "CUSTOM", "name": "n", "value": 1}])
        [stream] = proxy.streams
        assert stream.is_open
        assert b"x" * 100_000 not in stream.sent.partition(b"POST /v1/append ")[2]


@pytest.mark.parametrize("direction", ["request", "response"])
@pytest.mark.parametrize("fault", ["break", "drop"])
async def test_each_event_is_stored_once_if_the_stream_fails(
    cluster: Cluster, monkeypatch: pytest.MonkeyPatch, direction: str, fault: str
) -> None:
    def disturb(stream: Connection, at: str) -> str | None:
        if stream is not proxy.streams[0] or stream.appends < 10 or at != direction:
            return None
        if fault == "drop":
            monkeypatch.setattr(f"{STREAM}._OVERDUE_TIME", 0.2)
        return fault

    async with proxy_of(cluster) as proxy, runlog.Client(proxy.url, takeover=600) as log:
        proxy.fault = disturb
        await append_until(log, lambda: has_stream(log))
        await assert_runs_count(log)
        await until(lambda: not proxy.streams[0].is_open)
        await append_until(log, lambda: len(proxy.streams) > 1 and proxy.streams[-1].appends)


async def test_a_proxy_that_buffers_the_request_gets_no_append_in_it_and_no_second_one(
    cluster: Cluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    async with proxy_of(cluster) as proxy, runlog.Client(proxy.url, takeover=600) as log:
        proxy.fault = lambda *_: "drop"
        await append_until(log, lambda: proxy.streams)
        await assert_runs_count(log)
        monkeypatch.setattr(f"{STREAM}._PROBE_TIMEOUT", 0)
        await until(lambda: not proxy.streams[0].is_open)
        await assert_runs_count(log)
        assert [stream.appends for stream in proxy.streams] == [0]


async def test_a_stream_whose_probes_are_slow_gets_no_append(cluster: Cluster, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(f"{STREAM}._MAX_PROBE_DELAY", -600)
    async with proxy_of(cluster) as proxy, runlog.Client(proxy.url, takeover=600) as log:
        await append_until(log, lambda: proxy.streams and proxy.streams[0].sent.count(b"1\r\n\n\r\n") > 3)
        await assert_runs_count(log, 1)
        assert not any(stream.appends for stream in proxy.streams)


async def test_the_proxy_of_the_environment_gets_all_appends_without_a_stream(
    cluster: Cluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    async with proxy_of(cluster) as proxy:
        monkeypatch.setenv("http_proxy", proxy.url)
        monkeypatch.setenv("no_proxy", "")
        monkeypatch.setattr("runlog._cluster._http._is_loopback", lambda _: False)
        async with runlog.Client(cluster.urls[0], takeover=600) as log:
            await assert_runs_count(log)
        assert sum(connection.sent.count(b'"CUSTOM"') for connection in proxy.connections) >= 5 * len(NUMBERS)
        assert not proxy.streams


@pytest.mark.parametrize("limit", ["_IDLE_TIME", "_MAX_AGE"])
async def test_an_idle_or_old_stream_ends_and_the_next_has_the_newest_headers(
    cluster: Cluster, monkeypatch: pytest.MonkeyPatch, limit: str
) -> None:
    headers = {"X-Team": "blue"}
    async with proxy_of(cluster) as proxy, runlog.Client(proxy.url, headers=headers) as log:
        await append_until(log, lambda: has_stream(log))
        with monkeypatch.context() as patch:
            patch.setattr(f"{STREAM}.{limit}", 0)
            await until(lambda: not proxy.streams[0].is_open)
        assert proxy.streams[0].sent.endswith(b"0\r\n\r\n")
        headers["X-Team"] = "red"
        await append_until(log, lambda: len(proxy.streams) > 1 and proxy.streams[-1].appends)
        assert b"X-Team: red" in proxy.streams[-1].sent.partition(b"POST /v1/append ")[2]


async def test_a_secure_cluster_gets_a_stream(secure_cluster: Cluster) -> None:
    async with runlog.Client([], access=secure_cluster.operator, takeover=600) as log:
        await append_until(log, lambda: has_stream(log))
        stream = log._session.appends._usable_stream()
        await assert_runs_count(log)
        assert stream is not None
        assert next(stream._line_ids) > 5 * len(NUMBERS)


@pytest.mark.parametrize("end", [signal.SIGTERM, signal.SIGKILL])
async def test_runs_go_on_when_the_node_of_the_stream_drains_or_dies(binary: str, tmp_path: Path, end: int) -> None:
    async def agent(run: runlog.Run) -> None:
        await counting(run)
        process.send_signal(end)
        await counting(run)

    with Cluster(binary, tmp_path) as cluster:
        async with runlog.Client(cluster.urls, lease=60, takeover=600) as log:
            await append_until(log, lambda: has_stream(log))
            node = log._session.nodes.current
            process = cluster.processes[cluster.urls.index(node)]
            outcome, _ = await asyncio.gather(log.record(agent), assert_runs_count(log))
            values = [event["value"] async for _, event in log.tail(outcome.run_id) if event["type"] == "CUSTOM"]
            assert (outcome.status, values) == ("completed", [*NUMBERS, *NUMBERS])
            await append_until(log, lambda: process.poll() is not None and has_stream(log))
            assert log._session.nodes.current != node


def test_a_client_outlives_the_event_loops_of_its_streams(cluster: Cluster, caplog: pytest.LogCaptureFixture) -> None:
    log = runlog.Client(cluster.urls)
    asyncio.run(append_until(log, lambda: has_stream(log)))
    with asyncio.Runner() as paused:
        paused.run(append_until(log, lambda: has_stream(log)))
        asyncio.run(append_until(log, lambda: has_stream(log)))
        asyncio.run(log.__aexit__())
    gc.collect()
    assert [record.getMessage() for record in caplog.records if record.name == "asyncio"] == []
