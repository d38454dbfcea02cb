"""Converts what is known about a model call into the entries of its usage record. All adapters use this converter.

A *report* has the field names of an entry, and the unchecked values of a provider. `_provider_reports.py` reads reports
from replies. An *entry* has only valid values, and takes from the request what the reply does not say.

A count that is missing stays missing, so that the node marks the sum as incomplete. A count that the node cannot price,
such as `fileSearches`, does that to the cost.
"""

from dataclasses import dataclass
from typing import Any, TypeGuard

from .._api_types import JsonObject
from .._events import object_in

TEXT_FIELDS = ("provider", "model", "requestedModel", "tier", "region")
TOKEN_FIELDS = (
    "inputTokens",
    "outputTokens",
    "totalTokens",
    "reasoningTokens",
    "cachedInputTokens",
    "cacheWriteInputTokens",
)
"""The counts of AG-UI."""
AG_UI_FIELDS = ("provider", "model", *TOKEN_FIELDS)
FURTHER_COUNTS = (
    "cacheWrite1hInputTokens",
    "audioInputTokens",
    "audioOutputTokens",
    "imageOutputTokens",
    "webSearches",
    "webFetches",
)
"""The other counts that a node knows."""
_MAX_TEXT_CHARS = 256  # a record shares its append with others, so a provider's text must not make it too large


@dataclass(frozen=True)
class Requested:
    """What a model call has asked for."""

    provider: str | None
    model: str | None
    body: JsonObject
    """The request, or a framework's settings and prompt. The settings have the provider's names."""
    hides_cache_lifetimes: bool = False
    """Whether a framework drops the lifetimes of cache writes that the provider reports."""


def entry_of(requested: Requested, report: JsonObject) -> JsonObject:
    """Returns the entry for one billed pass of a model. For an empty report, it has only names."""
    body = requested.body
    model = _first_text(report.get("model"), requested.model)
    requested_model = _first_text(report.get("requestedModel"), requested.model)
    is_fast = (report.get("speed") or body.get("speed")) == "fast"
    tiers = (body.get("service_tier"), object_in(body, "serviceTier").get("type"), body.get("serviceTier"))
    names = {
        "provider": _first_text(report.get("provider"), requested.provider),
        "model": model,
        "requestedModel": requested_model if requested_model != model else None,
        "tier": "fast" if is_fast else _first_text(report.get("tier"), *tiers),
        "region": _first_text(report.get("region"), body.get("inference_geo")),
    }
    counts = {name: count for name, count in report.items() if name not in TEXT_FIELDS and is_count(count)}
    if counts.keys() >= {"inputTokens", "outputTokens"}:
        parts = counts["inputTokens"] + counts["outputTokens"]
        counts["totalTokens"] = counts.get("totalTokens") or parts
        if counts["totalTokens"] == parts + counts.get("reasoningTokens", 0):  # some count it apart from the output
            counts["outputTokens"] = counts["totalTokens"] - counts["inputTokens"]
    if counts.get("cacheWriteInputTokens") and "cacheWrite1hInputTokens" not in counts:
        counts |= _writes_by_lifetime(requested, counts["cacheWriteInputTokens"])
    entry: JsonObject = {name: text for name, text in names.items() if text}
    return entry | {name: count for name, count in counts.items() if count or name in TOKEN_FIELDS}


def is_count(value: object) -> TypeGuard[int]:
    """Returns whether a value is a whole number from 0."""
    return type(value) is int and value >= 0


def with_parts(count: object, *parts: object) -> int | None:
    """Adds the parts that a provider reports apart from a count. A missing part is 0, and a missing count is None."""
    given = [count, *(part for part in parts if part is not None)]
    return sum(filter(is_count, given)) if all(map(is_count, given)) else None


def without_filled_zeros(report: JsonObject, *, has_output: bool) -> JsonObject:
    """Removes the zeros with which a framework replaces missing counts. Each prompt and each output has tokens."""
    if not report.get("inputTokens") and not report.get("outputTokens"):
        return {name: value for name, value in report.items() if value}
    for name in ("inputTokens", "outputTokens") if has_output else ("inputTokens",):
        if not report.get(name):
            # The framework's total would tell the node that the missing count is 0.
            return {field: value for field, value in report.items() if field not in (name, "totalTokens")}
    return report


def _first_text(*values: object) -> str | None:
    return next((value[:_MAX_TEXT_CHARS] for value in values if isinstance(value, str) and value), None)


def _writes_by_lifetime(requested: Requested, writes: int) -> JsonObject:
    """Takes the lifetime of cache writes from the request, for a reply that does not say it."""
    lifetimes = _cache_lifetimes_in(requested.body)
    if lifetimes == {"1h"}:
        return {"cacheWrite1hInputTokens": writes}
    # Without any mark in the request, a gateway has asked for the cache.
    is_unknown = "1h" in lifetimes or (not lifetimes and requested.hides_cache_lifetimes)
    return {"cacheWritesOfUnknownLifetime": writes} if is_unknown else {}


def _cache_lifetimes_in(body: JsonObject) -> set[str]:
    """Returns the lifetimes of the marks with which a request asks Anthropic or Bedrock for a cache."""
    lifetimes = set()
    unread: list[Any] = [body]
    while unread:
        value = unread.pop()
        if isinstance(value, dict):
            if mark := object_in(value, "cache_control") or object_in(value, "cachePoint"):
                lifetimes.add(str(mark.get("ttl") or "5m"))
            unread += value.values()
        elif isinstance(value, list | tuple):
            unread += value
    return lifetimes
