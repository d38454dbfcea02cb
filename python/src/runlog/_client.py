"""The client of a cluster."""

import asyncio
import itertools
import math
import os
import uuid
import weakref
from collections.abc import AsyncIterator, Iterable, Sequence
from datetime import datetime, timedelta
from typing import Any

from ._asking import Asking, Limit, OnBusy, Priority, checked_keep_waiting, checked_priority, start_time
from ._check import Checked, check
from ._cluster._access import read_access
from ._cluster._appends import Appends
from ._cluster._following import follow_thread
from ._cluster._levels import DAILY_WORK, ENDINGS, JOBS, Levels
from ._cluster._lists import Filter, Metadata, follow_changes, period_of, query_of, read_list
from ._cluster._nodes import Nodes, milliseconds, run_path, schedule_path, thread_path
from ._cluster._reading import find_run, read_events, read_result
from ._errors import RunlogError
from ._events import to_bytes
from ._holding._claims import MAX_TAKEOVERS, Claims
from ._holding._leases import Leases
from ._hosting import Host, Hosting, Outcome
from ._run import Agent
from ._serving import Serving
from ._steps._skips import Skips
from ._times import timeout_ms


class Client:
    """A client of a cluster. Use it with `async with`, in one event loop. At the end it releases its runs.

    Requests move to another node after a failure. Reads see all acknowledged writes. Times are in seconds.

    - `urls` are the addresses of the nodes. They can be empty if `access` is a file that names the nodes.
    - `access` is a key, a ticket, or the path of an access file.
    - `lease` is how long a run stays with this process after its last sign of life.
    - `takeover` is how long the run then waits for another host.
    - `keep_waiting` is the default in `ask`. A run that `record` creates has only `takeover`.
    - `max_takeovers` is how many hosts in a row may die without finishing a step. Then the run fails.
    """

    def __init__(
        self,
        urls: str | Sequence[str],
        *,
        access: str | os.PathLike[str] | None = None,
        lease: float = 15.0,
        takeover: float = 60.0,
        keep_waiting: bool = False,
        max_takeovers: int = 5,
    ) -> None:
        if not 1 <= lease <= 600:
            raise ValueError(f"lease must be from 1 to 600 seconds, not {lease}")
        if not 0 <= takeover <= 86_400:
            raise ValueError(f"takeover must be from 0 to 86,400 seconds, not {takeover}")
        if max_takeovers < 0:
            raise ValueError(f"max_takeovers must be 0 or more, not {max_takeovers}")
        settings = read_access(access)
        self._nodes = Nodes(([urls] if isinstance(urls, str) else urls) if urls else settings.servers, settings)
        self._appends = Appends(self._nodes)
        self._levels = Levels(self._nodes)
        self._asking = Asking(self._nodes, self._levels)
        self._leases = Leases(self._nodes, lease, takeover)
        self._skips = Skips(self._nodes)
        self._keep_waiting = checked_keep_waiting(keep_waiting)
        self._max_takeovers = max_takeovers
        self._producer = f"python-{uuid.uuid4()}"
        self._producer_epochs = itertools.count(1)
        self._appending: weakref.WeakValueDictionary[str, asyncio.Lock] = weakref.WeakValueDictionary()

    async def __aenter__(self) -> "Client":
        return self

    async def __aexit__(self, *_: object) -> None:
        try:
            await self._leases.close()
        finally:
            await self._appends.close()
            await self._nodes.close()

    async def record(
        self,
        fn: Agent | None = None,
        *,
        agent: str | Agent | None = None,
        run_id: str | None = None,
        thread_id: str | None = None,
        input: dict[str, Any] | None = None,
        wait: float = 0.0,
        result: bool = False,
    ) -> Outcome:
        """Creates a run or takes it over, calls `fn`, and returns when this host is done.

        `agent` is the name that `ask` has given to the run `run_id`. It can also be the function, in place of `fn`.
        `result` is that of `serve`.

        If it cannot have the run within `wait`, it raises RunlogError with the code `lease_held`, `not_ready`,
        `run_ended`, `run_exists`, `thread_busy` or `unreachable`. If its task is cancelled, it releases the run.
        """
        fn, name = _function_and_name(fn, agent)
        if name is not None and run_id is None:
            raise ValueError("record takes the name of an agent only together with run_id")
        hold = await self._leases.acquire(run_id, thread_id, input, name, wait)
        return await Hosting(self._host(result), hold).run(fn)

    async def serve(
        self,
        fn: Agent | None = None,
        *,
        agent: str | Agent | None = None,
        prefix: str = "",
        concurrency: int = 1000,
        idle: float | None = None,
        result: bool = False,
    ) -> None:
        """Claims the runs that were created without a host, and answers them with `fn`, also after a host has died.

        - `agent` selects the runs with this name. Without it, the runs have no name. It can also be the function.
        - `prefix` selects the threads whose id begins with it.
        - `concurrency` is the most runs at a time.
        - `idle` makes the call return after this time without a run.
        - `result` puts what `fn` returns into RUN_FINISHED, where all readers see it. It must be JSON.

        It also returns after `drain`. When its task is cancelled, it releases its runs. When the client is closed, it
        raises RunlogError with the code `closed`. Exceptions of `fn` go to the logger `runlog`.
        """
        fn, name = _function_and_name(fn, agent)
        if not isinstance(concurrency, int) or concurrency < 1:
            raise ValueError(f"concurrency must be a whole number from 1, not {concurrency!r}")
        if idle is not None and not idle >= 0:
            raise ValueError(f"idle must be 0 or more seconds, not {idle}")
        takeovers = int(min(self._max_takeovers, MAX_TAKEOVERS))
        terms = self._leases.terms() | {"prefix": prefix} | ({} if name is None else {"agent": name})
        terms |= {"takeoverMs": milliseconds(self._leases.takeover), "maxTakeovers": takeovers}
        claims, host, idle = Claims(self._nodes, terms), self._host(result), math.inf if idle is None else idle
        await Serving(claims, self._leases, lambda hold: Hosting(host, hold).run(fn), concurrency, idle).run()

    async def check(self, fn: Agent, *, agent: str | None = None, prefix: str = "", max: int | None = None) -> Checked:
        """Finds the open runs that new code cannot continue. Use it before a deploy.

        It calls `fn` for each open run with the name `agent`, up to the end of the run's records. It takes no lease,
        writes nothing, and calls no step's function. So it does not see the steps inside other steps. `prefix` is the
        beginning of the ids of the runs or their threads, and `max` is the most runs, the oldest first.
        """
        fn, name = _function_and_name(fn, agent)
        if max is not None and (type(max) is not int or max < 1):
            raise ValueError(f"max must be a whole number from 1, not {max!r}")
        return await check(self._host(False), fn, name, prefix, max)

    async def drain(self, *, within: float = 25.0) -> None:
        """Hands the runs of `serve` and `record` over to other hosts without cutting off a step. Use it for SIGTERM.

        The client takes no more runs. Running steps finish, and no new step begins. After `within`, it releases the
        remaining runs as the end of `async with` does. The other methods still work.
        """
        if not within >= 0:
            raise ValueError(f"within must be 0 or more seconds, not {within}")
        await self._leases.drain(within)

    async def ask(
        self,
        input: dict[str, Any],
        *,
        thread_id: str | None = None,
        key: str | None = None,
        agent: str | None = None,
        on_busy: OnBusy | None = None,
        start_at: datetime | float | None = None,
        limit: Limit | None = None,
        timeout: float | timedelta | None = None,
        keep_waiting: bool | None = None,
        priority: Priority | None = None,
    ) -> str:
        """Creates a run for `serve` to answer, and returns its id. The same `key` gives the same run.

        - `agent` is a name. Only a `serve` with this name gets the run.
        - `on_busy` says what happens if the thread has open runs. `reject` raises, `enqueue` waits for their end,
          `interrupt` also cancels them, and `allow` begins beside them. The default is `reject`, unless the credential
          has a value of its own.
        - `start_at` makes the run wait until a datetime, or until a time in seconds since 1970.
        - `limit` makes the run wait while `max` runs with this `key` have a host.
        - `timeout` makes the run fail with the code `run_timeout` this long after its first host has got it.
        - `keep_waiting` lets the run wait however long no host is alive, so it never ends as `lost`. Use it for jobs.
          The default is that of the client.
        - `priority` orders the ready runs of one tenant. Children, answers and retries inherit it, and `keep_waiting`.

        If a node is too old for one of these, it raises RunlogError with the code `upgrade_pending`.
        """
        members = {"input": input, "takeoverMs": milliseconds(self._leases.takeover), "onBusy": on_busy}
        members |= {"threadId": thread_id, "agent": agent, "startAt": start_time(start_at), "limit": limit}
        keeps = self._keep_waiting if keep_waiting is None else checked_keep_waiting(keep_waiting)
        members |= {"keepWaiting": keeps or None, "priority": checked_priority(priority)}
        return await self._asking.ask(members | {"timeoutMs": timeout_ms(timeout)}, key)

    async def retry(self, run_id: str, *, force: bool = False) -> str:
        """Creates a run that continues a failed or lost one, and returns its id. Finished steps do not run again.

        A second call returns the same run. If the run has another status, or its thread has gone on, this raises
        RunlogError with the code `not_retryable`. It does the same if a later step or a deferred child may have undone
        earlier work, unless `force` is set.
        """
        return await self._asking.retry(run_id, force=force)

    async def schedule(
        self,
        schedule_id: str,
        input: dict[str, Any],
        *,
        cron: str,
        zone: str | None = None,
        paused: bool | None = None,
        agent: str | None = None,
        limit: Limit | None = None,
        priority: Priority | None = None,
        timeout: float | timedelta | None = None,
        metadata: dict[str, Any] | None = None,
    ) -> dict[str, Any]:
        """Creates or replaces a schedule, and returns it. `next` has its next times in milliseconds since 1970.

        At each time, the cluster creates a run with this input and `keep_waiting`, unless the last one is open. A
        program can call this at each start. It needs a key with `write` on a prefix of the id.

        - `cron` has five fields, or is `@hourly`, `@daily`, `@weekly`, `@monthly` or `@every 90s`.
        - `zone` is a name such as `Europe/Berlin`. The default is UTC.
        - Without `paused`, a pause stays as it is.
        - The other arguments apply to each run, as in `ask`.
        """
        members: dict[str, Any] = {"input": input, "cron": cron, "zone": zone, "paused": paused, "agent": agent}
        members |= {"limit": limit, "priority": checked_priority(priority), "metadata": metadata}
        members |= {"timeoutMs": timeout_ms(timeout)}
        await self._levels.require(JOBS, "schedules")
        return await self._nodes.send("PUT", schedule_path(schedule_id), members)

    async def schedules(self, *, prefix: str | None = None) -> AsyncIterator[dict[str, Any]]:
        """Yields the schedules whose id begins with `prefix`, in order of their ids."""
        await self._levels.require(JOBS, "schedules")
        async for schedule in read_list(self._nodes, self._levels, "schedules", Filter(), {"prefix": prefix}):
            yield schedule

    async def unschedule(self, schedule_id: str) -> None:
        """Removes a schedule, if it exists. Its runs stay."""
        await self._levels.require(JOBS, "schedules")
        await self._nodes.send("DELETE", schedule_path(schedule_id))

    async def result(self, run_id: str) -> Any:
        """Waits for the end of a run, and returns what its agent has returned to a host with `result=True`.

        If the run does not complete, this raises RunlogError with the code `not_completed`. Its `problem` is the
        run, with its `status`.
        """
        return await read_result(self._nodes, run_id)

    def follow(self, thread_id: str, *, after: str = "c0.0") -> AsyncIterator[tuple[str, dict[str, Any]]]:
        """Yields cursor and event of a thread, one run after the other, for ever.

        `thread` returns a cursor for `after`. When the queue of the thread changes, this yields the CUSTOM event
        `runlog.queued` with the unchanged cursor.
        """
        return follow_thread(self._nodes, thread_id, after)

    def tail(self, run_id: str, *, after: int = -1, live: bool = True) -> AsyncIterator[tuple[int, dict[str, Any]]]:
        """Yields offset and event, each once, until the run ends. With `live=False`, it does not wait for more."""
        return read_events(self._nodes, run_id, after + 1, live=live)

    async def append(
        self,
        run_id: str,
        events: Iterable[dict[str, Any]],
        *,
        epoch: int | None = None,
        producer: str | None = None,
        seq: int | None = None,
    ) -> dict[str, Any]:
        """Stores all events once, or none. It returns `firstOffset`, `tail` and `duplicate`.

        `epoch` is that of the run's lease, if it has one. With `producer` and `seq` (0, 1, 2 and so on), the events are
        also stored only once if the program repeats the call, for example after a restart.
        """
        if (producer is None) != (seq is None):
            raise ValueError("give both producer and seq, or neither")
        body = to_bytes(events if isinstance(events, dict) else list(events))
        async with self._appending.setdefault(run_id, asyncio.Lock()):
            # Without the caller's numbers, each call begins a producer epoch. So a failed call leaves no gap.
            head = {
                "producerId": self._producer if producer is None else producer,
                "producerEpoch": next(self._producer_epochs) if producer is None else epoch or 0,
                "producerSeq": seq or 0,
            }
            if epoch is not None:
                head["runEpoch"] = epoch
            return await self._appends.send(run_id, head, body)

    async def transcript(self, run_id: str, *, scope: str = "run") -> dict[str, Any]:
        """Returns the `messages` of a run. With the scope `branch` or `thread`, those of earlier runs come first."""
        return await self._nodes.read(run_path(run_id, "/transcript"), scope=scope)

    async def run(self, run_id: str) -> dict[str, Any] | None:
        """Returns a run, or None if it does not exist."""
        return await find_run(self._nodes, run_id)

    async def thread(self, thread_id: str) -> dict[str, Any]:
        """Returns a thread with its messages, runs, interrupts and `queued` runs. An unknown thread is empty."""
        return await self._nodes.read(thread_path(thread_id))

    def threads(
        self,
        *,
        prefix: str | None = None,
        metadata: Metadata | None = None,
        since: datetime | None = None,
        until: datetime | None = None,
        agent: str | None = None,
        summary: bool = False,
    ) -> AsyncIterator[dict[str, Any]]:
        """Yields threads, the one with the newest activity first. `summary` adds what each is about.

        `since` and `until` apply to the last activity, and `agent` to the newest run. All of `metadata` must match.
        """
        filter = Filter(metadata, since, until, agent)
        return read_list(self._nodes, self._levels, "threads", filter, {"prefix": prefix, "summary": summary or None})

    def runs(
        self,
        *,
        prefix: str | None = None,
        thread_id: str | None = None,
        status: str | None = None,
        metadata: Metadata | None = None,
        since: datetime | None = None,
        until: datetime | None = None,
        agent: str | None = None,
        summary: bool = False,
    ) -> AsyncIterator[dict[str, Any]]:
        """Yields runs, the newest first. The arguments select runs as in `stats`. `summary` adds what each is about."""
        query = {"prefix": prefix, "threadId": thread_id, "status": status, "summary": summary or None}
        return read_list(self._nodes, self._levels, "runs", Filter(metadata, since, until, agent), query)

    async def interrupts(
        self,
        *,
        prefix: str | None = None,
        status: str = "pending",
        thread_id: str | None = None,
        agent: str | None = None,
    ) -> AsyncIterator[dict[str, Any]]:
        """Yields the questions of all threads whose id begins with `prefix`, each with its `threadId` and `runId`.

        `thread_id` selects those of one thread, and `agent` those that the runs of an agent have asked.
        """
        await self._levels.require(DAILY_WORK, "a request for the list of questions")
        if thread_id is not None or agent is not None:
            await self._levels.require(ENDINGS, "the thread or the agent in a request for questions")
        query = {"prefix": prefix, "status": status, "threadId": thread_id, "agent": agent}
        async for interrupt in read_list(self._nodes, self._levels, "interrupts", Filter(), query):
            yield interrupt

    def changes(self, *, after: int | None = None) -> AsyncIterator[dict[str, Any]]:
        """Yields the changes of all runs, for ever: the new ones, or those behind the `offset` that `after` names."""
        return follow_changes(self._nodes, after)

    async def patch_thread(self, thread_id: str, *, metadata: dict[str, Any]) -> dict[str, Any]:
        """Merges members into the metadata of a thread, and returns `threadId` and `metadata`. None removes one."""
        await self._levels.require(DAILY_WORK, "the metadata of a thread")
        return await self._nodes.send("PATCH", thread_path(thread_id), {"metadata": metadata})

    async def delete_thread(self, thread_id: str) -> None:
        """Deletes all runs of a thread. It raises RunlogError if one of them is open."""
        await self._nodes.send("DELETE", thread_path(thread_id))

    async def search(
        self,
        words: str,
        *,
        prefix: str | None = None,
        thread_id: str | None = None,
        status: str | None = None,
        tool: str | None = None,
        since: datetime | None = None,
        until: datetime | None = None,
        metadata: Metadata | None = None,
        agent: str | None = None,
        limit: int | None = None,
        cursor: str | None = None,
    ) -> dict[str, Any]:
        """Returns one page of the messages that contain all words, in the newest runs first: `hits` and `cursor`.

        Words in double quotes must stand together. The other arguments select runs, as in `stats`. A page can have a
        `cursor` although it has no hits. Repeat the call with that cursor until there is none.
        """
        runs = _run_filter(prefix, thread_id, status, tool, since, until)
        runs |= await query_of(Filter(metadata, agent=agent), self._levels)
        return await self._nodes.read("/v1/search", runs, q=words, limit=limit, cursor=cursor)

    async def stats(
        self,
        *,
        prefix: str | None = None,
        thread_id: str | None = None,
        status: str | None = None,
        tool: str | None = None,
        since: datetime | None = None,
        until: datetime | None = None,
        metadata: Metadata | None = None,
        agent: str | None = None,
    ) -> dict[str, Any]:
        """Counts runs, tool calls and tokens. Without `since`, it counts the last 24 hours.

        `prefix` is the beginning of the run id. `tool` selects the runs that called it. `since` and `until` apply to
        the start of a run. All of `metadata` must match.
        """
        runs = _run_filter(prefix, thread_id, status, tool, since, until)
        return await self._nodes.read("/v1/stats", runs | await query_of(Filter(metadata, agent=agent), self._levels))

    async def cancel(self, run_id: str, *, reason: str | None = None) -> None:
        """Asks the host of a run to end it. A waiting run ends at once. It does nothing if the run has ended."""
        try:
            await self._nodes.send("POST", run_path(run_id, "/cancel"), {"reason": reason} if reason else {})
        except RunlogError as error:
            if error.code != "run_ended":
                raise

    def _host(self, shows_result: bool) -> Host:
        takeovers = self._max_takeovers
        return Host(self._nodes, self._appends, self._leases, self._levels, self._skips, takeovers, shows_result)


def _run_filter(
    prefix: str | None,
    thread_id: str | None,
    status: str | None,
    tool: str | None,
    since: datetime | None,
    until: datetime | None,
) -> dict[str, Any]:
    return {"prefix": prefix, "threadId": thread_id, "status": status, "tool": tool} | period_of(since, until)


def _function_and_name(fn: Agent | None, agent: str | Agent | None) -> tuple[Agent, str | None]:
    """Before agents had names, `agent` was the parameter for the function."""
    if fn is None and not isinstance(agent, str):
        fn, agent = agent, None
    if not callable(fn):
        raise TypeError(f"the agent must be an async function that takes the run, not {type(fn).__name__}")
    if agent is not None and not isinstance(agent, str):
        raise TypeError(f"the name of an agent must be a str, not {type(agent).__name__}")
    return fn, agent
