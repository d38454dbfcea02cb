"""Finds the provider's own reply to a call of Responses without a stream. The SDK drops its model and its tier.

The SDK puts that reply into the span of the call, unless the `RunConfig` keeps data out of traces. A trace processor
would miss it after `set_tracing_disabled` or `set_trace_processors`. So this module reads the current span while the
call waits for the provider. The span of Chat Completions has neither the model nor the tier of the reply.
"""

import types
from collections.abc import Awaitable, Callable, Generator
from typing import Any

from agents import ModelResponse, get_current_span
from agents.tracing import ResponseSpanData


async def with_provider_reply(call: Awaitable[ModelResponse]) -> tuple[ModelResponse, Any]:
    """Awaits a call of `get_response`. It returns the result, and the provider's reply or None."""
    latest: ResponseSpanData | None = None

    def note_span() -> None:
        nonlocal latest
        if (span := get_current_span()) and isinstance(span.span_data, ResponseSpanData):
            latest = span.span_data

    response: ModelResponse = await _awaited(call, note_span)
    reply = latest.response if latest else None
    return response, reply if reply and reply.id == response.response_id else None


@types.coroutine
def _awaited(call: Awaitable[Any], on_wait: Callable[[], None]) -> Generator[Any, Any, Any]:
    """Does what `await` does, and calls `on_wait` in the context of the call whenever that waits."""
    steps = call.__await__()
    resume: Callable[[Any], Any] = steps.send
    value: Any = None
    while True:
        try:
            awaited = resume(value)
        except StopIteration as end:
            return end.value
        on_wait()
        try:
            resume, value = steps.send, (yield awaited)
        except BaseException as error:
            resume, value = steps.throw, error
