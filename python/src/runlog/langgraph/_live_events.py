"""Shows the messages of a graph to the readers of its run."""

import threading
import uuid
from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import Any

from langchain_core.callbacks import BaseCallbackHandler
from langchain_core.messages import AIMessage, BaseMessage, ToolMessage
from langchain_core.outputs import ChatGeneration, LLMResult
from langgraph.constants import START, TAG_NOSTREAM
from langgraph.errors import ParentCommand

from .._api_types import JsonObject
from .._call_ids import logged_id
from .._events import CANCELLED, INTERRUPTED, TIMED_OUT, of_subagent, result_event
from .._lease._live_message import LiveMessage
from .._steps._execution import Execution
from ._graph_input import is_call
from ._hidden_messages import Withheld
from ._message_conversion import Shown, name_calls, shown_of, text_of
from ._message_corrections import Correction
from ._message_diff import Changes, Known, Lists, Written
from ._private_api import ERROR, INTERRUPT
from ._subagents import WORKERS_METADATA, Workers, node_names
from ._unsaved_replies import Asides

_MIDDLEWARE_NODES = (".before_agent", ".before_model", ".after_model", ".after_agent")


@dataclass
class Output:
    """What readers get together with a record."""

    events: list[JsonObject] = field(default_factory=list)
    corrections: list[Correction] = field(default_factory=list)


@dataclass
class _Answer:
    """The answer of a model whose node has not finished yet."""

    namespace: str
    message: LiveMessage
    may_be_reply: bool  # whether its text can stay if the run stops before its node has finished
    deltas: list[str] = field(default_factory=list)
    graph_id: str | None = None  # the id that the message has in the graph
    is_output: bool = False  # whether the node has no result but this text


