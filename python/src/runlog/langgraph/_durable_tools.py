"""Runs each tool call of a ToolNode as a step. `_tool_node_wrapper` has the wrapper that calls this module.

LangGraph saves a node's results only when the whole node has ended. If one of two parallel tool calls raises an
interrupt, or its host dies, the node runs again and would repeat the finished call. So each call's result is stored at
once in the graph's state, where a new host or the next run finds it by the *call key* (see `_call_key`).

A *namespace* is LangGraph's path of a running node, such as `agent:ID|tools:ID`. The part before the last `|` is the
namespace of the node's graph. An *invocation* is one call of `invoke`.
"""

import asyncio
import functools
import itertools
import json
import uuid
import zlib
from collections import Counter, defaultdict
from collections.abc import Awaitable, Callable, Collection, Iterator, Sequence
from contextlib import contextmanager
from contextvars import ContextVar
from dataclasses import dataclass, field
from typing import Any, NamedTuple

from langchain_core.callbacks import BaseCallbackHandler
from langchain_core.messages import ToolCall, ToolMessage
from langchain_core.runnables import RunnableConfig
from langchain_core.runnables.config import var_child_runnable_config
from langgraph.config import get_config
from langgraph.errors import GraphBubbleUp, GraphInterrupt
from langgraph.prebuilt.tool_node import ToolCallRequest
from langgraph.types import Command, Interrupt

from .._api_types import JsonObject
from .._call_ids import logged_id
from .._events import INTERRUPTED
from .._records._failures import (
    error_fields,
    failed_result,
    has_failed_a_step,
    mark_failed_step,
    timeout_fields,
    unstored_fields,
)
from .._runtime._agent_tasks import this_task
from .._runtime._around_hook import hooked_in_task
from .._runtime._determinism_warnings import check_pause
from .._runtime._user_functions import run_detached
from .._step import Attempt
from .._steps._scope import Framework, current_framework, escape
from ._callback_handler_group import handlers_in
from ._checkpointer import Saver
from ._drain import DrainHandler
from ._human_in_the_loop import edit_of
from ._interrupt_isolation import interrupt_id, interrupt_of_call
from ._live_events import LiveEvents, node_namespace
from ._message_lookup import results_in
from ._private_api import checkpointer_of, renumber
from ._record_format import Operation
from ._resume_values import Decisions
from ._runtime_context import RuntimeContexts
from ._tool_call_recovery import EarlierCalls
from ._tool_state_writes import Writes, replay, watch_writes, with_writes

Result = ToolMessage | Command[Any]
Execute = Callable[[ToolCallRequest], Awaitable[Result]]


@dataclass
class _Call:
    """One tool call, and how to execute it."""

    request: ToolCallRequest
    execute: Execute
    repeat: bool
    """Whether the tool may run again after a host has died during the call."""
    no_repeat: Collection[str]
    """The option `no_repeat` of the `durable_tools` that wraps this call."""
    edit: JsonObject | None
    """The new `name` and `args`, if a person has edited the call while approving it."""
    namespace: str
    id: str
    """The tool call id in the log. It can differ from the provider's id, which the graph's messages have."""
    key: str
    """The call key, which identifies the call across hosts and runs."""
    task: asyncio.Task[Any]
    is_hidden: bool
    """Whether the call belongs to a reply that readers do not see. They then get neither the call nor its result."""
    writes: Writes = field(default_factory=list)
    """What the tool has written directly to the graph's state."""

    @property
    def published_id(self) -> str | None:
        return None if self.is_hidden else self.id

    async def run(self) -> Result:
        """Runs the tool. Call it in its own task: it gives later middleware the call's config and resume values."""
        var_child_runnable_config.set(self.request.runtime.config)
        return await self.execute(self.request)

    def replay(self, stored: Any) -> Result:
        result: Result = replay(stored, self.request.runtime.config)
        return result

    def error(self, content: str) -> ToolMessage:
        tool_call = self.request.tool_call
        return ToolMessage(content, tool_call_id=tool_call["id"] or "", name=tool_call["name"], status="error")


class _Failure(NamedTuple):
    """The failure record of a tool call that has raised. It is stored at the end, unless the call is retried."""

    published_id: str | None
    record: JsonObject


