"""Converts the usage of a reply to the fields of `Step.usage`."""

from collections import Counter
from collections.abc import Mapping
from typing import Any

from pydantic_ai import ModelResponse, NativeToolCallPart, RequestUsage

_FIELD_BY_ATTRIBUTE = {
    "input_tokens": "inputTokens",
    "output_tokens": "outputTokens",
    "output_reasoning_tokens": "reasoningTokens",
    "cache_read_tokens": "cachedInputTokens",
    "cache_write_tokens": "cacheWriteInputTokens",
    "cache_write_1h_tokens": "cacheWrite1hInputTokens",
    "input_audio_tokens": "audioInputTokens",
    "cache_audio_read_tokens": "cachedAudioInputTokens",
    "output_audio_tokens": "audioOutputTokens",
    "output_image_tokens": "imageOutputTokens",
    "output_citation_tokens": "citationTokens",
    "web_searches": "webSearches",
}
# A node has no price for these tools of a provider, so their count makes the cost incomplete.
_FIELD_BY_TOOL = {
    "file_search": "fileSearches",
    "code_execution": "codeExecutions",
    "image_generation": "imageGenerations",
}


def usage_of(response: ModelResponse, settings: Mapping[str, object]) -> dict[str, Any]:
    """Returns what a provider bills for a reply."""
    details, counts = response.provider_details or {}, _counts_of(response.usage)
    if response.provider_name and not response.finish_reason:  # the stream has ended before its last counts
        counts.pop("outputTokens", None)
    if response.provider_name == "anthropic" and not _asks_for_standard_tier(settings):
        counts["repliesOfUnknownTier"] = 1  # Pydantic AI drops Anthropic's tier, so the cost is incomplete
    tools = (part.tool_name for part in response.parts if isinstance(part, NativeToolCallPart))
    return {
        "provider": response.provider_name,
        "model": response.model_name,
        "tier": details.get("speed") or details.get("traffic_type") or details.get("service_tier"),
        "region": details.get("inference_geo"),
        **counts,
        **Counter(_FIELD_BY_TOOL[name] for name in tools if name in _FIELD_BY_TOOL),
    }


def usage_of_other_models(response: ModelResponse) -> list[dict[str, Any]]:
    """Returns the usage of the replies that a FallbackModel has rejected, and that of Anthropic's advisor."""
    found: list[dict[str, Any]] = [
        {"provider": attempt.provider_name, "model": attempt.model_name, **_counts_of(attempt.usage)}
        for attempt in response.failed_attempts or ()
        if attempt.usage
    ]
    details = response.usage.details
    if "advisor_iterations" in details:  # Pydantic AI drops its model, so the cost is incomplete
        input = sum(count for name, count in details.items() if name.startswith("advisor_") and "input" in name)
        found.append({"inputTokens": input, "outputTokens": details.get("advisor_output_tokens")})
    return found


def _asks_for_standard_tier(settings: Mapping[str, object]) -> bool:
    return (settings.get("anthropic_service_tier") or settings.get("service_tier")) in ("standard_only", "default")


def _counts_of(usage: RequestUsage) -> dict[str, int]:
    """Pydantic AI has 0 for a count that the provider has left out. Each prompt has tokens."""
    counts = {field: count for name, field in _FIELD_BY_ATTRIBUTE.items() if (count := getattr(usage, name, 0))}
    if usage.input_tokens and not usage.unmeasured_requests:
        counts.setdefault("outputTokens", 0)
    if usage.cache_write_tokens:
        counts.setdefault("cacheWrite1hInputTokens", 0)
    return counts
