"""Defines `durable_tools`, the wrapper that makes each tool call of a LangGraph ToolNode a durable step.

A user writes `ToolNode(tools, awrap_tool_call=durable_tools())`. That leaves two problems, and LangGraph has no hook
for either. The wrapper does not learn which tools the node has, so it cannot notice a typo in `no_repeat`. And the
node's synchronous path ignores async wrappers. So this module monkey-patches the constructor of ToolNode. The patch
changes only nodes that have `durable_tools` or have lost it, and these behave as before outside a run. Below, `invoke`
always means `runlog.langgraph.invoke`.

The interrupts of parallel tool calls are raised together, so that a person sees them at once. The limits for users:

- An unhandled exception of one call fails the run.
- If one call raises an interrupt before another has begun, the other may run, or raise its own interrupt, only in the
  next run. This happens in three cases: your own wrapper waits or raises an interrupt before `durable_tools`; the node
  is called through its method `batch`; or the node is a synchronous subclass of `ToolNode`.
- In an async `ToolNode`, a `Command.PARENT` from a tool's inner graph drops the interrupts of the other calls.
- If your node awaits a `ToolNode` with `handle_tool_errors=True`, the node gets the interrupt as an error result. The
  run pauses when the node returns.
- If a host dies in a tool of `no_repeat` before its interrupt is stored, the call ends as interrupted.
"""

import functools
import types
from collections.abc import Awaitable, Callable, Collection, Iterator
from contextlib import suppress
from contextvars import ContextVar
from typing import Any

from langchain_core.messages import ToolMessage
from langchain_core.runnables import RunnableConfig
from langchain_core.tools import BaseTool
from langgraph.errors import GraphInterrupt, ParentCommand
from langgraph.prebuilt import ToolNode
from langgraph.prebuilt.tool_node import ToolCallRequest
from langgraph.pregel import Pregel

from .._option_names import with_checked_options
from .._run import run_of_agent
from .._runtime._task_factory import current_run
from .._runtime._threads import in_thread
from .._warnings import warn_once
from ._event_loop_bridge import require_thread, wait_for
from ._namespaces import with_subgraphs
from ._private_api import checkpointer_of, first_middleware, set_blocking_wrapper, set_tools_by_name, wrappers_of
from ._state._checkpointer import Saver
from ._tools._dropped_wrappers import DurableToolsByName, names_of_taken
from ._tools._durable_tools import calls_of
from ._tools._tool_call import Execute, Result

# How many nested functions are searched for `durable_tools`. create_agent adds a few for each middleware.
_SEARCH_DEPTH = 100
_OPTIONS_ATTRIBUTE = "_runlog_protections"  # of a patched ToolNode: the list of its `_WrapperOptions`

_deferred_interrupts: ContextVar[list[GraphInterrupt]] = ContextVar("runlog_deferred")
"""Collects the interrupts of a synchronous ToolNode. Raising one at once would cancel its queued tool calls."""


@with_checked_options
def durable_tools(
    *, no_repeat: Collection[str | BaseTool] = ()
) -> Callable[[ToolCallRequest, Execute], Awaitable[Result]]:
    """Returns the `awrap_tool_call` of a ToolNode. It makes each tool call a step while `invoke` runs the graph.

    `no_repeat` has the tools, or their names, that do not run again if a host dies during their call. A name that no
    ToolNode with this wrapper has makes the run fail.

    Put it last among the middleware of an agent, because middleware after it runs inside the tool's step.
    """
    options = _WrapperOptions(no_repeat)

    async def wrap(request: ToolCallRequest, execute: Execute) -> Result:
        config, name = request.runtime.config, request.tool_call["name"]
        if (tool_calls := calls_of(config)) is None:  # the graph was not started by `invoke`
            if name in options.no_repeat and _may_run_again(config):
                raise ValueError(f"no_repeat protects the tool {name} only if runlog.langgraph.invoke runs the graph")
            if current_run.get() and name not in options.no_repeat:
                warn_once("durable_tools protects the tool %s only if runlog.langgraph.invoke runs its graph", name)
            return await execute(request)
        with tool_calls.fatal():  # an exception ends `invoke`, even if the ToolNode catches it
            options.check()
        return await tool_calls.perform(request, execute, options.no_repeat, is_enclosed=options.is_enclosed)

    options.wrapper = wrap
    return wrap


def _may_run_again(config: RunnableConfig) -> bool:
    """Returns whether a new host can repeat a tool call of a graph that `invoke` has not started."""
    if isinstance(checkpointer_of(config), Saver):
        return True
    run = run_of_agent.get()
    return run is not None and all(attempt.repeat for attempt in run._execution.scopes.enclosing())


