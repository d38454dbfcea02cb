"""`durable_tools`, and its connection to the ToolNodes that get it.

A ToolNode does not tell its wrapper which tools it has, and its synchronous `invoke` does not call an async wrapper.
LangGraph has no hook for either. So this module extends the constructor of ToolNode. It changes only nodes that have
`durable_tools`, and they behave as before outside a run.

Parallel calls raise their interrupts together, with these limits:

- An unhandled exception of one call fails the run.
- A call that has not begun may run or raise its interrupt only in the next run. This happens if your own wrapper waits
  or raises an interrupt before `durable_tools`, with `batch`, and in a synchronous subclass of `ToolNode`.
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
from .._runtime._agent_tasks import current_run
from .._runtime._threads import in_thread
from .._warnings import warn_once
from ._checkpointer import Saver
from ._durable_tools import Execute, Result, calls_of
from ._private_api import checkpointer_of, set_blocking_wrapper, wrappers_of
from ._threads import require_thread, wait_for

_SEARCH_DEPTH = 100  # create_agent adds a few closures for each middleware
_PROTECTIONS = "_runlog_protections"

_deferred: ContextVar[list[GraphInterrupt]] = ContextVar("runlog_deferred")
"""The interrupts of a synchronous ToolNode. An exception would cancel the calls that still wait for a thread."""


@with_checked_options
def durable_tools(
    *, no_repeat: Collection[str | BaseTool] = ()
) -> Callable[[ToolCallRequest, Execute], Awaitable[Result]]:
    """Returns the `awrap_tool_call` of a ToolNode. It makes each tool call a step while `invoke` runs the graph.

    `no_repeat` has the tools, or their names, that do not run again if a host dies during their call. A name that no
    ToolNode with this wrapper has makes the run fail.
    """
    protection = _Protection(no_repeat)

    async def wrap(request: ToolCallRequest, execute: Execute) -> Result:
        config, name = request.runtime.config, request.tool_call["name"]
        if (calls := calls_of(config)) is None:
            if name in protection.no_repeat and isinstance(checkpointer_of(config), Saver):
                raise ValueError(f"no_repeat protects the tool {name} only if runlog.langgraph.invoke runs the graph")
            if current_run.get():
                warn_once("durable_tools protects the tool %s only if runlog.langgraph.invoke runs its graph", name)
            return await execute(request)
        with calls.fatal():
            protection.check()
        return await calls.perform(request, execute, protection.no_repeat)

    return wrap


def check_names(graph: Pregel[Any, Any, Any, Any]) -> None:
    """Raises ValueError if the `no_repeat` of one of the graph's ToolNodes has an unknown name."""
    for node in graph.nodes.values():
        for protection in getattr(node.bound, _PROTECTIONS, ()):
            protection.check()


def check_durable(graph: Pregel[Any, Any, Any, Any]) -> None:
    """Raises ValueError if a ToolNode of the graph has no wrapper. Nothing could limit the time of its tools."""
    for name, node in graph.nodes.items():
        if isinstance(node.bound, ToolNode) and wrappers_of(node.bound)[1] is None:
            raise ValueError(f"tool_timeout needs awrap_tool_call=durable_tools() in the ToolNode {name}")


class _Protection:
    """The options of one `durable_tools`. Several ToolNodes can share it."""

    def __init__(self, no_repeat: Collection[str | BaseTool]) -> None:
        if isinstance(no_repeat, str | BaseTool) or not all(isinstance(tool, str | BaseTool) for tool in no_repeat):
            raise TypeError("no_repeat takes a list of names or tools")
        self.no_repeat = {tool if isinstance(tool, str) else tool.name for tool in no_repeat}
        self._unknown = {tool for tool in no_repeat if isinstance(tool, str)}
        self.tools: set[str] | None = None

    def check(self) -> None:
        if self.tools is not None and (unknown := self._unknown - self.tools):
            raise ValueError(f"no_repeat has the unknown names {sorted(unknown)}. The tools are {sorted(self.tools)}")


