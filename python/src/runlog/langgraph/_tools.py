"""Tool calls as steps.

A checkpoint alone is not enough: if one of two parallel calls is cut off or pauses, their node runs again as a whole.
After a pause this happens in the next run, so results are part of the graph's state.
"""

import asyncio
import itertools
import json
import uuid
import zlib
from collections import Counter, defaultdict
from collections.abc import Awaitable, Callable, Collection, Iterator
from contextvars import ContextVar
from typing import Any

from langchain_core.callbacks import BaseCallbackHandler
from langchain_core.messages import ToolMessage
from langgraph.errors import GraphBubbleUp, GraphInterrupt
from langgraph.prebuilt.tool_node import ToolCallRequest
from langgraph.types import Command, Interrupt

from .._errors import describe
from .._events import INTERRUPTED, Json, result_event
from .._execution import escape
from .._step import Attempt
from ._display import Display, node_namespace
from ._isolation import interrupt_id, isolate, own_interrupt
from ._saver import Saver

Result = ToolMessage | Command[Any]
Execute = Callable[[ToolCallRequest], Awaitable[Result]]


def durable_tools(*, no_repeat: Collection[str] = ()) -> Callable[[ToolCallRequest, Execute], Awaitable[Result]]:
    """Returns the `awrap_tool_call` of a ToolNode. It makes each tool call a step while `invoke` runs the graph.

    `no_repeat` names the tools that do not run again if a host dies during their call. A subgraph with tools needs
    `ainvoke`, because LangGraph's synchronous `invoke` ignores `awrap_tool_call`.
    """
    if isinstance(no_repeat, str):
        raise TypeError("no_repeat takes a list of names")
    names = frozenset(no_repeat)

    async def wrap(request: ToolCallRequest, execute: Execute) -> Result:
        calls = current_calls.get()
        if calls is None:
            return await execute(request)
        return await calls.perform(request, execute, repeat=request.tool_call["name"] not in names)

    return wrap


