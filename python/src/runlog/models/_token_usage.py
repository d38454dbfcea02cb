"""Checks and completes the token counts that a provider reports in a reply."""

from .._api_types import JsonObject
from ._api_format import ApiFormat
from ._providers._provider_json import sum_of


def usage_of(reply: ApiFormat, requested_model: str) -> list[JsonObject]:
    """Returns the valid counts in what has been read of a reply, each with its provider and its model."""
    try:
        usages = [_valid_usage(usage, reply.provider, requested_model) for usage in reply.usage()]
    except (AttributeError, TypeError):  # the reply must not be lost because of malformed usage
        return []
    return [usage for usage in usages if usage]


def _valid_usage(usage: JsonObject, provider: str, requested_model: str) -> JsonObject:
    total = usage.get("totalTokens") or sum_of(usage["inputTokens"], usage["outputTokens"])
    counts = {name: count for name, count in (usage | {"totalTokens": total}).items() if _is_count(count)}
    model = usage["model"] if usage["model"] and isinstance(usage["model"], str) else requested_model
    return {"provider": provider, "model": model, **counts} if counts else {}


def _is_count(value: object) -> bool:
    return type(value) is int and value >= 0