class ToolCalls(BaseCallbackHandler):
    """The tool calls of one invocation. As a callback handler, it also learns when their nodes begin and end.

    A call without a result can be in three collections:

    - `_unfinished` has the calls that are running on this host, or were cancelled. `time_out` ends these.
    - `_failures` has the calls that have raised on this host. A retry removes its call, and `finish` stores the rest.
    - `state.tools_in_progress` is stored in the log, so it outlasts this host. It has the `no_repeat` calls that have
      begun, and have not paused.
    """

    run_inline = True
    raise_error = True

    def __init__(
        self,
        saver: Saver,
        live_events: LiveEvents,
        contexts: RuntimeContexts,
        drain: DrainHandler,
        earlier: EarlierCalls,
        decisions: Decisions,
        timeout: float | None,
    ) -> None:
        self.interrupt_calls: dict[str, str | None] = {}
        """The id of the tool call for each interrupt."""
        self._saver = saver
        self._store = saver.store
        self._execution = saver.store.execution
        self._live_events = live_events
        self._contexts = contexts
        self._drain = drain
        self._earlier = earlier
        self._decisions = decisions
        self._timeout = timeout
        self.loop = self._execution.held_run.loop
        # Tells the steps inside nodes how to name themselves, which exceptions are pauses, and when a drain ends them.
        self._framework = Framework(
            self._current_namespace,
            pauses=(GraphBubbleUp,),
            cut_off=lambda: drain.cut_off(self._current_namespace()),
            encloses=lambda node: drain.encloses(node, self._current_namespace()),
            can_release=lambda: drain.can_cut_off(self._current_namespace()),
        )
        self._fatal: Exception | None = None
        # These three are keyed by the namespace of a node. Each node has a lock per tool call id, its raised interrupts
        # by id, and a count of identical calls for `_call_key`.
        self._locks: defaultdict[str, defaultdict[str, asyncio.Lock]] = defaultdict(lambda: defaultdict(asyncio.Lock))
        self._interrupts: defaultdict[str, dict[str, Interrupt]] = defaultdict(dict)
        self._identical_calls: defaultdict[str, Counter[str]] = defaultdict(Counter)
        # These two are keyed by call key.
        self._failures: dict[str, _Failure] = {}
        self._unfinished: dict[str, tuple[_Call, Attempt]] = {}  # still running, or cancelled
        self._nodes: dict[uuid.UUID, str] = {}  # the namespace of each running node, by LangChain's run id

    @contextmanager
    def as_current(self) -> Iterator[None]:
        """Makes tools and steps belong to this invocation."""
        calls_before, framework_before = _current_calls.set(self), current_framework.set(self._framework)
        try:
            yield
        finally:
            current_framework.reset(framework_before)
            _current_calls.reset(calls_before)

    @contextmanager
    def fatal(self) -> Iterator[None]:
        """Makes an exception end the invocation, also if a ToolNode or a tool catches it."""
        self.check()
        try:
            yield
        except Exception as error:
            self._fatal = error
            raise

    def check(self) -> None:
        """Raises the exception that ends the invocation, if there is one."""
        self._execution.fatal.check()
        if self._fatal:
            raise self._fatal

    def interrupts_of(self, namespace: str) -> GraphInterrupt | None:
        """Returns the interrupts of all calls of a node. A person gets them together."""
        interrupts = self._interrupts.get(namespace)
        return GraphInterrupt(tuple(interrupts.values())) if interrupts else None

    async def perform(self, request: ToolCallRequest, execute: Execute, no_repeat: Collection[str]) -> Result:
        """Returns the stored result of a tool call, or runs the tool. Identical call ids in a node take turns."""
        namespace = request.runtime.config["configurable"]["checkpoint_ns"]
        call_id = logged_id(request.tool_call["id"] or "")
        edit = edit_of(request, self._store.resume_values())
        name = (edit or request.tool_call)["name"]
        repeat = name not in no_repeat and not _is_no_repeat_in_outer_agent(name)

        # Without checkpoints, a new host would not recognize the call, unless an outer `no_repeat` tool protects it.
        with self.fatal():
            if not repeat and _is_outside_no_repeat_tools() and not self._has_checkpoints(request.runtime.config):
                raise ValueError(
                    f"no_repeat cannot protect the tool {name}, because its graph does not use "
                    "the run's checkpointer. Remove checkpointer=False, and give the graph no `configurable` of its own"
                )
        # No tool may begin after the run, or the step around this call, has stopped.
        open_steps, outer = self._execution.open_steps, self._execution.scopes.attempt()
        if rejection := open_steps.rejection(outer):
            await open_steps.reject(rejection)

        key = self._call_key(request.tool_call, edit, namespace)
        graph = namespace.rpartition("|")[0]
        is_hidden = self._live_events.is_call_hidden(graph, call_id)
        call = _Call(request, execute, repeat, no_repeat, edit, namespace, call_id, key, this_task(), is_hidden)
        try:
            with open_steps.running(self._step_name(call_id), outer), self.as_current():
                async with self._locks[namespace][call_id]:  # a retry of the node waits for a call that still runs
                    result = await self._result(call)
        except GraphInterrupt as interrupt:
            # Let the parallel calls of the node end first, so that a person gets all their interrupts together.
            await self._wait_for_calls(namespace)
            raise self.interrupts_of(namespace) or interrupt from None
        except Exception:
            # Undo the count, so that a retry by middleware gets the same call key.
            key_without_count = call.key.rpartition(" ")[0]
            self._identical_calls[namespace][key_without_count] -= 1
            raise
        self._live_events.record_results(graph, results_in(result))
        return result

    async def finish(self) -> None:
        """Waits for all tool calls. Then it stores the failures of the calls that nothing has retried."""
        for namespace in [*self._locks]:
            await self._wait_for_calls(namespace)
        for call_id, record in self._failures.values():
            await self._execution.store_failure([], record, call_id)

    def is_timeout_of_graph(self, error: Exception) -> bool:
        """Returns whether an exception comes from the graph's `step_timeout`, or from a node's timeout (since 1.2)."""
        is_timeout = any(cls.__name__ in ("TimeoutError", "NodeTimeoutError") for cls in type(error).__mro__)
        return is_timeout and not has_failed_a_step(error)

    async def time_out(self) -> None:
        """Like `finish`, after a timeout has ended the graph. It cancels unfinished calls, and stores timeouts."""
        self._fatal = self._fatal or TimeoutError("the graph has timed out")  # a node in a thread may still be running
        for call, attempt in self._unfinished.values():
            if not attempt.is_given_up and not attempt.returned:
                call.task.cancel()
        await self.finish()
        while self._unfinished:
            _, (call, attempt) = self._unfinished.popitem()
            await self._execution.store_timeout(attempt, call.published_id, repeat=call.repeat)

    def on_chain_start(self, serialized: Any, inputs: Any, *, run_id: uuid.UUID, **details: Any) -> None:
        if namespace := node_namespace(details):
            self.check()
            self._nodes[run_id] = namespace
            # The node can be a retry, so forget what its last attempt has collected.
            self._interrupts.pop(namespace, None)
            self._identical_calls.pop(namespace, None)

    def on_chain_end(self, outputs: Any, *, run_id: uuid.UUID, **_: Any) -> None:
        """Raises the interrupts of a node's tool calls, and corrects the results of calls that failed runs began.

        The interrupts are raised again here, because a ToolNode with `handle_tool_errors=True` swallows them as errors.
        """
        if namespace := self._nodes.pop(run_id, None):
            self.check()
            if interrupts := self.interrupts_of(namespace):
                raise interrupts
            self._earlier.replace_rejections(outputs)
            self._earlier.remove_edit_notices(outputs)

    def on_chain_error(self, error: BaseException, *, run_id: uuid.UUID, **_: Any) -> None:
        if (namespace := self._nodes.pop(run_id, None)) and isinstance(error, GraphInterrupt):
            # Warn if the node has called a step before its interrupt, because that step will run again.
            check_pause(f"{escape(namespace)}#1", self._execution.journal.attempt_counts)

    def on_tool_start(self, serialized: JsonObject, input_str: str, **details: Any) -> None:
        """Raises if an inner agent runs a tool of `no_repeat` without `durable_tools`.

        An agent inside a tool can have the tools of the outer agent without its middleware, as in Deep Agents.
        """
        name = serialized.get("name", "")
        if not _is_outside_no_repeat_tools() or not _is_no_repeat_in_outer_agent(name):
            return
        # With `durable_tools`, the innermost enclosing call is this tool's own call, so it has the same namespace.
        enclosing = _enclosing_calls.get()[-1]
        namespace = (details.get("metadata") or {}).get("langgraph_checkpoint_ns", enclosing.namespace)
        is_called_by_model = bool(details.get("tool_call_id"))
        if is_called_by_model and namespace != enclosing.namespace:
            with self.fatal():
                raise ValueError(
                    f"no_repeat cannot protect the tool {name} in the agent inside the tool "
                    f"{enclosing.request.tool_call['name']}. Give that agent durable_tools, too"
                )

    def _current_namespace(self) -> str:
        """Returns the namespace of the running node, which becomes the prefix of step names.

        Steps are numbered per node. A count for the whole graph would differ on a new host, which skips finished nodes.
        """
        try:
            return str(get_config()["configurable"]["checkpoint_ns"])
        except KeyError:  # a logging filter calls this between two nodes, and a chain has called the graph
            return ""
        except RuntimeError:  # in Python 3.10, LangGraph does not know in which async node it is
            return self._store.state.newest_checkpoint(self._execution.held_run.thread_id) or ""

    def _has_checkpoints(self, config: RunnableConfig) -> bool:
        """Reports whether a node's graph uses the run's checkpointer. If not, a new host gets new tool call ids."""
        is_task = config.get("metadata", {}).get("langgraph_path", [None])[-1] is True  # of the functional API
        graph = config["configurable"]["checkpoint_ns"].rpartition("|")[0]
        return isinstance(checkpointer_of(config), Saver) and (is_task or graph in self._saver.opened)

    def _call_key(self, tool_call: ToolCall, edit: JsonObject | None, namespace: str) -> str:
        """Returns the call key: `NAMESPACE CALL_ID CHECKSUM COUNT`. Each call of this method increments the count.

        The id alone is not unique. A node can use it for other arguments (the checksum covers the tool's name and
        arguments), or twice for the same arguments (the count).
        """
        state = self._store.state
        call_id = tool_call["id"] and logged_id(tool_call["id"])
        prefix = f"{namespace} {call_id}"
        key_without_count = f"{prefix} {_checksum(tool_call)}"
        if edit:
            # An edited call has the checksum of the edit. But older versions have stored it under the original
            # checksum, and such a call must keep its key.
            stored_keys = {*state.tools_in_progress, *state.tool_results, *state.tool_resume_values}
            if f"{key_without_count} 1" not in stored_keys:
                key_without_count = f"{prefix} {_checksum(edit)}"
        counts = self._identical_calls[namespace]
        counts[key_without_count] += 1
        return f"{key_without_count} {counts[key_without_count]}"

    async def _wait_for_calls(self, namespace: str) -> None:
        """Waits until the tool calls that are running in a node have ended."""
        for lock in [*self._locks[namespace].values()]:
            async with lock:
                pass

    async def _result(self, call: _Call) -> Result:
        """Returns the result of a tool call, from the first of these sources that applies:

        1. The result that is stored under the call key, because the node is running again.
        2. The outcome that the call had in a failed run, if it must not run again.
        3. The error INTERRUPTED, if a `no_repeat` tool has begun earlier and nobody knows how it has ended.
        4. A new attempt of the tool.
        """
        state = self._store.state
        if call.key in state.tool_results:
            return call.replay(self._saver.load(state.tool_results[call.key]))

        # A failed run can have begun this call before a person changed the decision. Then its outcome may still hold.
        graph_id = call.request.tool_call["id"] or ""
        result: Result | None = self._earlier.outcome(graph_id, call.key, repeat=call.repeat, is_edited=bool(call.edit))
        if result is not None:
            await self._store_result(call, result, self._result_events(call, result), None)
            return call.replay(result)

        name = self._step_name(call.id)
        failed_on_this_host = self._failures.pop(call.key, None)
        self._unfinished.pop(call.key, None)
        # A `no_repeat` tool has begun on an earlier host, and has no result. It must not run again.
        if not call.repeat and call.key in state.tools_in_progress and not failed_on_this_host:
            result = call.error(INTERRUPTED)
            self._earlier.forget(call.id)
            record = {"step": name, "interrupted": True}
            await self._store_result(call, result, self._result_events(call, result), record)
            return result

        # Begin a new attempt. A draining host stops the node here, but lets a tool finish once it has begun.
        await self._execution.wait_until_step_may_begin(lambda: self._drain.cut_off(call.namespace))
        self._drain.let_finish(call.namespace)
        self._earlier.continue_as(name, call.id)
        attempt = self._execution.new_attempt(name)
        gate, probe = self._execution.drain_gate, self._execution.held_run.probe
        with gate.running(attempt), probe.step(name, repeat=call.repeat, ordered=False):
            await self._begin(name, call)
            return await self._attempt(attempt, call)

    async def _attempt(self, attempt: Attempt, call: _Call) -> Result:
        """Runs the tool once, and stores its result together with its changes of the context."""
        changes: list[Operation] = []
        around_before = _enclosing_calls.set((*_enclosing_calls.get(), call))
        try:
            with self._contexts.tool(call.request.tool_call["name"], call.id, call.namespace) as changes:
                result = await self._execute(attempt, call)
        except Exception:
            if changes:  # the tool has changed the context before it raised
                await self._store.commit(changes)
            raise
        finally:
            _enclosing_calls.reset(around_before)
        try:
            await self._store_outcome(attempt, call, result, changes)
        except Exception as error:  # a retry of the node or of the run would repeat the effect
            record = {"step": attempt.name, **unstored_fields(error), **attempt.measures()}
            content = f"The tool has run, but its result could not be stored: {record['error']}"
            result, call.writes = call.error(content), []
            events = [*attempt.failure_events(), *self._result_events(call, result)]
            await self._store_result(call, result, events, record, changes)
        return result

    async def _store_outcome(self, attempt: Attempt, call: _Call, result: Result, changes: list[Operation]) -> None:
        """Stores the result of an attempt, with the step record that says how the attempt has ended."""
        result_events = self._result_events(call, result)
        # `result` says that the value of the step is in the result event. Without such an event, the step has no value.
        outcome: JsonObject = {"result": "text"} if result_events else {"value": None}
        if self._earlier.is_denied(call.key, repeat=call.repeat):  # a success would prevent a later approval
            outcome = {"error": "a person has refused the call"}
        if attempt.timeout:
            outcome = timeout_fields(attempt.timeout, repeat=call.repeat)
        ends = attempt.failure_events() if attempt.timeout else attempt.success_events()
        record = {"step": attempt.name, **outcome, **attempt.measures()}
        await self._store_result(call, result, [*ends, *result_events], record, changes)

    async def _begin(self, name: str, call: _Call) -> None:
        """Stores that a tool call begins. After a decision, it first shows readers the arguments that the tool gets."""
        if not call.is_hidden:
            self._execution.begun_calls.add(call.id)
        if self._store.decisions():
            has_interrupted = call.key in self._store.state.tool_interrupts
            if corrections := self._live_events.of_earlier_call(call.id, call.edit, has_interrupted=has_interrupted):
                await self._store.commit([], corrections=corrections)

        held_run = self._execution.held_run
        record = {"begin": name}
        if self._store.decisions():  # if this run fails, the next decision must find the call
            record["call"] = call.key
            if held_run.is_retry:
                record["firstRunId"] = held_run.first_run_id

        # `tool_begin` tells a new host that a `no_repeat` tool has begun, and must not run again.
        operations: list[Operation] = [] if call.repeat else [["tool_begin", call.key]]
        if call.id in self._store.state.effects:
            # The call runs again, so its outcome from before a rollback no longer counts.
            operations.append(["settle", call.id])
        if operations:
            await self._store.commit(operations, record=self._execution.with_host(record))
        else:
            await self._execution.begin(record, call.published_id, may_defer=call.repeat)

    def _result_events(self, call: _Call, result: Result) -> list[JsonObject]:
        results = [message for message in results_in(result) if logged_id(message.tool_call_id) == call.id]
        return self._live_events.result_events(call.namespace.rpartition("|")[0], results[0]) if results else []

    async def _execute(self, attempt: Attempt, call: _Call) -> Result:
        """Runs the tool with its own resume values. It stores the interrupts that the tool raises.

        The tool can end in five ways:

        1. It returns. This method returns its result.
        2. It exceeds `tool_timeout`. This method returns an error message for the model.
        3. It raises an interrupt. That is stored, and raised again.
        4. It raises an ordinary exception. That is kept in `_failures`, and raised again.
        5. It is cancelled, or raises LangGraph's other control flow. That is only raised again.
        """
        # The tool runs from its start, so it gets the decisions on its earlier interrupts, followed by the new one.
        earlier = self._store.state.tool_resume_values.get(call.key)
        resume_values = self._saver.load(earlier) if earlier else []
        if (call_interrupt_id := interrupt_id(call.key)) in self._decisions:
            resume_values.append(self._decisions[call_interrupt_id])
        # Each call numbers its subgraphs from a hash of its key, so that parallel calls never share a subgraph's state.
        first_subgraph = int(call_interrupt_id[:12], 16)
        number = renumber(call.request.runtime.config, resume_values, first_subgraph=first_subgraph)
        call.writes = watch_writes(call.request.runtime.config)
        held_run, open_steps = self._execution.held_run, self._execution.open_steps
        try:
            self._unfinished[call.key] = call, attempt
            work = functools.partial(hooked_in_task, held_run, attempt, call.run)
            result = await run_detached(open_steps, held_run, attempt, work, self._timeout)
        except BaseException as error:
            if isinstance(error, Exception):  # after a cancel, the call stays unfinished
                del self._unfinished[call.key]
            if attempt.timeout and error is attempt.timeout:
                return call.error(failed_result(timeout_fields(attempt.timeout, repeat=call.repeat)))
            attempt.abandon()
            if isinstance(error, GraphInterrupt):
                await self._store_interrupts(attempt, call, error, number, resume_values)
            elif isinstance(error, Exception) and not isinstance(error, GraphBubbleUp):
                # A GraphBubbleUp, such as a command for the parent graph, is control flow and not a failure.
                self._defer_failure(attempt, call, error)
            raise
        del self._unfinished[call.key]
        return result

    async def _store_interrupts(
        self, attempt: Attempt, call: _Call, error: GraphInterrupt, number: int, resume_values: list[Any]
    ) -> None:
        """Stores that a tool has paused, with the resume values that it has used. `number` comes from `renumber`."""
        check_pause(attempt.name, self._execution.journal.attempt_counts)  # warns of steps that will run again
        interrupts = [interrupt_of_call(interrupt, call.namespace, number, call.key) for interrupt in error.args[0]]
        ids = [interrupt.id for interrupt in interrupts]
        await self._store.commit([["tool_pause", call.key, self._saver.dump(resume_values)], ["ask", ids]])
        # The call's decision is now among the stored resume values. It must not resume the new interrupt, too.
        self._decisions.pop(interrupt_id(call.key), None)
        self._interrupts[call.namespace].update(zip(ids, interrupts, strict=True))
        self.interrupt_calls.update(dict.fromkeys(ids, call.published_id))

    def _defer_failure(self, attempt: Attempt, call: _Call, error: Exception) -> None:
        """Keeps a failure for `finish`. The node's retry policy may run the call again, and a call has one result."""
        run_id = self._execution.held_run.run_id
        record = {"step": attempt.name, **error_fields(error, run_id), **attempt.measures()}
        self._failures[call.key] = _Failure(call.published_id, record)
        mark_failed_step(error, run_id, attempt.name)

    async def _store_result(
        self,
        call: _Call,
        result: Result,
        events: list[JsonObject],
        record: JsonObject | None,
        changes: Sequence[Operation] = (),
    ) -> None:
        for message in results_in(result):
            message.id = message.id or str(uuid.uuid4())
        stored = self._saver.dump(with_writes(result, call.writes))
        await self._store.commit([["tool_result", call.key, stored], *changes], events, record)
        if record:
            self._execution.journal.finished[record["step"]] = record

    def _step_name(self, call_id: str) -> str:
        """Returns `tool:CALL_ID#N`, with the lowest N that no finished step has.

        A counter would not work: a new host skips finished nodes, so it does not see their uses of the id.
        """
        names = (f"tool:{escape(call_id)}#{number}" for number in itertools.count(1))
        return next(name for name in names if name not in self._execution.journal.finished)


