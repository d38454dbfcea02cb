"""Programs read the events with requests, httpx-sse, httpx2, or the package of the last release."""

import json
import os
import re
import subprocess
import sys
import uuid
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path

import httpx
import httpx2
import pytest
import requests
from httpx_sse import connect_sse

from cluster import REPOSITORY, Cluster

SSE = {"Accept": "text/event-stream"}
ROUTES = [
    "GET /v1/runs/{}/events",
    "GET /v1/runs/{}/events?join=snapshot",
    "GET /v1/threads/{}/events",
    "POST /v1/threads/{}/connect",
    "GET /v1/changes?prefix={}",
    "GET /v1/stream/runs/{}?offset=-1&live=sse",
]
END = re.compile("RUN_FINISHED|completed")


def start_run(cluster: Cluster, text: str) -> tuple[str, list[dict[str, str]]]:
    """Returns the id of a new run, and its events."""
    run_id = uuid.uuid4().hex
    events = [{"type": "RUN_STARTED"}, {"type": "TEXT_MESSAGE_CHUNK", "messageId": "m", "delta": text}]
    body = json.dumps(events, ensure_ascii=False).encode()
    cluster.http.post(f"/v1/runs/{run_id}/events", content=body).raise_for_status()
    return run_id, events


@pytest.mark.parametrize("text", ["Å", "¿Qué?" * 30, "日本語 🙂"])
def test_requests_decodes_each_form(cluster: Cluster, text: str) -> None:
    run_id, events = start_run(cluster, text)
    run, thread = (f"{cluster.urls[0]}/v1/{kind}/{run_id}" for kind in ("runs", "threads"))
    for url in (run, thread):
        lines = requests.get(f"{url}/events?live=false", headers=SSE, stream=True).iter_lines(decode_unicode=True)
        assert [json.loads(line[len("data:") :]) for line in lines if line.startswith("data:")] == events
    ndjson = requests.get(f"{run}/events?live=false", headers={"Accept": "application/x-ndjson"})
    assert [json.loads(line) for line in ndjson.text.splitlines()] == events
    assert text in requests.get(f"{run}/transcript").text
    assert text in requests.get(f"{run}/markdown").text


@pytest.mark.parametrize("path", ["/v1/runs/{}/events?", "/v1/threads/{}/events?", "/v1/changes?prefix={}&"])
def test_httpx_sse_yields_only_events(cluster: Cluster, path: str) -> None:
    run_id, _ = start_run(cluster, "Å")
    with connect_sse(cluster.http, "GET", path.format(run_id) + "live=false") as source:
        received = [event.json() for event in source.iter_sse()]
    assert received
    assert all(received)


@pytest.mark.parametrize("path", ["/v1/runs/{}/events?", "/v1/threads/{}/events?", "/v1/changes?prefix={}&"])
def test_httpx2_yields_only_events(cluster: Cluster, path: str) -> None:
    run_id, _ = start_run(cluster, "Å")
    cluster.get(f"/v1/runs/{run_id}")  # the node has applied the append after this read
    with (
        httpx2.Client(base_url=cluster.urls[0], timeout=60, trust_env=False) as client,
        client.sse(path.format(run_id) + "live=false") as source,
    ):
        received = [event.json() for event in source]
    assert received
    assert all(received)


class EndAfterAHeartbeat(httpx.SyncByteStream):
    """Ends a run when its reader has got a heartbeat."""

    def __init__(self, response: httpx.Response, cluster: Cluster, run_id: str) -> None:
        assert isinstance(response.stream, httpx.SyncByteStream)
        self._stream, self._cluster, self._run_id = response.stream, cluster, run_id

    def __iter__(self) -> Iterator[bytes]:
        for chunk in self._stream:
            yield chunk
            if chunk.startswith(b":"):
                self._cluster.post(f"/v1/runs/{self._run_id}/events", [{"type": "RUN_FINISHED"}])

    def close(self) -> None:
        self._stream.close()


def read_with_httpx_sse(cluster: Cluster, route: str) -> None:
    run_id, _ = start_run(cluster, "Å")
    with connect_sse(cluster.http, *route.format(run_id).split()) as source:
        source.response.stream = EndAfterAHeartbeat(source.response, cluster, run_id)
        assert any(END.search(str(event.json())) for event in source.iter_sse()), route


def read_as_the_guide_does(cluster: Cluster, user_agent: str) -> None:
    run_id, events = start_run(cluster, "Å")
    code = re.search(r"```python\n(import httpx\n.*?)```", (REPOSITORY / "docs/howto/http.md").read_text(), re.DOTALL)
    assert code

    def end_later(response: httpx.Response) -> None:
        response.stream = EndAfterAHeartbeat(response, cluster, run_id)

    client = partial(httpx.Client, headers={"User-Agent": user_agent}, event_hooks={"response": [end_later]})
    program = code[1].replace("http://127.0.0.1:4438", cluster.urls[0]).replace("acme:job-17", run_id)
    printed: list[object] = []
    exec(program.replace("httpx.Client", "client_of_test"), {"client_of_test": client, "print": printed.append})
    assert printed == [*events, {"type": "RUN_FINISHED"}]


READER_OF_A_PACKAGE = """
import asyncio, sys, runlog

async def main(run_id, url):
    async with runlog.Client(url) as log:
        async def first_end(events):
            async for _, event in events:
                if event["type"] == "RUN_FINISHED":
                    return
            sys.exit("the end is lost")
        reads = asyncio.gather(first_end(log.tail(run_id)), first_end(log.follow(run_id)))
        await log.run(run_id)
        print("reading", flush=True)
        await asyncio.wait_for(reads, 120)

asyncio.run(main(*sys.argv[1:]))
"""


def read_with_the_last_release(cluster: Cluster, folder: Path) -> None:
    subprocess.check_call([REPOSITORY / "scripts/old-source.sh", "last", folder, "python/src"])
    run_id, _ = start_run(cluster, "Å")
    command = [sys.executable, "-c", READER_OF_A_PACKAGE, run_id, cluster.urls[0]]
    env = os.environ | {"PYTHONPATH": str(folder / "python/src")}
    with subprocess.Popen(command, env=env, stdout=subprocess.PIPE) as reader:
        assert reader.stdout
        assert reader.stdout.readline() == b"reading\n"
        # This stream begins after those of the package, so its heartbeat comes after theirs.
        with cluster.http.stream("GET", f"/v1/threads/{run_id}/events", headers=SSE) as response:
            assert ":" in response.iter_lines()
        cluster.post(f"/v1/runs/{run_id}/events", [{"type": "RUN_FINISHED"}])
    assert reader.returncode == 0


def test_readers_get_the_event_after_a_heartbeat(cluster: Cluster, tmp_path: Path) -> None:
    with ThreadPoolExecutor(20) as threads:  # all wait for their heartbeats at the same time
        reads = [
            *(threads.submit(read_with_httpx_sse, cluster, route) for route in ROUTES),
            *(threads.submit(read_as_the_guide_does, cluster, agent) for agent in ("python-httpx/0.28", "my-app")),
            threads.submit(read_with_the_last_release, cluster, tmp_path),
        ]
    for read in reads:
        read.result()
