"""Runs a graph for one call of `invoke`, which is an *invocation*.

A new host executes the agent from its start, so an earlier host can have begun or finished the same invocation. The
graph therefore starts a new turn, resumes its interrupts, continues at its checkpoint, or does not run at all.

The graph's state records each invocation with an *operation* (see `GraphState.apply`). *Steering* gives a running graph
new user messages. "The run" is always runlog's run, which can have several invocations.
"""

import dataclasses
from typing import Any

from langchain_core.runnables import RunnableConfig
from langchain_core.runnables.config import merge_configs
from langgraph.checkpoint.base import BaseCheckpointSaver
from langgraph.types import Command, StreamMode

from .._api_types import JsonObject
from .._rejected_attachments import read_rejected
from .._run import Run
from ._broken_stream_retry import StreamEndCheck
from ._callback_handler_group import HandlerGroup
from ._checkpoint_import import OldChat
from ._checkpointer import Saver
from ._decision_consent import Decisions
from ._drain import DrainHandler
from ._durable_tools import ToolCalls
from ._graph_stream import GraphStream
from ._live_events import LiveEvents
from ._missing_tool_results import whole_conversation
from ._model_call_records import UsageRecorder
from ._namespaces import OUTERMOST, Graph, graphs_down_to, with_subgraphs
from ._pending_resume_values import unused_decisions
from ._private_api import allowed_classes, streaming_handler
from ._rejected_attachments import RejectedAttachments
from ._reopened_interrupts import ReopenedInterrupts
from ._runtime_context import RuntimeContexts
from ._stale_decisions import check_decisions
from ._state_store import StateStore
from ._steering import SteeringMessages
from ._subgraph_visibility import Subgraphs
from ._tool_call_recovery import EarlierCalls
from ._turn_input import TurnInput, has_messages, state_at
from ._unsaved_replies import UnsavedReplies
from ._untracked_middleware_state import LimitCounters

_ALL_TASKS = ""  # as a task id, it tells the drain handler that all graph nodes have ended


@dataclasses.dataclass(frozen=True)
class InvokeOptions:
    """The checked options of `invoke`."""

    interrupt_metadata: JsonObject
    """Restricts who may resume an interrupt. It is empty without `approvals_need`."""
    tool_timeout: float | None
    stores_instructions: bool
    streams_custom: bool
    steer: bool


@dataclasses.dataclass
class _Start:
    """What a graph starts with. With the defaults, it continues at its newest checkpoint."""

    input: Any = None
    """The input of a new turn, or the `Command` that resumes interrupts."""
    new_message_ids: list[str] = dataclasses.field(default_factory=list)
    """The ids of the conversation's messages that are new to the graph."""
    decisions: Decisions = dataclasses.field(default_factory=dict)


