"""Counts the tokens of all model calls, also of those that readers do not see."""

import uuid
from typing import Any

from langchain_core.callbacks import BaseCallbackHandler
from langchain_core.messages import AIMessage
from langchain_core.outputs import LLMResult

from .._events import Json
from ._store import Store


class Usage(BaseCallbackHandler):
    """The tokens of one invocation. They are stored with the graph's next record, so a new host knows them."""

    run_inline = True

    def __init__(self, store: Store, invocation: str) -> None:
        self._store, self._invocation = store, invocation
        self._models: dict[uuid.UUID, Json] = {}
        records = (change.record for change in store.history if change.run_id == store.execution.hold.run_id)
        self._calls = [tokens for record in records for name, tokens in record.get("usage", ()) if name == invocation]

    def on_chat_model_start(self, serialized: Any, messages: Any, *, run_id: uuid.UUID, **details: Any) -> None:
        self._models[run_id] = details.get("metadata") or {}

    def on_llm_error(self, error: BaseException, *, run_id: uuid.UUID, **_: Any) -> None:
        self._models.pop(run_id, None)

    def on_llm_end(self, response: LLMResult, *, run_id: uuid.UUID, **_: Any) -> None:
        settings = self._models.pop(run_id, {})
        first = next((generation for choices in response.generations for generation in choices), None)
        message = getattr(first, "message", None)  # each choice has the tokens of the whole call
        if isinstance(message, AIMessage) and (tokens := _tokens_of(message, settings)):
            self._calls.append(tokens)
            self._store.usage.append([self._invocation, tokens])

    def report(self) -> None:
        """Adds the tokens to RUN_FINISHED."""
        for tokens in self._calls:
            self._store.execution.note({"usage": tokens})


def _tokens_of(message: AIMessage, settings: Json) -> Json:
    """Returns what the provider has reported, with the names of AG-UI."""
    usage: Json = {**(message.usage_metadata or {})}
    if not usage or usage.get("total_cost") == 0:  # the mark of an answer from LangChain's cache
        return {}
    input, output = usage.get("input_token_details") or {}, usage.get("output_token_details") or {}
    tokens = {
        "provider": settings.get("ls_provider"),
        "model": message.response_metadata.get("model_name") or settings.get("ls_model_name"),
        "inputTokens": usage.get("input_tokens"),
        "outputTokens": usage.get("output_tokens"),
        "totalTokens": usage.get("total_tokens"),
        "reasoningTokens": output.get("reasoning"),
        "cachedInputTokens": input.get("cache_read"),
        "cacheWriteInputTokens": input.get("cache_creation"),
    }
    return {name: value for name, value in tokens.items() if value is not None}
