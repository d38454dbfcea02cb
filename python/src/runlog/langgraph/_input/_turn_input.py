"""Prepares the input with which a graph begins a new turn of a chat.

The graph's state lasts from run to run, so the input has only what the state lacks. For example:

    the last run                           the input for the user's next message `Q2`
    has finished                           Q2
    was lost during the tool call `c1`     a result for `c1`, Q2
    was cancelled during the reply `A1`    the part of `A1` that the user has read, Q2
    has failed inside a subgraph           the calls and results of that subgraph, Q2

If the user's code passes messages to `invoke`, these take the place of `Q2` and of a partial reply.
"""

from itertools import takewhile
from typing import Any, NamedTuple

from langchain_core.messages import ToolMessage

from ..._api_types import JsonObject
from ..._changed_messages import messages_of
from ..._events import CANCELLED, INTERRUPTED, WITHHELD
from ..._run import Run
from ..._steps._tool_errors import read_tool_errors, with_tool_errors
from .._checkpoint_import._chat_import import covered_by_copy
from .._message_lookup import last_results, results_in
from .._namespaces import Graph
from .._state._invocation_checkpointer import InvocationCheckpointer
from .._state._whole_channel_values import replaces_by_id, stores_its_value
from .._transcript._failure_replies import FailureReplies
from .._transcript._messages_to_ag_ui import result_for_readers
from .._transcript._result_hooks import ResultHooks
from ._conversation_tool_results import missing_results, newest_message_of
from ._effect_warnings import with_warning
from ._finished_tool_writes import keep_writes
from ._graph_input import from_conversation, is_from_subagent, new_for_graph, without_known
from ._missing_tool_results import close_calls_of_subgraphs, publish_missing_results
from ._unfinished_turn import graph_messages_for, replies_missing_from_state
from ._worker_message_filter import is_from_worker, without_workers


class Turn(NamedTuple):
    """The start of a turn."""

    input: Any
    new_message_ids: list[str]
    """The ids of the conversation's messages that are new to the graph."""


