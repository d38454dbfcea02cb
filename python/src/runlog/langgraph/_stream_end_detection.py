"""Detects that a model's stream has ended before its provider has finished the reply."""

from langchain_core.outputs import ChatGeneration, ChatGenerationChunk

from .._breaks import StreamEndedEarly
from ._transcript._messages_to_ag_ui import text_for_readers

# The streams of these providers end with a finish reason. For other providers, a missing reason proves nothing.
_PROVIDERS = ("anthropic", "deepseek", "google_genai", "groq", "mistralai", "openai", "xai")


class StreamProgress:
    """What the chunks of one stream have shown so far."""

    def __init__(self) -> None:
        self._expects_end = False
        self._has_seen_end = False

    def add(self, chunk: ChatGenerationChunk) -> None:
        """Raises at LangChain's last chunk if the provider's end is missing."""
        if is_end(chunk):
            self._has_seen_end = True
        elif chunk.message.response_metadata.get("model_provider") in _PROVIDERS:
            self._expects_end = True
        is_last = getattr(chunk.message, "chunk_position", None) == "last"
        if is_last and self._expects_end and not self._has_seen_end:
            raise StreamEndedEarly("the model's stream ended before its reply was complete")


def has_lost_refusal(reply: ChatGeneration) -> bool:
    """Reports whether Chat Completions has refused with a text that the reply lacks. Its reason is then `stop`."""
    metadata = {**(reply.generation_info or {}), **reply.message.response_metadata}
    has_refused = (metadata.get("finish_reason"), metadata.get("normalized_finish_reason")) == ("stop", "refusal")
    return has_refused and not text_for_readers(reply.message)


def is_end(chunk: ChatGenerationChunk) -> bool:
    """Reports whether a chunk shows that the provider has finished its reply."""
    metadata = {**(chunk.generation_info or {}), **chunk.message.response_metadata}
    if (metadata.get("finish_reason") or metadata.get("stop_reason")) not in (None, "", "FINISH_REASON_UNSPECIFIED"):
        return True
    if metadata.get("status") in ("completed", "incomplete"):  # the Responses API of OpenAI
        return True
    # Some OpenAI-compatible servers send no finish reason. Their last chunk has only the token usage.
    has_only_tokens = getattr(chunk.message, "usage_metadata", None) and not chunk.message.content and not metadata
    return bool(has_only_tokens)