def _connect(node: Any) -> None:
    """Makes a new ToolNode use `durable_tools` in synchronous calls, too."""
    wrap_blocking, wrap_async = wrappers_of(node)
    protections = [*_protections_in(wrap_async)]
    if not protections:
        return
    for protection in protections:
        protection.tools = {*(protection.tools or ()), *node.tools_by_name}
    # create_agent has each middleware in both wrappers. A user's synchronous wrapper is only in `wrap_blocking`.
    is_repeated = str(getattr(wrap_blocking, "__module__", "")).startswith("langchain.agents.")

    def wrap(request: ToolCallRequest, execute: Callable[[ToolCallRequest], Result]) -> Any:
        wrapped = (lambda passed: wrap_blocking(passed, execute)) if wrap_blocking else execute
        if (calls := calls_of(request.runtime.config)) is None:
            return wrapped(request)
        blocking = execute if is_repeated else wrapped

        async def in_loop() -> Any:  # the tool gets another thread, so this one goes on if the wrapper gives it up
            try:
                return await wrap_async(request, lambda passed: in_thread(lambda: blocking(passed)))
            except GraphInterrupt as interrupt:
                tool_interrupts = calls.interrupts_of(request.runtime.config["configurable"]["checkpoint_ns"])
                if (
                    not tool_interrupts or type(node) is not ToolNode
                ):  # a subclass may read results, or run calls in order
                    raise
                _deferred.get().append(interrupt)
                return ToolMessage("", tool_call_id="")  # _run_blocking drops it

        return wait_for(calls.loop, in_loop)

    # LangGraph searches the closure of a node's function for subgraphs. It would find this node again and again.
    node.func = functools.partial(_run_blocking, node.func)
    set_blocking_wrapper(node, wrap)
    setattr(node, _PROTECTIONS, protections)


def _run_blocking(run: Callable[..., Any], input: Any, config: RunnableConfig, **arguments: Any) -> Any:
    """Runs a synchronous ToolNode, and raises the interrupts of its calls together at the end."""
    if (calls := calls_of(config)) is None:
        return run(input, config, **arguments)
    require_thread(calls.loop)
    deferred: list[GraphInterrupt] = []
    before = _deferred.set(deferred)
    try:
        results = run(input, config, **arguments)
    except GraphInterrupt as interrupt:
        deferred.append(interrupt)
    except ParentCommand:  # its call runs again after the decisions
        if not deferred:
            raise
    finally:
        _deferred.reset(before)
    if deferred:
        raise calls.interrupts_of(config["configurable"].get("checkpoint_ns", "")) or deferred[0]
    return results


def _protections_in(wrapper: object) -> Iterator[_Protection]:
    """Finds `durable_tools` in a wrapper. Middleware and functions of the user can be around it."""
    seen: dict[int, object] = {}
    level = [wrapper]
    for _ in range(_SEARCH_DEPTH):
        unseen = []
        for value in level:
            if id(value) not in seen:
                seen[id(value)] = value  # the reference keeps the id in use
                unseen.append(value)
        level = unseen
        yield from (value for value in level if isinstance(value, _Protection))
        level = [inner for value in level for inner in _used_by(value) if _may_wrap(inner)]


def _may_wrap(value: object) -> bool:
    kinds = _Protection, types.FunctionType, types.MethodType, functools.partial
    return issubclass(type(value), kinds)  # isinstance would wake up proxies of the user


def _used_by(value: object) -> Iterator[object]:
    """Yields the values to which a callable refers."""
    if isinstance(value, types.FunctionType):
        for cell in value.__closure__ or ():
            with suppress(ValueError):  # the variable has no value yet
                yield cell.cell_contents
        if not str(value.__module__).startswith(("langchain", "langgraph.", "langsmith", "runlog.")):
            yield from (value.__globals__.get(name) for name in value.__code__.co_names)
    elif isinstance(value, types.MethodType):
        yield from (value.__func__, *getattr(value.__self__, "__dict__", {}).values())
    elif isinstance(value, functools.partial):
        yield from (value.func, *value.args, *value.keywords.values())
    elif callable(value):
        yield from (type(value).__call__, *getattr(value, "__dict__", {}).values())


_construct = ToolNode.__init__


@functools.wraps(_construct)
def _construct_and_connect(node: ToolNode, *arguments: Any, **options: Any) -> None:
    _construct(node, *arguments, **options)
    _connect(node)


ToolNode.__init__ = _construct_and_connect  # type: ignore[method-assign, assignment]
