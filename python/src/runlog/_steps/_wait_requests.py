"""The HTTP requests that a host sends for the steps that wait.

- /calls creates child runs. A "call" is the description of one child, with a `key` that makes it idempotent.
- /inbox reads the messages that are queued behind the run.
- /wait long-polls for a message or the end of a child, or releases the run until then.
- /place gives up or takes the run's slot in its concurrency limit.
"""

import asyncio
import itertools
import math
from collections.abc import Iterable, Iterator, Sequence
from functools import partial

from .._api_types import JsonObject
from .._cluster._api_paths import milliseconds, run_path
from .._cluster._nodes import Nodes
from .._cluster._rejections import CallInDoubt, LookUp, look_up_calls
from .._errors import RunlogError
from .._events import to_bytes
from .._lease._held_run import HeldRun
from .._records._exception_codec import cause_of

_MAX_CALLS, _MAX_BYTES = 1000, 500_000  # of one request
_MAX_KEYS = 10_000  # the most children that the cluster watches for one run
# The cluster accepts a wait of at most 400 days. For a longer wait, the run wakes up and is released again.
_MAX_AHEAD = 399 * 86_400_000  # in milliseconds
_WRONG_CALL = ("bad_request", "invalid_event", "too_large")  # the error codes for an invalid call


class WaitRequests:
    """Repeats each request until it has a response. If the cluster rejects the host, the work on the run stops."""

    def __init__(self, nodes: Nodes, held_run: HeldRun) -> None:
        self.nodes, self._held_run = nodes, held_run
        self._headers = {"Run-Epoch": held_run.epoch}

    async def create_children(self, calls: Sequence[JsonObject]) -> list[JsonObject]:
        """Creates the child of each call, unless it exists.

        It returns the state of each call: its `key`, whether it has `ended`, and if so, how.
        """
        return [state for group in _groups(calls) for state in await self._create(group)]

    async def read_inbox(self) -> JsonObject:
        """Returns the `inputs` of the queued runs, and the `events` that take them."""
        return await self._send("POST", "/inbox", {}, raises=["forbidden"])

    async def has_message(self) -> bool:
        """Returns whether `read_inbox` is worth a call: it would return messages, or raise `forbidden`."""
        try:
            response = await self._send("POST", "/wait", {"message": True, "waitMs": 0}, raises=["forbidden"])
        except RunlogError:
            return True
        return bool(response.get("message"))

    async def watch(self, conditions: JsonObject, wait: float) -> JsonObject:
        """Keeps the run, and returns as soon as a `message` is there or some of the `calls` have ended."""
        return await self._send("POST", "/wait", conditions | {"waitMs": milliseconds(wait)}, wait=wait)

    async def release(self, conditions: JsonObject) -> None:
        """Releases the run until a time, a message or the end of a child. It raises RunlogError if that fails."""
        if "until" in conditions:
            clock = self._held_run.clock
            # `until` is a time of this host's clock. Adding `skew` converts it to the cluster's clock.
            until_in_log = round(min(conditions["until"], clock.now() + _MAX_AHEAD)) + clock.skew
            conditions = conditions | {"until": until_in_log}
        await self.nodes.send("POST", run_path(self._held_run.run_id, "/wait"), conditions, headers=self._headers)

    async def give_up_limit_slot(self) -> None:
        """Frees the run's slot in its concurrency limit, so that another run can begin. The API calls it a place."""
        await self._send("DELETE", "/place", None)

    async def take_limit_slot(self) -> None:
        """Returns when the run has its slot in the limit again."""
        pause = 0.05
        while True:
            try:
                await self._send("POST", "/place", {}, raises=["not_ready"])
                return
            except RunlogError:
                await asyncio.sleep(pause)
                pause = min(2 * pause, 1.0)

    async def _create(self, calls: list[JsonObject]) -> list[JsonObject]:
        """Creates children in one request. If the node rejects it, this bisects the list to find the invalid calls."""
        post = partial(self._send, "POST", "/calls", raises=_WRONG_CALL)
        try:
            # If a proxy rejects the request, `look_up` finds out whether an earlier attempt has created the children.
            response = await post({"calls": calls}, look_up=partial(look_up_calls, post, calls))
            states: list[JsonObject] = response["calls"]
        except RunlogError as error:
            if len(calls) == 1:
                return [{"key": calls[0]["key"], "ended": True, "error": str(error), "cause": cause_of(error)}]
            half = len(calls) // 2  # one wrong call must not fail the others
            return await self._create(calls[:half]) + await self._create(calls[half:])
        return states

    async def _send(
        self,
        method: str,
        rest: str,
        body: JsonObject | None,
        *,
        wait: float = 0.0,
        raises: Sequence[str] = (),
        look_up: LookUp | None = None,
    ) -> JsonObject:
        """Sends a request about the run. An error whose code is in `raises` is raised. Any other stops the run."""
        path = run_path(self._held_run.run_id, rest)
        try:
            self._held_run.raise_if_stopped()
            return await self.nodes.send(
                method, path, body, headers=self._headers, retry_timeout=math.inf, wait=wait, look_up=look_up
            )
        except RunlogError as error:
            # CallInDoubt says that an earlier attempt can still create a child. So the step must not just fail.
            if error.code in raises and not isinstance(error, CallInDoubt):
                raise
            self._held_run.stop(error)
        raise asyncio.CancelledError


def _groups(calls: Sequence[JsonObject]) -> Iterator[list[JsonObject]]:
    """Splits calls into groups that fit into one request each."""
    group: list[JsonObject] = []
    size = 0
    for call in calls:
        length = len(to_bytes(call))
        if group and (len(group) == _MAX_CALLS or size + length > _MAX_BYTES):
            yield group
            group, size = [], 0
        group.append(call)
        size += length
    if group:
        yield group


def conditions_of(keys: Iterable[str], *, message: bool) -> JsonObject:
    """Returns the body of a wait request: the keys of the children to watch, and whether to watch for a message."""
    conditions: JsonObject = {}
    if message:
        conditions["message"] = True
    if calls := list(itertools.islice(keys, _MAX_KEYS)):
        conditions["calls"] = calls
    return conditions
