"""`Run`, the argument of an agent. Its methods check their arguments, and leave the work to the package `_steps`."""

import asyncio
import functools
import inspect
import json
import os
from collections.abc import Awaitable, Callable, Collection, Coroutine
from contextvars import ContextVar
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from typing import TYPE_CHECKING, Any, Literal, TypedDict, Unpack, cast, get_args, overload

from ._answers import EndStatus, History, Interrupt, Message, UsageSoFar
from ._api_types import JsonObject
from ._approvals import Approval, read_approvals
from ._ask import Limit, checked_limit
from ._cluster._api_paths import run_path
from ._cluster._tenant import Tenant
from ._context._change_tracker import change_tracker_of
from ._decisions import read_interrupts
from ._deferred_branch import stopping_in_outage
from ._durations import end_of, iso_text, seconds_left, timeout_ms, timeout_of
from ._events import (
    copy_of_events,
    copy_of_json,
    expects_metadata,
    needs_metadata,
    to_text,
    with_metadata,
    without_none,
)
from ._option_names import flag_of, with_checked_methods
from ._private_list import PrivateList, recall
from ._published_events import PublishedEvents
from ._retry import Backoff, Retry
from ._run_input import build_first_input, build_input
from ._runtime._thread_origins import context_of_caller
from ._runtime._threads import in_loop
from ._step import Step
from ._steps._code_changes import changed
from ._steps._execution import Execution
from ._steps._function_step import StepOptions, run_step
from ._steps._race import race
from ._steps._scope import escape_step_name
from ._steps._usage_so_far import spent_so_far
from ._steps._wait_steps import call_child, sleep, take_inbox
from ._typed import (
    AnyAgent,
    Input,
    Result,
    TypedAgent,
    read_typed_result,
)
from ._unset_input_fields import input_fields, without_unset
from ._values._unset_fields import restore_unset

if TYPE_CHECKING:

    class _Messages:
        """Only for type checkers: makes the type of `Run.messages` depend on the type of the run's input.

        A run without a TypedAgent has plain dicts, so it can pass them to any library, and read any field.
        """

        @overload
        def __get__(self, run: "Run[dict[str, Any]]", owner: object) -> list[dict[str, Any]]: ...
        @overload
        def __get__(self, run: object, owner: object) -> list[Message]: ...
        def __get__(self, run: object, owner: object) -> Any: ...
        def __set__(self, run: object, messages: list[Any]) -> None: ...

else:
    _Messages = list[Message]

_REJECTION_PAUSE = 0.02  # seconds
# Most steps have only defaults, so their options are built once.
_DEFAULT_OPTIONS = StepOptions(keeps_types=True, is_matched_by_task=True)


class _Attempts(TypedDict, total=False):
    retry: Retry | None
    timeout: float | timedelta | None
    context: object


class _CallOptions(TypedDict, total=False):
    limit: Limit | None
    timeout: float | timedelta | None
    metadata: dict[str, Any] | None


