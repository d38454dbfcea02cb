"""Patches the SDK on import, so that runlog can watch the raw chunks of a Chat Completions stream.

The SDK reports `response.completed` however such a stream ends. Only the chunks show whether the reply is whole.
"""

import functools
from collections.abc import AsyncIterator, Callable
from contextvars import ContextVar
from typing import Any

from ._private_api import SDK

chunk_reader: ContextVar[Callable[[Any], None] | None] = ContextVar("runlog_chunk_reader", default=None)
"""The function that watches. It gets None when a stream starts, and then each chunk."""


def _pass_chunks_on() -> None:
    module = SDK.require("agents.models.chatcmpl_stream_handler", "ChatCmplStreamHandler.handle_stream")
    handle = module.ChatCmplStreamHandler.handle_stream.__func__

    async def read(stream: AsyncIterator[Any], reader: Callable[[Any], None]) -> AsyncIterator[Any]:
        reader(None)
        async for chunk in stream:
            reader(chunk)
            yield chunk

    @functools.wraps(handle)
    def handle_stream(cls: type, response: Any, stream: Any, *arguments: Any, **options: Any) -> Any:
        reader = chunk_reader.get()
        return handle(cls, response, read(stream, reader) if reader else stream, *arguments, **options)

    module.ChatCmplStreamHandler.handle_stream = classmethod(handle_stream)


_pass_chunks_on()
