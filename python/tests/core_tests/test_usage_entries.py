"""The converter from the replies of providers to the entries of usage records."""

from typing import Any

import pytest

from runlog._usage._entries import Requested, entry_of, without_filled_zeros
from runlog._usage._provider_reports import anthropic_reports, chat_report, gemini_report, responses_report

COUNTS = {"inputTokens": 10, "outputTokens": 2, "totalTokens": 12}
CHAT = {"prompt_tokens": 10, "completion_tokens": 2}
USAGE = {"input_tokens": 10, "output_tokens": 2}
GEMINI = {"promptTokenCount": 10, "candidatesTokenCount": 2}
WRITES = {"inputTokens": 15, "totalTokens": 17, "cacheWriteInputTokens": 5}


def claude(reply: dict[str, Any]) -> dict[str, Any]:
    [report] = anthropic_reports(reply)
    return report


def marks(*lifetimes: str) -> dict[str, Any]:
    return {"system": [{"cache_control": {"type": "ephemeral", "ttl": ttl}} for ttl in lifetimes]}


def grounded_in(*sources: str) -> dict[str, Any]:
    chunks = [{source: {"title": "A source"}} for source in sources]
    return {"usageMetadata": GEMINI, "candidates": [{"groundingMetadata": {"groundingChunks": chunks}}]}


@pytest.mark.parametrize(
    ("read", "request_body", "reply", "differences"),
    [
        (chat_report, {}, {"usage": CHAT, "model": "other"}, {"model": "other", "requestedModel": "m"}),
        (chat_report, {"service_tier": "flex"}, {"usage": CHAT}, {"tier": "flex"}),
        (chat_report, {"service_tier": "flex"}, {"usage": CHAT, "service_tier": "default"}, {"tier": "default"}),
        (chat_report, {}, {"usage": CHAT | {"total_tokens": 50}}, {"outputTokens": 40, "totalTokens": 50}),
        (chat_report, {}, {"usage": CHAT | {"prompt_tokens": "10"}}, {"inputTokens": None, "totalTokens": None}),
        (chat_report, {}, {"usage": CHAT | {"completion_tokens": None, "total_tokens": 12}}, {"outputTokens": None}),
        (chat_report, {}, {"usage": [1]}, dict.fromkeys(COUNTS)),
        (chat_report, {}, {"usage": CHAT | {"prompt_tokens_details": {"audio_tokens": 4}}}, {"audioInputTokens": 4}),
        (responses_report, {}, {"usage": USAGE | {"total_tokens": 50}}, {"totalTokens": 50}),
        (responses_report, {}, {"usage": USAGE, "output": [{"type": "file_search_call"}]}, {"fileSearches": 1}),
        (
            responses_report,
            {},
            {
                "usage": USAGE,
                "output": [{"type": "web_search_call"}],
                "tool_usage": {"web_search": {"num_requests": 3}},
            },
            {"webSearches": 3},
        ),
        (claude, {"speed": "fast"}, {"usage": USAGE | {"service_tier": "standard"}}, {"tier": "fast"}),
        (claude, {"speed": "fast"}, {"usage": USAGE | {"speed": "standard"}}, {}),
        (claude, {}, {"usage": USAGE | {"inference_geo": "us"}}, {"region": "us"}),
        (claude, {}, {"usage": USAGE | {"server_tool_use": {"new_requests": 1}}}, {"newRequests": 1}),
        (
            claude,
            {},
            {"usage": {"output_tokens": 2, "cache_read_input_tokens": 3}},
            {"inputTokens": None, "totalTokens": None, "cachedInputTokens": 3},
        ),
        (claude, {}, {"usage": USAGE | {"cache_creation_input_tokens": 5}}, WRITES),
        (
            claude,
            marks("1h"),
            {"usage": USAGE | {"cache_creation_input_tokens": 5}},
            WRITES | {"cacheWrite1hInputTokens": 5},
        ),
        (
            claude,
            marks("1h", "5m"),
            {"usage": USAGE | {"cache_creation_input_tokens": 5}},
            WRITES | {"cacheWritesOfUnknownLifetime": 5},
        ),
        (gemini_report, {}, grounded_in("maps", "web", "maps"), {"mapsGroundings": 1}),
        (gemini_report, {}, grounded_in("web"), {}),
        (gemini_report, {}, {"usageMetadata": GEMINI | {"totalTokenCount": 50}}, {"totalTokens": 50}),
        (
            gemini_report,
            {},
            {"usageMetadata": {"promptTokenCount": 10, "totalTokenCount": 10}},
            {"outputTokens": 0, "totalTokens": 10},
        ),
        (
            gemini_report,
            {},
            {"usageMetadata": GEMINI | {"thoughtsTokenCount": 1, "totalTokenCount": 12}},
            {"reasoningTokens": 1},
        ),
    ],
)
def test_entries(read: Any, request_body: Any, reply: Any, differences: dict[str, Any]) -> None:
    expected = {"provider": "p", "model": "m"} | COUNTS | differences
    entry = entry_of(Requested("p", "m", request_body), read(reply))
    assert entry == {name: value for name, value in expected.items() if value is not None}


def test_an_advisor_has_neither_the_model_nor_the_speed_of_the_request() -> None:
    iterations = [USAGE | {"type": "advisor_message", "model": "large"}, USAGE | {"type": "message"}]
    reports = anthropic_reports({"model": "m", "usage": USAGE | {"iterations": iterations, "speed": "fast"}})
    entries = [entry_of(Requested(None, "m", {"speed": "fast"}), report) for report in reports]
    assert entries == [{"model": "large", **COUNTS}, {"model": "m", "tier": "fast", **COUNTS}]


@pytest.mark.parametrize(("missing", "known"), [("inputTokens", "outputTokens"), ("outputTokens", "inputTokens")])
def test_a_total_does_not_hide_a_missing_count(missing: str, known: str) -> None:
    assert without_filled_zeros({missing: 0, known: 2, "totalTokens": 2}, has_output=True) == {known: 2}