@with_checked_methods
class Run[RunInput = dict[str, Any]]:
    """The argument of an agent. That of a TypedAgent is a `Run[Input]`.

    After a takeover, the agent is called again from its start. So code outside steps must have no effects, and must
    take the same decisions from the same results.

    The methods work in any event loop. So a function in a thread can call them with `asyncio.run`.
    """

    run_id: str
    thread_id: str
    epoch: int
    """Goes up by one with each host of the run."""
    taken_over: bool
    """Whether the run had another host before. A host that has released it for a wait does not count."""
    agent: str | None
    """The name with which the run was created."""
    metadata: dict[str, Any]
    """The run's metadata at the moment when this host got it."""
    messages: _Messages
    """The conversation up to the user's message, as a list of AG-UI messages. For a TypedAgent, each is a `Message`."""
    created_by: dict[str, Any] | None
    """On a secure cluster: the `key` that has created the run, and the `sub` of its ticket."""
    retry_of: str | None
    """The failed or lost run that this one continues."""
    caller_run_id: str | None
    """In a child: the run whose `call` or `defer` has created it."""
    caller_status: str | None
    """In a deferred child: the status with which its caller has ended."""
    scheduled_at: datetime | None
    """In a run that a schedule has created: the time that it stands for, in UTC. The run can start later."""

    def __init__(self, execution: Execution, tenant: Tenant | None = None) -> None:
        self._execution, self._tenant = execution, tenant or Tenant()
        held_run, in_program = execution.held_run, self._tenant.in_program
        self.run_id = in_program(held_run.run_id)
        self.thread_id = in_program(held_run.thread_id)
        self.epoch = held_run.epoch
        self.agent = held_run.run.get("agent") or None
        # The stored metadata can also have this package's note on unset input fields, which the agent must not see.
        self.metadata = without_unset(held_run.metadata or {})
        leases_without_takeover = 1 + execution.journal.releases_to_wait  # the first, and one after each wait
        self.taken_over = held_run.lease_number > leases_without_takeover
        self._input: JsonObject = (execution.journal.started or {}).get("input") or {}
        self.created_by = held_run.created_by
        self.retry_of = in_program(held_run.run.get("retryOf"))
        self.caller_run_id = in_program(held_run.run.get("callerRunId"))
        self.caller_status = held_run.run.get("callerStatus")
        ms = held_run.run.get("scheduledAt")
        self.scheduled_at = None if ms is None else datetime.fromtimestamp(ms / 1000, UTC)

    if not TYPE_CHECKING:

        @functools.cached_property
        def messages(self) -> list[Message]:
            return copy_of_json(self._execution.messages)  # the agent can change it

    @functools.cached_property
    def input(self) -> RunInput:
        """What the run was created with. For a TypedAgent, this raises TypeError if the input does not fit.

        For a TypedAgent, the input of a run that resumes an interrupt also has the fields of `first_input` that it
        lacks, except `messages`. The sender of the decision can replace them.
        """
        return cast(RunInput, build_input(self._execution, self._input, self.run_id))

    @functools.cached_property
    def first_input(self) -> RunInput:
        """The input of the run that began the work, through any chain of interrupts and retries.

        The sender of a decision cannot change it, so take amounts and recipients from here. If somebody has deleted
        that run, this raises RunlogError with the code `no_first_input`.
        """
        return cast(RunInput, build_first_input(self._execution, self._input))

    async def history(self) -> History:
        """Returns `messages`, and the interrupts of the earlier runs of this branch with their decisions.

        Take the arguments of an approved call from the `toolCall` of its interrupt, because `messages` can change. If
        this run approves a call of a replaced branch, this raises RunlogError with the code `interrupt_outdated`.
        """
        await self._in_host_loop(self._execution.read_messages())
        interrupts = await self._in_host_loop(read_interrupts(self._execution))
        return {
            "messages": cast(list[Message], [*self.messages]),
            "interrupts": cast(list[Interrupt], [*map(self._tenant.received, interrupts)]),
        }

    async def state(self) -> Any:
        """Returns AG-UI's shared state as the earlier runs of this branch have left it, or else an empty dict."""
        return await self._in_host_loop(_read_state(self._execution))

    async def recall(self, name: str, *, partial: bool = False) -> PrivateList:
        """Returns the list that the earlier runs of this branch have saved, such as a framework's own history.

        Readers never see it. If an earlier run with some of its items is gone, this raises RunlogError with the code
        `run_deleted`. With `partial`, it returns the items that were stored after that run. Each call with one name
        returns the same object.
        """
        if not isinstance(name, str):
            raise TypeError(f"the name of a list must be a str, not {type(name).__name__}")
        return await self._in_host_loop(recall(self._execution, name, partial=flag_of(partial, "partial")))

    async def approvals(self, *, allow_untrusted_edits: bool = False) -> list[Approval]:
        """Returns this run's decisions about the interrupts with a tool call that ask for an approval.

        These have `expects`, or the reason `tool_call`. The run fails, even if the agent catches the error, if one is
        unclear, approves a replaced call, or has an edit that may come from a browser.
        """
        allows_edits = flag_of(allow_untrusted_edits, "allow_untrusted_edits")
        return await self._in_host_loop(read_approvals(self._execution, allow_untrusted_edits=allows_edits))

    async def emit(self, key: str, *events: dict[str, Any]) -> None:
        """Stores AG-UI events at once, unless a host of this run or of a retried run has used the key.

        This is no step, so its place in the order of the agent's steps may differ on a new host. It leaves out the
        TOOL_CALL_RESULT of a call that has one.
        """
        if not isinstance(key, str):
            raise TypeError("run.emit takes a key before its events")
        await self._in_host_loop(self._execution.singleton(PublishedEvents).publish(key, copy_of_events(events)))

    @overload
    async def step[T](
        self, name: str, fn: Callable[[Step], Awaitable[T]], *, repeat: bool = True, **options: Unpack[_Attempts]
    ) -> T: ...
    @overload
    async def step[T](
        self, name: str, fn: Callable[[Step], T], *, repeat: bool = True, **options: Unpack[_Attempts]
    ) -> T: ...
    async def step(
        self,
        name: str,
        fn: Callable[[Step], Any],
        *,
        repeat: bool = True,
        retry: Retry | None = None,
        timeout: float | timedelta | None = None,
        context: object = None,
    ) -> Any:
        """Calls `fn` and stores its result. If the result is stored already, it only returns it.

        The result is JSON, or consists of dataclasses, pydantic models, dates, enums, bytes, sets, Decimal, UUID and
        Path. Every host gets it with these types. A result that cannot be stored fails the step with the code
        `result_not_stored`, and no retry calls `fn` again.

        Plain JSON comes first, unless the agent is a TypedAgent. A result that `json.dumps` accepts is stored as plain
        JSON, so tuples come back as lists, and keys as strings. An enum in it stays an enum only if the return
        annotation of `fn` names its class. A named tuple needs that, too, and JSON must change nothing outside it.

        A step is found by its name, and by how often the caller's task has used that name. A new host gets stored
        results in the order of the log. If `fn` raises, this raises StepFailed. With `retry`, that happens only after
        the last attempt. With `repeat=False`, a step that was cut off does not run again, and this raises
        StepInterrupted.

        `timeout` limits each attempt. `fn` is then cancelled, and the attempt fails with the code `step_timeout`, also
        if `fn` goes on. With `repeat=False`, no further attempt follows, and this raises StepInterrupted.

        What `fn` changes in the plain data of the object `context` is stored with its outcome. A host that skips the
        step makes the same changes in its object. If it cannot, the run fails with `context_lost`. That happens if the
        change exceeds 900 kB, adds or moves a database row, or sets a SecretStr or a URL with a password. It also
        happens if that host has not imported the class of a stored object.
        """
        options = self._with_context(self._options(repeat, None, retry, timeout), context, name)
        return await self._in_host_loop(run_step(self._execution, escape_step_name(name), fn, options))

    @overload
    async def tool[T](
        self,
        call_id: str,
        fn: Callable[[Step], Awaitable[T]],
        *,
        repeat: Literal[True] = True,
        **options: Unpack[_Attempts],
    ) -> T: ...
    @overload
    async def tool[T](
        self, call_id: str, fn: Callable[[Step], T], *, repeat: Literal[True] = True, **options: Unpack[_Attempts]
    ) -> T: ...
    @overload
    async def tool[T](
        self, call_id: str, fn: Callable[[Step], Awaitable[T]], *, repeat: bool = True, **options: Unpack[_Attempts]
    ) -> T | str: ...
    @overload
    async def tool[T](
        self, call_id: str, fn: Callable[[Step], T], *, repeat: bool = True, **options: Unpack[_Attempts]
    ) -> T | str: ...
    async def tool(
        self,
        call_id: str,
        fn: Callable[[Step], Any],
        *,
        repeat: bool = True,
        retry: Retry | None = None,
        timeout: float | timedelta | None = None,
        context: object = None,
    ) -> Any:
        """Performs a step whose result is also the result of a tool call.

        With `repeat=False`, a call that was cut off returns the text `{"status":"interrupted","reason":"host_lost"}`.
        After a timeout, its `reason` is `timeout`. The other arguments are those of `step`.
        """
        options = self._with_context(self._options(repeat, call_id, retry, timeout), context, call_id)
        return await self._in_host_loop(run_step(self._execution, f"tool:{escape_step_name(call_id)}", fn, options))

    async def sleep(self, name: str, time: float | timedelta | datetime) -> None:
        """Waits for a number of seconds, a timedelta, or until a datetime with a time zone. It never ends earlier.

        This is a step, so a new host waits only for the rest. If a run of `serve` only waits, and for more than 5
        seconds, the host releases it and cancels the agent. Any host calls the agent again when the wait is over.
        """
        until = end_of(time, self._execution.held_run.clock)
        await self._in_host_loop(sleep(self._execution, name, until))

    async def inbox(
        self, name: str, *, wait: float | timedelta = 0.0, keep_listening: bool = False
    ) -> list[dict[str, Any]]:
        """Takes the runs that are queued behind this one, and returns their inputs, oldest first.

        Their messages become part of this run's transcript, and they get no reply of their own. If there is none,
        this step waits for up to `wait` seconds, as `sleep` does, and then returns an empty list.

        With `keep_listening`, it listens until it is cancelled. Without it, an inbox that seems to have lost a race of
        asyncio takes nothing until it is awaited again.

        An inbox that is cancelled while it stores messages still returns them, also inside `asyncio.wait_for`.
        """
        seconds = seconds_left(wait, "wait")
        return await self._in_host_loop(
            take_inbox(self._execution, escape_step_name(name), seconds, listens=keep_listening, by_task=True)
        )

    async def race(self, *branches: Awaitable[Any]) -> tuple[int, Any]:
        """Returns the index and the result of the branch that ends first, or raises its exception.

        It cancels the inboxes of the others, which ends those branches. All other losers go on. An inbox that has begun
        to take messages wins, so none is lost. Each host gets the same winner if the branches await only steps.
        """
        if not branches or not all(map(inspect.isawaitable, branches)):
            raise TypeError("race takes coroutines or tasks, each as an argument of its own")
        return await self._in_host_loop(race(self._execution, branches))

    @overload
    async def call(
        self, name: str, input: Input, *, agent: TypedAgent[Input, Result], **options: Unpack[_CallOptions]
    ) -> Result: ...
    @overload
    async def call(
        self, name: str, input: dict[str, Any], *, agent: str | None = None, **options: Unpack[_CallOptions]
    ) -> Any: ...
    async def call(
        self,
        name: str,
        input: Any,
        *,
        agent: AnyAgent | None = None,
        limit: Limit | None = None,
        timeout: float | timedelta | None = None,
        metadata: dict[str, Any] | None = None,
    ) -> Any:
        """Creates a child run, once, and returns what its agent returns. It waits as `sleep` does.

        `agent`, `limit` and `metadata` are those of `Client.ask`. If the child does not complete, this raises
        StepFailed with the child's `run_id` and `cause`. After `timeout`, the child is stopped, and that error has the
        code `step_timeout`.
        """
        fields = _child_fields(input, agent, metadata, limit=checked_limit(limit), timeoutMs=timeout_ms(timeout))
        returned, unset = await self._in_host_loop(call_child(self._execution, name, fields))
        result = read_typed_result(returned, agent)
        restore_unset(result, unset)
        return result

    @overload
    async def defer(
        self,
        name: str,
        input: Input,
        *,
        agent: TypedAgent[Input, Any],
        on: Collection[EndStatus] | None = None,
        limit: Limit | None = None,
    ) -> None: ...
    @overload
    async def defer(
        self,
        name: str,
        input: dict[str, Any],
        *,
        agent: str | None = None,
        on: Collection[EndStatus] | None = None,
        limit: Limit | None = None,
    ) -> None: ...
    async def defer(
        self,
        name: str,
        input: Any,
        *,
        agent: AnyAgent | None = None,
        on: Collection[EndStatus] | None = None,
        limit: Limit | None = None,
    ) -> None:
        """Creates a child run, once, that begins when this run has ended, also after a cancel. It returns at once.

        `on` has the statuses after which the child runs, by default all. The child finds the status in `caller_status`.
        Call this before the step that creates what the child removes. `agent` and `limit` are those of `Client.ask`.
        """
        if on is not None and not _are_end_statuses(on):
            raise ValueError(f"on must be a list with some of the statuses {get_args(EndStatus)}, not {on!r}")
        ends = {} if on is None else {"on": sorted({*on})}
        fields = _child_fields(input, agent, None, limit=checked_limit(limit), defer=ends)
        await self._in_host_loop(call_child(self._execution, name, fields))

    async def changed(self, name: str) -> bool:
        """Returns whether this run takes the new path at a point where the agent's steps have changed.

        It is False if a host with the old code has passed this point. All later hosts get the same result.
        """
        return await self._in_host_loop(changed(self._execution, escape_step_name(name)))

    async def usage(self, name: str) -> UsageSoFar:
        """Returns the tokens of this run, with those of its children that have ended. So an agent can keep a budget.

        This is a step, so each host takes the same decision. The failed run before a retry does not count. If
        `complete` is false, the run may have used more, and `gaps` says why.
        """
        if not isinstance(name, str):
            raise TypeError("run.usage takes the name of a step. To count tokens, call step.usage inside a step")

        async def read(_: Step) -> UsageSoFar:
            return await spent_so_far(self._execution)

        step = run_step(self._execution, escape_step_name(name), read, StepOptions(is_matched_by_task=True))
        # The record of an older run has only the counts, and nobody knows what they lack.
        return cast(UsageSoFar, {"complete": False, "gaps": []} | await self._in_host_loop(step))

    def is_replaying(self) -> bool:
        """Returns whether an earlier host has got further than the caller is now, in the agent or in the caller's step.

        Use it to leave out repeated logs and metrics. The steps that an agent calls must not depend on it.
        """
        return context_of_caller().run(self._execution.scopes.is_replaying)

    def interrupt(
        self,
        id: str,
        *,
        reason: str = "input_required",
        message: str | None = None,
        tool_call_id: str | None = None,
        needs: Literal["write"] | None = None,
        expires_at: datetime | None = None,
        expects: Literal["approval"] | None = None,
        response_schema: dict[str, Any] | None = None,
        metadata: dict[str, Any] | None = None,
    ) -> None:
        """Raises an interrupt. When the agent returns, the run ends as `waiting`. The next `input` has the decision.

        `tool_call_id` names the call that the person is asked to approve. With `needs`, only a credential that may
        write to the thread can decide. After `expires_at`, the interrupt can only be cancelled.

        With `expects`, the cluster rejects a resolved decision unless `approved` in its payload is a boolean.
        `reason`, `message`, `response_schema` and `metadata` are for the frontend.
        """
        if not isinstance(expires_at, datetime | None):
            raise TypeError(f"expires_at must be a datetime with a time zone, not {expires_at!r}")
        expiry = expires_at and iso_text(self._execution.held_run.clock.for_cluster(expires_at))
        given = {"message": message, "toolCallId": tool_call_id, "expiresAt": expiry, "responseSchema": response_schema}
        details = {name: value for name, value in given.items() if value}
        requirements = needs_metadata(needs) | expects_metadata(expects)
        interrupt = with_metadata({"id": id, "reason": reason, **details}, (metadata or {}) | requirements)
        context_of_caller().run(self._execution.add_note, {"interrupt": json.loads(to_text(interrupt))})

    def _options(
        self, repeat: bool, call_id: str | None, retry: Retry | None, timeout: float | timedelta | None
    ) -> StepOptions:
        if isinstance(repeat, str):  # "false" would repeat the effect
            raise TypeError(f"repeat must be True or False, not {repeat!r}")
        if repeat is True and call_id is None and retry is None and timeout is None:
            return _DEFAULT_OPTIONS
        backoff = Backoff.of(retry)
        return StepOptions(
            repeat,
            call_id,
            backoff,
            timeout_of(timeout),
            keeps_types=True,
            is_matched_by_task=call_id is None,
        )

    def _with_context(self, options: StepOptions, context: object, label: str) -> StepOptions:
        if context is None:
            return options
        if options.backoff != _DEFAULT_OPTIONS.backoff:  # the record of a failed attempt has no changes
            raise TypeError("a step cannot have both context and retry. Retry an inner step instead")
        tracker = change_tracker_of(self._execution, context)
        return replace(options, watching=lambda attempt: tracker.watching(attempt, label), on_replay=tracker.restore)

    async def _in_host_loop[T](self, work: Coroutine[Any, Any, T]) -> T:
        """Awaits work in the host's event loop, unless the caller may not use the run."""
        held_run = self._execution.held_run
        if held_run.pid != os.getpid():
            work.close()
            raise RuntimeError("a run cannot be used after a fork. Call its steps in the process that has the run")
        lacks_agent_context = not held_run.has_global_hooks and current_run() is None
        if lacks_agent_context:  # a replay would give the step another name
            work.close()
            advice = "Start its thread with asyncio.to_thread or contextvars.copy_context().run"
            raise RuntimeError(f"with global_hooks=False, the caller of a step needs the agent's context. {advice}")
        # Once the run is over, the host's event loop can end at any moment. So another thread gets its error here.
        is_in_other_loop = asyncio.get_running_loop() is not held_run.loop
        if is_in_other_loop and (run_over_error := self._execution.open_steps.rejection(outer=None)):
            work.close()
            await asyncio.sleep(_REJECTION_PAUSE)  # otherwise a loop that catches all exceptions would spin
            raise run_over_error
        return await in_loop(held_run.loop, work)


