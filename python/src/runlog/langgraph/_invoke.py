"""The public functions `invoke` and `checkpointer`.

`invoke` prepares the graph's input, or the decisions that resume it. It then runs the graph with the callback handlers
of this package, and turns its interrupts into those of the run. Before a new turn, it also repairs what the last run
has left unfinished, such as tool calls without a result.

The graph's state is stored in the run's step records, as *operations*. An operation is a list with a name and
positional arguments, and `GraphState.apply` defines them all. `StateStore.commit` appends operations to the log. A
*deferred* operation waits in the store, and is appended with the next commit.

*Readers* are the clients that follow the run's events, such as a frontend. They see the *conversation*, which can
differ from the messages in the graph's state. A *determinism check* replays an agent against the records of a run,
without running any step or graph node. A *namespace* is LangGraph's path of a subgraph, and "" for the outermost graph.

`execution.nodes` is the connection to the runlog nodes, which are the servers. It has nothing to do with graph nodes.
"""

import asyncio
import dataclasses
import uuid
from datetime import timedelta
from typing import Any, Literal, cast

from langchain_core.messages import ToolMessage
from langchain_core.runnables import RunnableConfig
from langchain_core.runnables.config import merge_configs
from langgraph.checkpoint.base import BaseCheckpointSaver
from langgraph.pregel import Pregel
from langgraph.types import Command, Interrupt, StreamMode
from pydantic import BaseModel