class Display(BaseCallbackHandler):
    """Streams the text of models. All other events are stored with the writes of their node, or never.

    LangChain calls the methods that begin with `on_`, also from the threads of synchronous nodes.
    """

    run_inline = True

    def __init__(self, execution: Execution, asides: Asides, workers: Workers, withheld: Withheld) -> None:
        self.hidden: set[str | None] = set()
        """The ids of results that readers have from an earlier run."""
        self._execution, self._asides, self._workers, self._withheld = execution, asides, workers, withheld
        self._lock = threading.RLock()
        self._answers: dict[uuid.UUID, _Answer] = {}
        self._private: dict[uuid.UUID, str] = {}  # the graph of each model call that readers do not see
        self._nodes: dict[uuid.UUID, str] = {}
        self._in_tools: set[uuid.UUID | None] = set()  # LangChain's runs of tools, and the runs inside them
        self._known = Known(workers, withheld)
        self._read: dict[str, Lists] = {}  # the input of each node, by the id of its task
        self._lent: dict[str, list[tuple[BaseMessage, Shown]]] = {}  # the messages that a hook of middleware has got
        self._has_answer = False

    def on_chat_model_start(self, serialized: Any, messages: Any, *, run_id: uuid.UUID, **details: Any) -> None:
        metadata = details.get("metadata") or {}
        is_middleware = str(metadata.get("langgraph_node")).endswith(_MIDDLEWARE_NODES)  # it summarises, or checks
        namespace = metadata.get("langgraph_checkpoint_ns", "")
        if TAG_NOSTREAM in (details.get("tags") or ()) or is_middleware:
            self._private[run_id] = namespace.rpartition("|")[0]
            return
        subagent = self._workers.subagent_at(namespace.rpartition("|")[0])
        is_work = self._workers.has_chat and (bool(subagent) or details.get("parent_run_id") in self._in_tools)
        answer = _Answer(namespace, self._new_message(subagent), may_be_reply=not is_work)
        with self._lock:
            self._rule_out_replies(answer)
            self._answers[run_id] = answer

    def on_llm_new_token(self, token: Any, *, chunk: Any = None, run_id: uuid.UUID, **_: Any) -> None:
        if answer := self._answers.get(run_id):
            delta = str(chunk.message.text if isinstance(chunk, ChatGeneration) else token)
            is_first = bool(delta) and not answer.message.started
            answer.deltas.append(delta)
            answer.message.write(delta)
            if is_first:
                self._keep_only_reply()

    def on_llm_end(self, response: LLMResult, *, run_id: uuid.UUID, **_: Any) -> None:
        generation = next((generation for choices in response.generations for generation in choices), None)
        if isinstance(generation, ChatGeneration):
            name_calls(generation.message)
            if answer := self._answers.get(run_id):
                answer.graph_id = generation.message.id
            elif self._workers.has_chat:
                self._withhold(self._private.pop(run_id, ""), generation.message)

    def on_llm_error(self, error: BaseException, *, run_id: uuid.UUID, **_: Any) -> None:
        with self._lock:
            answer = self._answers.pop(run_id, None)
        if answer:
            answer.message.withdraw()

    def on_tool_start(self, serialized: Any, input_str: str, *, run_id: uuid.UUID, **_: Any) -> None:
        self._in_tools.add(run_id)

    def on_chain_start(self, serialized: Any, inputs: Any, *, run_id: uuid.UUID, **details: Any) -> None:
        if details.get("parent_run_id") in self._in_tools:
            self._in_tools.add(run_id)
        if namespace := node_namespace(details):
            self._nodes[run_id], graph = namespace, namespace.rpartition("|")[0]
            if run_id in self._in_tools:
                self._workers.note_in_tool(graph)
            state = inputs if isinstance(inputs, dict) else getattr(inputs, "__dict__", {})
            with self._lock:
                self._read[namespace.rpartition(":")[2]] = self._known.note(graph, {**state}, is_checkpoint=False)
            node, _, task_id = namespace.rpartition(":")
            if node.endswith(_MIDDLEWARE_NODES) and isinstance(messages := state.get("messages"), list):
                self._lent[task_id] = [(one, shown_of(one)) for one in messages if isinstance(one, BaseMessage)]

    def on_chain_end(self, outputs: Any, *, run_id: uuid.UUID, **_: Any) -> None:
        is_empty = outputs is None or (isinstance(outputs, dict) and not outputs)
        if (namespace := self._nodes.pop(run_id, None)) and is_empty:
            for answer in [*self._answers.values()]:
                answer.is_output |= answer.namespace == namespace

    def on_chain_error(self, error: BaseException, *, run_id: uuid.UUID, **_: Any) -> None:
        """A node that fails or pauses may run again. A ParentCommand only hands its result to the outer graph."""
        if (namespace := self._nodes.pop(run_id, None)) and not isinstance(error, ParentCommand):
            self.withdraw(namespace)

    def restart(self, run_id: uuid.UUID) -> None:
        """Withdraws the text of a model call that begins again."""
        with self._lock:
            if answer := self._answers.get(run_id):
                answer.message.withdraw()
                message = self._new_message(answer.message.subagent)
                self._answers[run_id] = _Answer(answer.namespace, message, answer.may_be_reply)

    def withdraw(self, namespace: str = "") -> None:
        """Withdraws the text of a node that has not finished, or of all nodes."""
        for answer in self._take_answers(namespace):
            answer.message.withdraw()

    def note(self, namespace: str, values: dict[str, Any]) -> None:
        """Notes that the messages in a checkpoint are not new when a node returns them."""
        with self._lock:
            self._known.note(namespace, values, is_checkpoint=True)

    def note_results(self, namespace: str, results: list[ToolMessage]) -> None:
        """Notes the results of a tool, before its node writes them to any key."""
        with self._lock:
            self._known.note(namespace, {"": results}, is_checkpoint=False)

    def note_writes(self, namespace: str, writes: Sequence[tuple[str, Any]]) -> None:
        """Notes writes that readers have got already."""
        with self._lock:
            self._known.write(namespace, writes, {}, set())

    def knows(self, message: Any) -> bool:
        """Reports whether a message was shown, or was in the state before."""
        return message in self._known

    def edited_in_place(self, task_id: str) -> list[BaseMessage]:
        """Returns the messages that a hook of middleware has changed in its input."""
        return [message for message, before in self._lent.pop(task_id, ()) if shown_of(message) != before]

    def of_writes(self, namespace: str, writes: Sequence[tuple[str, Any]], task_id: str, task_path: str = "") -> Output:
        """Returns what belongs to the writes of a node. `namespace` is that of its graph."""
        read = self._read.pop(task_id, {})
        if any(channel in (ERROR, INTERRUPT) for channel, _ in writes):
            self.withdraw(task_id)
            return Output()
        if task_path.endswith(START):  # the input of a graph
            self.note_writes(namespace, writes)
            return Output()
        for _, value in writes:  # an earlier message can have results with the old ids
            if isinstance(last := value[-1] if isinstance(value, list) and value else value, AIMessage):
                name_calls(last)
        with self._lock:
            answers = self._take_answers(task_id)
            said = {answer.graph_id for answer in answers}
            return self._output(namespace, self._known.write(namespace, writes, read, said), answers)

    def of_cached(self, namespace: str, values: dict[str, Any]) -> Output:
        """Returns what belongs to a checkpoint. LangGraph does not store the writes of a cached node by themselves."""
        with self._lock:
            return self._output(namespace, self._known.unwritten(namespace, values), [])

    def of_earlier_call(self, call_id: str, edit: JsonObject | None, *, has_asked: bool) -> list[Correction]:
        """Returns a correction if an earlier run has left other arguments for a call than its tool gets now."""
        with self._lock:
            correction = self._known.current_call(call_id, edit)
        messages = reversed(self._execution.branch["messages"])
        calls = ((one.get("content") or "", call) for one in messages for call in one.get("toolCalls") or ())
        text, old = next(((text, call["function"]) for text, call in calls if is_call(call["id"], call_id)), ("", None))
        if not correction or not old:
            return []
        if has_asked:  # it may ask again, so its message must be found even if a snapshot has changed the text
            shown = correction.before._replace(text=text)
            correction = correction._replace(before=shown, after=shown)
        [call] = correction.before.calls
        return [] if (call.name, call.arguments) == (old["name"], old["arguments"]) else [correction]

    def is_call_withheld(self, namespace: str, call_id: str) -> bool:
        """Reports whether a call is part of a private reply. `namespace` is that of its graph."""
        with self._lock:
            return self._known.is_call_withheld(namespace, call_id)

    def result_events(
        self, namespace: str, message: ToolMessage, before: Sequence[JsonObject] = ()
    ) -> list[JsonObject]:
        """Returns the event with a tool's result, unless the call has one. `before` are events of the same append."""
        call_id = logged_id(message.tool_call_id)
        if self.is_call_withheld(namespace, call_id):
            self._withheld.add(shown_of(message))
            return []
        starts_again = any(event["type"] == "TOOL_CALL_START" and event["toolCallId"] == call_id for event in before)
        if not call_id or message.id in self.hidden or (self._execution.calls.get(call_id) and not starts_again):
            return []
        content = text_of(message.content)
        mark = "interrupted" if content in (INTERRUPTED, CANCELLED, TIMED_OUT) else "failed"
        event = result_event(call_id, content, {mark: True} if message.status == "error" else None)
        return [of_subagent(event, self._workers.subagent_at(namespace))]

    def _withhold(self, namespace: str, reply: BaseMessage) -> None:
        """The results of a private reply's calls are private, too, even if no node writes that reply."""
        self._withheld.add(shown := shown_of(reply))
        if shown.calls:
            with self._lock:
                self._known.note(namespace, {"": reply}, is_checkpoint=False)

    def _rule_out_replies(self, new: _Answer) -> None:
        """The earlier texts of a node can be private. Parallel calls of one node, also through `Send`, are its work."""
        for other in self._answers.values():
            if other.namespace == new.namespace and other.graph_id:
                other.may_be_reply = False
            elif self._workers.has_chat and node_names(other.namespace) == node_names(new.namespace):
                other.may_be_reply = new.may_be_reply = False
        self._keep_only_reply()

    def _keep_only_reply(self) -> None:
        """A node that is cancelled never says which of its texts are messages. A chat keeps at most one of them."""
        with self._lock:
            texts = [answer for answer in self._answers.values() if answer.message.started]
            replies = {answer.message.id for answer in texts if answer.may_be_reply}
            self._execution.provisional.ids |= {answer.message.id for answer in texts} - replies
            if self._workers.has_chat and len(replies) > 1:
                self._execution.provisional.ids |= replies
            else:
                self._execution.provisional.ids -= replies

    def _output(self, namespace: str, changes: Changes, answers: list[_Answer]) -> Output:
        self._execution.provisional.ids -= {answer.message.id for answer in answers}
        self._keep_only_reply()
        events: list[JsonObject] = []
        has_message = False
        for written in changes.new:
            message = written.message
            if isinstance(message, AIMessage):
                answer = _answer_with(message, answers)
                if self._is_for_readers(namespace, written, is_streamed=answer is not None):
                    answers = [other for other in answers if other is not answer]
                    events += self._message_events(namespace, written, answer)
                    has_message = True
                else:
                    self._withheld.add(shown_of(message))
            elif isinstance(message, ToolMessage) and (result := self.result_events(namespace, message, events)):
                events += result
            elif isinstance(message, ToolMessage) and (correction := self._known.replaced_result(namespace, message)):
                changes.corrections.append(correction)
        for answer in answers:
            if answer.is_output or not (has_message or self._workers.has_chat):
                events += answer.message.end(WORKERS_METADATA if self._workers.has_chat else None)
                self._has_answer |= answer.message.started
            else:
                events += self._asides.end(answer.message, has_answer=has_message or self._has_answer)
        if self._has_answer:
            events += self._asides.withdrawals()
        return Output(events, changes.corrections)

    def _is_for_readers(self, namespace: str, written: Written, *, is_streamed: bool) -> bool:
        """Outside the chat, readers get the calls that are not private, and the texts that a worker's model has said.

        Any other text can be the copy of a private reply. A streamed one under another key would look like a reply.
        """
        shown = shown_of(written.message)
        if written.is_in_chat:
            return True
        if shown.calls:
            return is_streamed or shown not in self._withheld
        return is_streamed and (written.channel == "messages" or bool(self._workers.subagent_at(namespace)))

    def _message_events(self, namespace: str, written: Written, answer: _Answer | None) -> list[JsonObject]:
        _, text, calls, _ = shown_of(written.message)
        self._has_answer |= bool(text)
        if not (answer or calls) and self._asides.has_stayed(text):
            return []
        subagent = self._workers.subagent_at(namespace)
        metadata = None if written.is_in_chat or subagent else WORKERS_METADATA
        if answer and "".join(answer.deltas) == text and answer.message.subagent == subagent:
            shown = answer.message
        else:
            if answer:  # the model did not stream, the node has changed its text, or the text of a subagent moves
                answer.message.withdraw()
            shown = self._new_message(subagent)
            shown.write_whole(text)
        events = [event for call in calls for event in call.events(shown.id, metadata)]
        return shown.end(metadata) + [of_subagent(event, subagent) for event in events]

    def _take_answers(self, part_of_namespace: str) -> list[_Answer]:
        with self._lock:
            taken = [id for id, answer in self._answers.items() if part_of_namespace in answer.namespace]
            return [self._answers.pop(id) for id in taken]

    def _new_message(self, subagent: str | None) -> LiveMessage:
        return LiveMessage(self._execution.writer, self._execution.next_message_id(), "assistant", subagent=subagent)


def _answer_with(message: AIMessage, answers: list[_Answer]) -> _Answer | None:
    """Returns the model call that has said a message."""
    text = str(message.text)
    by_text = (answer for answer in answers if text and "".join(answer.deltas) == text)
    return next((answer for answer in answers if answer.graph_id == message.id), None) or next(by_text, None)


def node_namespace(details: dict[str, Any]) -> str | None:
    """Returns the namespace of a node, if the details of `on_chain_start` are those of a node."""
    metadata = details.get("metadata") or {}
    is_node = "langgraph_node" in metadata and details.get("name") == metadata["langgraph_node"]
    return metadata.get("langgraph_checkpoint_ns") if is_node else None
