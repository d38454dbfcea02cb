"""Reads what a provider reports about the usage of a call, from the JSON of its reply.

Any field can be missing or have another type. The functions never raise for that, and `entry_of` checks the values.
"""

import re
from collections import Counter
from typing import Any

from .._api_types import JsonObject
from .._events import dicts_in, object_in
from ._entries import is_count, with_parts

# By the type of an output item of Responses: the count of a tool that OpenAI runs and bills.
_COUNT_BY_ITEM_TYPE = {
    "file_search_call": "fileSearches",
    "code_interpreter_call": "codeExecutions",
    "image_generation_call": "imageGenerations",
}
_COUNT_BY_SERVER_TOOL = {"web_search_requests": "webSearches", "web_fetch_requests": "webFetches"}


def chat_report(reply: JsonObject) -> JsonObject:
    """Reads a reply of Chat Completions, also from other providers of this API."""
    usage = object_in(reply, "usage") or object_in(object_in(reply, "x_groq"), "usage")
    report = _openai_report(reply, usage, input_word="prompt", output_word="completion")
    if usage.get("prompt_audio_seconds") and is_count(total := report["totalTokens"]) and total:
        output = report["outputTokens"]  # Mistral counts audio only in the total
        return report | {"inputTokens": total - output if is_count(output) else None}
    return with_surplus_as_output(report)


def with_surplus_as_output(report: JsonObject) -> JsonObject:
    """Some servers of Chat Completions count reasoning only in the total. They bill it as output."""
    input, output, total = (report.get(name) for name in ("inputTokens", "outputTokens", "totalTokens"))
    has_surplus = is_count(input) and is_count(output) and is_count(total) and total > input + output
    return report | {"outputTokens": report["totalTokens"] - report["inputTokens"]} if has_surplus else report


def responses_report(response: JsonObject) -> JsonObject:
    """Reads a reply of OpenAI's Responses API."""
    report = _openai_report(response, object_in(response, "usage"), input_word="input", output_word="output")
    tools = openai_tool_counts(dicts_in(response.get("output")))
    if is_count(billed_searches := object_in(object_in(response, "tool_usage"), "web_search").get("num_requests")):
        tools["webSearches"] = billed_searches
    return report | tools


def openai_tool_counts(items: list[JsonObject]) -> JsonObject:
    """Counts the calls of OpenAI's own tools among the output items of Responses."""
    counts: Counter[str] = Counter()
    for item in items:
        kind = str(item.get("type"))
        if kind == "web_search_call":
            is_search = object_in(item, "action").get("type", "search") == "search"  # others open or read a page
            counts["webSearches" if is_search else "webFetches"] += item.get("status") != "failed"
        elif kind in _COUNT_BY_ITEM_TYPE:
            counts[_COUNT_BY_ITEM_TYPE[kind]] += 1
    return {**counts}


def anthropic_reports(message: JsonObject) -> list[JsonObject]:
    """Reads a reply of Anthropic's Messages API. Compaction and advisors are billed passes of their own."""
    usage = object_in(message, "usage")
    reports = [_anthropic_pass(message, counts) for counts in dicts_in(usage.get("iterations")) or [usage]]
    reports[-1]["reasoningTokens"] = object_in(usage, "output_tokens_details").get("thinking_tokens")
    reports[-1] |= _server_tool_counts(usage)
    return reports


def gemini_report(response: JsonObject) -> JsonObject:
    """Reads a reply of Gemini."""
    usage = object_in(response, "usageMetadata")
    input = with_parts(usage.get("promptTokenCount"), usage.get("toolUsePromptTokenCount"))
    thoughts, total = usage.get("thoughtsTokenCount"), usage.get("totalTokenCount")
    # Gemini leaves out a count of 0. Only the total shows that, and whether the candidates include the thoughts.
    has_no_candidates = is_count(total) and total == with_parts(input, thoughts)
    candidates = usage.get("candidatesTokenCount", 0 if has_no_candidates else None)
    includes_thoughts = is_count(total) and total == with_parts(input, candidates) and is_count(candidates)
    groundings = [object_in(candidate, "groundingMetadata") for candidate in dicts_in(response.get("candidates"))]
    return {
        "model": response.get("modelVersion"),
        "tier": usage.get("trafficType") or usage.get("serviceTier"),
        "inputTokens": input,
        "outputTokens": candidates if includes_thoughts else with_parts(candidates, thoughts),
        "totalTokens": total,
        "reasoningTokens": thoughts,
        "cachedInputTokens": usage.get("cachedContentTokenCount"),
        "audioInputTokens": _tokens_of_modality(usage.get("promptTokensDetails"), "AUDIO"),
        "cachedAudioInputTokens": _tokens_of_modality(usage.get("cacheTokensDetails"), "AUDIO"),
        "audioOutputTokens": _tokens_of_modality(usage.get("candidatesTokensDetails"), "AUDIO"),
        "imageOutputTokens": _tokens_of_modality(usage.get("candidatesTokensDetails"), "IMAGE"),
        "webSearches": sum(count_of_queries(grounding.get("webSearchQueries")) for grounding in groundings),
        "mapsGroundings": sum(uses_maps(grounding.get("groundingChunks")) for grounding in groundings),
    }


