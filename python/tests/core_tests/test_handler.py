"""Serverless hosts, with the webhooks of real nodes."""

import asyncio
import http.server
import json
import os
import queue
import re
import signal
import subprocess
import sys
import threading
import types
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import httpx
import pytest

import runlog
from callers_scope import CallersTransport
from cluster import REPOSITORY
from proxy import proxy
from runlog._cluster._level_check import PACKAGE_LEVEL
from stage import Stage, until

Wake = tuple[str, dict[str, str]]


@contextmanager
def receiving(stage: Stage, agent: str, handler: Callable[[str, dict[str, str]], tuple[int, str]]) -> Iterator[None]:
    """Gives the wakes of an agent to a function, one after the other. The cluster repeats none that got a response."""

    class Receiver(http.server.BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            status, body = handler(self.rfile.read(int(self.headers["Content-Length"])).decode(), dict(self.headers))
            self.send_response(status)
            self.end_headers()
            self.wfile.write(body.encode())

        def log_message(self, *_: object) -> None:
            pass

    with http.server.HTTPServer(("127.0.0.1", 0), Receiver) as server:
        threading.Thread(target=server.serve_forever, args=[0.05]).start()
        path, webhook = f"/v1/stream/__ds/subscriptions/{agent}", {"url": f"http://127.0.0.1:{server.server_port}"}
        try:
            settings = {"type": "webhook", "webhook": webhook, "ready": {"agent": agent}, "lease_ttl_ms": 600_000}
            stage.cluster.http.put(path, json=settings).raise_for_status()
            yield
        finally:
            stage.cluster.http.delete(path)
            server.shutdown()


async def ask(stage: Stage, agent: str) -> str:
    return await stage.ask(agent=agent, on_busy="allow")


async def wake_for(stage: Stage, agent: str) -> Wake:
    """Returns a real wake. Its run stays ready."""
    wakes: queue.Queue[Wake] = queue.Queue()
    with receiving(stage, agent, lambda *wake: (wakes.put(wake), (200, ""))[1]):
        await ask(stage, agent)
        return wakes.get(timeout=300)


async def nothing(_: runlog.Run) -> None:
    pass


async def endless(_: runlog.Step) -> None:
    await asyncio.Event().wait()


async def test_ten_steps_in_a_process_that_is_frozen_after_each_response(stage: Stage) -> None:
    command = [sys.executable, Path(__file__).with_name("function_host.py"), *stage.cluster.urls]
    env = {**os.environ, "PYTHONPATH": str(REPOSITORY / "python/src")}
    host = subprocess.Popen(command, env=env, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
    stage.processes.append(host)
    work, steps = 0.2, []

    def invoke(body: str, headers: dict[str, str]) -> tuple[int, str]:
        nonlocal work, steps
        host.send_signal(signal.SIGCONT)
        print(json.dumps({"body": body, "headers": headers, "work": work}), file=host.stdin, flush=True)
        status, response, began = json.loads(host.stdout.readline())
        host.send_signal(signal.SIGSTOP)
        if began == steps:  # the machine is slow, and the next attempt need not wait
            work, status, response = work * 1.5, 200, '{"runs": 1}'
        steps = began
        return status, response

    with receiving(stage, "frozen", invoke):
        assert await stage.status(run_id := await ask(stage, "frozen")) == "completed"
    assert steps == [*range(10)]
    assert (await stage.log.run(run_id))["epoch"] >= 10


async def test_only_a_new_wake_for_its_runs_starts_the_work(secure_stage: Stage, log: runlog.Client) -> None:
    body, headers = await wake_for(secure_stage, "signed")
    handler = secure_stage.log.handler(nothing, agent="signed", work=600, idle=0)

    def changed(pattern: str, new: Any) -> dict[str, str]:
        return {"webhook-signature": re.sub(pattern, new, headers["Webhook-Signature"])}

    refused = [
        handler(body, {}),
        handler(body, changed(r"t=\d+", "t=1000000000")),
        handler(body, changed(r"t=(\d+)", lambda found: f"t={int(found[1]) - 1}")),
        handler(body, changed("kid=", "kid=x")),
        handler(body + " ", headers),
        handler(body.ljust(20_000), headers),
        secure_stage.log.handler(nothing, agent="other", work=600)(body, headers),
        log.handler(nothing, agent="signed", work=600)(body, headers),
    ]
    assert [(await response).status for response in refused] == [401, 401, 401, 401, 401, 413, 400, 401]
    first, second = sorted(await asyncio.gather(handler(body, headers), handler(body.encode(), headers)))
    assert (first, second.status) == ((200, '{"runs": 1}'), 409)


async def test_a_cluster_with_an_older_node(stage: Stage, monkeypatch: pytest.MonkeyPatch) -> None:
    wake = await wake_for(stage, "old")
    monkeypatch.setattr("runlog._cluster._level_check._GRACE_TIME", 0)
    old = (200, b'{"open":true,"level":%d}' % (PACKAGE_LEVEL - 1))
    with proxy(stage.cluster.urls[0], lambda _, path: old if "/access" in path else None) as url:
        response = await runlog.Client(url).handler(nothing, agent="old", work=600)(*wake)
    assert response == (503, '{"error": "the host cannot work: upgrade_pending"}')


async def test_two_invocations_at_once_and_a_drain_of_the_client(stage: Stage) -> None:
    short, long = await wake_for(stage, "short"), await wake_for(stage, "long")
    began: list[str] = []

    async def agent(run: runlog.Run) -> None:
        began.append("first")
        await run.step("first", lambda _: may_end.wait())
        await run.step("second", lambda step: (began.append("second"), endless(step))[1])

    may_end, log = threading.Event(), runlog.Client(stage.cluster.urls, lease=600)
    in_thread = asyncio.to_thread(asyncio.run, log.handler(agent, agent="long", work=600)(*long))
    working = asyncio.create_task(in_thread)
    await until(lambda: began)
    stuck = log.handler(lambda run: run.step("endless", endless), agent="short", work=1, within=0)
    await stuck(*short)
    may_end.set()
    await until(lambda: "second" in began)
    await log.drain(within=0)
    assert await working == (200, '{"runs": 1}')
    assert (await stuck(*short)).status == 503


async def test_a_step_that_outlasts_each_invocation_fails_the_run(stage: Stage) -> None:
    log = runlog.Client(stage.cluster.urls, lease=600, max_takeovers=1)
    handler = log.handler(lambda run: run.step("endless", endless), agent="endless", work=0.8, within=0, idle=0)
    with receiving(stage, "endless", lambda *wake: asyncio.run(handler(*wake))):
        assert await stage.status(run_id := await ask(stage, "endless")) == "failed"
    assert "cut off 2 times in a row" in (await stage.log.run(run_id))["error"]["message"]


@pytest.fixture
def model_url() -> Iterator[str]:
    """A provider that keeps its connections open."""

    class Provider(http.server.BaseHTTPRequestHandler):
        protocol_version = "HTTP/1.1"

        def do_POST(self) -> None:
            self.rfile.read(int(self.headers["Content-Length"]))
            body = b'{"choices": [{"finish_reason": "stop", "message": {"role": "assistant", "content": "Yes."}}]}'
            self.wfile.write(b"HTTP/1.1 200 OK\r\nContent-Type: application/json\r\n")
            self.wfile.write(b"Content-Length: %d\r\n\r\n%b" % (len(body), body))

    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Provider) as server:
        threading.Thread(target=server.serve_forever, args=[0.05]).start()
        yield f"http://127.0.0.1:{server.server_port}/v1/chat/completions"
        server.shutdown()


async def test_the_examples_of_the_guide(stage: Stage, model_url: str, monkeypatch: pytest.MonkeyPatch) -> None:
    """Each invocation of Lambda has a new event loop, but the clients of the module stay."""
    model, log = httpx.AsyncClient(transport=CallersTransport()), runlog.Client(stage.cluster.urls)
    replies = []

    async def agent(run: runlog.Run) -> None:
        response = await model.post(model_url, json={"model": "m", "messages": [{"role": "user", "content": "Warm?"}]})
        await run.step("read", lambda _: log.run(run.run_id))
        replies.append(response.json()["choices"][0]["message"]["content"])

    guide = (REPOSITORY / "docs/howto/queues.md").read_text()
    monkeypatch.setenv("RUNLOG_SERVER", stage.cluster.urls[0])
    monkeypatch.setitem(sys.modules, "agent", types.SimpleNamespace(agent=agent))
    names: dict[str, Any] = {}
    exec("".join(re.findall(r"```python\n(# (?:AWS Lambda|Cloud Run).*?)```", guide, re.DOTALL)), names)

    for count in (1, 2, 3):
        body, headers = await wake_for(stage, "researcher")
        event = {"body": body, "headers": {name.lower(): value for name, value in headers.items()}}
        response = await asyncio.to_thread(names["lambda_handler"], event, None)
        assert (response, replies) == ({"statusCode": 200, "body": '{"runs": 1}'}, ["Yes."] * count)

    body, headers = await wake_for(stage, "researcher")  # the host has left, so this takes no lease
    async with log, httpx.AsyncClient(transport=httpx.ASGITransport(names["app"])) as platform:
        assert (await platform.post("http://function.test/wake", content=body, headers=headers)).json() == {"runs": 1}


@pytest.mark.parametrize("silent", [1, 2])
async def test_a_drain_beside_silent_nodes(stage: Stage, silent: int, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("runlog._cluster._retry_policy._RESPONSE_TIME", 600)  # the test hangs if it needs this time
    monkeypatch.setattr("runlog._lease._drain_deadline.DrainDeadline.send.__defaults__", (600,))
    began, silence, over = threading.Event(), threading.Event(), threading.Event()

    def fault(*_: str) -> str | None:
        return "before" if silence.is_set() and over.wait() else None

    async def agent(run: runlog.Run) -> None:
        await run.step("first", lambda _: (began.set(), silence.wait()), repeat=False)
        await run.step("second", endless)

    run_id, node = await stage.ask(), stage.cluster.urls[0]
    with proxy(node, fault) as first, proxy(node, fault) as second:
        try:
            async with stage.serving(agent, [first, second if silent == 2 else node]) as server:
                await until(began.is_set)
                server.log._session.leases.begin_drain(600 if silent == 1 else 0)
                silence.set()
                await asyncio.wait_for(asyncio.gather(server.log.drain(within=600), server.task), 300)
        finally:
            over.set()
    steps = [record["step"] for record in stage.cluster.step_records(run_id) if "step" in record]
    lease = (await stage.log.run(run_id))["lease"]["state"]
    assert (lease, steps) == (("released", ["first#1"]) if silent == 1 else ("held", []))


async def test_a_handler_names_the_missing_library(log: runlog.Client, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setitem(sys.modules, "cryptography.hazmat.primitives.asymmetric.ed25519", None)
    with pytest.raises(ImportError, match=r"cryptography. Install it for the platform"):
        log.handler(nothing, work=1)


@pytest.mark.parametrize("first", ["serve", "handler"])
async def test_a_claim_renews_the_expired_lease_of_its_own_client(
    stage: Stage, first: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    """An invocation has another holder than the `serve` of its client."""
    monkeypatch.setattr("runlog._lease._renewal.Renewer._renew", lambda *_: None)  # the regular renewals are lost
    name, run_ids, paying, paid = f"expired-{first}", [], asyncio.Event(), asyncio.Event()
    wake = await wake_for(stage, name)

    async def pay(_: runlog.Step) -> None:
        paying.set()
        await paid.wait()

    async def agent(run: runlog.Run) -> None:
        run_ids.append(run.run_id)
        await run.step("pay", pay, repeat=False)

    async def has_expired() -> bool:
        return (await stage.log.run(run_ids[0]))["lease"]["state"] == "lapsed"

    async with runlog.Client(stage.cluster.urls, lease=1, takeover=600) as host:
        full = {"agent": name, "concurrency": 1, "idle": 0}
        work = host.serve(agent, **full) if first == "serve" else host.handler(agent, work=600, **full)(*wake)
        working = asyncio.ensure_future(work)
        await paying.wait()
        await until(has_expired)
        await host.serve(agent, agent=name, idle=0)
        paid.set()
        await working
    assert await stage.status(run_ids[0]) == "completed"
    assert len(run_ids) == 1
