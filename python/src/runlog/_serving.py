"""Finds the runs that were created without a host, and answers them."""

import asyncio
import math
from collections.abc import AsyncIterator, Awaitable, Callable
from typing import NoReturn

from ._errors import RunlogError
from ._events import Json
from ._hosting import Outcome
from ._nodes import Nodes, logger, run_path

_NEEDS_HOST = ("created", "lapsed", "released")
_SOMEBODY_ELSE = ("lease_held", "fenced", "run_ended", "run_deleted", "run_not_found", "closed")
_THREAD_POLL_TIME = 0.25


class Serving:
    """All processes that serve learn of a run at the same time. The lease decides which one answers it."""

    def __init__(self, nodes: Nodes, record: Callable[[str], Awaitable[Outcome]], prefix: str) -> None:
        self._nodes, self._record, self._prefix = nodes, record, prefix
        self._tasks: dict[str, asyncio.Task[None]] = {}
        self._offered: set[str] = set()  # the runs that their task must look at, or look at again

    async def run(self) -> NoReturn:
        """Serves until its task is cancelled. Then it releases the runs."""
        try:
            threads = await self._granted_threads()
            async for run in self._poll(threads) if threads else self._follow():
                self._offer(run)
            raise AssertionError("the runs have no end")
        finally:
            if tasks := list(self._tasks.values()):
                for task in tasks:
                    task.cancel()
                await asyncio.wait(tasks)

    async def _granted_threads(self) -> list[str]:
        """Returns the threads to serve if the credential is only for single threads.

        It raises if the credential can answer no run, because such a client would wait for ever.
        """
        try:
            access = await self._nodes.read("/v1/access", patience=math.inf)
        except RunlogError as error:
            if error.code != "not_found":
                raise
            return []  # a node from before access control
        grants = [grant for grant in access.get("grants", []) if "write" in grant["may"]]
        prefixes = [grant["prefix"] for grant in grants if "prefix" in grant]
        if access.get("open") or any(p.startswith(self._prefix) or self._prefix.startswith(p) for p in prefixes):
            return []
        if threads := [g["thread"] for g in grants if "thread" in g and g["thread"].startswith(self._prefix)]:
            return threads
        raise RunlogError("forbidden", f"the credential allows write on no thread that begins with {self._prefix!r}")

    async def _follow(self) -> AsyncIterator[Json]:
        """Yields the open runs, and then each run that has changed so that it may need a host."""
        while True:
            offset = (await self._nodes.read("/v1/changes", from_="tail", limit=1, patience=math.inf))["tail"]
            async for run in self._without_host():
                yield run
            try:
                while True:
                    page = await self._nodes.read("/v1/changes", from_=offset, wait=5, patience=math.inf)
                    # An empty page can pass over changes that this credential may not see.
                    offset = page["changes"][-1]["offset"] + 1 if page["changes"] else max(offset, page["tail"])
                    for change in page["changes"]:
                        if change["change"] in _NEEDS_HOST:
                            yield change
            except RunlogError as error:
                if error.code != "changes_gone":  # this process was suspended for a day
                    raise

    async def _poll(self, threads: list[str]) -> AsyncIterator[Json]:
        """A credential for single threads cannot read the stream of changes."""
        while True:
            for thread_id in threads:
                async for run in self._without_host(thread_id):
                    yield run
            await asyncio.sleep(_THREAD_POLL_TIME)

    async def _without_host(self, thread_id: str | None = None) -> AsyncIterator[Json]:
        cursor = None
        while True:
            page = await self._nodes.read(
                "/v1/runs", status="running", threadId=thread_id, order="asc", cursor=cursor, patience=math.inf
            )
            for run in page["runs"]:
                if (run["lease"] or {}).get("state") != "held":
                    yield run
            if not (cursor := page.get("nextCursor")):
                return

    def _offer(self, run: Json) -> None:
        run_id = run["runId"]
        if run["threadId"].startswith(self._prefix):
            self._offered.add(run_id)
            if run_id not in self._tasks:
                self._tasks[run_id] = asyncio.create_task(self._look_after(run_id))

    async def _look_after(self, run_id: str) -> None:
        try:
            while run_id in self._offered:
                self._offered.remove(run_id)
                await self._answer(run_id)
        finally:
            del self._tasks[run_id]

    async def _answer(self, run_id: str) -> None:
        try:
            first = (await self._nodes.read(run_path(run_id, "/events"), limit=1, patience=math.inf))["events"]
            if not first or first[0]["epoch"] != 0:
                return  # a host has created this run for itself, and may have another agent
            outcome = await self._record(run_id)
        except RunlogError as error:
            if error.code in ("unreachable", "overloaded", "no_space"):
                self._offered.add(run_id)
                await asyncio.sleep(1)
            elif error.code not in _SOMEBODY_ELSE:
                logger.error("cannot answer run %s: %s", run_id, error)
            return
        if outcome.status == "failed":
            logger.error("the agent of run %s failed", run_id, exc_info=outcome.error)
        else:
            logger.info("run %s: %s", run_id, outcome.status)
