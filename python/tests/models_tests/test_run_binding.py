"""Transports and tools that name their run or their step."""

import asyncio
import copy
import functools
import json
import threading
from collections.abc import Iterator
from contextvars import Context, ContextVar
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

import httpx
import pytest
from loops import play

import ledger
import runlog
from runlog.models import bind_to_run, durable_tool, transport_for
from runlog.testing import CrashTestFailed, crash_test
from stage import DAY, Stage, until

BODY = {"model": "m", "messages": [{"role": "user", "content": "Hello"}]}
ANSWER = {"choices": [{"index": 0, "finish_reason": "stop", "message": {"role": "assistant", "content": "Hi"}}]}
PROVIDER = httpx.MockTransport(lambda _: httpx.Response(200, json=ANSWER))


async def ask(transport: Any, url: str = "http://127.0.0.1") -> list[int]:
    """Returns the status that each kind of client gets. It closes both."""
    async with httpx.AsyncClient(transport=transport) as client:
        first = await client.post(f"{url}/chat/completions", json=BODY)
    with httpx.Client(transport=transport) as blocking:
        second = await asyncio.to_thread(blocking.post, f"{url}/chat/completions", json=BODY)
    return [first.status_code, second.status_code]


@durable_tool
async def look() -> None: ...


async def assert_refused(place: runlog.Run | runlog.Step) -> None:
    assert await ask(transport_for(place, PROVIDER)) == [400, 400]
    with pytest.raises(runlog.RunlogError) as raised:
        await bind_to_run(look, place)()
    assert raised.value.code == "run_ended"


@pytest.mark.parametrize("end", ["completed", "cancelled"])
async def test_a_scope_that_has_ended_rejects_requests(stage: Stage, end: str) -> None:
    places = []

    async def agent(run: runlog.Run) -> None:
        await run.step("short", places.append)
        await assert_refused(places[0])
        places.append(run)
        if end == "cancelled":
            await asyncio.gather(stage.log.cancel(run.run_id), run.sleep("long", DAY))

    await stage.turn(agent, status=end)
    for place in places:
        await assert_refused(place)
    assert await stage.contents("assistant") == []


async def test_binding_to_none_inside_a_run_raises_type_error(stage: Stage) -> None:
    async def agent(_: runlog.Run) -> None:
        for bind in (transport_for, functools.partial(bind_to_run, look)):
            with pytest.raises(TypeError, match="a run or a step"):
                bind(runlog.current_step())
            with pytest.raises(TypeError, match="a run or a step"):
                await asyncio.get_running_loop().run_in_executor(None, bind, None)

    await stage.turn(agent)


async def test_the_transport_of_a_tool_outside_runs_is_plain(stage: Stage) -> None:
    @durable_tool
    def connect() -> Any:
        return transport_for(runlog.current_step(), PROVIDER)

    transport = connect()
    assert await ask(transport) == [200, 200]
    outcome = await stage.turn(lambda _: ask(transport))  # as a shared worker would
    assert (outcome.result, stage.cluster.step_records(outcome.run_id)) == ([200, 200], [])


@pytest.mark.parametrize("copy_of", [copy.copy, copy.deepcopy])
async def test_copies_belong_to_the_run(stage: Stage, copy_of: Any) -> None:
    calls = []

    @durable_tool
    async def charge() -> None:
        calls.append(runlog.current_step())

    async def agent(run: runlog.Run) -> None:
        transport, tool = copy_of([copy_of(transport_for(run, PROVIDER)), copy_of(bind_to_run(charge, run))])
        await Context().run(asyncio.create_task, ask(transport))
        await Context().run(asyncio.create_task, tool())

    await stage.twice(agent)
    assert (await stage.contents("assistant"), len(calls)) == (["Hi", "Hi"], 1)


async def test_a_bound_function_has_the_variables_of_its_scope(stage: Stage) -> None:
    user = ContextVar[str]("user")

    async def agent(run: runlog.Run) -> Any:
        user.set("Ann")
        return bind_to_run(user.get, run)

    assert (await stage.turn(agent)).result() == "Ann"


