"""The requests of `Client.ask` and `Client.retry`, which create runs that wait for a host, and their options."""

import uuid
from datetime import datetime
from typing import Literal, TypedDict, get_args

from ._api_types import JsonObject
from ._attachment_size_check import naming_attachments
from ._clock import wall_time
from ._cluster._api_paths import milliseconds, run_path
from ._cluster._nodes import Nodes
from ._cluster._run_filter import time_of_date
from ._errors import RunlogError
from ._events import without_none
from ._option_names import check_names, flag_of

OnBusy = Literal["reject", "allow", "enqueue", "interrupt"]
Priority = Literal["high", "normal", "low"]


class Limit(TypedDict):
    """A run waits while `max` runs with this `key` have a host."""

    key: str
    max: int


class RunCreator:
    """The requests that create a run without a lease."""

    def __init__(self, nodes: Nodes) -> None:
        self._nodes = nodes
        self._is_open: bool | None = None

    async def ask(self, fields: JsonObject, key: str | None) -> str:
        """Creates a run with the fields that are not None, and returns its id."""
        body = without_none(fields)
        headers: JsonObject = {"Idempotency-Key": uuid.uuid4() if key in (None, "") else key}
        if "startAt" in body:  # the node converts the time to its own clock
            headers["Runlog-Now"] = lambda: round(wall_time())
        try:
            return await self._create({"onBusy": "reject"} | body, headers)
        except RunlogError as error:
            if error.code != "forbidden" or "onBusy" in body:
                raise
        # A credential can prescribe another `onBusy`, and then forbids this package's default. The caller has not
        # chosen a value, so try again without one.
        return await self._create(body, headers)

    async def retry(self, run_id: str, *, force: bool, from_step: str | None, retry_kept: bool) -> JsonObject:
        """Creates the retry of a run, unless it exists. Returns the response."""
        body = {"force": force, "from": from_step, "retryKept": retry_kept or None}
        return await self._nodes.send("POST", run_path(run_id, "/retry"), body)

    async def is_open(self) -> bool:
        """Returns whether the cluster is open to everybody: it has no access control. The response is cached.

        A client with a tenant needs this to decide whether it must choose the id of a new run itself.
        """
        if self._is_open is None:
            self._is_open = bool((await self._nodes.send("GET", "/v1/access")).get("open"))
        return self._is_open

    async def _create(self, body: JsonObject, headers: JsonObject) -> str:
        # `naming_attachments` adds the name of the largest file to a `too_large` error. `final_codes` are not retried.
        with naming_attachments(body.get("input")):
            run = await self._nodes.send("POST", "/v1/runs", body, headers=headers, final_codes=["queue_full"])
        return str(run["runId"])


def branch_fields(input: object, on_busy: OnBusy | None, *, new_branch: bool, independent: bool | None) -> JsonObject:
    """Returns the fields that begin a new branch, and say whether it is a job or an edit."""
    if independent is None:
        # An edit cancels the open runs or the open interrupts of the turns that it replaces.
        is_edit = on_busy == "interrupt" or (isinstance(input, dict) and bool(input.get("resume")))
        independent = not is_edit
    elif flag_of(independent, "independent") and not new_branch:
        raise ValueError("independent needs new_branch=True")
    return {"newBranch": True, "independent": independent} if flag_of(new_branch, "new_branch") else {}


def checked_priority(priority: Priority | None) -> Priority | None:
    """Returns a priority, or raises ValueError."""
    if priority is not None and priority not in get_args(Priority):
        raise ValueError(f'priority must be "high", "normal" or "low", not {priority!r}')
    return priority


def checked_limit(limit: Limit | None) -> Limit | None:
    """Returns a limit, or raises TypeError."""
    if limit is not None:
        if not isinstance(limit, dict):
            raise TypeError(f"limit must be a dict with `key` and `max`, not {limit!r}")
        check_names("limit", limit, ("key", "max"))
    return limit


def start_time(start_at: datetime | float | None) -> int | None:
    """Converts a datetime, or seconds since 1970, to a time of the HTTP API."""
    if start_at is None:
        return None
    if not isinstance(start_at, datetime | int | float):
        raise TypeError(f"start_at must be a datetime or seconds since 1970, not {type(start_at).__name__}")
    # A number below 1e9 is a time before 2002, so the caller has probably passed a delay. The run would then start at
    # once. Only numbers up to 1 are accepted as "long ago".
    if not isinstance(start_at, datetime) and 1 < start_at < 1e9:
        raise ValueError(f"start_at must be a time such as time.time() + delay, not {start_at}")
    return time_of_date(start_at) if isinstance(start_at, datetime) else milliseconds(start_at)
