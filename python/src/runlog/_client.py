"""`Client`, the entry point of the package.

It checks the arguments of each call, and leaves the work to other modules.

A client can belong to a *tenant*, whose name begins each id in the cluster. `in_cluster` and `sent` add that prefix to
the ids in a request. `in_program` and `received` remove it from those in a response.
"""

import asyncio
import dataclasses
import functools
import math
import os
import uuid
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable, Mapping, Sequence
from contextlib import aclosing
from datetime import datetime, timedelta
from types import EllipsisType
from typing import Any, Literal, TypedDict, Unpack, cast, overload

from ._answers import Grant, History, RunInfo, ThreadInfo
from ._api_types import AppendNumbers, Query
from ._around_option import Around, checked_around
from ._ask import Limit, OnBusy, Priority, branch_fields, start_time
from ._check import Checked, check
from ._client_arguments import (
    check_drain_time,
    check_lease_options,
    check_restrictions,
    check_serve_options,
    checked_grant,
    checked_headers,
    function_and_name,
    retain_ms,
    run_fields,
)
from ._cluster._access import read_access
from ._cluster._api_paths import milliseconds, run_path, schedule_path, thread_path
from ._cluster._change_feed import EDITS, follow_changes, sync_runs
from ._cluster._event_streams import follow_thread
from ._cluster._history import read_history, read_state
from ._cluster._nodes import Nodes, logger
from ._cluster._paginated_lists import read_rows
from ._cluster._run_filter import Metadata, RunFilter, query_of
from ._cluster._run_reads import find_run, read_completed, read_events, read_unset_of_result
from ._cluster._tenant import Tenant
from ._durations import seconds_of
from ._errors import RunlogError
from ._events import to_bytes
from ._handler import LONGEST_INVOCATION, WakeHandler
from ._hosted_run_state import Host
from ._hosting import Hosting, Outcome
from ._lease._claims import MAX_TAKEOVERS, Claims
from ._lease._held_run import HeldRun
from ._option_names import flag_of, with_checked_methods
from ._run import Agent, Run
from ._runtime._fork_safe_signals import handle_in_this_process
from ._serve import Serving
from ._session import Session, Settings
from ._summary import Summarize, summarizing
from ._typed import (
    AnyAgent,
    Input,
    Result,
    RunId,
    TypedAgent,
    agent_of_id,
    name_of_agent,
    read_typed_result,
    typed_id,
)
from ._values._unset_fields import can_have_unset, restore_unset


class _RunOptions(TypedDict, total=False):
    limit: Limit | None
    priority: Priority | None
    timeout: float | timedelta | None
    retain: float | timedelta | None
    metadata: dict[str, Any] | None


class _AskOptions(_RunOptions, total=False):
    thread_id: str | None
    run_id: str | None
    key: str | None
    on_busy: OnBusy | None
    start_at: datetime | float | None
    keep_waiting: bool | None
    parent_run_id: str | None
    new_branch: bool
    independent: bool | None
    takeover: float | timedelta | None


class _ScheduleOptions(_RunOptions, total=False):
    zone: str | None
    paused: bool | None


class _HostOptions(TypedDict, total=False):
    summarize: Summarize | None
    prefix: str
    concurrency: int
    on_end: Callable[[Outcome], object] | None


class _HandlerOptions(_HostOptions, total=False):
    within: float
    idle: float