def check_names(graph: Pregel[Any, Any, Any, Any]) -> None:
    """Raises ValueError if the `no_repeat` of one of the graph's ToolNodes has an unknown name."""
    for node in graph.nodes.values():
        for options in getattr(node.bound, _OPTIONS_ATTRIBUTE, ()):
            options.check()


def no_repeat_names(graph: Pregel[Any, Any, Any, Any]) -> set[str]:
    """Returns the `no_repeat` of all ToolNodes of the graph and of its subgraphs."""
    nodes = (node.bound for one in with_subgraphs(graph) for node in one.nodes.values())
    return {name for node in nodes for options in getattr(node, _OPTIONS_ATTRIBUTE, ()) for name in options.no_repeat}


def check_durable(graph: Pregel[Any, Any, Any, Any]) -> None:
    """Raises ValueError if a ToolNode of the graph has no async wrapper, because `tool_timeout` needs one."""
    for name, node in graph.nodes.items():
        if not isinstance(node.bound, ToolNode):
            continue
        _, async_wrapper = wrappers_of(node.bound)
        if async_wrapper is None:
            raise ValueError(f"tool_timeout needs awrap_tool_call=durable_tools() in the ToolNode {name}")


class _WrapperOptions:
    """The options of one `durable_tools`. Several ToolNodes can share it."""

    def __init__(self, no_repeat: Collection[str | BaseTool]) -> None:
        if isinstance(no_repeat, str | BaseTool) or not all(isinstance(tool, str | BaseTool) for tool in no_repeat):
            raise TypeError("no_repeat takes a list of names or tools")
        self.no_repeat = {tool if isinstance(tool, str) else tool.name for tool in no_repeat}
        self._given_as_strings = {tool for tool in no_repeat if isinstance(tool, str)}  # only these can have typos
        self.tools: set[str] | None = None
        """The names of the tools of all ToolNodes with this wrapper. It is None until such a node is constructed."""
        self.wrapper: object = None
        self.is_enclosed = False
        """Whether one of these nodes has another wrapper around this one, which can mask a result."""

    def check(self) -> None:
        """Raises ValueError if `no_repeat` names a tool that none of the ToolNodes has."""
        if self.tools is not None and (unknown := self._given_as_strings - self.tools):
            raise ValueError(f"no_repeat has the unknown names {sorted(unknown)}. The tools are {sorted(self.tools)}")


def _patch_node(node: Any) -> None:
    """If a new ToolNode has `durable_tools`, tells it the node's tools, and enables it for synchronous calls."""
    _, async_wrapper = wrappers_of(node)
    all_options = [*_find_options(async_wrapper)]
    if not all_options:
        _watch_if_wrapper_was_dropped(node)
        return
    if not _is_from_create_agent(wrappers_of(node)[0]):  # that reads its node's tools for the model
        set_tools_by_name(node, DurableToolsByName(node.tools_by_name))
    for options in all_options:
        options.tools = {*(options.tools or ()), *node.tools_by_name}
        options.is_enclosed |= first_middleware(async_wrapper) is not options.wrapper
    # This is a partial, because LangGraph searches the closure of a node's function for subgraphs. A closure would lead
    # that search back to this node, in an endless loop.
    node.func = functools.partial(_run_sync_node, node.func)
    set_blocking_wrapper(node, _make_sync_wrapper(node))
    setattr(node, _OPTIONS_ATTRIBUTE, all_options)


def _watch_if_wrapper_was_dropped(node: Any) -> None:
    """Makes a node without `durable_tools` report the tools that it has got from a node with it."""
    if names := names_of_taken(node.tools_by_name.values()):
        node.func = functools.partial(_run_without_wrapper, node.func, names)
        node.afunc = functools.partial(_run_without_wrapper, node.afunc, names)


def _run_without_wrapper(run: Any, names: set[str], input: Any, config: RunnableConfig, **arguments: Any) -> Any:
    if tool_calls := calls_of(config):
        tool_calls.unwrapped_tools.dropped[config["configurable"].get("checkpoint_ns", "")] = names
    return run(input, config, **arguments)


def _is_from_create_agent(sync_wrapper: object) -> bool:
    return str(getattr(sync_wrapper, "__module__", "")).startswith("langchain.agents.")


