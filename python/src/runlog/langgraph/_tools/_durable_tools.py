"""Coordinates the tool calls of a graph's nodes. The wrapper `durable_tools` passes each call to `ToolCalls.perform`.

LangGraph saves a node's results only when the whole node has ended. For example, a node calls `search` and `pay` in
parallel. `search` returns, and `pay` raises an interrupt. After the decision, the node runs again, and would repeat
`search`. So each call gets a key by which it is recognized (`CallKeys`), and runs as a step that stores its result at
once (`ToolSteps`). The second `search` finds that result. The same happens after a crash.

An *invocation* is one call of `invoke`. A *namespace* is LangGraph's path of a running node, such as
`agent:ID|tools:ID`.
"""

import asyncio
import uuid
from collections import defaultdict
from collections.abc import Collection, Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from typing import Any

from langchain_core.callbacks import BaseCallbackHandler
from langchain_core.messages import ToolMessage
from langchain_core.runnables import RunnableConfig
from langgraph.errors import GraphInterrupt
from langgraph.prebuilt.tool_node import ToolCallRequest
from langgraph.types import Interrupt

from ..._api_types import JsonObject
from ..._records._failures import has_failed_a_step
from ..._runtime._task_factory import this_task
from ..._steps._framework import current_framework
from ..._steps._held_results import publish_withheld_results
from ..._tool_call_ids import logged_id
from .._callback_handler_group import handlers_in
from .._drain import DrainHandler
from .._message_lookup import own_result, results_in
from .._namespaces import graph_of, node_namespace
from .._resume._decision_consent import Decisions, says_no
from .._resume._human_in_the_loop import edit_of
from .._resume._steps_before_interrupt import StepsBeforeInterrupt
from .._resume._tool_call_recovery import ToolCallRecovery
from .._state._invocation_checkpointer import InvocationCheckpointer
from .._state._runtime_context import RuntimeContexts
from .._steps_in_nodes import framework_for_nodes
from .._transcript._live_events import LiveEvents
from ._enclosing_tool_calls import is_no_repeat_in_outer_agent
from ._no_repeat_checks import UnwrappedTools, check_has_checkpoints
from ._tool_call import CallKeys, DurableCall, Execute, Result
from ._tool_interrupts import ToolInterrupts
from ._tool_steps import ToolSteps