@with_checked_methods
class Client:
    """A client of a cluster. Use it with `async with`. At the end it releases its runs.

    A later `async with` opens it again, also in another event loop.

    Threads with their own event loops can share it, but `record`, `serve` and `drain` must all use the same loop.

    Requests move to another node after a failure. Reads see all acknowledged writes. Times are in seconds.
    A call tries other nodes for 30 seconds, but `serve`, `follow` and a live `tail` never give up.

    The client follows `HTTPS_PROXY` and `NO_PROXY`. Through such a proxy, a request costs about four times the CPU.

    Upgrade the nodes before this package. Until then, calls raise RunlogError with the code `upgrade_pending`, and
    `serve` waits.

    - `urls` are the addresses of the nodes. They can be empty if `access` is a file that names the nodes.
    - `access` is a key, a ticket, or the path of an access file.
    - `lease` is how long a run stays with this process after its last sign of life.
    - `takeover` is how long the run then waits for another host.
    - `keep_waiting` is the default in `ask`. A run that `record` creates has only `takeover`.
    - `max_takeovers` is how many hosts in a row may die without finishing a step. Then the run fails.
    - With the `tenant` `acme`, the run or thread `x` of the program is `acme:x` in the cluster. Lists have only that
      tenant. Ids that begin with `acme:` already stay as they are.
    - `holder` is the name of this process. No other process may use it. The default is a random name.
    - `headers` go with each request, for example to a gateway. The client reads the mapping each time, so a program
      can replace a token in it.
    - `around` takes a `Scope` and returns a context manager. A host enters it around each agent and each attempt of a
      step, in their task or thread. In a task, it can be async. An exception at its entry fails the attempt or the run.
      One at its exit is only logged.
    - With `global_hooks=False`, the client sets no task factory, and changes neither `Thread` nor `ThreadPoolExecutor`.
      The hooks stay until the process ends, so give this option to each client that hosts runs.

    Without the global hooks, an agent must do more itself:

    - Start threads with `asyncio.to_thread` or `contextvars.copy_context().run`. In other threads, a step raises
      RuntimeError, `current_run()` is None, and an unbound `durable_tool` is not durable.
    - Give parallel steps different names, or a new host can swap their results.
    - Use `run.race`, because an inbox that has lost an `asyncio.wait` still takes messages.
    - Do not call `sys.exit` in a task, because that ends the process.
    - Do not rely on `around` in jobs of the loop's default executor. The end of a run does not wait for these jobs.

    After a fork or a pickle, a client starts anew: it has its own connections and no runs. A `holder` then gets a
    random ending.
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
        tenant: str | None = None,
        holder: str | None = None,
        headers: Mapping[str, str] | None = None,
        around: Around | None = None,
        global_hooks: bool = True,
    ) -> None:
        check_lease_options(lease, takeover, max_takeovers)
        self._tenant = Tenant(tenant)
        parsed_access = read_access(access)
        nodes = _as_tuple(urls) if urls else parsed_access.servers
        headers = checked_headers(headers, parsed_access.headers())
        # A session has the connections and the leases of one process. After a fork, `_session` gives another one.
        self._first_session = Session(Settings(nodes, parsed_access, headers, lease, takeover, holder))
        self._keep_waiting = flag_of(keep_waiting, "keep_waiting")
        self._max_takeovers = max_takeovers
        self._around = checked_around(around)
        self._global_hooks = flag_of(global_hooks, "global_hooks")

    async def __aenter__(self) -> "Client":
        self._first_session = self._first_session.reopened()
        return self

    async def __aexit__(self, *_: object) -> None:
        await self._session.close()

    @overload
    async def record(
        self,
        fn: Callable[[Run[Input]], Awaitable[Result]],
        *,
        agent: TypedAgent[Input, Result],
        run_id: str,
        thread_id: str | None = None,
        wait: float = 0.0,
    ) -> Outcome: ...
    @overload
    async def record(
        self,
        fn: Agent,
        *,
        agent: str | None = None,
        input: dict[str, Any] | None = None,
        result: bool = False,
        run_id: str | None = None,
        thread_id: str | None = None,
        wait: float = 0.0,
        metadata: dict[str, Any] | None = None,
        parent_run_id: str | None = None,
        on_busy: Literal["reject", "allow"] = "reject",
    ) -> Outcome: ...
    async def record(
        self,
        fn: Agent,
        *,
        agent: AnyAgent | None = None,
        run_id: str | None = None,
        thread_id: str | None = None,
        input: dict[str, Any] | None = None,
        wait: float = 0.0,
        result: bool | None = None,
        metadata: dict[str, Any] | None = None,
        parent_run_id: str | None = None,
        on_busy: Literal["reject", "allow"] = "reject",
    ) -> Outcome:
        """Creates a run or takes it over, calls `fn`, and returns when this host is done.

        `run_id` is by default a new id, and `thread_id` a new thread.
        `agent` is the name that `ask` has given to the run `run_id`.
        `result` is that of `serve`. `input`, `metadata`, `parent_run_id` and `on_busy` apply to a new run, as in `ask`.

        If it cannot have the run within `wait`, it raises RunlogError with the code `lease_held`, `not_ready`,
        `run_ended`, `run_exists`, `thread_busy` or `unreachable`. If its task is cancelled, it releases the run.
        """
        fn, name = function_and_name(fn, agent)
        if name is not None and run_id is None:
            raise ValueError("record takes the name of an agent only together with run_id")
        tenant = self._tenant
        host = self._host(isinstance(agent, TypedAgent) if result is None else result)
        if run_id is None:
            run_id = await self._new_run_id(thread_id, None)
        run_id = tenant.in_cluster(run_id)
        new = tenant.sent({"input": input, "metadata": metadata, "parentRunId": parent_run_id, "onBusy": on_busy})
        held_run = await host.leases.acquire(run_id, tenant.in_cluster(thread_id), new, name, wait)
        return await self._execute(host, fn, None, held_run)

    @overload
    async def serve(
        self,
        fn: Callable[[Run[Input]], Awaitable[Result]],
        *,
        agent: TypedAgent[Input, Result],
        idle: float | None = None,
        result: Literal[True] = True,
        **options: Unpack[_HostOptions],
    ) -> None: ...
    @overload
    async def serve(
        self,
        fn: Agent,
        *,
        agent: str | None = None,
        idle: float | None = None,
        result: bool = False,
        **options: Unpack[_HostOptions],
    ) -> None: ...
    async def serve(
        self,
        fn: Agent,
        *,
        agent: AnyAgent | None = None,
        prefix: str = "",
        concurrency: int = 1000,
        idle: float | None = None,
        on_end: Callable[[Outcome], object] | None = None,
        result: bool | None = None,
        summarize: Summarize | None = None,
    ) -> None:
        """Claims the runs that were created without a host, and executes them with `fn`, also after a host has died.

        - `agent` selects the runs with this name. Without it, the runs have no name.
        - `prefix` selects the threads whose id begins with it.
        - `concurrency` is the most runs at a time.
        - `idle` makes the call return after this time without a run.
        - `on_end` is called with the outcome of each run that this host is done with. It must not block.
        - `result` puts what `fn` returns into RUN_FINISHED, where all readers see it as JSON. For a TypedAgent,
          that is the default.
        - `summarize` keeps a long conversation within the context of the model.

        It also returns after `drain`. When its task is cancelled, it releases its runs. When the client is closed, it
        raises RunlogError with the code `closed`. Exceptions of `fn` go to the logger `runlog`.
        """
        fn, name = function_and_name(fn, agent)
        result = isinstance(agent, TypedAgent) if result is None else result
        await self._serving(fn, name, prefix, concurrency, idle, on_end, result, summarize)(self._session)

    @overload
    def handler(
        self,
        fn: Callable[[Run[Input]], Awaitable[Result]],
        *,
        agent: TypedAgent[Input, Result],
        work: float,
        result: Literal[True] = True,
        **options: Unpack[_HandlerOptions],
    ) -> WakeHandler: ...
    @overload
    def handler(
        self,
        fn: Agent,
        *,
        work: float,
        agent: str | None = None,
        result: bool = False,
        **options: Unpack[_HandlerOptions],
    ) -> WakeHandler: ...
    def handler(
        self,
        fn: Agent,
        *,
        work: float,
        within: float = 25.0,
        agent: AnyAgent | None = None,
        prefix: str = "",
        concurrency: int = 1000,
        idle: float = 1.0,
        on_end: Callable[[Outcome], object] | None = None,
        result: bool | None = None,
        summarize: Summarize | None = None,
    ) -> WakeHandler:
        """Returns the handler of a serverless host: `status, body = await handler(request_body, request_headers)`.

        The handler checks the webhook's signature, serves, drains its runs, and tells the cluster that it leaves. It
        can be called again, also while it works, and in any event loop. It needs no `async with`. Without
        the package `cryptography`, which the extra `handler` installs, this method raises ImportError.

        - For `work` after the request has arrived, it claims runs and begins steps.
        - Running steps then have `within` to finish. The limit of the platform must be 3 s more than both times.
        - It returns early after `idle` without a run. The other arguments are those of `serve`.

        It returns 401 to a wrong or old signature, 409 to a repeated request, and 400 to a subscription for other
        runs. It returns 503 after `drain`, and if the cluster cannot be used or needs an upgrade. A run fails with
        `too_many_takeovers` if more than `max_takeovers` invocations in a row cut its step off.
        """
        fn, name = function_and_name(fn, agent)
        if not (work > 0 and within >= 0 and work + within < LONGEST_INVOCATION):
            raise ValueError(f"work and within must be seconds, together less than an hour, not {work} and {within}")
        result = isinstance(agent, TypedAgent) if result is None else result
        serve = self._serving(fn, name, prefix, concurrency, idle, on_end, result, summarize)
        return WakeHandler(lambda: self._session, serve, name, self._tenant.in_cluster(prefix), work, within, idle)

    @overload
    async def check(
        self,
        fn: Callable[[Run[Input]], Awaitable[Result]],
        *,
        agent: TypedAgent[Input, Result],
        prefix: str = "",
        max: int | None = None,
        summarize: Summarize | None = None,
    ) -> Checked: ...
    @overload
    async def check(
        self,
        fn: Agent,
        *,
        agent: str | None = None,
        prefix: str = "",
        max: int | None = None,
        summarize: Summarize | None = None,
    ) -> Checked: ...
    async def check(
        self,
        fn: Agent,
        *,
        agent: AnyAgent | None = None,
        prefix: str = "",
        max: int | None = None,
        summarize: Summarize | None = None,
    ) -> Checked:
        """Finds the open runs that new code cannot continue. Use it before a deploy.

        It calls `fn` for each open run with the name `agent`, up to the end of the run's records. It takes no lease,
        writes nothing, and calls no step's function. So it does not see the steps inside other steps. `prefix` is the
        beginning of the ids of the runs or their threads, and `max` is the most runs, the oldest first. `summarize`
        is that of `serve`.
        """
        fn, name = function_and_name(fn, agent)
        if max is not None and (type(max) is not int or max < 1):
            raise ValueError(f"max must be a whole number from 1, not {max!r}")
        fn = summarizing(fn, summarize)
        return await check(self._host(False), fn, name, self._tenant.in_cluster(prefix), max)

    async def drain(self, *, within: float = 25.0) -> None:
        """Hands the runs of `serve` and `record` over to other hosts without cutting off a step.

        The client takes no more runs. Running steps finish, and no new step begins. After `within`, it releases the
        remaining runs as the end of `async with` does. If the cluster then does not respond, it returns 2 s later, and
        the leases expire. The other methods still work.
        """
        check_drain_time(within)
        await self._session.stop(lambda leases: leases.drain(within))

    def drain_on(self, signal: int, *, within: float = 25.0) -> None:
        """Replaces the handler of a signal, such as SIGTERM, by `drain`. Call it in the main thread's event loop.

        Forks do not inherit this handler, so `multiprocessing` can still end its workers.
        """
        check_drain_time(within)
        loop = asyncio.get_running_loop()
        handle_in_this_process(signal, lambda: asyncio.run_coroutine_threadsafe(self.drain(within=within), loop))

    @overload
    async def ask(
        self, input: Input, *, agent: TypedAgent[Input, Result], **options: Unpack[_AskOptions]
    ) -> RunId[Result]: ...
    @overload
    async def ask(self, input: dict[str, Any], *, agent: str | None = None, **options: Unpack[_AskOptions]) -> str: ...
    async def ask(
        self,
        input: Any,
        *,
        thread_id: str | None = None,
        run_id: str | None = None,
        key: str | None = None,
        agent: AnyAgent | None = None,
        on_busy: OnBusy | None = None,
        start_at: datetime | float | None = None,
        limit: Limit | None = None,
        timeout: float | timedelta | None = None,
        retain: float | timedelta | None = None,
        keep_waiting: bool | None = None,
        priority: Priority | None = None,
        metadata: dict[str, Any] | None = None,
        parent_run_id: str | None = None,
        new_branch: bool = False,
        independent: bool | None = None,
        takeover: float | timedelta | None = None,
    ) -> str:
        """Creates a run for `serve` to execute, and returns its id. The same `key` gives the same run.

        - A `key` or `run_id` that comes again with another input or agent raises `key_conflict`.
        - `thread_id` is by default a new thread, and `run_id` a new id. The default of `key` is the `run_id`.
        - `agent` is a name or a TypedAgent. Only a `serve` with this name gets the run.
        - `on_busy` says what happens if the thread has open runs. `reject` raises, `enqueue` waits for their end,
          `interrupt` also cancels them, and `allow` begins beside them. The default is `reject`, unless the credential
          has a value of its own.
        - `start_at` makes the run wait until a datetime, or until a time in seconds since 1970.
        - `limit` makes the run wait while `max` runs with this `key` have a host.
        - `timeout` makes the run fail with the code `run_timeout` this long after its first host has got it.
        - `retain` is how long the run is kept after its end. `math.inf` is for ever. The default is the cluster's.
        - `keep_waiting` lets the run wait however long no host is alive, so it never ends as `lost`. Use it for jobs.
          The default is that of the client.
        - `priority` orders the ready runs of one tenant. Children, resumed runs and retries inherit it, and
          `keep_waiting`. It is `high`, `low`, or by default `normal`.
        - `metadata` is for filters, and the agent can read it.
        - The run follows `parent_run_id`, by default the newest run of its thread. With `new_branch`, it follows none.
        - `independent` says whether a new branch is a job beside the others, or an edit of the chat's first message.
          The default is True, unless `on_busy` is `interrupt` or the input resumes an interrupt.
        - `takeover` is how long the run may be ready while no host is alive. The default is that of the client.
        """
        if key == "":
            raise ValueError("the key of ask is empty. Give it a value, or leave it out")
        fields = run_fields(input, agent, limit, priority, timeout, metadata)
        takeover_window = self._session.settings.takeover if takeover is None else seconds_of(takeover, "takeover")
        fields["takeoverMs"] = milliseconds(takeover_window)
        fields["onBusy"] = on_busy
        fields["threadId"] = thread_id
        fields["parentRunId"] = parent_run_id
        fields |= branch_fields(fields["input"], on_busy, new_branch=new_branch, independent=independent)
        keeps_waiting = self._keep_waiting if keep_waiting is None else flag_of(keep_waiting, "keep_waiting")
        fields["keepWaiting"] = keeps_waiting or None
        fields["startAt"] = start_time(start_at)
        fields["retainMs"] = retain_ms(retain)
        fields["runId"] = await self._new_run_id(thread_id, key) if run_id is None else run_id
        if run_id is not None and key is None:
            key = "runId"  # a key counts only together with the run's id, so calls with one id repeat each other
        created = await self._session.run_creator.ask(self._tenant.sent(fields), key)
        return typed_id(self._tenant.in_program(created), agent)

    @overload
    async def retry(
        self, run_id: RunId[Result], *, force: bool = False, from_step: str | None = None, retry_kept: bool = False
    ) -> RunId[Result]: ...
    @overload
    async def retry(
        self, run_id: str, *, force: Literal[True], from_step: str | None = None, retry_kept: bool = False
    ) -> RunId[Any]: ...
    @overload
    async def retry(
        self, run_id: str, *, force: bool = False, from_step: str | None = None, retry_kept: bool = False
    ) -> str: ...
    async def retry(
        self, run_id: str, *, force: bool = False, from_step: str | None = None, retry_kept: bool = False
    ) -> str:
        """Creates a run that continues a failed or lost one, and returns its id. Finished steps do not run again.

        A second call returns the same run. If the run has another status, or its thread has gone on, this raises
        RunlogError with the code `not_retryable`. It does the same if a later step or a deferred child may have undone
        earlier work, unless `force` is set.

        `force` also skips later runs of the thread that have ended without a step, a child, a tool call or a reply.
        The returned id has them in `passed_run_ids`. Send their messages again.

        `from_step` names a top-level step, such as "model#2". That step runs again, too, and so does all that came
        after it. Nothing is undone.

        The retry keeps the failures of steps that may have lost a race, or may have been handled. If there are such
        steps, the returned id is a RunId that names them in `kept_failures`. `retry_kept` runs them again, too.
        """
        run = await self._session.run_creator.retry(
            self._tenant.in_cluster(run_id),
            force=flag_of(force, "force"),
            from_step=from_step,
            retry_kept=flag_of(retry_kept, "retry_kept"),
        )
        created, agent = self._tenant.in_program(run["runId"]), agent_of_id(run_id)
        if not force and "keptFailures" not in run:
            return typed_id(created, agent)
        retry: RunId[Any] = RunId(created)
        retry.passed_run_ids = tuple(map(self._tenant.in_program, run.get("passedRunIds", ())))
        retry.kept_failures = tuple(run.get("keptFailures", {}).get("names", ()))
        if agent:
            retry.agent = agent
        return retry

    @overload
    async def schedule(
        self,
        schedule_id: str,
        input: Input,
        *,
        cron: str,
        agent: TypedAgent[Input, Any],
        **options: Unpack[_ScheduleOptions],
    ) -> dict[str, Any]: ...
    @overload
    async def schedule(
        self,
        schedule_id: str,
        input: dict[str, Any],
        *,
        cron: str,
        agent: str | None = None,
        **options: Unpack[_ScheduleOptions],
    ) -> dict[str, Any]: ...
    async def schedule(
        self,
        schedule_id: str,
        input: Any,
        *,
        cron: str,
        zone: str | None = None,
        paused: bool | None = None,
        agent: AnyAgent | None = None,
        limit: Limit | None = None,
        priority: Priority | None = None,
        timeout: float | timedelta | None = None,
        retain: float | timedelta | None = None,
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
        fields = run_fields(input, agent, limit, priority, timeout, metadata)
        fields |= {"cron": cron, "zone": zone, "paused": paused}
        if retain is not None:
            fields["retainMs"] = retain_ms(retain)
        return self._received(
            await self._nodes.send("PUT", schedule_path(self._tenant.in_cluster(schedule_id)), fields)
        )

    async def schedules(self, *, prefix: str = "") -> AsyncIterator[dict[str, Any]]:
        """Yields the schedules whose id begins with `prefix`, in order of their ids."""
        async for schedule in self._list("schedules", RunFilter(), self._selection(prefix)):
            yield schedule

    async def unschedule(self, schedule_id: str) -> None:
        """Removes a schedule, if it exists. Its runs stay."""
        await self._nodes.send("DELETE", schedule_path(self._tenant.in_cluster(schedule_id)))

    @overload
    async def result(self, run_id: RunId[Result]) -> Result: ...
    @overload
    async def result(self, run_id: str, *, agent: TypedAgent[Any, Result]) -> Result: ...
    @overload
    async def result(self, run_id: str, *, agent: str | None = None) -> Any: ...
    async def result(self, run_id: str, *, agent: AnyAgent | None = None) -> Any:
        """Waits for the end of a run, and returns what its agent has returned.

        This raises RunlogError with the code `result_dropped` if the agent has returned a value to a host without
        `result=True`, and with `not_completed` if the run does not complete. Its `problem` is the run.

        With `agent`, this raises ValueError for a run of another agent. A TypedAgent gives the result its type. An id
        from `ask` or `retry` knows its TypedAgent already.
        """
        agent = agent_of_id(run_id) if agent is None else agent
        run = await read_completed(self._nodes, self._tenant.in_cluster(run_id), name_of_agent(agent))
        result = read_typed_result(run.get("result"), agent)
        # JSON does not say which optional fields of a pydantic model the agent has left unset. Read that separately.
        if isinstance(agent, TypedAgent) and can_have_unset(result):
            restore_unset(result, await read_unset_of_result(self._nodes, run))
        return result

    def follow(self, thread_id: str, *, after: str = "c0.0") -> AsyncIterator[tuple[str, dict[str, Any]]]:
        """Yields cursor and event of a thread, one run after the other, for ever.

        `thread` returns a cursor for `after`. The default is the cursor of the thread's start, so it begins with the
        oldest event that is kept. When the queue of the thread changes, this yields the CUSTOM event `runlog.queued`
        with the unchanged cursor.
        """
        return self._events(follow_thread(self._nodes, self._tenant.in_cluster(thread_id), after))

    def tail(self, run_id: str, *, after: int = -1, live: bool = True) -> AsyncIterator[tuple[int, dict[str, Any]]]:
        """Yields offset and event, each once, until the run ends.

        It begins after the offset `after`. With `live=False`, it yields the existing events, and waits for no more.
        """
        return self._events(read_events(self._nodes, self._tenant.in_cluster(run_id), after + 1, live=live))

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
        run_id, sent = self._tenant.in_cluster(run_id), self._tenant.sent_event
        # A single event is accepted, too, although the annotation does not say so.
        body = to_bytes(sent(events) if isinstance(events, dict) else [*map(sent, events)])
        session = self._session
        async with session.append_locks.locked(run_id):
            numbers: AppendNumbers
            if producer is None:  # each call begins a producer epoch, so that a failed call leaves no gap
                numbers = {
                    "producerId": session.producer,
                    "producerEpoch": next(session.producer_epochs),
                    "producerSeq": 0,
                }
            else:
                numbers = {"producerId": producer, "producerEpoch": epoch or 0, "producerSeq": seq or 0}
            if epoch is not None:
                numbers["runEpoch"] = epoch
            return cast(dict[str, Any], await session.appends.send(run_id, numbers, body))

    async def transcript(self, run_id: str, *, scope: str = "run") -> dict[str, Any]:
        """Returns the `messages` of a run. With the `scope` `branch` or `thread`, earlier runs come first."""
        path = run_path(self._tenant.in_cluster(run_id), "/transcript")
        return self._received(await self._nodes.read(path, scope=scope))

    async def run(self, run_id: str) -> RunInfo | Any | None:
        """Returns a run, or None if it does not exist."""
        return self._tenant.received(await find_run(self._nodes, self._tenant.in_cluster(run_id)))

    async def thread(self, thread_id: str) -> ThreadInfo:
        """Returns a thread with its messages, runs, interrupts and `queued` runs. An unknown thread is empty."""
        return cast(ThreadInfo, self._received(await self._nodes.read(self._thread_path(thread_id))))

    async def history(self, thread_id: str, *, turns: int | None = None, before: str | None = None) -> History:
        """Returns the branch of a thread's newest run: without the replies that the user has replaced.

        With `turns`, it has only so many of the newest user messages, with their replies. If there are older ones, pass
        `nextCursor` as `before` to get them.
        """
        history = await read_history(self._nodes, self._tenant.in_cluster(thread_id), turns, before)
        return cast(History, self._received(history))

    async def state(self, thread_id: str) -> Any:
        """Returns AG-UI's shared state on the branch of `history`. Without a state, it is an empty dict."""
        return await read_state(self._nodes, self._tenant.in_cluster(thread_id))

    def threads(
        self,
        *,
        prefix: str = "",
        metadata: Metadata | None = None,
        since: datetime | None = None,
        until: datetime | None = None,
        agent: AnyAgent | None = None,
        summary: bool = False,
        children: bool = True,
    ) -> AsyncIterator[dict[str, Any]]:
        """Yields threads, the one with the newest activity first. `summary` adds what each is about.

        `since` and `until` apply to the last activity, and `agent` to the newest run. All of `metadata` must match.
        `prefix` is the beginning of the thread's id. `children=False` leaves out the threads of child runs.
        """
        query = self._selection(prefix) | {"summary": summary or None}
        filter = RunFilter(metadata, since, until, name_of_agent(agent), children=flag_of(children, "children"))
        return self._list("threads", filter, query)

    def runs(
        self,
        *,
        prefix: str = "",
        thread_prefix: str = "",
        thread_id: str | EllipsisType = ...,
        status: str | None = None,
        metadata: Metadata | None = None,
        since: datetime | None = None,
        until: datetime | None = None,
        agent: AnyAgent | None = None,
        min_duration: float | timedelta | None = None,
        summary: bool = False,
    ) -> AsyncIterator[RunInfo | Any]:
        """Yields runs, the newest first. The arguments select runs as in `stats`. `summary` adds what each is about.

        `min_duration` selects the runs whose last event came at least so long after their creation.
        """
        min_ms = None if min_duration is None else milliseconds(seconds_of(min_duration, "min_duration"))
        query = self._selection(prefix, thread_id, thread_prefix)
        query |= {"status": status, "summary": summary or None}
        return self._list("runs", RunFilter(metadata, since, until, name_of_agent(agent), min_ms), query)

    async def interrupts(
        self,
        *,
        prefix: str = "",
        status: str = "pending",
        thread_id: str | EllipsisType = ...,
        agent: AnyAgent | None = None,
        outcomes: bool = False,
    ) -> AsyncIterator[dict[str, Any]]:
        """Yields the interrupts of all threads whose id begins with `prefix`, each with its `threadId` and `runId`.

        `thread_id` selects those of one thread, and `agent` those that the runs of an agent have raised.
        `status` is `pending`, `resolved`, `cancelled` or `expired`.

        `outcomes` adds what has become of each tool call on the newest branch: `callOutcome`, and the `resultRunId` of
        the run that gave the result. They are absent if they are unknown or may not be read.
        """
        query = self._selection(prefix, thread_id) | {"status": status, "agent": name_of_agent(agent)}
        query["outcomes"] = flag_of(outcomes, "outcomes") or None
        async for interrupt in self._list("interrupts", RunFilter(), query):
            yield interrupt

    async def changes(
        self,
        *,
        after: int | None = None,
        prefix: str = "",
        thread_prefix: str = "",
        edits: bool = False,
    ) -> AsyncIterator[dict[str, Any]]:
        """Yields the changes of runs, for ever: the new ones, or those after the `offset` that `after` names.

        `edits` adds `deleted`, `purged`, `updated` and `threadUpdated`, which have no `status`. `prefix` selects runs
        by the beginning of their id, and `thread_prefix` by that of their thread.
        """
        selection = self._selection(prefix, ..., thread_prefix)
        async for change in follow_changes(self._nodes, selection if prefix or thread_prefix else {}, after):
            if change["threadId"].startswith(self._tenant.prefix) and (edits or change["change"] not in EDITS):
                yield self._received(change)

    async def sync(
        self, *, offset: int | None = None, prefix: str = "", thread_prefix: str = ""
    ) -> AsyncIterator[dict[str, Any]]:
        """Keeps your own copy of the runs up to date, for ever. The `change` of each item says what to do.

        - `reset`: a list begins, because the cluster lacks the offset or you have none. Mark all rows.
        - `listed`: the item is a run. Store it without the mark.
        - `synced`: the list is complete. Remove the marked rows.
        - `progress`: only other runs have changed.
        - Any other: read the run again, or remove it.

        If an item has `next`, save it in one transaction with your rows, and pass it as `offset` after a restart.
        `prefix` and `thread_prefix` are those of `changes`.
        """
        selection = self._selection(prefix, ..., thread_prefix)
        async for item in sync_runs(self._nodes, selection, None if offset is None else int(offset)):
            yield self._received(item)

    async def patch_run(
        self,
        run_id: str,
        *,
        metadata: dict[str, Any] | None = None,
        retain: float | timedelta | EllipsisType | None = ...,
    ) -> RunInfo:
        """Merges `metadata` into that of a run, also after its end, and returns the run. None removes one.

        `retain` is how long the run is kept after its end. `math.inf` is for ever, and None leaves it to the cluster.
        """
        fields: dict[str, Any] = {} if metadata is None else {"metadata": metadata}
        if retain is not ...:
            fields["retainMs"] = retain_ms(retain)
        path = run_path(self._tenant.in_cluster(run_id))
        return cast(RunInfo, self._received(await self._nodes.send("PATCH", path, to_bytes(fields))))

    async def patch_thread(self, thread_id: str, *, metadata: dict[str, Any]) -> dict[str, Any]:
        """Merges fields into the metadata of a thread, and returns `threadId` and `metadata`. None removes one."""
        return self._received(await self._nodes.send("PATCH", self._thread_path(thread_id), {"metadata": metadata}))

    async def delete_thread(self, thread_id: str, *, cancel: bool = False, children: bool | None = None) -> None:
        """Deletes all runs of a thread. It raises RunlogError if one of them is open, unless `cancel` ends them first.

        `children` also deletes the threads of all descendants. With both, deferred children are dropped: they do not
        run. If the thread has children, `children` must be True or False, or the call raises `has_children`. After an
        error, call it again.
        """
        options = {"cancel": cancel} if children is None else {"cancel": cancel, "children": children}
        query = "&".join(f"{name}={str(flag_of(value, name)).lower()}" for name, value in options.items())
        await self._nodes.send("DELETE", f"{self._thread_path(thread_id)}?{query}")

    async def search(
        self,
        words: str,
        *,
        prefix: str = "",
        thread_prefix: str = "",
        thread_id: str | EllipsisType = ...,
        status: str | None = None,
        tool: str | None = None,
        since: datetime | None = None,
        until: datetime | None = None,
        metadata: Metadata | None = None,
        agent: AnyAgent | None = None,
        limit: int | None = None,
        cursor: str | None = None,
    ) -> dict[str, Any]:
        """Returns one page of the messages that contain all words, in the newest runs first: `hits` and `cursor`.

        Words in double quotes must stand together. The other arguments select runs, as in `stats`. A page can have a
        `cursor` although it has no hits. Repeat the call with that cursor until there is none. `limit` is the most
        hits of a page, by default 20 and at most 1,000.
        """
        runs = self._selection(prefix, thread_id, thread_prefix)
        runs |= {"status": status, "tool": tool} | query_of(RunFilter(metadata, since, until, name_of_agent(agent)))
        return self._received(await self._nodes.read("/v1/search", runs, q=words, limit=limit, cursor=cursor))

    async def stats(
        self,
        *,
        prefix: str = "",
        thread_prefix: str = "",
        thread_id: str | EllipsisType = ...,
        status: str | None = None,
        tool: str | None = None,
        since: datetime | None = None,
        until: datetime | None = None,
        metadata: Metadata | None = None,
        agent: AnyAgent | None = None,
        inherit_metadata: bool = True,
        interval: Literal["hour", "day"] | None = None,
        time_zone: str | None = None,
        by: str | None = None,
    ) -> dict[str, Any]:
        """Counts runs, tool calls and tokens. Without `since`, it counts the last 24 hours.

        `prefix` is the beginning of the run id, and `thread_prefix` that of its thread. `tool` selects the runs that
        called it. `since` and `until` apply to the start of a run. All of `metadata` must match. `thread_id` selects
        one thread, and `status` one status.

        `metadata` and `agent` also select the children and resumed runs whose work a matching run has begun. With
        `inherit_metadata=False`, only a run's own values count.

        `interval` adds `intervals`, in a `time_zone` such as "Europe/Berlin", or in UTC. `by` adds `groups`. It is
        "tenant", "agent", "cause" or "metadata.NAME".
        """
        runs = self._selection(prefix, thread_id, thread_prefix)
        runs |= {"status": status, "tool": tool} | query_of(RunFilter(metadata, since, until, name_of_agent(agent)))
        runs["inheritMetadata"] = None if flag_of(inherit_metadata, "inherit_metadata") else "false"
        return self._received(await self._nodes.read("/v1/stats", runs, interval=interval, timeZone=time_zone, by=by))

    async def cancel(self, run_id: str, *, reason: str | None = None, within: float | timedelta | None = None) -> None:
        """Asks the host of a run to end it. A waiting run ends at once. It does nothing if the run has ended.

        If the host does not end the run `within` that time, the cluster does. The default is 10 seconds. `reason` is
        stored in the log.
        """
        fields: dict[str, Any] = {"reason": reason} if reason else {}
        if within is not None:
            fields["withinMs"] = milliseconds(seconds_of(within, "within"))
        try:
            await self._nodes.send("POST", run_path(self._tenant.in_cluster(run_id), "/cancel"), fields)
        except RunlogError as error:
            if error.code != "run_ended":
                raise

    async def ticket(
        self, grants: Sequence[Grant], *, expires_in: float | timedelta = 3600.0, sub: str | None = None
    ) -> str:
        """Returns a credential with a part of this client's permissions, for a frontend or an untrusted host.

        It is valid for at most a day. `sub` names its user in the audit log.
        """
        fields: dict[str, Any] = {"grants": [self._tenant.grant(checked_grant(grant)) for grant in grants]}
        fields["expiresInMs"] = milliseconds(seconds_of(expires_in, "expires_in"))
        if sub:
            fields["sub"] = sub
        return str((await self._nodes.send("POST", "/v1/tickets", fields))["ticket"])

    async def _execute(
        self, host: Host, fn: Agent, on_end: Callable[[Outcome], object] | None, held_run: HeldRun
    ) -> Outcome:
        outcome = await Hosting(host, held_run).run(fn)
        outcome = dataclasses.replace(outcome, run_id=self._tenant.in_program(held_run.run_id))
        if on_end:
            try:
                on_end(outcome)
            except Exception:
                logger.exception("on_end has raised for run %s", outcome.run_id)
        return outcome

    async def _new_run_id(self, thread_id: str | None, key: str | None) -> str | None:
        """Returns an id for a new run of a tenant, or None if the cluster should choose it.

        The id needs the tenant's prefix. The same `key` gives the same id.
        """
        if not self._tenant.prefix:
            return None
        if thread_id is not None:
            # With access control, the cluster takes the prefix from the thread, and a ticket may not even name an id.
            has_access_control = not await self._session.run_creator.is_open()
            if has_access_control:
                return None
        return str(uuid.uuid5(uuid.NAMESPACE_OID, f"{thread_id or ''} {key}") if key else uuid.uuid4())

    def _selection(self, prefix: str, thread_id: str | EllipsisType = ..., thread_prefix: str = "") -> Query:
        check_restrictions(prefix=prefix, thread_id=thread_id, thread_prefix=thread_prefix)
        return self._tenant.selection(prefix or None, None if thread_id is ... else thread_id, thread_prefix or None)

    async def _list(self, name: str, filter: RunFilter, query: Query) -> AsyncIterator[Any]:
        async for row in read_rows(self._nodes, name, query | query_of(filter)):
            yield self._received(row)

    async def _events(self, events: Any) -> AsyncIterator[tuple[Any, dict[str, Any]]]:
        async with aclosing(events):
            async for position, event in events:
                yield position, self._tenant.received_event(event)

    def _received(self, response: dict[str, Any]) -> dict[str, Any]:
        return self._tenant.received(response)

    def _thread_path(self, thread_id: str) -> str:
        return thread_path(self._tenant.in_cluster(thread_id))

    def _serving(
        self,
        fn: Agent,
        name: str | None,
        prefix: str,
        concurrency: int,
        idle: float | None,
        on_end: Callable[[Outcome], object] | None,
        publishes_result: bool,
        summarize: Summarize | None,
    ) -> Callable[[Session], Awaitable[int]]:
        """Checks the arguments of `serve`, and returns a function that serves with them."""
        check_serve_options(concurrency, idle, on_end)
        selection: dict[str, Any] = {"prefix": self._tenant.in_cluster(prefix)}
        if name is not None:
            selection["agent"] = name
        selection["maxTakeovers"] = int(min(self._max_takeovers, MAX_TAKEOVERS))
        fn = summarizing(fn, summarize, claims_ask_for_summary=True)

        def serve(session: Session) -> Awaitable[int]:
            leases = session.leases
            claim_fields = leases.lease_fields() | selection | {"takeoverMs": milliseconds(leases.takeover)}
            above_chars = summarize.above_chars if summarize else None
            # Each call of a `handler` has its own `session`. Only `self._session` knows all runs of this process.
            claims = Claims(session.nodes, claim_fields, self._session.works_on, above_chars)
            host = dataclasses.replace(self._host(publishes_result, session), summarizes=summarize is not None)
            execute = functools.partial(self._execute, host, fn, on_end)
            return Serving(claims, leases, execute, concurrency, math.inf if idle is None else idle).run()

        return serve

    def _host(self, publishes_result: bool, session: Session | None = None) -> Host:
        session = session or self._session
        return Host(
            nodes=session.nodes,
            appends=session.appends,
            leases=session.leases,
            test_clock=session.test_clock,
            max_takeovers=self._max_takeovers,
            publishes_result=publishes_result,
            tenant=self._tenant,
            around=self._around,
            global_hooks=self._global_hooks,
        )

    @property
    def _session(self) -> Session:
        return self._first_session.in_this_process()

    @property
    def _nodes(self) -> Nodes:
        return self._session.nodes


def _as_tuple(urls: str | Sequence[str]) -> tuple[str, ...]:
    return (urls,) if isinstance(urls, str) else tuple(urls)
