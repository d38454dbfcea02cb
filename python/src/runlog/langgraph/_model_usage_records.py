"""Records each model call of a graph as a step, and records its usage. That includes calls that readers do not see.

The records of these steps serve only for the tree of steps. A new host never replays them, because it gets the replies
from the graph's state.

They cost no append of their own. A start record goes with the run's next append, as the usage records do. An outcome
waits in `store.model_calls` for the graph's next commit, and `store_rest` writes those that are left at the end.
"""

import itertools
import json
import time
import uuid
from dataclasses import dataclass
from typing import Any

from langchain_core.callbacks import BaseCallbackHandler
from langchain_core.messages import AIMessage, BaseMessage
from langchain_core.outputs import ChatGenerationChunk, LLMResult

from .._api_types import JsonObject
from .._events import step_record
from .._records._exception_codec import cause_of
from .._records._failures import attempt_fields
from .._rejected_attachments import prompt_mark_of
from .._runtime._thread_origins import context_of_caller
from .._step import Attempt
from .._steps._scope import escape_step_name
from .._usage._entries import Requested
from ._call_meter import CallMeter, first_message
from ._model_reports import requested_by
from ._namespaces import node_names
from ._state._state_lineage import GRAPH_STEP
from ._state._state_store import StateStore

# The prefix of the step names of all model calls, also of those inside a tool. When a failed run is retried, the server
# takes a step's failure as handled if another step of the same scope has finished after it. The prefix gives the model
# calls a scope of their own, so they do not have that effect.
_SCOPE = f"{GRAPH_STEP}:models#1/"
_NODE_CHARS = 200  # how much of the node path a step name keeps
_PREVIEW_CHARS = 2001  # one more than the server shows, so that it marks the cut
_PREVIEW_CALLS = 20


@dataclass
class _ModelStep:
    """A running model call."""

    name: str
    began: float
    mark: JsonObject
    """Fields for the record, by which later runs learn which attachments the model has accepted or rejected."""
    requested: Requested
    meter: CallMeter
    """The latest attempt. A broken stream is followed by a second one."""
    enclosing: list[Attempt]
    """The steps inside which the model was called."""