from .._api_types import JsonObject
from .._approval_payload import denies
from .._call_ids import logged_id
from .._cluster._run_reads import find_run
from .._durations import timeout_of
from .._events import CANCELLED, INTERRUPTED, TIMED_OUT, needs_metadata, result_event, with_metadata
from .._option_names import flag_of, with_checked_options
from .._prompt_sanitizing import MISSING_RESULT, without_untrusted
from .._rejected_attachments import read_rejected
from .._run import Run
from .._runtime._user_functions import uninterrupted
from .._warnings import warn_once
from ._broken_streams import StreamEndCheck
from ._callback_handler_group import HandlerGroup
from ._checkpoint_import import OldChat, covered_by_copy
from ._checkpointer import Saver
from ._drain import DrainHandler
from ._durable_tools import ToolCalls
from ._finished_tool_writes import keep_writes
from ._graph_input import from_conversation, is_call, is_from_subagent, missing_results, new_for_graph, without_known
from ._human_in_the_loop import rejection_for
from ._live_events import LiveEvents
from ._messages_to_ag_ui import interrupt_text, progress_event, result_for_caller
from ._private_api import INTERRUPT, allowed_classes, streaming_handler
from ._rejected_attachments import RejectedAttachments
from ._reopened_interrupts import ReopenedInterrupts
from ._replies_outside_state import UnsavedReplies
from ._resume_values import Decisions
from ._runtime_context import RuntimeContexts
from ._stale_decisions import check_decisions
from ._state_store import StateStore
from ._steering import SteeringMessages
from ._stopped_reply_recovery import stopped_replies
from ._subgraph_visibility import Graph, Subgraphs, graphs_down_to, is_from_worker, without_workers
from ._token_usage import UsageRecorder
from ._tool_call_recovery import EarlierCalls
from ._tool_node_wrapper import check_durable, check_names
from ._untracked_middleware_state import LimitCounters
from ._whole_channel_values import replaces_by_id, stores_its_value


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
    approvals_need: Literal["write"] | None = None,
    tool_timeout: float | timedelta | None = None,
    store_instructions: bool = False,
    from_checkpointer: bool | None = None,
    stream_custom: bool = False,
) -> dict[str, Any]:
    """Runs a compiled graph, shows its messages to the readers of the run, and returns its final state.

    A new host continues at the last checkpoint. The state lasts from run to run of a branch. The default input is
    `{"messages": what the graph lacks of the conversation}`. `context` is the graph's runtime context.

    `interrupt()` ends the run as `waiting`, and the `resume` of the next run gives it its value. With `approvals_need`,
    only a credential that may write to the thread can resume an `interrupt()`.

    With `steer`, the graph gets the messages of the run's inbox each time that it is the model's turn. An input loses
    the system and developer messages that a frontend has sent, unless `allow_untrusted_instructions` is set. After
    `tool_timeout`, a call of `durable_tools` gets a ToolMessage with the status `error`, and the graph goes on.

    Placeholders replace the attachments that a model has rejected. With the name of a `model`, only the rejections of
    that model count.

    With `store_instructions`, credentials with `write` can read the instructions, the names of the tools and the
    settings of each model call. Equal ones are stored once in a run.

    With `from_checkpointer`, a branch without a checkpoint begins with the state in the graph's own checkpointer,
    unless a run of the thread was deleted or purged. It reads the `thread_id` of `config`, or else that of the run.
    After an edit of an old message, the branch begins with the state before that turn.

    With `stream_custom`, each value for LangGraph's stream writer is stored as progress with the name `data-custom`.
    """
    if not isinstance(graph, Pregel):
        raise TypeError(f"invoke needs a compiled graph, not {type(graph).__name__}")
    # `view` has the parameters with which the run has read its messages. The option `summarize` adds "summarized".
    if run._execution.branch_query.get("summarized"):
        raise TypeError("a graph keeps its own messages, so summarize cannot shorten them. Use SummarizationMiddleware")

    # Check the options and the graph.
    # `needs` is the metadata that restricts who may resume an interrupt. It is empty without `approvals_need`.
    needs = needs_metadata(approvals_need)
    timeout = timeout_of(tool_timeout, "tool_timeout")
    stores = flag_of(store_instructions, "store_instructions")
    streams_custom = flag_of(stream_custom, "stream_custom")
    old_chat = _old_chat_of(run, graph, config, from_checkpointer)
    graphs = _with_subgraphs(graph)
    for one in graphs:
        _check_graph(one)
        if timeout:
            check_durable(one)
    if steer and not stores_its_value(graph.channels.get("messages")):
        raise ValueError("steer needs a graph whose state has a list of `messages` in a channel of LangGraph")
    if _has_messages(input) and not allow_untrusted_instructions:
        input = {**input, "messages": without_untrusted(input["messages"])}  # the host can pass `run.messages` on

    # Run the graph. All calls of `invoke` in a run share one store, so they must not overlap.
    # The name is numbered like that of a step, so the nth call of `invoke` has the same name on each host.
    name = run._execution.scopes.next_name("%invoke")
    store = await _store_of(run)
    if store.invoking:
        raise RuntimeError("a run can invoke only one graph at a time. Inside a node, use the subgraph's ainvoke")
    store.invoking = True
    try:
        steering = SteeringMessages(store, steer=steer)
        has_cache = any(one.cache is not None for one in graphs)
        usage = UsageRecorder(store, stores_instructions=stores)
        invocation = _Invocation(run, graph, config, name, steering, usage, has_cache, needs, timeout, streams_custom)
        state = await invocation.run(input, _coerced(context, graph.context_schema), model, old_chat)
    finally:
        store.invoking = False
    # The state has LangChain's objects. If the agent returns it, the run stores this JSON form as its result.
    run._execution.substitute_result(state, lambda: result_for_caller(state))
    return state


def _with_subgraphs(graph: Graph) -> list[Graph]:
    return [graph, *(one for _, one in graph.get_subgraphs(recurse=True) if isinstance(one, Pregel))]


def _check_graph(graph: Graph) -> None:
    if graph.interrupt_before_nodes or graph.interrupt_after_nodes:
        raise ValueError("a new host would pass interrupt_before and interrupt_after. Call interrupt() in the node")
    check_names(graph)


