"""Isolates all uses of private names of LangGraph and LangChain, including the monkey-patches of their classes.

The functions are independent of each other, and are grouped by what they touch. The `require` calls check the names
during the import, so that an incompatible version fails early and clearly.
"""

import copy
import dataclasses
import functools
import itertools
import types
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping
from typing import Any

from langchain_core.callbacks import BaseCallbackHandler
from langchain_core.language_models import BaseChatModel
from langchain_core.runnables import RunnableConfig
from langgraph.channels import LastValue
from langgraph.checkpoint.base import CheckpointMetadata, CheckpointTuple
from langgraph.checkpoint.serde import types as stored_types
from langgraph.prebuilt import ToolNode
from langgraph.pregel import Pregel
from langgraph.types import Command

from .._framework_versions import Framework
from ._state._whole_channel_values import with_whole_values

LANGGRAPH = Framework("langgraph", oldest="1.1", newest="1.3")
LANGGRAPH.warn_if_untested()

_names = LANGGRAPH.require(
    "langgraph._internal._constants",
    "CONFIG_KEY_CHECKPOINTER",
    "CONFIG_KEY_DURABILITY",
    "CONFIG_KEY_RESUMING",
    "CONFIG_KEY_RUNTIME",
    "CONFIG_KEY_SCRATCHPAD",
    "CONFIG_KEY_SEND",
    "ERROR",
    "INTERRUPT",
    "NULL_TASK_ID",
    "PREVIOUS",
    "RESUME",
    "TASKS",
)
# The channels to which LangGraph writes a node's exception, its interrupts and their resume values.
ERROR: str = _names.ERROR
INTERRUPT: str = _names.INTERRUPT
RESUME: str = _names.RESUME
# The channel with each `Send` that has not run yet.
TASKS: str = _names.TASKS
# The channel with the value that an entrypoint has saved.
PREVIOUS: str = _names.PREVIOUS
# The task id for writes that come from no node. LangGraph applies them before it continues.
NO_TASK: str = _names.NULL_TASK_ID
# The checkpoint of a channel without a value.
MISSING: object = LastValue(object).checkpoint()

LANGGRAPH.require(
    "langgraph._internal._scratchpad",
    "PregelScratchpad.interrupt_counter",
    "PregelScratchpad.resume",
    "PregelScratchpad.subgraph_counter",
)
LANGGRAPH.require_in(ToolNode([]), "ToolNode", "_awrap_tool_call", "_wrap_tool_call", "func")
LANGGRAPH.require_in(BaseChatModel, "BaseChatModel", "_agenerate_with_cache", "_generate_with_cache", "_should_stream")
_Loop = LANGGRAPH.require("langgraph.pregel._loop", "PregelLoop._first").PregelLoop
_Handler = LANGGRAPH.require("langgraph.pregel._messages", "StreamMessagesHandler").StreamMessagesHandler
_handlers = LANGGRAPH.require("langchain_core.tracers._streaming", "_StreamingCallbackHandler")
_serde = LANGGRAPH.require("langgraph._internal._serde", "STRICT_MSGPACK_ENABLED", "build_serde_allowlist")


# Stored values.


def allowed_classes(graph: Pregel[Any, Any, Any, Any]) -> set[tuple[str, ...]]:
    """Returns the classes that a graph may load with LANGGRAPH_STRICT_MSGPACK. Without that, it returns none.

    LangGraph passes them to the checkpointer of `compile`. A copy of the graph, as `with_config` makes it, loses them.
    """
    if not _serde.STRICT_MSGPACK_ENABLED:
        return set()
    schemas = [graph.context_schema, *getattr(getattr(graph, "builder", None), "schemas", ())]
    return {*(graph._serde_allowlist or _serde.build_serde_allowlist(schemas=schemas, channels=graph.channels))}