def _make_sync_wrapper(node: ToolNode) -> Callable[..., Any]:
    """Returns a `wrap_tool_call` that sends each synchronous tool call through the node's async wrapper.

    A call passes three threads: the node's thread waits, the async wrapper runs in the run's event loop, and the tool
    runs in another thread. So the node's thread can continue when the wrapper abandons a tool after a timeout.
    """
    original_sync_wrapper, async_wrapper = wrappers_of(node)
    # create_agent puts each middleware into both wrappers. Its synchronous wrapper is skipped, or the middleware would
    # run twice. A synchronous wrapper that the user has written must still run.
    is_from_create_agent = _is_from_create_agent(original_sync_wrapper)

    def sync_wrapper(request: ToolCallRequest, execute: Callable[[ToolCallRequest], Result]) -> Any:
        def execute_as_unpatched(tool_request: ToolCallRequest) -> Any:
            if original_sync_wrapper:
                return original_sync_wrapper(tool_request, execute)
            return execute(tool_request)

        if (tool_calls := calls_of(request.runtime.config)) is None:  # the graph was not started by `invoke`
            return execute_as_unpatched(request)
        run_tool = execute if is_from_create_agent else execute_as_unpatched

        def run_tool_in_thread(tool_request: ToolCallRequest) -> Awaitable[Any]:
            return in_thread(lambda: run_tool(tool_request))

        async def call_async_wrapper() -> Any:
            try:
                return await async_wrapper(request, run_tool_in_thread)
            except GraphInterrupt as interrupt:
                tool_interrupts = tool_calls.interrupts_of(request.runtime.config["configurable"]["checkpoint_ns"])
                # A subclass gets no placeholder, because it may read the results, or run its calls in order.
                if not tool_interrupts or type(node) is not ToolNode:
                    raise
                _deferred_interrupts.get().append(interrupt)
                return ToolMessage("", tool_call_id="")  # a placeholder: `_run_sync_node` raises, and so drops it

        return wait_for(tool_calls.loop, call_async_wrapper)

    return sync_wrapper


def _run_sync_node(run: Callable[..., Any], input: Any, config: RunnableConfig, **arguments: Any) -> Any:
    """Calls `run`, the original function of a ToolNode. Then it raises the interrupts of all tool calls together."""
    if (tool_calls := calls_of(config)) is None:
        return run(input, config, **arguments)
    require_thread(tool_calls.loop)  # raises in the run's event loop, which the tool calls would block
    deferred: list[GraphInterrupt] = []
    token = _deferred_interrupts.set(deferred)
    try:
        results = run(input, config, **arguments)
    except GraphInterrupt as interrupt:
        deferred.append(interrupt)
    except ParentCommand:
        # Interrupts come first. The tool that has sent the command runs again when they are resumed.
        if not deferred:
            raise
    finally:
        _deferred_interrupts.reset(token)
    # `deferred` has the single exceptions. `interrupts_of` returns one exception with the interrupts of all tool calls.
    if deferred:
        raise tool_calls.interrupts_of(config["configurable"].get("checkpoint_ns", "")) or deferred[0]
    return results


def _find_options(wrapper: object) -> Iterator[_WrapperOptions]:
    """Yields the options of each `durable_tools` that a wrapper uses.

    Middleware and user functions can be nested around `durable_tools`. So this is a breadth-first search through
    everything that the wrapper refers to.
    """
    seen: dict[int, object] = {}
    level = [wrapper]
    for _ in range(_SEARCH_DEPTH):
        unseen = []
        for value in level:
            if id(value) not in seen:
                seen[id(value)] = value  # keeps the object alive, so that no other object gets its id
                unseen.append(value)
        level = unseen
        yield from (value for value in level if isinstance(value, _WrapperOptions))
        level = [inner for value in level for inner in _referenced_by(value) if _is_searchable(inner)]


def _is_searchable(value: object) -> bool:
    """Reports whether the search must visit a value."""
    kinds = _WrapperOptions, types.FunctionType, types.MethodType, functools.partial
    return issubclass(type(value), kinds)  # isinstance reads `__class__`, which would initialize a lazy proxy


def _referenced_by(value: object) -> Iterator[object]:
    """Yields the values to which a callable refers."""
    if isinstance(value, types.FunctionType):
        for cell in value.__closure__ or ():
            with suppress(ValueError):  # the variable has no value yet
                yield cell.cell_contents
        # Only a user's function can reach `durable_tools` through a global variable.
        if not str(value.__module__).startswith(("langchain", "langgraph.", "langsmith", "runlog.")):
            yield from (value.__globals__.get(name) for name in value.__code__.co_names)
    elif isinstance(value, types.MethodType):
        yield from (value.__func__, *getattr(value.__self__, "__dict__", {}).values())
    elif isinstance(value, functools.partial):
        yield from (value.func, *value.args, *value.keywords.values())
    elif callable(value):
        yield from (type(value).__call__, *getattr(value, "__dict__", {}).values())


_original_init = ToolNode.__init__


@functools.wraps(_original_init)
def _patched_init(node: ToolNode, *arguments: Any, **options: Any) -> None:
    _original_init(node, *arguments, **options)
    _patch_node(node)


ToolNode.__init__ = _patched_init  # type: ignore[method-assign, assignment]