class UsageRecorder(BaseCallbackHandler):
    """The callback handler that records the model calls of one call of `invoke`.

    The outcome of a finished call waits for the graph's next append. Stored at once, it would count as progress of the
    run, and a node that crashes each host after its model call would be retried for ever.
    """

    run_inline = True

    def __init__(self, store: StateStore, *, stores_instructions: bool) -> None:
        # With `stores_instructions`, the log also gets the instructions of each call, and a preview of its reply.
        self._store, self._execution, self._stores_instructions = store, store.execution, stores_instructions
        self._steps: dict[uuid.UUID, _ModelStep] = {}
        # The numbers of model calls continue after those of earlier hosts. All invocations of a run share the counter.
        earlier_calls = sum(name.startswith(_SCOPE) for name in self._execution.journal.attempt_counts)
        self._numbers = self._execution.integrations.setdefault(UsageRecorder, itertools.count(earlier_calls + 1))

    def on_chat_model_start(self, serialized: Any, messages: Any, *, run_id: uuid.UUID, **details: Any) -> None:
        settings = details.get("metadata") or {}
        nodes = "|".join(node_names(settings.get("langgraph_checkpoint_ns", "")))
        name = f"{_SCOPE}{escape_step_name(nodes[-_NODE_CHARS:])}#1/model#{next(self._numbers)}"

        # `messages` has one prompt. The mark names the attachments in its user messages.
        user_messages = [{"content": one.content} for one in messages[0] if one.type in ("human", "chat")]
        mark = prompt_mark_of(self._execution, user_messages, settings.get("ls_model_name"))
        self._execution.writer.defer(step_record(self._execution.with_host_name_once({"begin": name})))
        requested = requested_by(serialized, settings, details.get("invocation_params") or {}, messages[0])
        enclosing = context_of_caller().run(list, self._execution.scopes.enclosing())
        meter = self._begin_call(name, requested, enclosing)
        self._steps[run_id] = _ModelStep(name, time.monotonic(), mark, requested, meter, enclosing)
        for attempt in enclosing:
            attempt.open_framework_calls.add(run_id)

        if self._stores_instructions:
            system = [one.content for one in messages[0] if _is_instruction(one)]
            request = {"model": settings.get("ls_model_name")}
            request |= {**(details.get("invocation_params") or {}), "system": system}
            self._execution.store_instructions(name, request)

    def on_llm_start(self, serialized: Any, prompts: Any, **details: Any) -> None:
        """Is called for a model that completes a text, and has no messages."""
        self.on_chat_model_start(serialized, [[]], **details)

    def on_llm_new_token(self, token: Any, *, chunk: Any = None, run_id: uuid.UUID, **_: Any) -> None:
        step = self._steps.get(run_id)
        if step and isinstance(chunk, ChatGenerationChunk):
            step.meter.add(chunk)

    def on_llm_error(self, error: BaseException, *, run_id: uuid.UUID, **details: Any) -> None:
        if not (step := self._take_step(run_id)):
            return
        step.meter.fail(error, details.get("response"))
        # A call that is cancelled because the run has stopped is not a failure, and gets no outcome.
        if isinstance(error, Exception) or not self._execution.held_run.has_stopped:
            self._add_outcome(step, attempt_fields(error) | {"cause": _cause_of(error)} | step.mark)

    def on_llm_end(self, response: LLMResult, *, run_id: uuid.UUID, **_: Any) -> None:
        if not (step := self._take_step(run_id)):
            return
        step.meter.finish(response)
        reply = first_message(response)
        has_preview = self._stores_instructions and isinstance(reply, AIMessage)
        value = ({"message": _preview_of(reply)} if has_preview else {}) | step.mark
        self._add_outcome(step, {"value": value or None})

    def count_discarded(self, run_id: uuid.UUID, reply: BaseMessage) -> None:
        """Ends an attempt whose reply is whole, but is requested again."""
        if step := self._steps.get(run_id):
            step.meter.discard(reply)

    def restart(self, run_id: uuid.UUID) -> None:
        """Ends the attempt whose stream has broken, and begins another. The provider bills both."""
        if step := self._steps.get(run_id):
            step.meter.discard(None)
            step.meter = self._begin_call(step.name, step.requested, step.enclosing)

    def store_rest(self) -> None:
        """Stores the records that still wait for an append of the graph, even if the run was cancelled."""
        writer, outcomes = self._execution.writer, self._store.model_calls
        while outcomes:
            append = writer.add_after_stop if writer.held_run.has_stopped else writer.stream
            append(step_record(outcomes.pop(0)))

    def _begin_call(self, name: str, requested: Requested, enclosing: list[Attempt]) -> CallMeter:
        return CallMeter(self._execution.model_calls.begin(name, requested), requested, enclosing)

    def _take_step(self, run_id: uuid.UUID) -> _ModelStep | None:
        """Forgets a call that has ended."""
        step = self._steps.pop(run_id, None)
        for attempt in step.enclosing if step else ():
            attempt.open_framework_calls.discard(run_id)
        return step

    def _add_outcome(self, step: _ModelStep, outcome: JsonObject) -> None:
        """The store's next append takes the record."""
        took = round((time.monotonic() - step.began) * 1000)
        self._store.model_calls.append({"step": step.name, **outcome, "tookMs": took})


def _cause_of(error: BaseException) -> JsonObject:
    """Returns the `cause` of a failed call. Later runs recognize a rejected attachment by its HTTP status.

    Some models wrap the error of the provider's client, so the status can also come from the wrapped error.
    """
    status = cause_of(error.__cause__).get("status") if error.__cause__ else None
    return ({"status": status} if status else {}) | cause_of(error)


def _is_instruction(message: BaseMessage) -> bool:
    return message.type == "system" or getattr(message, "role", None) in ("system", "developer")


def _preview_of(reply: AIMessage) -> JsonObject:
    """Returns as much of a reply as the tree of steps shows. More might not fit into the graph's append."""
    calls = [
        {"function": {"name": call["name"], "arguments": json.dumps(call["args"], default=str)[:_PREVIEW_CHARS]}}
        for call in reply.tool_calls[:_PREVIEW_CALLS]
    ]
    return {"content": reply.text[:_PREVIEW_CHARS], "tool_calls": calls}
