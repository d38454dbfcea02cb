"""Both transports with servers that behave as proxies and load balancers do."""

import asyncio
import json
import socket
import ssl
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager, suppress
from urllib.parse import urlsplit

import pytest
import travel

import runlog
from cluster import Cluster
from runlog._cluster._connections import Connections
from runlog._cluster._http import InvalidRequest, NoAnswer, ProxyTransport, Request, Transport, needs_proxy

Handler = Callable[[asyncio.StreamReader, asyncio.StreamWriter], Awaitable[None]]
OK = b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok"


@pytest.fixture(autouse=True)
def _no_proxy(monkeypatch: pytest.MonkeyPatch) -> None:
    for name in ("http_proxy", "https_proxy", "all_proxy", "no_proxy"):
        monkeypatch.delenv(name, raising=False)
        monkeypatch.delenv(name.upper(), raising=False)


@pytest.fixture(params=[Connections, ProxyTransport])
async def transport(request: pytest.FixtureRequest, _no_proxy: None) -> AsyncIterator[Transport]:
    yield (opened := request.param(ssl.create_default_context()))
    await opened.close()


@asynccontextmanager
async def listening(handle: Handler) -> AsyncIterator[str]:
    tasks: list[asyncio.Task[None]] = []

    async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        try:
            with suppress(asyncio.IncompleteReadError, ConnectionError):
                await handle(reader, writer)
        finally:
            writer.close()

    server = await asyncio.start_server(lambda *ends: tasks.append(asyncio.create_task(serve(*ends))), "127.0.0.1", 0)
    try:
        yield f"http://127.0.0.1:{server.sockets[0].getsockname()[1]}"
    finally:
        server.close()
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)


def responding(data: bytes) -> Handler:
    async def handle(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        await reader.readuntil(b"\r\n\r\n")
        writer.write(data)
        await writer.drain()

    return handle


async def get(transport: Transport, node: str, path: str = "/", silence: float = 300) -> bytes:
    response = await transport.send(Request("GET", node, path, [], b"", silence))
    try:
        return await response.read()
    finally:
        await response.close()


@pytest.mark.parametrize(
    "data",
    [
        b"HTTP/1.1 103 Early Hints\r\n\r\n" + OK,
        b"HTTP/1.0 200 OK\r\n\r\nok",
        b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n1\r\no\r\n1\r\nk\r\n0\r\nTrailer: 1\r\n\r\n",
    ],
)
async def test_forms_of_responses(transport: Transport, data: bytes) -> None:
    async with listening(responding(data)) as node:
        assert await get(transport, node) == b"ok"


@pytest.mark.parametrize(
    "data",
    [b"", OK[:20], OK[:-1], b"SSH-2.0\r\n\r\n", b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n1\r\no\r\n"],
)
async def test_a_truncated_response_is_an_error(transport: Transport, data: bytes) -> None:
    async with listening(responding(data)) as node:
        with pytest.raises(NoAnswer):
            await get(transport, node)


async def test_a_connection_is_reused_only_after_a_complete_response(transport: Transport) -> None:
    connections: list[list[bytes]] = []
    arrived = asyncio.Event()

    async def echo(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        connections.append(paths := [])
        while True:
            paths.append((await reader.readuntil(b"\r\n\r\n")).split()[1])
            if paths[-1] == b"/base/hang":
                arrived.set()
            else:
                writer.write(b"HTTP/1.1 200 OK\r\nContent-Length: 3000000\r\n\r\n" + paths[-1][-1:] * 3_000_000)

    async with listening(echo) as address:
        node = f"{address}/base"
        assert [await get(transport, node, f"/{name}") for name in "ab"] == [b"a" * 3_000_000, b"b" * 3_000_000]
        hanging = asyncio.create_task(get(transport, node, "/hang"))
        await arrived.wait()
        hanging.cancel()
        await asyncio.wait([hanging])
        await (await transport.send(Request("GET", node, "/c", [], b"", 300))).close()
        assert await get(transport, node, "/d") == b"d" * 3_000_000
        with pytest.raises(NoAnswer):
            await get(transport, node, "/hang", silence=0.01)
        with pytest.raises(InvalidRequest):
            await transport.send(Request("GET", node, "/", [(b"Key", b"a\r\nOther: b")], b"", 300))
    assert connections[:2] == [[b"/base/a", b"/base/b", b"/base/hang"], [b"/base/c"]]


async def test_a_response_can_take_longer_than_the_read_timeout(
    transport: Transport, monkeypatch: pytest.MonkeyPatch
) -> None:
    loop, wanted, body = asyncio.get_running_loop(), asyncio.Semaphore(0), b""
    now = loop.time
    monkeypatch.setattr(loop, "time", lambda: now() + 200 * len(body))  # each byte takes 200 s

    async def trickle(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        await responding(b"HTTP/1.0 200 OK\r\n\r\n")(reader, writer)
        while await wanted.acquire():
            writer.write(b"x")

    async with listening(trickle) as node:
        response = await transport.send(Request("GET", node, "/", [], b"", 300))
        for _ in range(5):
            wanted.release()
            body += await response.next_chunk()
        await response.close()
    assert body == b"xxxxx"


async def test_a_node_with_a_name(transport: Transport, monkeypatch: pytest.MonkeyPatch) -> None:
    resolve = socket.getaddrinfo
    monkeypatch.setattr(socket, "getaddrinfo", lambda _, *rest, **options: resolve("127.0.0.1", *rest, **options))
    async with listening(responding(OK)) as node:
        assert await get(transport, node.replace("127.0.0.1", "node.test")) == b"ok"


async def test_a_client_outlives_an_event_loop(log: runlog.Client) -> None:
    for _ in range(2):
        assert (await asyncio.to_thread(asyncio.run, log.thread("unknown")))["messages"] == []


def test_which_nodes_need_a_proxy(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("HTTPS_PROXY", "http://127.0.0.1:1")
    monkeypatch.setenv("NO_PROXY", ".inside.test")
    assert needs_proxy(["https://a.inside.test", "https://b.test:4437"])
    assert not needs_proxy(["https://a.inside.test:4437", "http://b.test"])
    assert not needs_proxy(["https://localhost:4437", "https://[::1]:4437"])


async def test_a_run_through_the_proxy_of_the_environment(
    secure_cluster: Cluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    node, heard = urlsplit(secure_cluster.urls[0]), set()

    async def pipe(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        try:
            while data := await reader.read(65536):
                writer.write(data)
        finally:
            writer.close()

    async def tunnel(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        heard.add((await reader.readuntil(b"\r\n\r\n")).split(b" HTTP")[0].decode())
        from_node, to_node = await asyncio.open_connection(node.hostname, node.port, family=socket.AF_INET)
        writer.write(b"HTTP/1.1 200 OK\r\n\r\n")
        await asyncio.gather(pipe(reader, to_node), pipe(from_node, writer))

    monkeypatch.setattr("runlog._cluster._http._is_loopback", lambda _: False)
    monkeypatch.setenv("SSL_CERT_FILE", str(secure_cluster.ca))
    async with listening(tunnel) as proxy:
        monkeypatch.setenv("HTTPS_PROXY", proxy)
        async with runlog.Client(node.geturl(), access=json.loads(secure_cluster.operator.read_text())["key"]) as log:
            outcome = await log.record(travel.agent, wait=300)
            assert outcome.status == "completed"
            async for _, event in log.follow((await log.run(outcome.run_id))["threadId"]):
                if event["type"] == "RUN_FINISHED":
                    break
    assert heard == {f"CONNECT {node.netloc}"}
