"""Reads the token counts in a reply of Chat Completions or Responses, also from other providers of these APIs."""

from typing import Any

from ..._api_types import JsonObject


def openai_usage(reply: JsonObject, *, input_word: str, output_word: str) -> JsonObject:
    """Returns the token counts with the names of AG-UI.

    The two APIs differ in one word: Chat Completions has `prompt_tokens` where Responses has `input_tokens`.
    """
    usage = reply.get("usage") or (reply.get("x_groq") or {}).get("usage") or {}
    input_details = usage.get(f"{input_word}_tokens_details") or {}
    output_details = usage.get(f"{output_word}_tokens_details") or {}
    input_tokens, output_tokens = _input_and_output_tokens(usage, input_word, output_word)
    return {
        "model": reply.get("model"),
        "inputTokens": input_tokens,
        "outputTokens": output_tokens,
        "totalTokens": usage.get("total_tokens"),
        "reasoningTokens": output_details.get("reasoning_tokens"),
        "cachedInputTokens": _cached_tokens(usage, input_details),
        "cacheWriteInputTokens": input_details.get("cache_write_tokens"),
    }


def _input_and_output_tokens(usage: JsonObject, input_word: str, output_word: str) -> tuple[Any, Any]:
    """Returns both counts, including the tokens that a server reports only in the total."""
    input_tokens = usage.get(f"{input_word}_tokens")
    output_tokens = usage.get(f"{output_word}_tokens")
    total = usage.get("total_tokens")
    if total and usage.get("prompt_audio_seconds"):  # Mistral counts audio only in the total
        input_tokens = total - (output_tokens or 0)
    elif total and input_tokens is not None:  # other servers do that with reasoning
        output_tokens = max(output_tokens or 0, total - input_tokens)
    return input_tokens, output_tokens


def _cached_tokens(usage: JsonObject, input_details: JsonObject) -> Any:
    """Returns the input tokens that came from a cache. Each provider has its own field for them."""
    counts = (
        input_details.get("cached_tokens"),
        usage.get("prompt_cache_hit_tokens"),
        usage.get("cached_tokens"),
        usage.get("num_cached_tokens"),
    )
    return next((count for count in counts if count is not None), None)