def uses_maps(grounding_chunks: object) -> bool:
    """Returns whether Gemini's reply has a source from Google Maps, which has a price of its own."""
    return any(isinstance(chunk.get("maps"), dict) for chunk in dicts_in(grounding_chunks))


def count_of_queries(queries: object) -> int:
    """Returns how many of its search queries Gemini bills. A stream can repeat them."""
    return len({query for query in queries if isinstance(query, str) and query}) if isinstance(queries, list) else 0


def _openai_report(reply: JsonObject, usage: JsonObject, *, input_word: str, output_word: str) -> JsonObject:
    """The two APIs differ in one word: Chat Completions has `prompt_tokens` where Responses has `input_tokens`."""
    input_details = object_in(usage, f"{input_word}_tokens_details")
    output_details = object_in(usage, f"{output_word}_tokens_details")
    # Each provider and each gateway has its own fields for the cache.
    other_reads = [usage.get(name) for name in ("prompt_cache_hit_tokens", "cached_tokens", "num_cached_tokens")]
    writes = _first_count(input_details.get("cache_write_tokens"), usage.get("cache_creation_input_tokens"))
    return {
        "model": reply.get("model"),
        "tier": reply.get("service_tier"),
        "inputTokens": usage.get(f"{input_word}_tokens"),
        "outputTokens": usage.get(f"{output_word}_tokens"),
        "totalTokens": usage.get("total_tokens"),
        "reasoningTokens": output_details.get("reasoning_tokens"),
        "cachedInputTokens": _first_count(input_details.get("cached_tokens"), *other_reads),
        "cacheWriteInputTokens": writes,
        "cacheWrite1hInputTokens": _writes_for_an_hour(object_in(input_details, "cache_creation_token_details")),
        "cacheWrite12hInputTokens": object_in(input_details, "cache_write_tokens_details").get("ttl_12h_tokens"),
        "audioInputTokens": input_details.get("audio_tokens"),
        "audioOutputTokens": output_details.get("audio_tokens"),
        "imageOutputTokens": output_details.get("image_tokens"),
        "webSearches": _first_count(input_details.get("web_search_requests"), usage.get("num_search_queries")),
        "searchSources": usage.get("num_sources_used"),
        "citationTokens": usage.get("citation_tokens"),
        **_server_tool_counts(usage),
    }


def _anthropic_pass(message: JsonObject, counts: JsonObject) -> JsonObject:
    usage = object_in(message, "usage")
    reads, writes = counts.get("cache_read_input_tokens"), counts.get("cache_creation_input_tokens")
    report = {
        "model": counts.get("model") or message.get("model"),
        "tier": usage.get("service_tier"),
        "speed": usage.get("speed"),
        "region": usage.get("inference_geo"),
        "inputTokens": with_parts(counts.get("input_tokens"), reads, writes),
        "outputTokens": counts.get("output_tokens"),
        "cachedInputTokens": reads,
        "cacheWriteInputTokens": writes,
        "cacheWrite1hInputTokens": _writes_for_an_hour(object_in(counts, "cache_creation")),
    }
    if counts.get("type") == "advisor_message":  # the model and the speed of the request are not the advisor's
        return report | {"requestedModel": report["model"], "speed": "standard"}
    return report


def _writes_for_an_hour(writes_by_lifetime: JsonObject) -> Any:
    return writes_by_lifetime.get("ephemeral_1h_input_tokens")


def _server_tool_counts(usage: JsonObject) -> JsonObject:
    """Reads Anthropic's counts of its own tools, which gateways copy."""
    counts = object_in(usage, "server_tool_use")
    return {_COUNT_BY_SERVER_TOOL.get(name) or _camel_case(name): count for name, count in counts.items() if count}


def _camel_case(name: str) -> str:
    return re.sub("_(.)", lambda found: found[1].upper(), name)


def _tokens_of_modality(details: object, modality: str) -> Any:
    return next((detail.get("tokenCount") for detail in dicts_in(details) if detail.get("modality") == modality), None)


def _first_count(*values: object) -> int | None:
    return next(filter(is_count, values), None)
