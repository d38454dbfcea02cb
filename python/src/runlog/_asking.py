"""Creates runs that wait for a host."""

import asyncio
import time
import uuid
from datetime import datetime
from typing import Literal, TypedDict

from ._errors import RunlogError
from ._events import Json
from ._nodes import Nodes, milliseconds

OnBusy = Literal["reject", "allow", "enqueue", "interrupt"]

_LEVEL = 8  # of a cluster with queues and claims
_UPGRADE_TIME = 3.0  # a new cluster needs a moment to learn the versions of its nodes


class Limit(TypedDict):
    """A run waits while `max` runs with this `key` have a host."""

    key: str
    max: int


class Asking:
    """Older nodes ignore the members that they do not know. So this sends them only to a cluster that has queues."""

    def __init__(self, nodes: Nodes) -> None:
        self._nodes = nodes
        self._has_queues = False

    async def ask(self, members: Json, key: str | None) -> str:
        """Creates a run with the members that are not None, and returns its id."""
        body = {name: value for name, value in members.items() if value is not None}
        new = [name for name in ("agent", "startAt", "limit") if name in body]
        new += [f"onBusy: {body['onBusy']}"] if body.get("onBusy") in ("enqueue", "interrupt") else []
        if new and not self._has_queues:
            await self._require_queues(", ".join(new))
        headers = {"Idempotency-Key": key or uuid.uuid4()}
        run = await self._nodes.send("POST", "/v1/runs", body, headers=headers, final=["queue_full"])
        return str(run["runId"])

    async def _require_queues(self, members: str) -> None:
        deadline = time.monotonic() + _UPGRADE_TIME
        while await self._level() < _LEVEL:
            if time.monotonic() >= deadline:
                raise RunlogError("upgrade_pending", f"a node has an older version that would ignore {members}")
            self._nodes.leave(self._nodes.current)
            await asyncio.sleep(0.2)
        self._has_queues = True

    async def _level(self) -> int:
        try:
            return int((await self._nodes.read("/v1/access")).get("level") or 0)
        except RunlogError as error:
            if error.code != "not_found":
                raise
            return 0  # a node from before access control


def start_time(start_at: datetime | float | None) -> int | None:
    """Converts a datetime, or seconds since 1970, to a time of the HTTP API."""
    if start_at is None:
        return None
    if not isinstance(start_at, datetime | int | float):
        raise TypeError(f"start_at must be a datetime or seconds since 1970, not {type(start_at).__name__}")
    if not isinstance(start_at, datetime) and 1 < start_at < 1e9:  # the run would start at once
        raise ValueError(f"start_at must be a time such as time.time() + delay, not {start_at}")
    return milliseconds(start_at.timestamp() if isinstance(start_at, datetime) else start_at)