def plain_value(value: Any) -> Any:
    """Returns the value inside LangGraph's wrappers for stored values. Any other value is returned as it is."""
    if _is_a(value, "_TranscriptWrite"):  # the first `update_state` of a TranscriptChannel
        return [entry.value for entry in value.entries]
    if _is_a(value, "_DeltaSnapshot"):  # the whole value of a DeltaChannel, which otherwise stores only changes
        return value.value
    return value


def is_transcript_pointer(value: Any) -> bool:
    """Reports whether another checkpointer keeps the messages of a TranscriptChannel beside the checkpoint."""
    return _is_a(value, "_TranscriptRef")


def _is_a(value: Any, name: str) -> bool:
    return isinstance(value, getattr(stored_types, name, ()))  # older versions lack these classes


def nodes_triggered_by(channels: Iterable[str]) -> Iterator[str]:
    """Takes the channels of a checkpoint or of a node's writes, and yields the nodes to which edges have led."""
    return (channel.removeprefix("branch:to:") for channel in channels if channel.startswith("branch:to:"))


# The config of a graph, a node or a tool call.


def waits_for_checkpoints(config: RunnableConfig) -> bool:
    """Reports whether a graph runs with `durability="sync"`."""
    return config["configurable"].get(_names.CONFIG_KEY_DURABILITY) == "sync"


def checkpointer_of(config: RunnableConfig) -> object:
    """Returns the checkpointer of the graph in which a node runs, or of the graphs around it."""
    return config.get("configurable", {}).get(_names.CONFIG_KEY_CHECKPOINTER)


def context_of(config: RunnableConfig) -> object:
    """Returns the runtime context of the graph that reads its checkpoint with a config."""
    return getattr(config["configurable"].get(_names.CONFIG_KEY_RUNTIME), "context", None)


def isolate_call_counters(config: RunnableConfig, resume_values: list[Any], first_subgraph: int) -> int:
    """Gives the config of one tool call its own counters for interrupts and subgraphs.

    LangGraph matches interrupts with their resume values by number, and counts for a whole node in its "scratchpad".
    So two parallel tool calls could get each other's values. With the changed config, the call's next interrupts get
    `resume_values`, and its subgraphs count from `first_subgraph`.

    It returns the number of the first interrupt without a resume value.
    """
    node_scratchpad = config["configurable"][_names.CONFIG_KEY_SCRATCHPAD]
    scratchpad = dataclasses.replace(
        node_scratchpad,
        resume=[*node_scratchpad.resume, *resume_values],
        interrupt_counter=itertools.count(len(node_scratchpad.resume)).__next__,
        subgraph_counter=itertools.count(first_subgraph).__next__,
    )
    config["configurable"] = {**config["configurable"], _names.CONFIG_KEY_SCRATCHPAD: scratchpad}
    return len(scratchpad.resume)


def writer_in(config: RunnableConfig) -> Any:
    """Returns the function that adds pairs of a channel and a value to the writes of a node."""
    return config["configurable"][_names.CONFIG_KEY_SEND]


def set_writer(config: RunnableConfig, writer: Any) -> None:
    """Replaces the function of `writer_in` in a config."""
    config["configurable"] = {**config["configurable"], _names.CONFIG_KEY_SEND: writer}


# ToolNode.

_WRAPPING_MODULES = ("langchain.agents.factory", "langchain.agents.middleware.types", "langsmith.run_helpers")


def wrappers_of(node: ToolNode) -> tuple[Any, Any]:
    """Returns the `wrap_tool_call` and the `awrap_tool_call` of a node."""
    return node._wrap_tool_call, node._awrap_tool_call


def first_middleware(wrapper: Any) -> Any:
    """Returns the function that gets a tool's result last, without the layers in which `create_agent` wraps it."""
    function = wrapper.__func__ if isinstance(wrapper, types.MethodType) else wrapper
    # `functools.wraps` changes `__module__`.
    if not isinstance(function, types.FunctionType) or function.__globals__.get("__name__") not in _WRAPPING_MODULES:
        return wrapper
    cells = dict(zip(function.__code__.co_freevars, function.__closure__ or (), strict=True))
    cell = cells.get("outer", cells.get("func"))
    return wrapper if cell is None else first_middleware(cell.cell_contents)


