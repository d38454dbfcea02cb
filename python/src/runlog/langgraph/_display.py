"""Shows the messages of a graph to the readers of its run."""

import threading
import uuid
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from typing import Any

from langchain_core.callbacks import BaseCallbackHandler
from langchain_core.messages import AIMessage, BaseMessage, ToolMessage, convert_to_messages
from langchain_core.outputs import ChatGeneration, LLMResult
from langgraph.constants import START, TAG_NOSTREAM
from langgraph.errors import ParentCommand
from langgraph.types import Overwrite

from .._events import CANCELLED, INTERRUPTED, Json, call_events, result_event, to_text
from .._execution import Execution
from .._live_message import LiveMessage


@dataclass
class _Answer:
    """The answer of a model whose node has not finished yet."""

    namespace: str
    message: LiveMessage
    deltas: list[str] = field(default_factory=list)
    graph_id: str | None = None  # the id that the message has in the graph


class Display(BaseCallbackHandler):
    """Streams the text of models. All other events are stored with the writes of their node, or never.

    LangChain calls the methods that begin with `on_`, also from the threads of synchronous nodes.
    """

    run_inline = True

    def __init__(self, execution: Execution) -> None:
        self.hidden: set[str | None] = set()
        """The ids of results that readers have from an earlier run."""
        self._execution = execution
        self._lock = threading.Lock()
        self._answers: dict[uuid.UUID, _Answer] = {}
        self._nodes: dict[uuid.UUID, str] = {}
        self._known: dict[str | int, object] = {}  # the messages that were shown, or were in the state before

    def on_chat_model_start(self, serialized: Any, messages: Any, *, run_id: uuid.UUID, **details: Any) -> None:
        if TAG_NOSTREAM not in (details.get("tags") or ()):
            namespace = (details.get("metadata") or {}).get("langgraph_checkpoint_ns", "")
            with self._lock:
                self._answers[run_id] = _Answer(namespace, self._new_message())

    def on_llm_new_token(self, token: Any, *, chunk: Any = None, run_id: uuid.UUID, **_: Any) -> None:
        if answer := self._answers.get(run_id):
            delta = str(chunk.message.text if isinstance(chunk, ChatGeneration) else token)
            answer.deltas.append(delta)
            answer.message.write(delta)

    def on_llm_end(self, response: LLMResult, *, run_id: uuid.UUID, **_: Any) -> None:
        generation = next((generation for choices in response.generations for generation in choices), None)
        if (answer := self._answers.get(run_id)) and isinstance(generation, ChatGeneration):
            answer.graph_id = generation.message.id

    def on_llm_error(self, error: BaseException, *, run_id: uuid.UUID, **_: Any) -> None:
        with self._lock:
            answer = self._answers.pop(run_id, None)
        if answer:
            answer.message.withdraw()

    def on_chain_start(self, serialized: Any, inputs: Any, *, run_id: uuid.UUID, **details: Any) -> None:
        if namespace := node_namespace(details):
            self._nodes[run_id] = namespace

    def on_chain_end(self, outputs: Any, *, run_id: uuid.UUID, **_: Any) -> None:
        self._nodes.pop(run_id, None)

    def on_chain_error(self, error: BaseException, *, run_id: uuid.UUID, **_: Any) -> None:
        """A node that fails or pauses may run again. A ParentCommand only hands its result to the outer graph."""
        if (namespace := self._nodes.pop(run_id, None)) and not isinstance(error, ParentCommand):
            self.withdraw(namespace)

    def withdraw(self, namespace: str = "") -> None:
        """Withdraws the text of a node that has not finished, or of all nodes."""
        for answer in self._take_answers(namespace):
            answer.message.withdraw()

    def note(self, channel: str, value: Any) -> None:
        """Notes that the messages in a value must not be shown when a node returns them."""
        for _ in self._new_messages(channel, value, convert=False):
            pass

    def knows(self, message: Any) -> bool:
        """Reports whether a message was shown, or was in the state before."""
        return (message.id if isinstance(message, BaseMessage) else id(message)) in self._known

    def events_of(self, writes: Sequence[tuple[str, Any]], task_id: str, task_path: str) -> list[Json]:
        """Returns the events that belong to the writes of a node."""
        if any(channel in ("__error__", "__interrupt__") for channel, _ in writes):
            self.withdraw(task_id)
            return []
        written = [message for channel, value in writes for message in self._new_messages(channel, value, convert=True)]
        if task_path.endswith(START):
            return []  # the input of a graph
        answers, events = self._take_answers(task_id), []
        for message in written:
            if isinstance(message, AIMessage):
                events += self._answer_events(message, answers)
            elif isinstance(message, ToolMessage):
                events += self.result_events(message, events)
        return events + [end for answer in answers for end in answer.message.end()]

    def result_events(self, message: ToolMessage, before: Sequence[Json] = ()) -> list[Json]:
        """Returns the event with a tool's result, unless the call has one. `before` are events of the same append."""
        call_id = message.tool_call_id
        starts_again = any(event["type"] == "TOOL_CALL_START" and event["toolCallId"] == call_id for event in before)
        if message.id in self.hidden or (self._execution.calls.get(call_id) and not starts_again):
            return []
        content = content_of(message)
        mark = "interrupted" if content in (INTERRUPTED, CANCELLED) else "failed"
        return [result_event(call_id, content, {mark: True} if message.status == "error" else None)]

    def _answer_events(self, message: AIMessage, answers: list[_Answer]) -> list[Json]:
        text = str(message.text)
        answer = next((answer for answer in answers if answer.graph_id == message.id), None) or next(
            (answer for answer in answers if text and "".join(answer.deltas) == text), None
        )
        if answer:
            answers.remove(answer)
        if answer and "".join(answer.deltas) == text:
            shown = answer.message
        else:
            if answer:  # the model did not stream, or the node has changed its text
                answer.message.withdraw()
            shown = self._new_message()
            shown.write(text)
        events = shown.end()
        calls: list[Any] = [*message.tool_calls, *message.invalid_tool_calls]
        for call in calls:
            if call["id"] and call["name"]:
                events += call_events(shown.id, call["id"], call["name"], call["args"] or {}, None)
        return events

    def _new_messages(self, channel: str, value: Any, *, convert: bool) -> Iterator[BaseMessage]:
        value = value.value if isinstance(value, Overwrite) else value
        if isinstance(value, dict) and channel != "messages":  # a whole state, such as the input of a subgraph
            for name, member in value.items():
                if not isinstance(member, dict):
                    yield from self._new_messages(name, member, convert=convert)
            return
        for item in value if isinstance(value, list) else [value]:
            if isinstance(item, BaseMessage):
                item.id = item.id or str(uuid.uuid4())  # as LangGraph does a moment later
                if item.id not in self._known:
                    self._known[item.id] = None
                    yield item
            elif channel == "messages" and isinstance(item, dict | tuple) and id(item) not in self._known:
                self._known[id(item)] = item  # the reference keeps the id in use
                yield from _converted(item) if convert else ()

    def _take_answers(self, part_of_namespace: str) -> list[_Answer]:
        with self._lock:
            taken = [id for id, answer in self._answers.items() if part_of_namespace in answer.namespace]
            return [self._answers.pop(id) for id in taken]

    def _new_message(self) -> LiveMessage:
        return LiveMessage(self._execution.writer, self._execution.next_message_id(), "assistant")


def node_namespace(details: dict[str, Any]) -> str | None:
    """Returns the namespace of a node, if the details of `on_chain_start` are those of a node."""
    metadata = details.get("metadata") or {}
    is_node = "langgraph_node" in metadata and details.get("name") == metadata["langgraph_node"]
    return metadata.get("langgraph_checkpoint_ns") if is_node else None


def content_of(message: ToolMessage) -> str:
    """Returns the result of a tool as text."""
    return message.content if isinstance(message.content, str) else to_text(message.content)


def _converted(item: Any) -> list[BaseMessage]:
    """Nodes may return `{"role": …}` or `(role, text)` in place of a message."""
    try:
        return convert_to_messages([item])
    except (ValueError, KeyError, NotImplementedError):
        return []  # the graph keeps something else under the name `messages`
