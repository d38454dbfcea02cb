"""The public functions `invoke` and `checkpointer`, which run a LangGraph graph inside a run.

Both keep the graph's state in the run's step records. `invoke` also shows the graph's messages to the *readers* of the
run, such as a frontend. This module checks the options and the graph, and `Invocation` then runs it.
"""

import dataclasses
from datetime import timedelta
from typing import Any, Literal

from langchain_core.runnables import RunnableConfig
from langgraph.checkpoint.base import BaseCheckpointSaver
from langgraph.pregel import Pregel
from pydantic import BaseModel

from .._changed_messages import check_unchanged
from .._deferred_branch import record_turn_of_graph
from .._durations import timeout_of
from .._events import needs_metadata
from .._option_names import flag_of, with_checked_options
from .._prompt_sanitizing import without_untrusted
from .._run import Run
from ._checkpoint_import._chat_import import OldChat
from ._input._turn_input import has_messages
from ._invocation import Invocation, InvokeOptions
from ._namespaces import Graph, with_subgraphs
from ._state._checkpointer import Saver
from ._state._state_store import StateStore
from ._state._whole_channel_values import stores_its_value
from ._tool_node_wrapper import check_durable, check_names
from ._transcript._messages_to_ag_ui import result_for_caller
from ._transcript._result_marks import ResultMarks


async def checkpointer(run: Run[Any]) -> BaseCheckpointSaver[int]:
    """Returns a checkpointer that reads the run's branch and writes step records. It shows nothing to readers.

    It raises RunlogError if an earlier run that the state needs was deleted or purged.
    """
    # The user's code runs the graph itself, so a determinism check cannot see when the graph has reached the end of its
    # records. This flag tells the check not to wait for that.
    run._execution.cannot_check_graph = True
    return Saver(await _store_of(run))