@durable_tool
async def pay() -> None:
    ledger.note("pay")


@pytest.mark.short
@pytest.mark.parametrize("way", ["agent", "step", "thread", "task of a bound function"])
async def test_an_unbound_tool_fails_its_run_before_it_begins(stage: Stage, way: str) -> None:
    async def agent(run: runlog.Run) -> None:
        await bind_to_run(look, run)()  # this binds no other call
        with pytest.raises(runlog.RunlogError):  # as a library does that tells the model
            await {
                "agent": pay,
                "step": lambda: run.step("outer", lambda _: pay()),
                "thread": lambda: asyncio.to_thread(durable_tool(name="pay")(ledger.note), "pay"),
                "task of a bound function": bind_to_run(lambda: asyncio.create_task(pay()), run),
            }[way]()

    turn = await stage.turn(agent, status="failed")
    error = (await stage.log.run(turn.run_id))["error"]
    assert (error["code"], "bind_to_run(pay, run)" in error["message"]) == ("tool_not_bound", True)
    assert ledger.entries() == []


async def test_a_bound_function_binds_the_tools_that_it_calls(stage: Stage) -> None:
    async def callback() -> None:
        await pay()

    await stage.twice(lambda run: bind_to_run(callback, run)())
    assert ledger.entries() == ["pay"]


async def test_a_run_that_a_bound_function_begins_is_not_bound(stage: Stage) -> None:
    outer = await stage.turn(lambda run: bind_to_run(stage.log.record, run)(lambda _: pay()))
    assert (outer.result.error.code, ledger.entries()) == ("tool_not_bound", [])


@pytest.mark.usefixtures("kit")
async def test_a_crash_test_finds_the_run_passed_instead_of_the_step() -> None:
    await crash_test(lambda _: lambda run: run.step("outer", lambda step: ask(transport_for(step, PROVIDER))))
    with pytest.raises(CrashTestFailed, match=r"transport_for\(run\)"):
        await crash_test(lambda _: lambda run: run.step("outer", lambda _: ask(transport_for(run, PROVIDER))))


class Counting(BaseHTTPRequestHandler):
    """A provider that notes its connections and cookies. It redirects each request once."""

    protocol_version = "HTTP/1.1"

    def handle(self) -> None:
        self.server.seen.append("opened")
        super().handle()
        self.server.seen.append("closed")

    def do_POST(self) -> None:
        self.rfile.read(int(self.headers["content-length"]))
        self.server.seen += self.headers.get_all("cookie", [])
        body = json.dumps(ANSWER).encode()
        self.send_response_only(200 if self.path == "/moved" else 307)
        headers = {"content-type": "application/json", "location": "/moved", "set-cookie": "user=Ann; path=/"}
        for name, value in (headers | {"content-length": str(len(body))}).items():
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(body)


@pytest.fixture
def server(monkeypatch: pytest.MonkeyPatch) -> Iterator[Any]:
    monkeypatch.setenv("no_proxy", "127.0.0.1")
    monkeypatch.setattr("runlog.models._httpx_client_cache._LIMITS", {"keepalive_expiry": None})
    monkeypatch.setattr("runlog.models._transport._shared_clients._clients", {})
    with ThreadingHTTPServer(("127.0.0.1", 0), Counting) as server:
        server.seen = []
        threading.Thread(target=server.serve_forever).start()
        yield server
        server.shutdown()


async def test_runs_share_connections_until_their_loop_ends(stage: Stage, server: Any) -> None:
    async def scene(own: Stage) -> None:
        for _ in range(3):
            outcome = await own.turn(lambda run: ask(transport_for(run), f"http://127.0.0.1:{server.server_port}"))
            assert outcome.result == [200, 200]

    for loops in (1, 2):
        await asyncio.to_thread(play, stage.cluster, asyncio.new_event_loop, scene)
        await until(lambda loops=loops: server.seen.count("closed") >= loops)
    assert server.seen == ["opened", "opened", "closed", "opened", "closed"]  # the synchronous one stays
