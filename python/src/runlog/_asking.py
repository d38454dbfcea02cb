"""Creates runs that wait for a host."""

import uuid
from datetime import datetime
from typing import Literal, TypedDict

from ._clock import wall_time
from ._errors import RunlogError
from ._events import Json
from ._levels import DAILY_WORK, ENDINGS, QUEUES, Levels
from ._nodes import Nodes, milliseconds, run_path

OnBusy = Literal["reject", "allow", "enqueue", "interrupt"]


class Limit(TypedDict):
    """A run waits while `max` runs with this `key` have a host."""

    key: str
    max: int


class Asking:
    """The requests that create a run without a lease."""

    def __init__(self, nodes: Nodes, levels: Levels) -> None:
        self._nodes, self._levels = nodes, levels

    async def ask(self, members: Json, key: str | None) -> str:
        """Creates a run with the members that are not None, and returns its id."""
        body = {name: value for name, value in members.items() if value is not None}
        new = [name for name in ("agent", "startAt", "limit") if name in body]
        new += [f"onBusy: {body['onBusy']}"] if body.get("onBusy") in ("enqueue", "interrupt") else []
        if new:
            await self._levels.require(QUEUES, ", ".join(new))
        if "timeoutMs" in body:
            await self._levels.require(ENDINGS, "the timeout of a run")
        headers: Json = {"Idempotency-Key": key or uuid.uuid4()}
        if "startAt" in body:  # the node converts the time to its own clock
            headers["Runlog-Now"] = round(wall_time())
        try:
            return await self._create({"onBusy": "reject"} | body, headers)
        except RunlogError as error:
            if error.code != "forbidden" or "onBusy" in body:
                raise
        return await self._create(body, headers)  # the credential can have another value than this package's default

    async def retry(self, run_id: str, *, force: bool) -> str:
        """Creates the retry of a run, unless it exists, and returns its id."""
        await self._levels.require(DAILY_WORK, "a retry")
        if force:
            await self._levels.require(ENDINGS, "force")
        run = await self._nodes.send("POST", run_path(run_id, "/retry"), {"force": True} if force else None)
        return str(run["runId"])

    async def _create(self, body: Json, headers: Json) -> str:
        run = await self._nodes.send("POST", "/v1/runs", body, headers=headers, final=["queue_full"])
        return str(run["runId"])


def start_time(start_at: datetime | float | None) -> int | None:
    """Converts a datetime, or seconds since 1970, to a time of the HTTP API."""
    if start_at is None:
        return None
    if not isinstance(start_at, datetime | int | float):
        raise TypeError(f"start_at must be a datetime or seconds since 1970, not {type(start_at).__name__}")
    if not isinstance(start_at, datetime) and 1 < start_at < 1e9:  # the run would start at once
        raise ValueError(f"start_at must be a time such as time.time() + delay, not {start_at}")
    return milliseconds(start_at.timestamp() if isinstance(start_at, datetime) else start_at)