_current_calls: ContextVar[ToolCalls | None] = ContextVar("runlog_tool_calls", default=None)
# The tool calls inside which the current code runs, the outermost first. A tool can run an agent with more tools.
_enclosing_calls: ContextVar[tuple[_Call, ...]] = ContextVar("runlog_calls_around", default=())


def _checksum(call: ToolCall | JsonObject) -> str:
    content = json.dumps([call["name"], call["args"]], default=lambda value: type(value).__name__)
    return f"{zlib.crc32(content.encode()):x}"


def _is_no_repeat_in_outer_agent(name: str) -> bool:
    """Reports whether an outer agent has a tool in its `no_repeat`. That also holds for the agents in its tools."""
    return any(name in call.no_repeat for call in _enclosing_calls.get())


def _is_outside_no_repeat_tools() -> bool:
    """Reports whether the caller is outside all tools of `no_repeat`."""
    return all(call.repeat for call in _enclosing_calls.get())


def calls_of(config: RunnableConfig) -> ToolCalls | None:
    """Returns the `ToolCalls` of the invocation that runs a node, or None outside `invoke`.

    A thread that the user has started lacks the context variable, so the config's callbacks are the fallback.
    """
    return _current_calls.get() or next(iter(handlers_in(config.get("callbacks"), ToolCalls)), None)
