"""Retries a model call without streaming if its stream breaks or ends early.

runlog makes models stream, so that readers get their text live. Without runlog, the call would not stream, and the
provider's client would retry a request whose connection breaks. To keep that behaviour, the call is made again without
a stream. LangChain has no hook for this, so this module patches its chat models.

The patch changes only the calls that have the callback handler `StreamEndCheck`, so none outside a run. That handler
also turns a stream that ends early into an error, which causes the same retry.

So does a refusal of Chat Completions. LangChain drops its text from a stream, and readers would get no reply.

In this module, `run_id` is LangChain's id of one model call, and not the id of a run of runlog.
"""

import uuid
from typing import Any

from langchain_core.callbacks import BaseCallbackHandler
from langchain_core.language_models import BaseChatModel
from langchain_core.outputs import ChatGenerationChunk, ChatResult

from .._breaks import StreamEndedEarly, is_broken_stream
from ._callback_handler_group import handlers_in
from ._model_usage_records import UsageRecorder
from ._private_api import extend_model_calls, without_stream
from ._stream_end_detection import StreamProgress, has_lost_refusal
from ._transcript._live_events import LiveEvents


def _with_retry(generate: Any) -> Any:
    """Decorates the synchronous method of a chat model with the retry."""

    def generate_or_retry(model: BaseChatModel, *arguments: Any, **options: Any) -> Any:
        try:
            return _checked(generate(model, *arguments, **options), model, options, is_async=False)
        except Exception as error:
            retry = _RetryWithoutStream(model, options, error, is_async=False)
        return retry.publish(generate(model, *arguments, **retry.options))

    return generate_or_retry


def _with_async_retry(generate: Any) -> Any:
    """Decorates the async method of a chat model with the retry."""

    async def generate_or_retry(model: BaseChatModel, *arguments: Any, **options: Any) -> Any:
        try:
            return _checked(await generate(model, *arguments, **options), model, options, is_async=True)
        except Exception as error:
            retry = _RetryWithoutStream(model, options, error, is_async=True)
        return retry.publish(await generate(model, *arguments, **retry.options))

    return generate_or_retry


def _checked(result: ChatResult, model: BaseChatModel, options: dict[str, Any], *, is_async: bool) -> ChatResult:
    """Raises if a reply lacks its refusal only because runlog has made it stream."""
    is_lost = any(map(has_lost_refusal, result.generations)) and handlers_in(options.get("run_manager"), StreamEndCheck)
    if is_lost and without_stream(model, options, is_async=is_async):
        for recorder in handlers_in(options["run_manager"], UsageRecorder):
            recorder.count_discarded(options["run_manager"].run_id, result.generations[0].message)
        raise StreamEndedEarly("the model's stream lacks the text of its refusal")
    return result


class _RetryWithoutStream:
    """The second attempt at a model call whose stream has broken."""

    def __init__(self, model: BaseChatModel, options: dict[str, Any], error: Exception, *, is_async: bool) -> None:
        """Withdraws the partial reply. It raises `error` again if a call without a stream cannot help."""
        # This list is empty for a model call outside a run, which is never retried here.
        checks = handlers_in(options.get("run_manager"), StreamEndCheck)
        is_empty = isinstance(error, ValueError) and str(error).startswith("No generations found in stream")
        has_begun = any(options["run_manager"].run_id in check.streams for check in checks)
        is_broken = is_empty or is_broken_stream(error, has_begun=has_begun)
        if not checks or not is_broken:
            raise error
        unstreamed = without_stream(model, options, is_async=is_async)
        if not unstreamed:  # the call would stream without runlog, too
            raise error
        self.options = unstreamed
        self._live_events = checks[-1].live_events
        self._model_call_id = unstreamed["run_manager"].run_id
        self._live_events.restart(self._model_call_id)
        for recorder in handlers_in(options["run_manager"], UsageRecorder):
            recorder.restart(self._model_call_id)

    def publish(self, result: ChatResult) -> ChatResult:
        """Gives readers the text of the new reply."""
        for generation in result.generations[:1]:
            self._live_events.on_llm_new_token("", chunk=generation, run_id=self._model_call_id)
        return result


class StreamEndCheck(BaseCallbackHandler):
    """Raises at the end of a stream that its provider has not finished. LangChain would return the partial reply."""

    run_inline = True
    raise_error = True

    def __init__(self, live_events: LiveEvents) -> None:
        self.live_events = live_events
        self.streams: dict[uuid.UUID, StreamProgress] = {}
        """By `run_id`: the running model calls that have delivered a chunk."""

    def on_llm_new_token(self, token: Any, *, chunk: Any = None, run_id: uuid.UUID, **_: Any) -> None:
        if run_id not in self.streams:
            self.streams[run_id] = StreamProgress()
        if isinstance(chunk, ChatGenerationChunk):
            self.streams[run_id].add(chunk)  # raises at LangChain's last chunk if the provider's end is missing

    def on_llm_end(self, response: Any, *, run_id: uuid.UUID, **_: Any) -> None:
        self.streams.pop(run_id, None)

    def on_llm_error(self, error: BaseException, *, run_id: uuid.UUID, **_: Any) -> None:
        self.on_llm_end(None, run_id=run_id)


extend_model_calls(_with_retry, _with_async_retry)
