"""The appends of many runs share requests. A proxy counts them. Like many reverse proxies, it holds data back."""

import asyncio
import json
import re
import uuid
from collections import Counter
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager, closing, suppress
from functools import partial
from typing import Any
from urllib.parse import urlsplit

import httpx
import pytest

import runlog
from cluster import Cluster
from runlog._cluster._request_failures import is_transient
from stage import until

SHARED, SINGLE, RENEWAL = "POST /v1/append", "POST /v1/runs/*/events", "PUT /v1/leases"
NUMBERS = range(5)


class Proxy:
    def __init__(self, cluster: Cluster) -> None:
        self.node = httpx.AsyncClient(base_url=cluster.urls[0], timeout=60, trust_env=False)
        self.requests: list[tuple[str, bytes]] = []
        self.connections: list[asyncio.Task[Any] | None] = []
        self.most_open = 0
        """The most connections at a time. A busy machine needs more in total, because idle connections expire."""
        self._open: set[asyncio.StreamWriter] = set()
        self.is_patient = False
        """Whether it repeats a request until the node has carried it out. The client then notices no election."""
        self.fault: str | int | None = None
        """For shared requests: when the connection breaks, or the status of the response."""
        self.unstuck = asyncio.Event()
        """Requests with the word `stuck` wait for this."""

    def routes(self) -> Counter[str]:
        return Counter(route for route, _ in self.requests)

    async def serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self.connections.append(asyncio.current_task())
        # If one side breaks its connection, so does the proxy on the other side.
        with closing(writer), suppress(asyncio.IncompleteReadError, ConnectionError, httpx.TransportError):
            while await self._forward(reader, writer):
                pass
        self._open.discard(writer)

    async def _forward(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> bool:
        first, *lines = (await reader.readuntil(b"\r\n\r\n")).decode().strip().split("\r\n")
        method, target, _ = first.split()
        headers = dict(line.split(": ", 1) for line in lines)
        body = await reader.readexactly(int(headers.get("Content-Length", 0)))
        route = f"{method} {re.sub('runs/[^/]+', 'runs/*', urlsplit(target).path)}"
        if route != RENEWAL:  # one thread sends these, and leaves a connection behind after each timeout
            self._open.add(writer)
            self.most_open = max(self.most_open, len(self._open) + 1)
        fault = self.fault if route == SHARED else None
        if route == "POST /v1/cancels":
            target = "/v1/unknown"  # so only appends and renewals report a cancel
        else:
            self.requests.append((route, body))
        if b"stuck" in body:
            await self.unstuck.wait()
        if fault == "before":
            return False
        if isinstance(fault, int):
            response = httpx.Response(fault, text="<html>Not from a node</html>")
        else:
            send = partial(self.node.request, method, target, content=body, headers=headers)
            response = await (until(lambda: final_response(send)) if self.is_patient else send())
        if fault == "after":
            return False
        data, connection = response.content, response.headers.get("Connection", "keep-alive")
        head = f"HTTP/1.1 {response.status_code} -\r\nContent-Length: {len(data)}\r\nConnection: {connection}\r\n\r\n"
        writer.write(head.encode() + (data[: len(data) // 2] if fault == "half" else data))
        return fault != "half"


async def final_response(send: Callable[[], Awaitable[httpx.Response]]) -> httpx.Response | None:
    """Returns the response without its heartbeats, or None if the request or one of its appends must be repeated."""
    try:
        response = await send()
    except httpx.TransportError:
        return None
    if is_transient(response.status_code):
        return None
    if response.url.path != "/v1/append":
        return response
    results = [line for line in response.content.splitlines(keepends=True) if line.strip()]
    is_stored = sum("tail" in json.loads(line) for line in results) == response.request.content.count(b"\n")
    return httpx.Response(response.status_code, content=b"".join(results)) if is_stored else None


@asynccontextmanager
async def behind_proxy(cluster: Cluster) -> AsyncIterator[tuple[runlog.Client, Proxy]]:
    proxy = Proxy(cluster)
    async with proxy.node, await asyncio.start_server(proxy.serve, "127.0.0.1", 0) as server:
        url = f"http://127.0.0.1:{server.sockets[0].getsockname()[1]}"
        async with runlog.Client(url, lease=8, takeover=600) as log:  # late renewals must not lose the runs
            yield log, proxy
        server.close()  # a late renewal must not begin a request while the proxy closes its client
        await asyncio.gather(*filter(None, proxy.connections))


Go = Callable[[], Awaitable[list[runlog.Outcome]]]


async def start_runs(log: runlog.Client, agents: list[Any]) -> tuple[list[str], Go]:
    """Starts runs, 20 at a time. Their agents wait for the function, which returns the outcomes."""
    gate, begun = asyncio.Event(), asyncio.Semaphore(20)
    ids, tasks = {}, []

    async def record(number: int) -> runlog.Outcome:
        async def waiting(run: runlog.Run) -> None:
            ids[number] = run.run_id
            begun.release()
            await gate.wait()
            await agents[number](run)

        await begun.acquire()
        return await log.record(waiting, wait=600)  # on a busy machine, the proxy can miss connections for a while

    async def go() -> list[runlog.Outcome]:
        gate.set()
        return await asyncio.gather(*tasks)

    tasks += [asyncio.create_task(record(number)) for number in range(len(agents))]
    await until(lambda: len(ids) == len(agents))
    return [ids[number] for number in range(len(agents))], go


def emitting(event: dict[str, Any], name: str = "emit") -> Callable[[runlog.Run], Awaitable[None]]:
    async def emit(step: runlog.Step) -> None:
        step.emit(event)

    return lambda run: run.step(name, emit)


async def counting(run: runlog.Run) -> None:
    """Makes five appends, and the end of its run is one more."""
    for value in NUMBERS:
        await emitting({"type": "CUSTOM", "name": run.run_id, "value": value})(run)


async def assert_all_count(cluster: Cluster, go: Go) -> None:
    outcomes = await go()
    assert {outcome.status for outcome in outcomes} == {"completed"}
    for outcome in outcomes:
        events = [stored["event"] for stored in cluster.get(f"/v1/runs/{outcome.run_id}/events")["events"]]
        counted = [(event["name"], event["value"]) for event in events if event["type"] == "CUSTOM"]
        assert counted == [(outcome.run_id, value) for value in NUMBERS]


async def test_400_runs_need_few_connections_and_requests(cluster: Cluster, monkeypatch: pytest.MonkeyPatch) -> None:
    # After one timeout or error, each append of a shared request is repeated alone. Without both, the counts follow
    # from the order of the requests, and not from the speed of the machine.
    for limit in ("_SHORT_TIME", "_RESPONSE_TIME", "_POLL_GRACE_TIME"):
        monkeypatch.setattr(f"runlog._cluster._retry_policy.{limit}", 600)
    monkeypatch.setattr("runlog._cluster._connections.CONNECT_TIME", 600)
    monkeypatch.setattr("runlog._cluster._append_batching._SLOW_TIME", 600)
    async with behind_proxy(cluster) as (log, proxy):
        proxy.is_patient = True
        _, go = await start_runs(log, [counting] * 400)
        await until(lambda: any(route == RENEWAL and body.count(b"runId") == 400 for route, body in proxy.requests))
        earlier = len(proxy.requests)
        await assert_all_count(cluster, go)
        requests = sum(route != RENEWAL for route, _ in proxy.requests[earlier:])  # a timer sends the renewals
        print(f"2400 appends in {requests} requests, {proxy.most_open} connections")
        assert requests < 400
        assert proxy.most_open < 400 / 5
        others = [route for route, _ in proxy.requests if route not in (SHARED, SINGLE, RENEWAL)]
        # A run is created, and its records, events and branch are read once.
        assert len(others) < 4.5 * 400


async def test_a_lone_run_sends_single_requests(cluster: Cluster) -> None:
    async with behind_proxy(cluster) as (log, proxy):
        assert (await log.record(counting)).status == "completed"
        assert proxy.routes()[SHARED] == 0


@pytest.mark.parametrize("fault", ["before", "after", "half", 502, 200, 404])
async def test_each_event_is_stored_once_if_shared_requests_fail(cluster: Cluster, fault: str | int) -> None:
    async with behind_proxy(cluster) as (log, proxy):
        _, go = await start_runs(log, [counting] * 10)
        proxy.requests.clear()
        proxy.fault = fault
        await assert_all_count(cluster, go)
        assert proxy.routes()[SHARED] > 0
        if fault == 404:  # a node without the route is not asked again in each round
            assert proxy.routes()[SHARED] < 11


async def test_a_rejected_fenced_cancelled_or_large_append_concerns_only_its_run(cluster: Cluster) -> None:
    large = emitting({"type": "CUSTOM", "name": "large", "value": "x" * 100_000})
    invalid = emitting({"type": "TEXT_MESSAGE_END", "messageId": "none"})
    async with behind_proxy(cluster) as (log, proxy):
        ids, go = await start_runs(log, [*[counting] * 12, invalid, large])
        cluster.post(f"/v1/runs/{ids[10]}/lease", {"holder": "other", "steal": True, "ifEpoch": 1})
        cluster.post(f"/v1/runs/{ids[11]}/cancel", {"withinMs": 600_000})
        statuses = [outcome.status for outcome in await go()]
        assert statuses == [*["completed"] * 10, "fenced", "cancelled", "failed", "completed"]
        assert [route for route, body in proxy.requests if len(body) > 100_000] == [SINGLE]


async def test_requests_without_a_response_do_not_delay_other_runs(cluster: Cluster) -> None:
    async with behind_proxy(cluster) as (log, proxy):
        _, go_stuck = await start_runs(log, [emitting({"type": "CUSTOM", "name": "n", "value": 1}, "stuck")] * 5)
        _, go = await start_runs(log, [counting] * 5)
        stuck = asyncio.ensure_future(go_stuck())
        await until(lambda: sum(body.count(b"stuck") for _, body in proxy.requests) >= 5)
        await assert_all_count(cluster, go)
        proxy.unstuck.set()
        assert {outcome.status for outcome in await stuck} == {"completed"}


async def test_append_has_the_same_results_and_errors_in_a_shared_request(cluster: Cluster) -> None:
    async with behind_proxy(cluster) as (log, proxy):
        appends = [log.append(str(uuid.uuid4()), [{"type": "RUN_STARTED"}]) for _ in range(9)]
        missing = log.append(str(uuid.uuid4()), [{"type": "CUSTOM", "name": "n", "value": 1}])
        *results, error = await asyncio.gather(*appends, missing, return_exceptions=True)
        assert results == [{"firstOffset": 0, "tail": 1, "duplicate": False}] * 9
        assert isinstance(error, runlog.RunlogError)
        assert error.code == "run_not_found"
        assert proxy.routes()[SHARED] == 1


@asynccontextmanager
async def speaking(log: runlog.Client, count: int) -> AsyncIterator[dict[str, runlog.Step]]:
    """Yields open steps by their runs. Each has stored the text "a". They return after the block."""
    steps: dict[str, runlog.Step] = {}
    over = asyncio.Event()

    async def agent(run: runlog.Run) -> None:
        async def model(step: runlog.Step) -> None:
            step.text("a")
            await run.step("stores the text", lambda _: None)
            steps[run.run_id] = step
            await over.wait()

        await run.step("model", model)

    ended = asyncio.gather(*(log.record(agent) for _ in range(count)))
    await until(lambda: len(steps) == count)
    try:
        yield steps
    finally:
        over.set()
        await ended


def deltas_of(cluster: Cluster, run_id: str) -> list[str]:
    events = [stored["event"] for stored in cluster.get(f"/v1/runs/{run_id}/events")["events"]]
    return [event["delta"] for event in events if "delta" in event]


@asynccontextmanager
async def busy(log: runlog.Client, proxy: Proxy, monkeypatch: pytest.MonkeyPatch) -> AsyncIterator[None]:
    """Makes all appends wait for a shared request, which leaves after the block."""
    monkeypatch.setattr("runlog._cluster._append_batching._SLOW_TIME", 600)
    stuck = asyncio.gather(*(log.append(str(uuid.uuid4()), [{"type": "RUN_STARTED", "stuck": n}]) for n in (1, 2)))
    await until(lambda: sum(b"stuck" in body for _, body in proxy.requests) == 2)
    yield
    proxy.unstuck.set()
    await stuck


@pytest.mark.parametrize("fault", [None, "before", "after", "half", 502, 404])
async def test_text_joins_until_its_request_leaves_and_is_stored_once(
    cluster: Cluster, monkeypatch: pytest.MonkeyPatch, fault: str | int | None
) -> None:
    async with behind_proxy(cluster) as (log, proxy):
        async with speaking(log, 4) as steps:
            async with busy(log, proxy, monkeypatch):
                proxy.fault = fault
                for letter in "bcd":
                    for step in steps.values():
                        await asyncio.to_thread(step.text, letter)
            await until(lambda: any(route == SHARED and b'"delta":"b' in body for route, body in proxy.requests))
            for step in steps.values():
                step.text("e")
            await until(lambda: all(deltas_of(cluster, id)[-1].endswith("e") for id in steps))  # while the steps run
        assert [deltas_of(cluster, id) for id in steps] == [["a", "bcd", "e"]] * 4
        assert {(await log.run(id))["status"] for id in steps} == {"completed"}


@pytest.mark.parametrize("end", ["return", "drain"])
async def test_the_end_of_a_step_does_not_wait_for_delayed_text(
    cluster: Cluster, monkeypatch: pytest.MonkeyPatch, end: str
) -> None:
    async with behind_proxy(cluster) as (log, proxy):
        async with speaking(log, 1) as steps:
            [(id, step)] = steps.items()
            monkeypatch.setattr("runlog._cluster._append_batching._PAUSE_PER_TEXT", 600)
            monkeypatch.setattr("runlog._cluster._append_batching._MAX_TEXT_PAUSE", 600)
            async with busy(log, proxy, monkeypatch):
                step.text("b")
            for letter in "cd":
                await until(lambda: deltas_of(cluster, id) == ["a", "b"])
                step.text(letter)
                await log.run(id)
            if end == "drain":
                await log.drain(within=0)
        assert deltas_of(cluster, id) == ["a", "b", "cd"]


async def test_shared_text_meets_a_cancel_and_a_takeover(cluster: Cluster, monkeypatch: pytest.MonkeyPatch) -> None:
    async with behind_proxy(cluster) as (log, proxy), speaking(log, 3) as steps:
        healthy, fenced, cancelled = steps
        async with busy(log, proxy, monkeypatch):
            for step in steps.values():
                step.text("b")
            cluster.post(f"/v1/runs/{fenced}/lease", {"holder": "other", "steal": True, "ifEpoch": 1})
            cluster.post(f"/v1/runs/{cancelled}/cancel", {"withinMs": 600_000})
        await until(lambda: cluster.get(f"/v1/runs/{cancelled}")["status"] == "cancelled")
        assert [deltas_of(cluster, id) for id in (healthy, fenced, cancelled)] == [["a", "b"], ["a"], ["a", "b"]]


async def test_rejected_or_late_progress_concerns_no_other_event(cluster: Cluster) -> None:
    too_deep: list[Any] = []
    for _ in range(300):
        too_deep = [too_deep]
    steps: list[runlog.Step] = []

    def report(step: runlog.Step) -> None:
        steps.append(step)
        for value in (1, too_deep, 2):
            step.progress("data-count", value)

    async def agent(run: runlog.Run) -> None:
        await run.step("report", report)
        steps[0].progress("data-count", 3)

    async with runlog.Client(cluster.urls) as log:
        outcome = await log.record(agent)
        values = [event["value"] async for _, event in log.tail(outcome.run_id) if event["type"] == "CUSTOM"]
    assert (outcome.status, values) == ("completed", [1, 2])