class ToolCalls(BaseCallbackHandler):
    """The tool calls of one `invoke`. As a callback handler, it also learns when their nodes begin and end."""

    run_inline = True
    raise_error = True

    def __init__(
        self,
        saver: InvocationCheckpointer,
        live_events: LiveEvents,
        contexts: RuntimeContexts,
        drain: DrainHandler,
        recovery: ToolCallRecovery,
        decisions: Decisions,
        timeout: float | None,
        unwrapped_tools: UnwrappedTools,
    ) -> None:
        self._saver = saver
        self._store = saver.store
        self._execution = saver.store.execution
        self._live_events = live_events
        self._recovery = recovery  # the calls that failed runs have begun since the interrupt that this run resumes
        self._keys = CallKeys()
        self.unwrapped_tools = unwrapped_tools
        self._interrupts = ToolInterrupts(saver, decisions)
        self._steps = ToolSteps(saver, live_events, contexts, drain, recovery, self._interrupts, timeout)
        # The run's event loop. The wrapper of a ToolNode passes its calls from other threads to it.
        self.loop = self._execution.held_run.loop
        self.steps_before_interrupt = StepsBeforeInterrupt(saver.store, recovery.made_since_interrupt)
        self._framework = framework_for_nodes(saver.store, drain, self.steps_before_interrupt)
        self._step_around_graph = self._execution.scopes.attempt()
        self._fatal: Exception | None = None  # ends this `invoke`. The run goes on if the agent catches it
        # By the namespace of a node, and the id of a tool call. A running call holds its lock.
        self._locks: defaultdict[str, defaultdict[str, asyncio.Lock]] = defaultdict(lambda: defaultdict(asyncio.Lock))
        self._nodes: dict[uuid.UUID, str] = {}  # the namespace of each running node, by LangChain's run id

    async def perform(
        self, request: ToolCallRequest, execute: Execute, no_repeat: Collection[str], *, is_enclosed: bool
    ) -> Result:
        """Returns the stored result of a tool call, or runs the tool.

        `no_repeat` has the names of the tools that must not run again after a crash has cut them off. `is_enclosed`
        means that another wrapper gets the result.
        """
        namespace = request.runtime.config["configurable"]["checkpoint_ns"]
        call_id = logged_id(request.tool_call["id"] or "")
        edit = edit_of(request, self._store.resume_values())  # the `name` and `args` that an approver has set
        name = (edit or request.tool_call)["name"]
        repeat = name not in no_repeat and not is_no_repeat_in_outer_agent(name)

        with self.fatal():
            if not repeat:
                check_has_checkpoints(name, request.runtime.config, self._saver)
        # No tool may begin after the run, or the step around this call, has stopped.
        open_steps, outer = self._execution.open_steps, self._execution.scopes.attempt()
        if rejection := open_steps.rejection(outer):
            await open_steps.reject(rejection)  # always raises

        key = self._keys.next(self._store.state, request.tool_call, edit, namespace)
        graph = graph_of(namespace)
        updates = self._live_events.updates
        updates.exceptions.add_tools([request.tool] if request.tool else [])
        is_hidden = updates.is_call_hidden(graph, call_id)  # from the run's readers
        can_be_masked = not is_hidden and (is_enclosed or updates.has_hooks(graph))
        call = DurableCall(
            request, execute, repeat, no_repeat, edit, namespace, call_id, key, this_task(), is_hidden, can_be_masked
        )
        try:
            with open_steps.running(self._steps.step_name(call_id), outer), self.as_current():
                async with self._locks[namespace][call_id]:  # a retry of the node waits for a call that still runs
                    result = await self._steps.result_of(call)
        except GraphInterrupt as interrupt:
            # Let the parallel calls of the node end first, so that a person gets all their interrupts together.
            await self._wait_for_calls(namespace)
            raise self.interrupts_of(namespace) or interrupt from None
        except Exception:
            self._keys.release(call)  # a retry by middleware must get the same key
            raise
        self._record_results(call, result)
        if isinstance(result, ToolMessage) and not is_enclosed:
            self._saver.deferrable.add_tool_result(namespace, result)
        return result

    def _record_results(self, call: DurableCall, result: Result) -> None:
        """Marks results as known, so that readers do not get them as new messages when the node writes them."""
        updates, own = self._live_events.updates, own_result(result, call.id)
        error = updates.results.error_for(own) if own else None
        if error is not None:  # middleware can make another message of a stored error
            self._execution.errors_for_readers[call.id] = error
        updates.exceptions.explain(result)  # the step has examined it, perhaps on another host
        is_held = call.can_be_masked and error is None
        results = [message for message in results_in(result) if not (is_held and message is own)]
        updates.record_results(graph_of(call.namespace), results)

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
        return self._interrupts.of_node(namespace)

    def call_id_of(self, interrupt_id: str) -> str | None:
        """Returns the id of the tool call that has raised an interrupt, if readers have that call."""
        return self._interrupts.call_ids.get(interrupt_id)

    async def finish(self) -> None:
        """Waits for all tool calls. Then it ends the failed calls that nothing has retried, and the held ones."""
        for namespace in [*self._locks]:
            await self._wait_for_calls(namespace)
        await self._steps.store_failures()
        await publish_withheld_results(self._execution)

    def is_timeout_of_graph(self, error: Exception) -> bool:
        """Returns whether an exception comes from the graph's `step_timeout`, or from a node's timeout (since 1.2)."""
        is_timeout = any(cls.__name__ in ("TimeoutError", "NodeTimeoutError") for cls in type(error).__mro__)
        return is_timeout and not has_failed_a_step(error)

    async def time_out(self) -> None:
        """Like `finish`, after a timeout has ended the graph. It cancels unfinished calls, and stores timeouts."""
        self._fatal = self._fatal or TimeoutError("the graph has timed out")  # a node in a thread may still be running
        self._steps.cancel_unfinished()
        await self.finish()
        await self._steps.store_timeouts()

    def on_chain_start(self, serialized: Any, inputs: Any, *, run_id: uuid.UUID, **details: Any) -> None:
        if namespace := node_namespace(details):
            self.check()
            self._nodes[run_id] = namespace
            # The node can be a retry, so forget what its last attempt has collected.
            self._interrupts.restart_node(namespace)
            self._keys.restart_node(namespace)

    def on_chain_end(self, outputs: Any, *, run_id: uuid.UUID, **_: Any) -> None:
        if namespace := self._nodes.pop(run_id, None):
            self.check()
            # A ToolNode with `handle_tool_errors=True` swallows interrupts as errors, so raise them again.
            if interrupts := self.interrupts_of(namespace):
                raise interrupts
            # Suppose that a run has executed an approved call and failed, and a person now denies or edits that call.
            # It has happened anyway, so the node must return its real result, without a notice that an edit has run.
            # Both calls change `outputs` in place.
            self._recovery.replace_rejections(outputs)
            self._recovery.remove_edit_notices(outputs)
            if self._live_events.updates.is_tool_node(namespace):
                self._hide_errors_of_wrappers(namespace, outputs)

    def _hide_errors_of_wrappers(self, namespace: str, outputs: Any) -> None:
        """Keeps the errors of a ToolNode from readers, if they have arisen outside its tools and their steps."""
        updates, effects = self._live_events.updates, self._store.state.effects
        # An effect has got its old result, which the failed run has examined.
        new = (one for one in results_in(outputs) if not (updates.knows(one) or logged_id(one.tool_call_id) in effects))
        errors = updates.exceptions.unexplained(new)
        # A wrapper can ask a person. The decision does not name a call, so it explains only a single error.
        is_denial = len(errors) == 1 and says_no(self._store.decisions(), Interrupt.from_ns(None, namespace).id)
        if not is_denial:
            updates.exceptions.hide(errors)

    def on_chain_error(self, error: BaseException, *, run_id: uuid.UUID, **_: Any) -> None:
        self._nodes.pop(run_id, None)

    def on_tool_start(self, serialized: JsonObject, input_str: str, **details: Any) -> None:
        is_in_step = self._execution.scopes.attempt() is not self._step_around_graph
        if error := self.unwrapped_tools.error_for(serialized.get("name", ""), details, is_in_step=is_in_step):
            with self.fatal():
                raise error

    async def _wait_for_calls(self, namespace: str) -> None:
        """Waits until the tool calls that are running in a node have ended."""
        for lock in [*self._locks[namespace].values()]:
            async with lock:
                pass


_current_calls: ContextVar[ToolCalls | None] = ContextVar("runlog_tool_calls", default=None)


def calls_of(config: RunnableConfig) -> ToolCalls | None:
    """Returns the `ToolCalls` of the invocation that runs a node, or None outside `invoke`.

    A thread that the user has started lacks the context variable, so the config's callbacks are the fallback.
    """
    return _current_calls.get() or next(iter(handlers_in(config.get("callbacks"), ToolCalls)), None)