def with_typed_input(fn: "Agent", agent: AnyAgent | None) -> "Agent":
    """Returns an agent that gets the input of a TypedAgent. A wrong input fails the run before its first step."""
    if not isinstance(agent, TypedAgent):
        return fn

    async def with_input(run: Run[Any]) -> Any:
        run._execution.typed_agent = agent
        # Check the input now, except in a run that resumes an interrupt. That run inherits fields from the first input,
        # which can have been deleted, and the agent may not need them.
        if not run._execution.journal.resumes_interrupts:
            run.input = build_input(run._execution, run._input, run.run_id)
        return await fn(run)

    return with_input


async def _read_state(execution: Execution) -> Any:
    held_run = execution.held_run
    with stopping_in_outage(held_run):
        path = run_path(held_run.first_run_id, "/state")
        return (await execution.nodes.read(path, scope="branch", at=0, retry_timeout=held_run.retry_timeout))["state"]


def _are_end_statuses(values: Collection[str]) -> bool:
    if isinstance(values, str) or not values:
        return False
    return all(value in get_args(EndStatus) for value in values)


def _child_fields(input: Any, agent: AnyAgent | None, metadata: JsonObject | None, **more: object) -> JsonObject:
    """Returns the fields that create a child."""
    fields = input_fields(input, agent, metadata)
    if not isinstance(fields["input"], dict):
        raise TypeError(f"the input of a child must be a dict, not {type(input).__name__}")
    return without_none(fields | more)


Agent = Callable[[Run[Any]], Awaitable[Any]]

run_of_agent: ContextVar[Run[Any] | None] = ContextVar("runlog_run_of_agent", default=None)
"""The argument of the agent to which the caller belongs."""


def current_run() -> Run[Any] | None:
    """Returns the run to which the caller belongs, for example in a log filter."""
    return context_of_caller().get(run_of_agent)
