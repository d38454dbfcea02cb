"""Records each model call of a graph as a step with its token usage, including calls that readers do not see.

These step records serve only for usage reports and the tree of steps. A new host never replays them, because it gets
the replies from the graph's state.

They cost no append of their own. A start record goes with the run's next append. An outcome waits in
`store.model_calls` for the graph's next commit, and `store_rest` writes those that are left at the end.
"""

import itertools
import json
import time
import uuid
from typing import Any, NamedTuple

from langchain_core.callbacks import BaseCallbackHandler
from langchain_core.messages import AIMessage, BaseMessage
from langchain_core.outputs import LLMResult

from .._api_types import JsonObject
from .._events import step_record, without_none
from .._records._exception_codec import cause_of
from .._records._failures import attempt_fields
from .._rejected_attachments import prompt_mark_of
from .._steps._scope import escape_step_name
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


class _ModelCall(NamedTuple):
    """A running model call."""

    name: str
    settings: JsonObject
    began: float
    mark: JsonObject
    """Fields for the record, by which later runs learn which attachments the model has accepted or rejected."""


class UsageRecorder(BaseCallbackHandler):
    """The callback handler that records the model calls of one call of `invoke`.

    The record of a finished call waits for the graph's next append. Stored at once, it would count as progress of the
    run, and a node that crashes each host after its model call would be retried for ever.
    """

    run_inline = True

    def __init__(self, store: StateStore, *, stores_instructions: bool) -> None:
        # With `stores_instructions`, the log also gets the instructions of each call, and a preview of its reply.
        self._store, self._execution, self._stores_instructions = store, store.execution, stores_instructions
        self._calls: dict[uuid.UUID, _ModelCall] = {}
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
        self._calls[run_id] = _ModelCall(name, settings, time.monotonic(), mark)
        self._execution.writer.defer(step_record(self._execution.with_host_name_once({"begin": name})))

        if self._stores_instructions:
            system = [one.content for one in messages[0] if _is_instruction(one)]
            request = {"model": settings.get("ls_model_name")}
            request |= {**(details.get("invocation_params") or {}), "system": system}
            self._execution.store_instructions(name, request)

    def on_llm_error(self, error: BaseException, *, run_id: uuid.UUID, **details: Any) -> None:
        # A call that is cancelled because the run has stopped is not a failure, and gets no record.
        if isinstance(error, Exception) or not self._execution.held_run.has_stopped:
            self._end(run_id, details.get("response"), attempt_fields(error) | {"cause": _cause_of(error)})

    def on_llm_end(self, response: LLMResult, *, run_id: uuid.UUID, **_: Any) -> None:
        self._end(run_id, response, {"value": None})

    def store_rest(self) -> None:
        """Stores the records that still wait for an append of the graph, even if the run was cancelled."""
        writer, outcomes = self._execution.writer, self._store.model_calls
        while outcomes:
            append = writer.add_after_stop if writer.held_run.has_stopped else writer.stream
            append(step_record(outcomes.pop(0)))

    def _end(self, run_id: uuid.UUID, response: LLMResult | None, outcome: JsonObject) -> None:
        if not (call := self._calls.pop(run_id, None)):
            return
        message = _first_message(response)
        record = {"step": call.name, **outcome, "tookMs": round((time.monotonic() - call.began) * 1000)}
        if self._stores_instructions and "value" in outcome and isinstance(message, AIMessage):
            record["value"] = {"message": _preview_of(message)}
        # The mark goes into the value of a successful call. A failed call has no value, so the record itself gets it.
        if call.mark and "value" in outcome:
            record["value"] = (record["value"] or {}) | call.mark
        else:
            record |= call.mark
        if tokens := _tokens_of(message if isinstance(message, AIMessage) else AIMessage(""), call.settings):
            record["usage"] = [tokens]
            # The run's total usage is computed from this list.
            self._execution.journal.usage.append(tokens)
        # The store's next append takes the record from here.
        self._store.model_calls.append(record)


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


def _tokens_of(message: AIMessage, settings: JsonObject) -> JsonObject:
    """Returns what the provider has reported, with the names of AG-UI."""
    usage: JsonObject = {**(message.usage_metadata or {})}
    if usage.get("total_cost") == 0:  # the reply is from LangChain's cache, and has used no tokens
        usage = {}
    input, output = usage.get("input_token_details") or {}, usage.get("output_token_details") or {}
    tokens = {
        "provider": settings.get("ls_provider"),
        "model": message.response_metadata.get("model_name") or settings.get("ls_model_name"),
        "inputTokens": usage.get("input_tokens"),
        "outputTokens": usage.get("output_tokens"),
        "totalTokens": usage.get("total_tokens"),
        "reasoningTokens": output.get("reasoning"),
        "cachedInputTokens": _sum_of(input, "cache_read"),
        "cacheWriteInputTokens": _sum_of(input, "cache_creation", "_5m_input_tokens", "_1h_input_tokens"),
    }
    return without_none(tokens)


def _sum_of(details: JsonObject, *suffixes: str) -> int | None:
    """Adds up one kind of tokens. LangChain divides it by OpenAI's service tier, and by Anthropic's cache lifetime."""
    counts = [count for name, count in details.items() if name.endswith(suffixes) and isinstance(count, int)]
    return sum(counts) if counts else None


def _first_message(response: LLMResult | None) -> Any:
    """Returns the message of a model's first choice. Each choice has the tokens of the whole call."""
    for choices in response.generations if response else ():
        for choice in choices:
            return getattr(choice, "message", None)
    return None
