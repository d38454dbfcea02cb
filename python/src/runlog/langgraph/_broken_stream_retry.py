"""Retries a model call without streaming if its stream breaks or ends early.

runlog makes models stream, so that readers get their text live. Without runlog, the call would not stream, and the
provider's client would retry a request whose connection breaks. To keep that behaviour, the call is made again without
a stream. LangChain has no hook for this, so this module patches its chat models.

A stream can also end early without an error. The callback handler `StreamEndCheck` raises one then, which causes the
same retry. The patch changes only the calls that have this handler, so none outside a run.

In this module, `run_id` is LangChain's id of one model call, and not the id of a run of runlog.
"""

import uuid
from typing import Any

from langchain_core.callbacks import BaseCallbackHandler
from langchain_core.language_models import BaseChatModel
from langchain_core.outputs import ChatGenerationChunk, ChatResult

from .._breaks import StreamEndedEarly, is_broken_stream
from ._callback_handler_group import handlers_in
from ._live_events import LiveEvents
from ._private_api import extend_model_calls, without_stream

# The streams of these providers end with a finish reason. For other providers, a missing reason proves nothing.
_PROVIDERS = ("anthropic", "deepseek", "google_genai", "groq", "mistralai", "openai", "xai")


class StreamEndCheck(BaseCallbackHandler):
    """Raises at the end of a stream that its provider has not finished. LangChain would return the partial reply."""

    run_inline = True
    raise_error = True

    def __init__(self, live_events: LiveEvents) -> None:
        self.live_events = live_events
        self.started_calls: set[uuid.UUID] = set()
        """LangChain's run ids of the model calls whose streams have delivered a chunk."""
        # For the started calls: True after the provider's end, and False while that end is still expected. A call
        # has no entry if it has shown no end, and its provider is not in `_PROVIDERS`.
        self._is_complete: dict[uuid.UUID, bool] = {}

    def on_llm_new_token(self, token: Any, *, chunk: Any = None, run_id: uuid.UUID, **_: Any) -> None:
        self.started_calls.add(run_id)
        if not isinstance(chunk, ChatGenerationChunk):
            return
        if _is_end(chunk):
            self._is_complete[run_id] = True
        elif chunk.message.response_metadata.get("model_provider") in _PROVIDERS:
            self._is_complete.setdefault(run_id, False)
        if getattr(chunk.message, "chunk_position", None) == "last" and not self._is_complete.get(run_id, True):
            raise StreamEndedEarly("the model's stream ended before its reply was complete")

    def on_llm_end(self, response: Any, *, run_id: uuid.UUID, **_: Any) -> None:
        self.started_calls.discard(run_id)
        self._is_complete.pop(run_id, None)

    def on_llm_error(self, error: BaseException, *, run_id: uuid.UUID, **_: Any) -> None:
        self.on_llm_end(None, run_id=run_id)


def _is_end(chunk: ChatGenerationChunk) -> bool:
    """Reports whether a chunk shows that the provider has finished its reply."""
    metadata = {**(chunk.generation_info or {}), **chunk.message.response_metadata}
    if (metadata.get("finish_reason") or metadata.get("stop_reason")) not in (None, "", "FINISH_REASON_UNSPECIFIED"):
        return True
    if metadata.get("status") in ("completed", "incomplete"):  # the Responses API of OpenAI
        return True
    # Some OpenAI-compatible servers send no finish reason. Their last chunk has only the token usage.
    has_only_tokens = getattr(chunk.message, "usage_metadata", None) and not chunk.message.content and not metadata
    return bool(has_only_tokens)


class _RetryWithoutStream:
    """The second attempt at a model call whose stream has broken."""

    def __init__(self, model: BaseChatModel, options: dict[str, Any], error: Exception, *, is_async: bool) -> None:
        """Withdraws the partial reply. It raises `error` again if a call without a stream cannot help."""
        # This list is empty for a model call outside a run, which is never retried here.
        checks = handlers_in(options.get("run_manager"), StreamEndCheck)
        is_empty = isinstance(error, ValueError) and str(error).startswith("No generations found in stream")
        has_begun = any(options["run_manager"].run_id in check.started_calls for check in checks)
        is_broken = is_empty or is_broken_stream(error, has_begun=has_begun)
        # The options for a call without a stream. `without_stream` returns None unless only the handlers have made
        # the model stream.
        unstreamed = without_stream(model, options, is_async=is_async) if checks and is_broken else None
        if not unstreamed:
            raise error
        self.options = unstreamed
        self._live_events = checks[-1].live_events
        self._model_call_id = unstreamed["run_manager"].run_id
        self._live_events.restart(self._model_call_id)

    def publish(self, result: ChatResult) -> ChatResult:
        """Gives readers the text of the new reply."""
        for generation in result.generations[:1]:
            self._live_events.on_llm_new_token("", chunk=generation, run_id=self._model_call_id)
        return result


def _with_retry(generate: Any) -> Any:
    """Decorates the synchronous method of a chat model with the retry."""

    def generate_or_retry(model: BaseChatModel, *arguments: Any, **options: Any) -> Any:
        try:
            return generate(model, *arguments, **options)
        except Exception as error:
            retry = _RetryWithoutStream(model, options, error, is_async=False)
        return retry.publish(generate(model, *arguments, **retry.options))

    return generate_or_retry


def _with_async_retry(generate: Any) -> Any:
    """Decorates the async method of a chat model with the retry."""

    async def generate_or_retry(model: BaseChatModel, *arguments: Any, **options: Any) -> Any:
        try:
            return await generate(model, *arguments, **options)
        except Exception as error:
            retry = _RetryWithoutStream(model, options, error, is_async=True)
        return retry.publish(await generate(model, *arguments, **retry.options))

    return generate_or_retry


extend_model_calls(_with_retry, _with_async_retry)