def _old_chat_of(run: Run[Any], graph: Graph, config: RunnableConfig | None, option: bool | None) -> OldChat | None:
    """Returns the chat to import for the option `from_checkpointer`. It warns if the option seems to be forgotten."""
    if option is not None:
        return OldChat(graph, config, run.thread_id) if flag_of(option, "from_checkpointer") else None
    if isinstance(graph.checkpointer, BaseCheckpointSaver):
        warn_once(
            "invoke replaces the graph's checkpointer, so the model does not get the chats that are stored there. "
            "Pass from_checkpointer=True to continue them, or False to ignore them"
        )
    return None


def _has_messages(input: Any) -> bool:
    return isinstance(input, dict) and isinstance(input.get("messages"), list)


def _coerced(context: Any, schema: Any) -> Any:
    """Returns the object that graph nodes get for a context, as LangGraph would make it."""
    is_class = isinstance(schema, type) and (dataclasses.is_dataclass(schema) or issubclass(schema, BaseModel))
    return schema(**context) if is_class and isinstance(context, dict) else context


async def _store_of(run: Run[Any]) -> StateStore:
    store = run._execution.singleton(StateStore)
    await store.load()
    return store


@dataclasses.dataclass
class _Start:
    """What a graph starts with. With the defaults, it continues at its newest checkpoint."""

    input: Any = None
    """The input of a new turn, or the `Command` that resumes interrupts."""
    new_message_ids: list[str] = dataclasses.field(default_factory=list)
    """The ids of the conversation's messages that are new to the graph."""
    decisions: Decisions = dataclasses.field(default_factory=dict)