def set_blocking_wrapper(node: ToolNode, wrapper: Any) -> None:
    """Replaces the `wrap_tool_call` of a node."""
    node._wrap_tool_call = wrapper


def set_tools_by_name(node: ToolNode, tools: dict[str, Any]) -> None:
    """Replaces the `tools_by_name` of a node."""
    node._tools_by_name = tools


# LangChain's chat models.


class _SilentHandler(_Handler):  # type: ignore[valid-type,misc]
    """LangChain streams if a handler has this class. The handler itself needs no events."""

    ignore_chain = ignore_chat_model = ignore_llm = True


def streaming_handler() -> BaseCallbackHandler:
    """Returns a handler that makes models stream, and does not change how nodes run.

    The stream mode `messages` does the same. But with it, LangGraph 1.2 raises errors that an `error_handler` has
    handled.
    """
    handler: BaseCallbackHandler = _SilentHandler(lambda _: None, subgraphs=True)
    return handler


def without_stream(model: BaseChatModel, options: dict[str, Any], *, is_async: bool) -> dict[str, Any] | None:
    """Returns the options with which a model call does not stream. It is None unless only handlers make it stream."""
    manager = copy.copy(options["run_manager"])
    without_handlers = options | {"run_manager": manager}
    streaming_class = _handlers._StreamingCallbackHandler
    manager.handlers = [handler for handler in manager.handlers if not isinstance(handler, streaming_class)]
    streams_with_handlers = model._should_stream(async_api=is_async, **options)
    streams_without_handlers = model._should_stream(async_api=is_async, **without_handlers)
    return without_handlers if streams_with_handlers and not streams_without_handlers else None


def extend_model_calls(blocking: Callable[[Any], Any], awaiting: Callable[[Any], Any]) -> None:
    """Decorates the methods that make one request of a chat model. They take its callbacks as `run_manager`."""
    for name, decorate in (("_generate_with_cache", blocking), ("_agenerate_with_cache", awaiting)):
        method = getattr(BaseChatModel, name)
        setattr(BaseChatModel, name, functools.wraps(method)(decorate(method)))


# LangGraph's loop, which runs a graph in rounds called supersteps.


