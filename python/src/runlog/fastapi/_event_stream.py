"""The server-sent events of the route. They are those of one run, with the ids that the frontend has chosen.

A node corrects the events for AG-UI's client. For example, a snapshot of the messages follows a takeover.
"""

import asyncio
from collections.abc import AsyncGenerator, AsyncIterator
from contextlib import aclosing
from urllib.parse import urlencode

from .._api_types import JsonObject
from .._cluster._api_paths import run_path
from .._cluster._event_streams import follow
from .._cluster._history import read_branch
from .._cluster._nodes import Nodes, logger
from .._errors import RunlogError
from .._events import to_bytes
from .._runtime._own_tasks import start_task
from ._posted_input import PostedInput
from ._shown_thread import ShownThread, text_of

_HEARTBEAT_TIME = 10.0  # proxies close a stream that is silent during a slow tool
_QUEUE_POLL_TIME = 0.2


class EventStream:
    """The events for one request."""

    def __init__(self, nodes: Nodes, posted: PostedInput) -> None:
        self._nodes, self._posted = nodes, posted
        self._ids = {"threadId": posted.thread_id, "runId": posted.run_id}

    async def of_run(self, run_id: str) -> AsyncGenerator[JsonObject]:
        """Yields the whole run. If a node fails, it continues on another one."""
        yield {"type": "RUN_STARTED", **self._ids}
        try:
            run_id = await self._wait_for_turn(run_id)
            for event in await self._snapshots(run_id, (await read_branch(self._nodes, run_id))["messages"], at=1):
                yield event
            async with aclosing(follow(self._nodes, lambda after: _path_of(run_id, after), "0")) as events:
                async for _, event in events:
                    if event["type"] == "RUN_FINISHED":
                        yield event | self._ids
                    elif not (event["type"] == "RAW" and event.get("source") == "runlog.record"):
                        yield event
                    if event["type"] in ("RUN_FINISHED", "RUN_ERROR"):
                        return
        except RunlogError as error:
            logger.warning("run %s: the stream for a frontend has ended early: %s", run_id, error)
            yield {"type": "RUN_ERROR", "code": error.code, "message": "The reply cannot be read."}

    async def of_idle(self, thread: ShownThread) -> AsyncGenerator[JsonObject]:
        """Yields the chat of a thread without an open run, and its open interrupts or the error of its last run."""
        yield {"type": "RUN_STARTED", **self._ids}
        if thread.newest.run_ids:
            for event in await self._snapshots(thread.newest.run_ids[-1], thread.newest.messages, at=None):
                yield event
        interrupts = [entry["interrupt"] for entry in thread.open_interrupts]
        errors = (run.get("error") for run in thread.page["runs"] if run["runId"] in thread.newest.run_ids[-1:])
        if not interrupts and (error := next(errors, None)):
            yield {"type": "RUN_ERROR", **{name: error[name] for name in ("code", "message") if name in error}}
            return
        outcome = {"outcome": {"type": "interrupt", "interrupts": interrupts}} if interrupts else {}
        yield {"type": "RUN_FINISHED", **self._ids, **outcome}

    async def _wait_for_turn(self, run_id: str) -> str:
        """Returns the run that replies. A running agent can take the messages that are queued behind it."""
        while (run := await self._nodes.read(run_path(run_id))).get("wait", {}).get("for") == "thread":
            await asyncio.sleep(_QUEUE_POLL_TIME)
        return str(run.get("takenBy", run_id))

    async def _snapshots(self, run_id: str, messages: list[JsonObject], *, at: int | None) -> list[JsonObject]:
        """Returns the events that give a frontend what it lacks, as after a reload."""
        events: list[JsonObject] = []
        if not self._posted.messages:
            state = (await self._nodes.read(run_path(run_id, "/state"), scope="branch", at=at))["state"]
            events += [{"type": "STATE_SNAPSHOT", "snapshot": state}] if state else []
        posted, logged = _visible(self._posted.messages), _visible(messages)
        if posted != logged[: len(posted)] and messages:
            # The client merges a snapshot into its own order, and keeps its reasoning unless the snapshot has some.
            events.append(_snapshot_of([{"id": messages[0]["id"], "role": "reasoning", "content": ""}]))
        return events if posted == logged else [*events, _snapshot_of(messages)]


def _path_of(run_id: str, after: str) -> str:
    """A reader that reconnects gets the corrected events without a further snapshot."""
    return run_path(run_id, f"/events?{urlencode({'join': 'snapshot', 'scope': 'branch', 'lastEventId': after})}")


def _visible(messages: list[JsonObject]) -> list[object]:
    """Frontends do not post activities, and some post no reasoning."""
    shown = [message for message in messages if message["role"] in ("user", "assistant", "tool")]
    return [(message["id"], text_of(message), len(message.get("toolCalls") or ())) for message in shown]


def _snapshot_of(messages: list[JsonObject]) -> JsonObject:
    return {"type": "MESSAGES_SNAPSHOT", "messages": messages}


async def with_heartbeats(events: AsyncGenerator[JsonObject]) -> AsyncIterator[bytes]:
    """Encodes events, and adds a comment whenever none has come for a while."""
    frames = asyncio.Queue[bytes](maxsize=64)

    async def encode() -> None:
        try:
            async with aclosing(events):
                async for event in events:
                    await frames.put(b"data: " + to_bytes(event) + b"\n\n")
        finally:
            frames.shutdown()

    encoding = start_task(encode())
    try:
        while True:
            try:
                async with asyncio.timeout(_HEARTBEAT_TIME):
                    frame = await frames.get()
            except TimeoutError:
                frame = b":\n\n"
            except asyncio.QueueShutDown:
                await encoding  # raises what has ended it
                return
            yield frame
    finally:
        encoding.cancel()