@dataclasses.dataclass
class _Invocation:
    """One call of `invoke`. It wires the checkpointer and the callback handlers together, and runs the graph."""

    _run: Run[Any]
    _graph: Graph
    _config: RunnableConfig | None
    _name: str
    """The name of this call, which is the same on each host of the run."""
    _steering: SteeringMessages
    _usage: UsageRecorder
    _has_cache: bool
    _interrupt_metadata: JsonObject
    """The metadata that each interrupt gets for `approvals_need`."""
    _timeout: float | None
    _streams_custom: bool

    def __post_init__(self) -> None:
        store = self._store = self._run._execution.singleton(StateStore)
        graph, name = self._graph, self._name
        self._execution = store.execution
        held_run = store.execution.held_run
        self._run_id, self._thread_id = held_run.run_id, held_run.thread_id
        # `own_runs` has the id of this run, and the ids of the failed runs that it retries.
        self._unsaved_replies = UnsavedReplies(store.execution, store.own_runs)
        self._live_events = LiveEvents(store.execution, self._unsaved_replies, Subgraphs(graph), store.hidden_messages)

        # The run's checkpointer replaces that of the graph, but keeps its serializer and the classes that it may load.
        serde = graph.checkpointer.serde if isinstance(graph.checkpointer, BaseCheckpointSaver) else None
        self._saver = Saver(store, self._live_events, serde)
        if classes := {cls for one in _with_subgraphs(graph) for cls in allowed_classes(one)}:
            self._saver.with_allowlist(classes)

        # The checkpointer calls these objects whenever it loads or saves a state.
        self._contexts = self._saver.contexts = RuntimeContexts(self._saver, name)
        self._drain = self._saver.drain = DrainHandler(store.execution, self._contexts, self._saver.opened)
        self._limit_counters = self._saver.limit_counters = LimitCounters(store, name)
        self._saver.steering = self._steering
        self._saver.has_cache = self._has_cache

        self._graph = graph.copy({"checkpointer": self._saver})
        self._config = merge_configs(self._config, {"configurable": {"thread_id": held_run.thread_id}})

    async def run(self, input: Any, context: Any, model: str | None, old_chat: OldChat | None) -> dict[str, Any]:
        if old_chat:
            await old_chat.copy_to(self._saver, self._conversation)
        self._saver.rejected = RejectedAttachments(await read_rejected(self._execution, self._conversation, model))
        try:
            return await self._run_graph(input, context)
        finally:
            self._usage.store_rest()

    async def _run_graph(self, host_input: Any, context: Any) -> dict[str, Any]:
        """Starts the graph, resumes its interrupts, or continues at the checkpoint of an earlier host.

        A new host executes the agent from its start, so this call of `invoke` can have begun or finished before.
        `host_input` is the `input` that the user's code has passed.

        1. If the run has decisions and this is its first call of `invoke`, check them, and roll the state back if they
           differ from those of a failed run. A run that only closes outdated interrupts returns here.
        2. If an earlier host has finished this call, return the state that it has stored.
        3. Choose the start: the decisions, the input of a new turn, or no input to continue at the checkpoint.
        4. Record that this call has begun, run the graph, and return its final state.
        """
        # For each call of `invoke` that this run has begun, by name: the checkpoint at which it began.
        invocations = self._store.state.invocations[self._run_id]
        names = [*invocations]
        is_finished = self._name in names[:-1]  # an earlier host has begun the next invocation

        # The run's decisions go to its first invocation. `reopened` is set only if this call resumes interrupts. It
        # knows whether an earlier run has resumed the same interrupts and then failed, which has opened them again.
        reopened = None
        is_first_invocation = not names or names[0] == self._name
        if is_first_invocation and self._store.decisions():
            reopened = await ReopenedInterrupts.read(self._saver)
        has_messages = bool(self._run._input.get("messages"))
        # Nothing has begun in this run yet, so check that its decisions still fit the state of the graph.
        if not invocations:
            must_run = await check_decisions(self._graph, self._store, reopened, has_messages=has_messages)
            if not must_run:  # the run only closes outdated interrupts
                return await self._state_at(None)
        if reopened:
            if not is_finished:
                # If the person has now decided differently than for the failed run, this rolls the state back.
                reopened = await reopened.prepare(self._live_events)
            self._contexts.run_ids = reopened.run_ids

        # An earlier host has finished this call. Repeat its changes of `context`, and return its stored result.
        if is_finished:
            self._contexts.restore("", context)  # "" is the namespace of the outermost graph
            # The final state is the checkpoint at which the next invocation began.
            next_name = names[names.index(self._name) + 1]
            return await self._state_at(invocations[next_name])

        if "messages" in self._graph.channels:
            # Load the model texts that an earlier host has streamed to readers, but that no graph node has saved.
            await self._unsaved_replies.take_over()
        start = await self._choose_start(host_input, reopened, has_begun=self._name in invocations)
        # A determinism check has now reached the end of the graph's records. `has_unreplayed_graph` was true as long as
        # the agent had not come this far. `stop_if_check_is_done` then stops the agent, unless the records of further
        # steps follow. Outside a check, it does nothing.
        self._execution.has_unreplayed_graph = False
        await self._execution.stop_if_check_is_done()
        await self._record_begin(start.new_message_ids, is_resuming=reopened is not None)
        await self._run_turns(start, reopened, host_input, context)
        return await self._finish()

    async def _choose_start(self, host_input: Any, reopened: ReopenedInterrupts | None, *, has_begun: bool) -> _Start:
        """Returns what the graph starts with. `has_begun` means that an earlier host has begun this invocation."""
        start = _Start()
        if reopened:
            # This call resumes interrupts. If no decision is left to apply, the graph continues at its checkpoint.
            start.decisions = await self._unused_decisions()
            if start.decisions:
                start.input = Command(resume=dict(start.decisions))
            if "messages" in self._graph.channels and (host_input is None or _has_messages(host_input)):
                # User messages can come together with the decisions. They wait until it is the model's turn.
                self._steering.waiting = [message for message in self._new_for_graph() if message["role"] == "user"]
        elif not has_begun:
            # This call starts a new turn.
            start.input, start.new_message_ids = await self._prepare_turn(host_input)

        # A deploy can have removed a graph node that the checkpoint needs, and the reply would be lost. That does not
        # matter if user messages are waiting, because they start a new turn.
        continues_checkpoint = has_begun or reopened is not None
        if continues_checkpoint and not self._steering.waiting:
            await self._check_nodes()
        return start

    async def _record_begin(self, new_message_ids: list[str], *, is_resuming: bool) -> None:
        """Records at which checkpoint this invocation begins, unless an earlier host has done so."""
        invocations = self._store.state.invocations[self._run_id]
        first_checkpoint = invocations.get(self._name, self._newest_checkpoint())
        # The operation is ["invoke", name, checkpoint id, ids of the messages that the graph gets]. The checkpointer
        # keeps the first three items, and stores the operation again when steering adds messages.
        self._saver.invocation = ["invoke", self._name, first_checkpoint]
        if self._name in invocations:
            return
        self._store.deferred_operations.append([*self._saver.invocation, new_message_ids])
        if is_resuming:
            # A commit without operations stores the deferred one now. That cannot wait, because later runs find the
            # tool calls of this run only if it has stored an operation.
            await self._store.commit([])

    async def _run_turns(
        self, start: _Start, reopened: ReopenedInterrupts | None, host_input: Any, context: Any
    ) -> None:
        """Runs the graph until it ends or pauses, and once more if user messages are still waiting at its end."""
        # `open_calls` has the tool calls that have begun since the interrupt, for example in a run that then failed.
        open_calls = reopened.calls().open if reopened else {}
        earlier = EarlierCalls(self._saver, self._live_events, self._contexts, open_calls)
        calls = ToolCalls(
            self._saver, self._live_events, self._contexts, self._drain, earlier, start.decisions, self._timeout
        )
        is_paused = await self._stream(start.input, calls, context)
        if self._steering.waiting and not is_paused:
            # User messages came with the decision, but the graph ended without calling the model. Start a new turn.
            self._steering.waiting = []
            input, new_message_ids = await self._prepare_turn(host_input)
            self._store.deferred_operations.append([*self._saver.invocation, new_message_ids])
            await self._stream(input, calls, context)

    async def _finish(self) -> dict[str, Any]:
        """Withdraws the streamed texts that a real reply has made obsolete, and returns the newest state."""
        self._saver.limit_counters = None  # the counters are not part of the state
        if corrections := await self._unsaved_replies.finish():
            # This commit has no operations, because the state stays the same. It only changes what readers see.
            await self._store.commit([], corrections=corrections)
        return await self._state_at(None)

    async def _check_nodes(self) -> None:
        """Fails the run if the graph, or a subgraph that is a graph node, lacks a graph node that its checkpoint needs.

        The checkpointer checks any other subgraph when that subgraph is called.
        """
        for namespace, saved in self._saver.unfinished():
            if (subgraphs := graphs_down_to(self._graph, namespace)) is not None:
                # The checkpoint belongs to the innermost subgraph on the path, or else to the outermost graph.
                graph = [self._graph, *subgraphs][-1]
                self._saver.check_nodes(saved, graph.nodes, graph.channels)

    async def _unused_decisions(self) -> Decisions:
        """Returns the resume values that the graph still needs."""
        decisions: Decisions = {}
        for id, decision in self._store.resume_values().items():
            # Skip a decision that its graph node has used before raising another interrupt. LangGraph would apply it to
            # that next interrupt, which no person has seen yet.
            if id in self._store.state.superseded_interrupts:
                continue
            # A decision counts only if the last run that has raised its interrupt has ended as `waiting`.
            interrupted_run = await find_run(
                self._execution.nodes,
                self._store.state.raised_in[id],
                retry_timeout=self._execution.held_run.retry_timeout,
            )
            if interrupted_run and interrupted_run["status"] == "waiting":
                decisions[id] = decision

        # LangChain's approval middleware expects a denial in its own format, so convert denials and cancels (None).
        if denied := {id for id, decision in decisions.items() if decision is None or denies(decision)}:
            interrupts = (await self._graph.aget_state({"configurable": {"thread_id": self._thread_id}})).interrupts
            decisions |= {one.id: rejection_for(one.value, decisions[one.id]) for one in interrupts if one.id in denied}
        return decisions

    @property
    def _conversation(self) -> list[JsonObject]:
        """All messages of the branch. The agent can trim `run.messages`, but the graph's state keeps the old ones."""
        return cast(list[JsonObject], self._execution.branch["messages"])

    def _new_for_graph(self) -> list[JsonObject]:
        # Leave out the messages that the graph has got as input before, and those that its own runs have written.
        return new_for_graph(self._run.messages, self._store.state.given_messages, {*self._store.run_ids, self._run_id})

    async def _prepare_turn(self, input: Any) -> tuple[Any, list[str]]:
        """Returns the input that starts a turn, and the ids of the conversation's messages that are new to the graph.

        `input` is what the user's code has passed. It stays unchanged if it has no list of messages.
        """
        if input is None and "messages" not in self._graph.channels:
            raise ValueError("the graph's state has no `messages`, so invoke needs an input")
        new_messages = self._new_for_graph()
        if input is None or _has_messages(input):
            input = await self._prepare_chat_input(input, new_messages)
        # A rollback to an interrupt cannot undo the tool calls that ran after it. `effects` lists those calls.
        if self._store.state.effects:
            # They no longer matter in a new turn. The operation ["effects", {}] empties that list.
            self._store.deferred_operations.append(["effects", {}])
        return input, [message["id"] for message in new_messages]

    async def _prepare_chat_input(self, input: Any, new_messages: list[JsonObject]) -> dict[str, Any]:
        """Returns an input with the messages that the graph lacks, and repairs what the last run has left unfinished.

        That run can have left tool calls without results, which models reject, or a partial reply that readers have.

        The input's messages come from three lists:

        - `results` has a result for each tool call that the state has left open. These come first.
        - `partial_replies` has the replies that readers have got from a stopped run, and that the state lacks.
        - `new_messages` has the new user messages, and the replies that this graph has not written.

        The last two follow in the order of the conversation. If the user's code has passed messages, those follow
        instead. For example, a run was lost during the tool call `c1`, and the user then sends `Q2`. The input has a
        result for `c1`, and then `Q2`.
        """
        conversation = self._run.messages
        checkpoint_id = self._newest_checkpoint()
        state = await self._state_at(checkpoint_id) if checkpoint_id else {}
        in_state = state["messages"] if _has_messages(state) else []  # an entrypoint can have any result, or none yet
        # Without an earlier `invoke`, a state can only have been copied, as `from_checkpointer` does.
        is_copied = not any(self._store.state.invocations.values())

        # Find what the state lacks. A run has stopped either during tool calls, or during a reply.
        results = missing_results(in_state, self._conversation)
        partial_replies = [] if results else await stopped_replies(self._store, conversation, in_state)
        lacking_ids = {message["id"] for message in (*new_messages, *partial_replies)}
        if not is_copied:  # readers may not have the calls of a copied chat, so they get no results for those
            results = await self._publish_missing_results(results)
            # A tool that has finished can also have updated the state. Make the graph apply these updates, too.
            finished_call_ids = {result.tool_call_id for result in results if result.status != "error"}
            await keep_writes(self._saver, self._graph.channels, finished_call_ids)
        elif checkpoint_id:
            # The copied state has some of the conversation's messages already. The graph must not get them twice.
            lacking_ids -= await covered_by_copy(self._saver)

        # Build the input.
        if input is None:
            input = {}
            messages = from_conversation([one for one in conversation if one["id"] in lacking_ids], conversation)
        else:
            messages = self._filter_host_messages(input["messages"], conversation, in_state)
        # Placeholders replace the attachments that a model has rejected, except those that the user has just resent.
        self._saver.rejected.accept_resent_files(messages)
        chat_input = {**input, "messages": [*results, *self._saver.rejected.replace_in_copy(messages)]}
        await self._close_subgraphs({result.tool_call_id for result in results})
        return chat_input

    def _filter_host_messages(self, messages: list[Any], conversation: list[Any], in_state: list[Any]) -> list[Any]:
        """Returns the messages of a user-supplied input that the graph should get. It can be all of `run.messages`."""
        if replaces_by_id(self._graph.channels.get("messages")):
            # The state keeps its old messages, so leave out those, and the messages of subgraphs outside the chat.
            return without_known(without_workers(messages, in_state, is_from_worker), conversation, in_state)
        # This state may have dropped a subgraph's reply, so leave out only the messages of subagents.
        return without_workers(messages, in_state, is_from_subagent)

    async def _close_subgraphs(self, closed: set[str]) -> None:
        """Gives error results to the tool calls of subgraphs that paused in the last run, and get no decision.

        Readers have seen these calls. A subgraph with `checkpointer=True` also sends them to its model again.
        `closed` has the ids of the calls that have a result already, and is updated.
        """
        state, thread_id = self._store.state, self._thread_id
        # `own_runs` are this run and the failed runs that it retries. So `last_run` is the run before all of these.
        earlier_runs = [run_id for run_id in self._store.run_ids if run_id not in self._store.own_runs]
        last_run = earlier_runs[-1] if earlier_runs else None
        for namespace, checkpoint_id in [*state.paused(thread_id)]:
            saved = state.checkpoints[thread_id, namespace][checkpoint_id]
            is_outermost_graph = not namespace  # it gets its results with the input
            if is_outermost_graph or "messages" not in saved.values:
                continue
            # `paused_in` has the last run in which each subgraph has raised an interrupt.
            if state.paused_in[thread_id, namespace] != last_run:
                continue
            messages = self._saver.load(saved.values["messages"])
            missing = missing_results(messages, self._conversation) if isinstance(messages, list) else []
            missing = [result for result in missing if result.tool_call_id not in closed]
            missing = await self._publish_missing_results(missing)
            if not missing:
                continue

            # Store the subgraph's checkpoint again, with the results after its messages.
            for result in missing:
                result.id = str(uuid.uuid4())
                closed.add(result.tool_call_id)
            values = saved.values | {"messages": self._saver.dump([*messages, *missing])}
            # A "checkpoint" operation with the id of an existing checkpoint replaces that checkpoint.
            await self._store.commit(
                [["checkpoint", thread_id, namespace, checkpoint_id, saved.parent_id, saved.body, values]]
            )

    async def _publish_missing_results(self, missing: list[ToolMessage]) -> list[ToolMessage]:
        """Publishes the tool results that readers lack, and returns `missing`.

        Each result in `missing` is one of three cases:

        1. It is outdated, because a failed run has started the call after a later decision, and was cut off. It is
           replaced by INTERRUPTED, and published.
        2. It comes from the conversation, so readers have it already.
        3. It is the placeholder MISSING_RESULT, because the call has no result anywhere. It is published.
        """
        events = []
        # The calls that failed runs have started after a decision.
        started = (await ReopenedInterrupts.read(self._saver)).calls().open if missing else {}
        published_calls = [call for message in self._conversation for call in message.get("toolCalls") or ()]
        for result in missing:
            call_id = logged_id(result.tool_call_id)
            call = started.get(call_id)
            was_cut_off = call is not None and not (call.result or call.error)
            # A failed run has started this call again, and has recorded neither a result nor an error. The tool may
            # have had its effect, so an older result, such as a denial, would mislead the model.
            if was_cut_off and result.content not in (INTERRUPTED, CANCELLED, TIMED_OUT):
                result.content, result.status = INTERRUPTED, "error"
            elif result.content != MISSING_RESULT:
                continue  # this result comes from the conversation, so readers have it
            # Readers lack the call if its reply was never published, such as that of a model with the tag `nostream`.
            # They must not get a result without its call.
            is_published = any(is_call(one["id"], call_id) for one in published_calls)
            has_result_in_this_run = self._execution.has_result_by_call_id.get(call_id)
            if is_published and not has_result_in_this_run:
                events.append(result_event(call_id, result.text, {"interrupted": True}))
        if events:
            await self._execution.commit(events)
        return missing

    async def _stream(self, input: Any, calls: ToolCalls, context: Any) -> bool:
        """Runs the graph, and returns whether it has paused."""
        others = (self._live_events, calls, self._contexts, self._usage, self._limit_counters, self._saver.write_order)
        # The drain handler comes first, so that the other handlers do not see a graph node that it holds back.
        handlers = [self._drain, HandlerGroup(*others, StreamEndCheck(self._live_events)), streaming_handler()]
        config = merge_configs(self._config, {"callbacks": handlers})
        modes: list[StreamMode] = ["updates", "custom"] if self._streams_custom else ["updates"]
        parts = self._graph.astream(
            input,
            config,
            context=context,
            stream_mode=modes,
            subgraphs=self._streams_custom,
            durability="sync",  # no graph node begins before its checkpoint is stored
            version="v2",
        )
        is_paused = False
        try:
            with calls.as_current():
                async for part in parts:
                    if part["type"] == "custom":
                        self._publish_progress(part["data"])
                    elif part["type"] == "updates" and not part["ns"]:  # an update of the outermost graph
                        for interrupt in part["data"].get(INTERRUPT, ()):
                            self._add_interrupt(interrupt, calls.interrupt_calls.get(interrupt.id))
                            is_paused = True
        except asyncio.CancelledError:
            # Either the run has stopped, or the user's code has put a timeout around `invoke`. `rejection` returns the
            # error that a new step would get here, or None if it may begin. With None, the run has not stopped, so this
            # is a timeout, and the running tool calls must end as timed out.
            steps_may_begin = not self._execution.open_steps.rejection(self._execution.scopes.attempt())
            if steps_may_begin:
                await uninterrupted(calls.time_out())
            raise
        except Exception as error:
            if calls.is_timeout_of_graph(error):
                await calls.time_out()
            else:
                await calls.finish()
            raise
        else:
            await calls.finish()
            return is_paused
        finally:
            # No graph node runs any more, so a drain (the graceful stop of the host) need not wait for one. The
            # argument is the id of a graph node's task, and "" stands for all graph nodes.
            self._drain.writes_stored("")
            # Take back the texts that readers have got from graph nodes that did not finish.
            self._live_events.withdraw()

    def _publish_progress(self, value: Any) -> None:
        try:
            self._execution.writer.stream_or_drop(progress_event(value))
        except (TypeError, ValueError, RecursionError) as error:
            warn_once("stream_custom drops a value that has no JSON form: %s", type(error).__name__)

    def _add_interrupt(self, interrupt: Interrupt, call_id: str | None) -> None:
        fields = {"id": interrupt.id, "reason": "input_required", "message": interrupt_text(interrupt.value)}
        if call_id:
            fields["toolCallId"] = call_id
        # A note is added to the RUN_FINISHED event. With an interrupt in it, the run ends as `waiting`.
        self._execution.add_note({"interrupt": with_metadata(fields, self._interrupt_metadata)})

    def _newest_checkpoint(self) -> str | None:
        return self._store.state.newest_checkpoint(self._thread_id)

    async def _state_at(self, checkpoint_id: str | None) -> dict[str, Any]:
        """Returns the state at a checkpoint, or the newest one."""
        settings = {"thread_id": self._thread_id} | ({"checkpoint_id": checkpoint_id} if checkpoint_id else {})
        values: dict[str, Any] = (await self._graph.aget_state({"configurable": settings})).values
        return values