def continue_at_checkpoints(
    saver: type,
    first_step: Callable[[Any, str], int | None],
    is_new_call: Callable[[Any, RunnableConfig, CheckpointMetadata], bool],
    check_nodes: Callable[[Any, CheckpointTuple, Collection[str], Collection[str]], None],
    begin_without_checkpoints: Callable[[Any, str, Mapping[str, Any]], None],
    begin_graph: Callable[[Any, str, Mapping[str, Any]], None],
) -> None:
    """Patches LangGraph's loop, so that a graph continues at its checkpoint as if the host had not changed.

    The patch applies to graphs whose checkpointer is an instance of `saver`. The functions are methods of that class:

    - `first_step(namespace)` returns the superstep at which the count for `recursion_limit` has begun.
    - `is_new_call(config, metadata)` reports whether the newest checkpoint of a subgraph is from its previous call.
    - `check_nodes(checkpoint, nodes, channels)` raises if a subgraph lacks a node that its checkpoint needs.
    - `begin_without_checkpoints(namespace, nodes)` announces a subgraph with `checkpointer=False`.
    - `begin_graph(namespace, nodes)` announces any other graph.
    """

    def before_first_superstep(loop: Any, original: Callable[[], Any]) -> Any:
        loop.channels = with_whole_values(loop.channels)  # some channels would leave their values out of checkpoints
        settings = loop.config["configurable"]
        begin_graph(loop.checkpointer, loop.checkpoint_config["configurable"]["checkpoint_ns"], loop.nodes)
        if settings.get(_names.CONFIG_KEY_RESUMING):
            # A new call of a subgraph with `checkpointer=True` would resume the previous one, and ignore its input.
            is_new = is_new_call(loop.checkpointer, loop.config, loop.checkpoint_metadata)
            settings[_names.CONFIG_KEY_RESUMING] = not is_new
        if _continues_at_checkpoint(loop):
            if loop.is_nested:
                _reuse_writes_of_finished_nodes(loop)
                saved = CheckpointTuple(loop.config, loop.checkpoint, {}, None, loop.checkpoint_pending_writes)
                check_nodes(loop.checkpointer, saved, loop.nodes, loop.channels)
            first = first_step(loop.checkpointer, loop.checkpoint_config["configurable"]["checkpoint_ns"])
            if first is not None:  # `recursion_limit` would count from zero again. It ends the graph at `loop.stop`
                supersteps_made = loop.step - first
                loop.stop -= supersteps_made
        return original()

    def without_checkpoints(loop: Any) -> None:
        # The subgraph inherits `durability="sync"`, and would then await a future that it never creates.
        loop._put_checkpoint_fut = _NothingToStore()
        namespace = loop.config["configurable"].get("checkpoint_ns", "")
        begin_without_checkpoints(checkpointer_of(loop.config), namespace, loop.nodes)

    _extend_loop(saver, "_first", before_first_superstep, without_checkpoints)
    if hasattr(_Loop, "_resume_error_handlers_if_applicable"):  # since LangGraph 1.2
        LANGGRAPH.require_in(_Loop, "PregelLoop", "_reapply_writes_to_succeeded_nodes")
        _extend_loop(saver, "_resume_error_handlers_if_applicable", _skip_finished_error_handlers)


def _continues_at_checkpoint(loop: Any) -> bool:
    has_no_new_input = loop.input is None or isinstance(loop.input, Command)
    return bool(loop.config["configurable"].get(_names.CONFIG_KEY_RESUMING, has_no_new_input))


def _reuse_writes_of_finished_nodes(loop: Any) -> None:
    """Keeps a subgraph from running its finished nodes again, unless its config selects a checkpoint."""
    settings = loop.config["configurable"]
    is_time_travel = settings.get("checkpoint_ns") in settings.get("checkpoint_map", ())
    if not settings.get("checkpoint_id") and not is_time_travel:
        # With `is_replaying`, LangGraph runs finished nodes again. Version 1.1 sets it if the config has the key
        # `checkpoint_id`, but each subgraph gets that key, with the value None.
        loop.is_replaying = False


def _skip_finished_error_handlers(loop: Any, add_tasks_of_handlers: Callable[[], None]) -> None:
    """Gives each finished `error_handler` its stored writes. LangGraph does not run a task that has writes."""
    old_task_ids = {*loop.tasks}
    add_tasks_of_handlers()
    loop._reapply_writes_to_succeeded_nodes({id: task for id, task in loop.tasks.items() if id not in old_task_ids})


class _NothingToStore:
    """A future that is done, for both the synchronous and the asynchronous loop."""

    def result(self) -> None:
        pass

    def __await__(self) -> Iterator[None]:
        return iter(())


def _extend_loop(
    saver: type,
    name: str,
    around: Callable[[Any, Callable[[], Any]], Any],
    without_checkpoints: Callable[[Any], None] = lambda _: None,
) -> None:
    """Wraps a method of LangGraph's loop. The wrapper applies only to graphs whose checkpointer is a `saver`.

    `without_checkpoints` runs before the method in those of their subgraphs that have `checkpointer=False`.
    """
    method = getattr(_Loop, name)

    @functools.wraps(method)
    def extended(loop: Any, *arguments: Any, **options: Any) -> Any:
        if loop.checkpointer is None and isinstance(checkpointer_of(loop.config), saver):
            without_checkpoints(loop)
        call = functools.partial(method, loop, *arguments, **options)
        return around(loop, call) if isinstance(loop.checkpointer, saver) else call()

    setattr(_Loop, name, extended)
