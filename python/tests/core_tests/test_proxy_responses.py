"""Responses that are not from runlog, and silent nodes. The node and the proxy are mocks."""

import asyncio
import math
import re
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager, suppress
from types import SimpleNamespace
from typing import Any

import pytest

import runlog
from runlog._cluster import _api_paths, _nodes, _proxy_rejection_detection, _retry_policy
from runlog._cluster._access import Access
from runlog._cluster._connections import Connections
from runlog._cluster._event_streams import follow_thread
from runlog._cluster._http import ProxyTransport, Request, Response, Silence
from runlog._cluster._level_check import LevelCheck
from runlog._cluster._nodes import Nodes
from stage import until


def http_response(status: int, body: str = "", header: str = "Content-Type: text/html") -> str:
    return f"HTTP/1.1 {status} -\r\n{header}\r\nContent-Length: {len(body)}\r\n\r\n{body}"


def node(request: str) -> str:
    if "text/event-stream" in request:
        return http_response(200, 'id: 1.0\ndata: {"tail":5}\n\n', "Content-Type: text/event-stream")
    return http_response(200, '{"runId":"r","tail":5,"runs":[]}')


PAGES = {
    "a login page": http_response(200, "<html>Sign in</html>"),
    "an empty success": http_response(200),
    "no content": http_response(204),
    "other JSON": http_response(200, '{"status":"ok"}'),
    "a redirect": http_response(302, header="Location: /login"),
    "401": http_response(401),
    "JSON with a code": http_response(403, '{"code":"fenced","message":"no"}'),
    "another's problem": http_response(404, '{"type":"about:blank","code":"run_not_found"}'),
    "413 for all": http_response(413),
    "521": http_response(521, "<html>Web server is down</html>"),
}


@asynccontextmanager
async def mock(respond: Callable[[str], str]) -> AsyncIterator[str]:
    """Yields the address of a server. `respond` gets the head of a request. An empty result means silence."""
    writers = []

    async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        writers.append(writer)
        with suppress(asyncio.IncompleteReadError, ConnectionError):
            while head := (await reader.readuntil(b"\r\n\r\n")).decode():
                await reader.readexactly(sum(map(int, re.findall(r"Content-Length: (\d+)", head))))
                writer.write(respond(head).encode())
        writer.close()

    async with await asyncio.start_server(serve, "127.0.0.1", 0) as server:
        try:
            yield f"http://127.0.0.1:{server.sockets[0].getsockname()[1]}"
        finally:
            for writer in writers:
                writer.close()


@asynccontextmanager
async def nodes_at(*urls: str) -> AsyncIterator[Nodes]:
    level_check = LevelCheck()
    level_check.has_passed = True
    nodes = Nodes(urls, Access(), None, level_check)
    try:
        yield nodes
    finally:
        await nodes.close()


def append(nodes: Nodes, events: bytes = b"[]") -> Awaitable[Any]:
    return nodes.send("POST", "/v1/runs/r/events", events, retry_timeout=math.inf)


def claim(nodes: Nodes) -> Awaitable[Any]:
    return nodes.send("POST", "/v1/claims", {}, retry_timeout=math.inf, wait=0.01)


async def follow(nodes: Nodes) -> Any:
    events: Any = follow_thread(nodes, "t", "c0.0")
    try:
        return (await anext(events))[1]
    finally:
        await events.aclose()