class TurnInput:
    """Builds the inputs for one call of `invoke`. `graph` must have `saver` as its checkpointer."""

    def __init__(self, run: Run[Any], graph: Graph, saver: InvocationCheckpointer) -> None:
        self._run, self._graph, self._saver = run, graph, saver
        self._store = saver.store
        self._held_run = saver.store.execution.held_run
        self._keeps_messages = replaces_by_id(graph.channels.get("messages"))

    async def prepare(self, input: Any) -> Turn:
        """Completes the input that the user's code has passed. One without a list of messages stays unchanged."""
        if input is None and "messages" not in self._graph.channels:
            raise ValueError("the graph's state has no `messages`, so invoke needs an input")
        new_messages = self.new_messages()
        if input is None or has_messages(input):
            input = await self._chat_input(input, new_messages)
        if self._store.state.effects:  # the tool calls that failed runs had begun. Only their own turn needs them
            # This operation clears them. It is stored with the checkpointer's next commit.
            self._store.deferred_operations.append(["effects", {}])
        return Turn(input, [message["id"] for message in new_messages])

    def new_messages(self) -> list[JsonObject]:
        """Returns the messages of the conversation that the graph has neither got as input nor written."""
        run_ids = {*self._store.run_ids, self._held_run.run_id}
        return new_for_graph(messages_of(self._run), self._store.state.given_messages, run_ids)

    async def _chat_input(self, input: Any, new_messages: list[JsonObject]) -> dict[str, Any]:
        errors = await self._read_tool_errors()
        conversation = with_tool_errors(messages_of(self._run), errors)
        logged = with_tool_errors(self._store.execution.recent_messages, errors)
        checkpoint_id = self._store.state.newest_checkpoint(self._held_run.thread_id)
        in_state = await self._messages_at(checkpoint_id)
        was_invoked = any(self._store.state.invocations.values())

        replies = await replies_missing_from_state(self._saver, conversation, in_state)
        before_replies = takewhile(lambda message: message not in replies, logged)
        results = missing_results(in_state, [*before_replies])
        if input is not None:
            replies = [reply for reply in replies if self._keeps_messages and reply not in input["messages"]]
        if results or input is not None:  # a text can then be from a model inside a tool, or unwanted
            replies = [reply for reply in replies if reply.get("toolCalls")]
        unfinished = [*results, *graph_messages_for(self._saver, replies, conversation, in_state)]
        results_by_id = {result.tool_call_id: result for result in results_in(unfinished)}
        lacking_ids = {message["id"] for message in new_messages}
        if was_invoked:
            await self._complete_calls([*results_by_id.values()])
        elif checkpoint_id:
            # No `invoke` has stored this checkpoint, so it is a copy from the app's old checkpointer. It has some of
            # the messages already. Readers may lack its tool calls, so they get no results.
            lacking_ids -= await covered_by_copy(self._saver)

        if input is None:
            input = {}
            lacking = [message for message in conversation if message["id"] in lacking_ids]
            messages = from_conversation(lacking, conversation)
        else:
            messages = self._filter_passed_messages(with_tool_errors(input["messages"], errors), conversation, in_state)
        messages = [*self._withheld_results(in_state), *unfinished, *self._without_rejected_attachments(messages)]
        chat_input = {**input, "messages": [*map(with_warning, messages)]}
        # A subgraph that paused in the last run and gets no decision has open calls, too. They get error results.
        await close_calls_of_subgraphs(self._saver, logged, {*results_by_id})
        if stores_its_value(self._graph.channels.get("messages")):
            self._saver.keep_decoded(in_state)
        return chat_input

    async def _read_tool_errors(self) -> dict[str, str]:
        """Reads the originals of hidden errors. The state has those of the turns before the last one already."""
        given = self._store.state.given_messages
        last_turn = takewhile(lambda message: message["id"] not in given, reversed(messages_of(self._run)))
        return await read_tool_errors(self._store.execution, last_turn)

    def _withheld_results(self, in_state: list[Any]) -> list[ToolMessage]:
        """Returns replacements for the state's results that have not passed the agent's hooks in their own run."""
        if not self._keeps_messages or not ResultHooks(self._graph.nodes):
            return []
        replacements = []
        for result in last_results(in_state):
            published = newest_message_of(result.tool_call_id, self._store.execution.recent_messages).get("content")
            # The last two are from the cluster, if the run has ended without a host.
            if published in (WITHHELD, INTERRUPTED, CANCELLED) and result_for_readers(result.content) != published:
                replacements.append(result.model_copy(update={"content": WITHHELD, "artifact": None}))
        return replacements

    async def _messages_at(self, checkpoint_id: str | None) -> Any:
        state = await state_at(self._graph, self._held_run.thread_id, checkpoint_id) if checkpoint_id else {}
        # The state of an `@entrypoint` of LangGraph's functional API is its result. That can be any value, or absent.
        return state["messages"] if has_messages(state) else []

    async def _complete_calls(self, results: list[ToolMessage]) -> None:
        """Publishes the results of open calls, and makes the graph apply the state updates of finished tools."""
        await publish_missing_results(self._saver, results)
        finished_call_ids = {result.tool_call_id for result in results if result.status != "error"}
        await keep_writes(self._saver, self._graph.channels, finished_call_ids)

    def _filter_passed_messages(self, messages: list[Any], conversation: list[Any], in_state: list[Any]) -> list[Any]:
        """Returns those of the messages from the user's code that the graph should get.

        They can be the whole transcript. That also has the replies of *workers*: subgraphs outside the chat, such as
        an agent inside a tool. The graph's model would take those for its own replies.
        """
        in_state = [*map(FailureReplies(self._store.hidden_messages).as_published, in_state)]
        if self._keeps_messages:
            chat_messages = without_workers(messages, in_state, is_from_worker)
            return without_known(chat_messages, conversation, in_state)
        # A worker's reply can have entered the chat, and this state can have dropped it since. So leave out only the
        # replies that readers see apart from the chat, as those of a subagent.
        return without_workers(messages, in_state, is_from_subagent)

    def _without_rejected_attachments(self, messages: list[Any]) -> Any:
        """Replaces the attachments that a model has rejected, except those that the user has just resent."""
        self._saver.rejected.accept_resent_files(messages)
        return self._saver.rejected.replace_in_copy(messages)


def has_messages(value: Any) -> bool:
    """Reports whether an input or a state has a list of messages."""
    return isinstance(value, dict) and isinstance(value.get("messages"), list)


async def state_at(graph: Graph, thread_id: str, checkpoint_id: str | None = None) -> dict[str, Any]:
    """Returns a graph's state at a checkpoint, or the newest one."""
    settings = {"thread_id": thread_id} | ({"checkpoint_id": checkpoint_id} if checkpoint_id else {})
    values: dict[str, Any] = (await graph.aget_state({"configurable": settings})).values
    return values