class Invocation:
    """Connects the run's checkpointer and the callback handlers to a graph, and runs it."""

    def __init__(
        self, run: Run[Any], graph: Graph, config: RunnableConfig | None, name: str, options: InvokeOptions
    ) -> None:
        """`name` is the same on each host of the run."""
        self._run, self._name, self._options = run, name, options
        store = self._store = run._execution.singleton(StateStore)
        self._execution = store.execution
        self._run_id, self._thread_id = store.execution.held_run.run_id, store.execution.held_run.thread_id
        self._steering = SteeringMessages(store, steer=options.steer)
        self._usage = UsageRecorder(store, stores_instructions=options.stores_instructions)
        self._unsaved_replies = UnsavedReplies(store.execution, store.own_runs)
        self._live_events = LiveEvents(store.execution, self._unsaved_replies, Subgraphs(graph), store.hidden_messages)

        # The checkpointer calls these objects whenever it loads or saves a state.
        self._saver = _saver_for(graph, store, self._live_events)
        self._contexts = self._saver.contexts = RuntimeContexts(self._saver, name)
        self._drain = self._saver.drain = DrainHandler(store.execution, self._contexts, self._saver.opened)
        self._limit_counters = self._saver.limit_counters = LimitCounters(store, name)
        self._saver.steering = self._steering

        self._graph = graph.copy({"checkpointer": self._saver})
        self._config = merge_configs(config, {"configurable": {"thread_id": self._thread_id}})
        self._turn_input = TurnInput(run, self._graph, self._saver)

    async def run(self, input: Any, context: Any, model: str | None, old_chat: OldChat | None) -> dict[str, Any]:
        """Returns the graph's final state.

        `input` and `context` are the arguments of `invoke`. The other methods call this input `host_input`, to tell it
        from the input of the run. `old_chat` is a chat to import from the app's earlier checkpointer.
        """
        if old_chat:
            await old_chat.copy_to(self._saver, whole_conversation(self._execution))
        # The graph gets placeholders for the attachments that a model has rejected in earlier turns. If `model` names
        # one, only its rejections count.
        rejected = await read_rejected(self._execution, whole_conversation(self._execution), model)
        self._saver.rejected = RejectedAttachments(rejected)
        try:
            return await self._run_graph(input, context)
        finally:
            self._usage.store_rest()  # the records of model calls that no append of the graph has carried

    async def _run_graph(self, host_input: Any, context: Any) -> dict[str, Any]:
        first_checkpoints = self._store.state.invocations[self._run_id]  # by the name of each begun invocation
        begun = [*first_checkpoints]
        is_finished = self._name in begun[:-1]  # an earlier host has begun the next invocation

        resumed = await self._read_resumed_interrupts(begun)
        if not first_checkpoints and not await self._check_decisions(resumed):
            return await state_at(self._graph, self._thread_id)  # the run only closes outdated interrupts
        if resumed:
            if not is_finished:
                resumed = await resumed.prepare(self._live_events)  # a changed decision rolls the state back
            # Earlier runs can have resumed the same interrupts, and failed. Their changes to the runtime context count
            # for this run, too.
            self._contexts.run_ids = resumed.run_ids

        if is_finished:
            # The graph does not run again. Apply its stored changes to the context, and return the state that it had
            # when the next invocation began.
            self._contexts.restore(OUTERMOST, context)
            next_invocation = begun[begun.index(self._name) + 1]
            return await state_at(self._graph, self._thread_id, first_checkpoints[next_invocation])

        if "messages" in self._graph.channels:
            # Load the texts that earlier hosts have streamed to readers, and that no graph node has saved in a message.
            await self._unsaved_replies.take_over()
        start = await self._choose_start(host_input, resumed, has_begun=self._name in first_checkpoints)
        await self._end_determinism_check()
        await self._record_begin(start.new_message_ids, is_resuming=resumed is not None)
        await self._run_turns(start, resumed, host_input, context)
        return await self._finish()

    async def _read_resumed_interrupts(self, begun: list[str]) -> ReopenedInterrupts | None:
        """Returns None unless this invocation resumes interrupts. A run's decisions go to its first invocation."""
        is_first = not begun or begun[0] == self._name
        if is_first and self._store.decisions():
            return await ReopenedInterrupts.read(self._saver)
        return None

    async def _check_decisions(self, resumed: ReopenedInterrupts | None) -> bool:
        """Raises if the run's decisions no longer fit the state. Returns whether the graph must run."""
        brings_messages = bool(self._run._input.get("messages"))
        return await check_decisions(self._graph, self._store, resumed, has_messages=brings_messages)

    async def _choose_start(self, host_input: Any, resumed: ReopenedInterrupts | None, *, has_begun: bool) -> _Start:
        """`has_begun` means that an earlier host has begun this invocation."""
        if not resumed and not has_begun:
            turn = await self._turn_input.prepare(host_input)
            return _Start(turn.input, turn.new_message_ids)
        start = await self._start_with_decisions(host_input) if resumed else _Start()
        # The graph continues at its checkpoint. If a deploy has removed a graph node that it needs, the reply would be
        # lost, so fail the run. Waiting user messages make this check needless, because they start a new turn.
        if not self._steering.waiting:
            self._check_nodes()
        return start

    async def _start_with_decisions(self, host_input: Any) -> _Start:
        decisions = await unused_decisions(self._graph, self._store)
        command: Command[Any] | None = Command(resume=dict(decisions)) if decisions else None
        if "messages" in self._graph.channels and (host_input is None or has_messages(host_input)):
            # User messages can come together with the decisions. They wait until it is the model's turn.
            new_messages = self._turn_input.new_messages()
            self._steering.waiting = [message for message in new_messages if message["role"] == "user"]
        return _Start(command, decisions=decisions)

    def _check_nodes(self) -> None:
        """Fails the run if the graph, or a subgraph that is a graph node, lacks a graph node that its checkpoint needs.

        The checkpointer checks any other subgraph when that subgraph is called.
        """
        for namespace, saved in self._saver.stored.unfinished():
            subgraphs = graphs_down_to(self._graph, namespace)
            if subgraphs is not None:
                graph = subgraphs[-1] if subgraphs else self._graph
                self._saver.check_nodes(saved, graph.nodes, graph.channels)

    async def _end_determinism_check(self) -> None:
        """Tells a determinism check, which only replays an agent against its records, that the graph is reached.

        Running the graph would be new work. So the check stops here, unless the log has later steps to replay.
        """
        # This flag is set at the start if the log has records of a graph. It keeps a check going until it gets here.
        self._execution.has_unreplayed_graph = False
        await self._execution.stop_if_check_is_done()

    async def _record_begin(self, new_message_ids: list[str], *, is_resuming: bool) -> None:
        """Records at which checkpoint this invocation begins, unless an earlier host has done so."""
        invocations = self._store.state.invocations[self._run_id]
        first_checkpoint = invocations.get(self._name, self._store.state.newest_checkpoint(self._thread_id))
        # The checkpointer stores this operation again when steering adds messages.
        self._saver.invocation = ["invoke", self._name, first_checkpoint]
        if self._name in invocations:
            return
        self._store.deferred_operations.append([*self._saver.invocation, new_message_ids])
        if is_resuming:
            # A commit without operations stores the deferred one now. That cannot wait, because later runs find the
            # tool calls of this run only if it has stored an operation.
            await self._store.commit([])

    async def _run_turns(
        self, start: _Start, resumed: ReopenedInterrupts | None, host_input: Any, context: Any
    ) -> None:
        """Runs the graph until it ends or pauses, and once more if user messages are still waiting at its end."""
        calls_since_interrupt = resumed.calls().open if resumed else {}
        earlier = EarlierCalls(self._saver, self._live_events, self._contexts, calls_since_interrupt)
        calls = ToolCalls(
            self._saver,
            self._live_events,
            self._contexts,
            self._drain,
            earlier,
            start.decisions,
            self._options.tool_timeout,
        )
        is_paused = await self._stream(start.input, calls, context)
        if self._steering.waiting and not is_paused:
            # User messages came with the decision, but the graph ended without calling the model. Start a new turn.
            self._steering.waiting = []
            turn = await self._turn_input.prepare(host_input)
            self._store.deferred_operations.append([*self._saver.invocation, turn.new_message_ids])
            await self._stream(turn.input, calls, context)

    async def _stream(self, input: Any, calls: ToolCalls, context: Any) -> bool:
        """Runs the graph, and returns whether it has paused."""
        others = (self._live_events, calls, self._contexts, self._usage, self._limit_counters, self._saver.write_order)
        # The drain handler comes first, so that the other handlers do not see a graph node that it holds back.
        handlers = [self._drain, HandlerGroup(*others, StreamEndCheck(self._live_events)), streaming_handler()]
        config = merge_configs(self._config, {"callbacks": handlers})
        modes: list[StreamMode] = ["updates", "custom"] if self._options.streams_custom else ["updates"]
        parts = self._graph.astream(
            input,
            config,
            context=context,
            stream_mode=modes,
            subgraphs=self._options.streams_custom,
            durability="sync",  # no graph node begins before its checkpoint is stored
            version="v2",
        )
        try:
            return await GraphStream(self._execution, calls, self._options.interrupt_metadata).consume(parts)
        finally:
            self._drain.writes_stored(_ALL_TASKS)  # a host that shuts down need not wait for any graph node now
            self._live_events.withdraw()  # the texts of the graph nodes that have not finished

    async def _finish(self) -> dict[str, Any]:
        """Withdraws the streamed texts that a real reply has made obsolete, and returns the newest state."""
        self._saver.limit_counters = None  # the counters are not part of the state
        if corrections := await self._unsaved_replies.finish():
            # This commit has no operations, because the state stays the same. It only changes what readers see.
            await self._store.commit([], corrections=corrections)
        return await state_at(self._graph, self._thread_id)


def _saver_for(graph: Graph, store: StateStore, live_events: LiveEvents) -> Saver:
    """Returns the checkpointer that replaces the graph's. It keeps the serializer and the classes that it may load."""
    serde = graph.checkpointer.serde if isinstance(graph.checkpointer, BaseCheckpointSaver) else None
    saver = Saver(store, live_events, serde)
    graphs = with_subgraphs(graph)
    if classes := {cls for subgraph in graphs for cls in allowed_classes(subgraph)}:
        saver.with_allowlist(classes)
    saver.has_cache = any(subgraph.cache is not None for subgraph in graphs)
    return saver