class ToolCalls(BaseCallbackHandler):
    """The tool calls of one invocation."""

    run_inline = True
    raise_error = True

    def __init__(self, saver: Saver, display: Display, answers: dict[str, Any]) -> None:
        self.asking: dict[str, str] = {}
        """The id of the tool call for each interrupt."""
        self._saver, self._display, self._answers = saver, display, answers
        self._store, self._execution = saver.store, saver.store.execution
        self._locks: defaultdict[str, defaultdict[str, asyncio.Lock]] = defaultdict(lambda: defaultdict(asyncio.Lock))
        self._interrupts: defaultdict[str, dict[str, Interrupt]] = defaultdict(dict)
        self._uses: defaultdict[str, Counter[str]] = defaultdict(Counter)
        self._failures: dict[str, tuple[str, Json]] = {}
        self._nodes: dict[uuid.UUID, str] = {}

    async def perform(self, request: ToolCallRequest, execute: Execute, *, repeat: bool) -> Result:
        """Returns the stored result of a call, or performs the call."""
        namespace, call_id = request.runtime.config["configurable"]["checkpoint_ns"], request.tool_call["id"] or ""
        call = self._identify(request, namespace)
        try:
            with self._execution.running():
                async with self._locks[namespace][call_id]:  # a retry of the node waits for a call that still runs
                    result = await self._result(request, execute, namespace, call, repeat)
        except GraphInterrupt:
            await self._wait(namespace)  # a person gets the questions of all calls of the node together
            raise GraphInterrupt(tuple(self._interrupts[namespace].values())) from None
        for message in _messages_of(result):
            self._display.note("messages", message)
        return result

    async def finish(self) -> None:
        """Waits for all calls. A call whose exception was not retried gets its result now."""
        for namespace in [*self._locks]:
            await self._wait(namespace)
        for call_id, record in self._failures.values():
            await self._execution.store_failure([], record, call_id)

    def on_chain_start(self, serialized: Any, inputs: Any, *, run_id: uuid.UUID, **details: Any) -> None:
        if namespace := node_namespace(details):
            self._nodes[run_id] = namespace
            self._interrupts.pop(namespace, None)
            self._uses.pop(namespace, None)

    def on_chain_end(self, outputs: Any, *, run_id: uuid.UUID, **_: Any) -> None:
        """With `handle_tool_errors=True`, a ToolNode takes an interrupt from its wrapper for an error of the tool."""
        if interrupts := self._interrupts.get(self._nodes.pop(run_id, "")):
            raise GraphInterrupt(tuple(interrupts.values()))

    def _identify(self, request: ToolCallRequest, namespace: str) -> str:
        """Returns what a call is known by in all runs. A node can use an id twice, or for other arguments next time."""
        asked = request.tool_call
        content = json.dumps([asked["name"], asked["args"]], default=lambda value: type(value).__name__)
        call = f"{namespace} {asked['id']} {zlib.crc32(content.encode()):x}"
        self._uses[namespace][call] += 1
        return f"{call} {self._uses[namespace][call]}"

    async def _wait(self, namespace: str) -> None:
        for lock in [*self._locks[namespace].values()]:
            async with lock:
                pass

    async def _result(
        self, request: ToolCallRequest, execute: Execute, namespace: str, call: str, repeat: bool
    ) -> Result:
        call_id, state = request.tool_call["id"] or "", self._store.state
        if call in state.tool_results:
            stored: Result = self._saver.load(state.tool_results[call])
            return stored
        name = self._step_name(call_id)
        raised_here = self._failures.pop(call, None)
        if not repeat and call in state.tools_in_progress and not raised_here:
            result: Result = ToolMessage(
                INTERRUPTED, tool_call_id=call_id, name=request.tool_call["name"], status="error"
            )
            events = [] if self._execution.calls.get(call_id) else [result_event(call_id, INTERRUPTED, _CUT_OFF)]
            await self._store_result(call, result, events, {"step": name, "interrupted": True})
            return result

        attempt = self._execution.new_attempt(name)
        self._execution.begun_calls.add(call_id)
        if repeat:
            await self._execution.commit([], {"begin": name})
        else:
            await self._store.commit([["tool_begin", call]], record={"begin": name})
        result = await self._execute(attempt, request, execute, namespace, call)
        own = [message for message in _messages_of(result) if message.tool_call_id == call_id]
        shown = self._display.result_events(own[0]) if own else []
        record: Json = {"step": name, "result": "text"} if shown else {"step": name, "value": None}
        await self._store_result(call, result, [*attempt.success_events(), *shown], record)
        return result

    async def _execute(
        self, attempt: Attempt, request: ToolCallRequest, execute: Execute, namespace: str, call: str
    ) -> Result:
        call_id = request.tool_call["id"] or ""
        earlier = self._store.state.tool_answers.get(call)
        answers = self._saver.load(earlier) if earlier else []
        if interrupt_id(call) in self._answers:
            answers.append(self._answers[interrupt_id(call)])
        isolate(request.runtime.config, call, answers)
        try:
            with attempt.as_current():
                return await execute(request)
        except BaseException as error:
            attempt.abandon()
            if isinstance(error, GraphInterrupt):
                asked = [own_interrupt(interrupt, namespace, call) for interrupt in error.args[0]]
                ids = [interrupt.id for interrupt in asked]
                await self._store.commit([["tool_pause", call, self._saver.dump(answers)], ["ask", ids]])
                self._answers.pop(interrupt_id(call), None)
                self._interrupts[namespace].update(zip(ids, asked, strict=True))
                self.asking.update(dict.fromkeys(ids, call_id))
            elif isinstance(error, Exception) and not isinstance(error, GraphBubbleUp):
                # A call has only one result, and the node's retry policy may still run this one again.
                self._failures[call] = call_id, {"step": attempt.name, "error": describe(error)}
            raise

    async def _store_result(self, call: str, result: Result, events: list[Json], record: Json) -> None:
        for message in _messages_of(result):
            message.id = message.id or str(uuid.uuid4())
        await self._store.commit([["tool_result", call, self._saver.dump(result)]], events, record)
        self._execution.journal.finished[record["step"]] = record

    def _step_name(self, call_id: str) -> str:
        """A new host does not pass through finished nodes, so it cannot count how often they have used this id."""
        names = (f"tool:{escape(call_id)}#{number}" for number in itertools.count(1))
        return next(name for name in names if name not in self._execution.journal.finished)


_CUT_OFF = {"interrupted": True}
current_calls: ContextVar[ToolCalls | None] = ContextVar("runlog_tool_calls", default=None)


def _messages_of(result: Any) -> Iterator[ToolMessage]:
    if isinstance(result, ToolMessage):
        yield result
    elif isinstance(result, Command):
        yield from _messages_of(result.update)
    elif isinstance(result, list | dict):
        for item in result.values() if isinstance(result, dict) else result:
            yield from _messages_of(item)
