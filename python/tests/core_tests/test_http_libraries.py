"""Programs without the package read the events with requests or httpx-sse."""

import json
import uuid
from collections.abc import Iterator

import httpx
import pytest
import requests
from httpx_sse import connect_sse

from cluster import Cluster

SSE = {"Accept": "text/event-stream"}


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


def test_httpx_sse_yields_no_event_for_a_heartbeat(cluster: Cluster) -> None:
    run_id, events = start_run(cluster, "Å")
    path = f"/v1/runs/{run_id}/events"

    class EndAfterAHeartbeat(httpx.SyncByteStream):
        def __init__(self, stream: httpx.SyncByteStream) -> None:
            self._stream = stream

        def __iter__(self) -> Iterator[bytes]:
            for chunk in self._stream:
                yield chunk
                if chunk.startswith(b":"):
                    cluster.post(path, [{"type": "RUN_FINISHED"}])

        def close(self) -> None:
            self._stream.close()

    with connect_sse(cluster.http, "GET", path) as source:
        source.response.stream = EndAfterAHeartbeat(source.response.stream)
        assert [event.json() for event in source.iter_sse()] == [*events, {"type": "RUN_FINISHED"}]