@pytest.mark.parametrize("kind", PAGES)
async def test_responses_of_a_proxy(kind: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(_proxy_rejection_detection, "_WRONG_ADDRESS_TIME", 0.0)
    pages: list[str] = []
    async with mock(lambda request: pages.pop() if pages else node(request)) as url:
        for use in (append, claim, follow):
            async with nodes_at(url) as nodes:
                if kind != "521":
                    pages.append(PAGES[kind])
                    with pytest.raises(runlog.RunlogError, match=r"unreachable: .* not from a runlog node"):
                        await use(nodes)
                await use(nodes)  # from now on, the address is known to be right
                pages.append(PAGES[kind])
                assert (await use(nodes))["tail"] == 5
                assert not pages


async def test_other_json_is_neither_a_conversation_nor_the_keys_of_the_cluster() -> None:
    async with mock(lambda _: PAGES["other JSON"]) as url, nodes_at(url) as nodes:
        for path in ("runs/r/transcript", "threads/t/envelope", "search?q=a", "stats", "stream/__ds/jwks.json"):
            with pytest.raises(runlog.RunlogError, match="not from a runlog node"):
                await nodes.send("GET", f"/v1/{path}", retry_timeout=0)


async def test_a_large_request_fails_if_each_address_has_a_lower_limit() -> None:
    async with mock(lambda _: http_response(413)) as limited, mock(node) as other:
        async with nodes_at(limited) as nodes:
            with pytest.raises(runlog.RunlogError, match="too_large: a proxy"):
                await append(nodes, b" " * 20_000)
        async with nodes_at(limited, other) as nodes:
            assert (await append(nodes, b" " * 20_000))["tail"] == 5


async def test_a_blocked_request_fails_if_others_pass_for_a_minute(monkeypatch: pytest.MonkeyPatch) -> None:
    now = 0
    for module in (_proxy_rejection_detection, _retry_policy):
        monkeypatch.setattr(module, "time", SimpleNamespace(monotonic=lambda: now))
    async with (
        mock(lambda head: http_response(406) if "/events" in head else node(head)) as url,
        nodes_at(url) as nodes,
    ):

        async def pause(*_: object) -> None:
            nonlocal now
            now += 20
            assert now < 300
            if now >= 80:  # the end of an outage
                await nodes.read("/v1/runs")

        monkeypatch.setattr(nodes, "_pause", pause)
        await nodes.read("/v1/runs")
        for end in (140, 200):
            with pytest.raises(runlog.RunlogError, match=r"too_large: a proxy .* 406"):
                await append(nodes, b"[{}]")
            assert now == end


async def test_an_id_with_a_slash_is_also_in_a_header() -> None:
    heads: list[str] = []
    async with mock(lambda head: heads.append(head) or node(head)) as url, nodes_at(f"{url}/below") as nodes:
        await nodes.read(_api_paths.run_path("a/b"))
    assert "\r\nRunlog-Path: /v1/runs/a%2Fb\r\n" in heads[0]


async def test_requests_leave_a_silent_node(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(_retry_policy, "_RESPONSE_TIME", 3600.0)
    monkeypatch.setattr(_retry_policy, "_POLL_GRACE_TIME", 0.05)
    heads: list[str] = []
    async with mock(lambda head: heads.append(head) or "") as silent, mock(node) as other:
        async with nodes_at(silent, other) as nodes:
            appending = asyncio.ensure_future(append(nodes))
            await until(lambda: heads)
            await nodes.probe(0.01)
            assert (await appending)["tail"] == 5
        async with nodes_at(silent, other) as nodes:
            assert (await claim(nodes))["runs"] == []


@pytest.mark.parametrize("transport", [Connections, ProxyTransport])
async def test_a_poll_moves_if_a_proxy_reports_a_silent_node(transport: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(_retry_policy, "_POLL_GRACE_TIME", 3600.0)
    monkeypatch.setattr(_nodes, "Connections", transport)
    responses = [http_response(504), ""]
    async with mock(lambda head: responses.pop() if responses else node(head)) as url, nodes_at(url) as nodes:
        claiming = asyncio.ensure_future(claim(nodes))
        await until(lambda: len(responses) == 1)
        await asyncio.wait_for(asyncio.gather(append(nodes), claiming), 300)


async def test_requests_soon_leave_a_silent_node_behind_one_address(monkeypatch: pytest.MonkeyPatch) -> None:
    waits: list[int] = []

    async def send(request: Request) -> Response:
        if len(waits) == 3:
            return await pass_on(request)
        waits.append(round(request.read_timeout))
        raise Silence("nothing has arrived")

    async with mock(node) as url, nodes_at(url) as nodes:
        pass_on = nodes._transport.send
        monkeypatch.setattr(nodes._transport, "send", send)
        with pytest.raises(runlog.RunlogError):
            async with nodes.send_once("POST", "/v1/append", b""):
                pass
        await nodes.read("/v1/runs/r")
        assert waits == [4, 4, 4]
        waits.clear()
        with pytest.raises(runlog.RunlogError):
            await nodes.read("/v1/runs/r", retry_timeout=0)
        assert waits == [4, 4, 15]  # a slow node still gets its time


async def test_a_probe_finds_a_silent_node_behind_one_address(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(_retry_policy, "_RESPONSE_TIME", 3600.0)
    monkeypatch.setattr(_retry_policy, "_SHORT_TIME", 3600.0)
    heads: list[str] = []

    def in_turn(head: str) -> str:
        heads.append(head)
        return "" if len(heads) in (1, 4) else node(head)

    async with mock(in_turn) as url, nodes_at(url) as nodes:
        appending = asyncio.ensure_future(append(nodes))
        await until(lambda: heads)
        await nodes.probe(1.0)
        await asyncio.wait_for(appending, 30)