@with_checked_options
async def invoke(
    run: Run[Any],
    graph: Graph,
    input: Any = None,
    config: RunnableConfig | None = None,
    *,
    context: Any = None,
    model: str | None = None,
    steer: bool = False,
    allow_untrusted_instructions: bool = False,
    allow_untrusted_edits: bool = False,
    approvals_need: Literal["write"] | None = None,
    tool_timeout: float | timedelta | None = None,
    store_instructions: bool = False,
    from_checkpointer: bool | None = None,
    stream_custom: bool = False,
) -> dict[str, Any]:
    """Runs a compiled graph, shows its messages to the readers of the run, and returns its final state.

    A new host continues at the last checkpoint. The state lasts from run to run of a branch. The default input is
    `{"messages": what the graph lacks of the conversation}`. `context` is the graph's runtime context. Without an
    `input`, this raises TypeError if your code has changed or removed one of `run.messages`.

    `interrupt()` ends the run as `waiting`, and the `resume` of the next run gives it its value. With `approvals_need`,
    only a credential that may write to the thread can resume an `interrupt()`. HumanInTheLoopMiddleware gets the
    edit of a browser only with `allow_untrusted_edits`.

    With `steer`, the graph gets the messages of the run's inbox each time that it is the model's turn. An input loses
    the system and developer messages that a frontend has sent, unless `allow_untrusted_instructions` is set. After
    `tool_timeout`, a call of `durable_tools` gets a ToolMessage with the status `error`, and the graph goes on.

    Placeholders replace the attachments that a model has rejected. With the name of a `model`, only the rejections of
    that model count.

    With `store_instructions`, credentials with `write` can read the instructions, the names of the tools and the
    settings of each model call. Equal ones are stored once in a run.

    With `from_checkpointer`, a branch without a checkpoint begins with the state in the graph's own checkpointer,
    unless a run of the thread was deleted or purged. It reads the `thread_id` of `config`, or else that of the run.
    After an edit of an old message, the branch begins with the state before that turn. If that checkpointer has the
    thread and the option is not set, this raises RunlogError with the code `chat_in_checkpointer`.

    With `stream_custom`, each value for LangGraph's stream writer is stored as progress with the name `data-custom`.
    """
    if not isinstance(graph, Pregel):
        raise TypeError(f"invoke needs a compiled graph, not {type(graph).__name__}")
    if run._execution.branch_query.get("summarized"):
        raise TypeError("a graph keeps its own messages, so summarize cannot shorten them. Use SummarizationMiddleware")

    options = InvokeOptions(
        interrupt_metadata=needs_metadata(approvals_need),
        allows_untrusted_edits=flag_of(allow_untrusted_edits, "allow_untrusted_edits"),
        tool_timeout=timeout_of(tool_timeout, "tool_timeout"),
        stores_instructions=flag_of(store_instructions, "store_instructions"),
        streams_custom=flag_of(stream_custom, "stream_custom"),
        steer=steer,
    )
    old_chat = _old_chat_of(run, graph, config, from_checkpointer)
    _check_graph(graph, options)
    if input is None:
        remedy = (
            'For a new message, pass {"messages": run.messages} as the input. '
            "Change a message that the graph's state has already in a node or in middleware"
        )
        check_unchanged(run, "invoke", remedy)
    if has_messages(input) and not allow_untrusted_instructions:
        # The agent can have passed `run.messages`, which can have instructions that a frontend has sent.
        input = {**input, "messages": without_untrusted(input["messages"])}

    # The name is numbered like that of a step, so the nth call of `invoke` has the same name on each host.
    name = run._execution.scopes.next_name("%invoke")
    store = await _store_of(run)
    if store.invoking:  # all calls of `invoke` in a run share one store
        raise RuntimeError("a run can invoke only one graph at a time. Inside a node, use the subgraph's ainvoke")
    store.invoking = True
    try:
        invocation = Invocation(run, graph, config, name, options)
        state = await invocation.run(input, _coerced(context, graph.context_schema), model, old_chat)
    finally:
        store.invoking = False
    # The state has LangChain's objects. If the agent returns it, the run stores this JSON form as its result.
    run._execution.substitute_result(
        state, lambda: result_for_caller(state, ResultMarks(store.hidden_messages).stand_in_for)
    )
    return state


def _check_graph(outermost: Graph, options: InvokeOptions) -> None:
    for graph in with_subgraphs(outermost):
        if graph.interrupt_before_nodes or graph.interrupt_after_nodes:
            raise ValueError(
                "invoke does not support interrupt_before and interrupt_after, because a new host would not stop there."
                " Call interrupt() in a node instead"
            )
        check_names(graph)
        if options.tool_timeout:
            check_durable(graph)
    if options.steer and not stores_its_value(outermost.channels.get("messages")):
        raise ValueError("steer needs a graph whose state has a list of `messages` in a channel of LangGraph")


def _old_chat_of(run: Run[Any], graph: Graph, config: RunnableConfig | None, option: bool | None) -> OldChat | None:
    """Returns the chat in the graph's own checkpointer, unless the option `from_checkpointer` ignores it."""
    if option is not None:
        return OldChat(graph, config, run.thread_id, may_copy=True) if flag_of(option, "from_checkpointer") else None
    has_checkpointer = isinstance(graph.checkpointer, BaseCheckpointSaver)
    return OldChat(graph, config, run.thread_id, may_copy=False) if has_checkpointer else None


def _coerced(context: Any, schema: Any) -> Any:
    """Returns the object that graph nodes get for a context, as LangGraph would make it."""
    is_class = isinstance(schema, type) and (dataclasses.is_dataclass(schema) or issubclass(schema, BaseModel))
    return schema(**context) if is_class and isinstance(context, dict) else context


async def _store_of(run: Run[Any]) -> StateStore:
    store = run._execution.singleton(StateStore)
    await store.load()
    run._execution.final_checks.append(lambda: record_turn_of_graph(run._execution.held_run))
    return store
