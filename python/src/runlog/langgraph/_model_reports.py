"""Reads the usage of a model call from what LangChain passes on. `_usage/_entries.py` describes the reports.

A reply without a stream has the provider's own counts. A stream has only LangChain's, which lack some billed work. The
content of the reply shows that work. It is counted from there, or makes the sums incomplete.

A stream of Claude lacks the tokens of an advisor, a compaction or a fallback. It has the lifetime of cache writes only
from the request's `cache_control`. For such a stream and for Gemini, the tier is that of the request. LangChain reports
Gemini's audio, video and images as text, so their cost is incomplete. A reply from LangChain's cache is free.
"""

from collections import Counter
from typing import Any

from langchain_core.messages import BaseMessage
from langchain_core.messages.ai import UsageMetadata, add_usage
from langchain_core.outputs import ChatGenerationChunk

from .._api_types import JsonObject
from .._events import dicts_in, object_in
from .._usage._entries import Requested, is_count, without_filled_zeros
from .._usage._provider_reports import (
    anthropic_reports,
    chat_report,
    count_of_queries,
    openai_tool_counts,
    uses_maps,
    with_surplus_as_output,
)
from ._stream_end_detection import is_end

_OPENAI = ("openai", "azure")
_GOOGLE = ("google_genai", "google_vertexai")
_TIERS = ("priority", "flex")  # LangChain names the details of OpenAI's counts after these
_COUNT_BY_TOOL = {"web_search": "webSearches", "web_fetch": "webFetches", "file_search": "fileSearches"}
_FURTHER_PASSES = ("advisor", "compaction", "fallback")  # Anthropic bills these apart from the reply's own counts


def requested_by(
    serialized: JsonObject | None, settings: JsonObject, parameters: JsonObject, prompt: list[BaseMessage]
) -> Requested:
    """Takes the serialized model, the metadata, the `invocation_params` and the messages of a call."""
    provider = settings.get("ls_provider")
    body = object_in(parameters, "model_kwargs") | {name: value for name, value in parameters.items() if value}
    # ChatAnthropic leaves this field out of its parameters, and its stream drops the region of the reply.
    if region := object_in(serialized or {}, "kwargs").get("inference_geo"):
        body["inference_geo"] = region
    body |= object_in(body, "extra_body") | {"messages": [message.content for message in prompt]}
    return Requested(provider, settings.get("ls_model_name"), body, hides_cache_lifetimes=provider == "anthropic")


class ReplyUsage:
    """What one attempt at a model call has reported so far."""

    def __init__(self, requested: Requested) -> None:
        self._provider, self._prompt = requested.provider, requested.body["messages"]
        self.has_streamed = False
        """Whether a chunk has arrived."""
        self._has_ended = False
        self._names: JsonObject = {}  # LangChain would concatenate those that several chunks have
        self._counts: UsageMetadata | None = None

    def add(self, chunk: ChatGenerationChunk) -> bool:
        """Takes the next chunk of a stream, and returns whether it has early counts."""
        self.has_streamed = True
        metadata, counts = chunk.message.response_metadata, getattr(chunk.message, "usage_metadata", None)
        if "model_name" in metadata or "service_tier" in metadata:
            self._names |= _names_in(metadata)
        if counts or chunk.generation_info:
            self._has_ended |= is_end(chunk)
        if not counts:
            return False
        # The chunks of OpenAI's APIs have the counts so far. LangChain would add them up.
        self._counts = counts if self._provider in _OPENAI else add_usage(self._counts, counts)
        return not self._has_ended

    def reports(self, reply: BaseMessage | None = None, llm_output: JsonObject | None = None) -> list[JsonObject]:
        """Returns the reports for the reply, or else for the chunks so far."""
        metadata = (llm_output or {}) | (reply.response_metadata if reply else {})
        names = _names_in(metadata) | self._names
        if not self.has_streamed and "input_tokens" in object_in(metadata, "usage") and self._provider == "anthropic":
            return anthropic_reports(metadata)
        if not self.has_streamed and "prompt_tokens" in object_in(metadata, "token_usage"):
            return [chat_report({"usage": metadata["token_usage"]}) | names]

        report = _report_of({**(self._counts or getattr(reply, "usage_metadata", None) or {})})
        has_output = bool(reply and (reply.content or getattr(reply, "tool_calls", None)))
        report = without_filled_zeros(report, has_output=has_output)
        if self._provider in _OPENAI and "status" not in metadata:  # only Responses has a status
            report = with_surplus_as_output(report)
        if not reply:
            return [report | names]
        blocks = _blocks_of(reply)
        passes_without_counts: list[JsonObject] = [{} for block in blocks if _kind_of(block) in _FURTHER_PASSES]
        is_of_openai = self._provider in _OPENAI  # its counts include a compaction
        return [*(() if is_of_openai else passes_without_counts), report | names | self._tool_counts(blocks, metadata)]

    def _tool_counts(self, blocks: list[JsonObject], metadata: JsonObject) -> JsonObject:
        """Counts the work of the provider's own tools, and other content with a price of its own."""
        if self._provider in _OPENAI:
            return openai_tool_counts([_as_openai_item(block) for block in blocks])
        # The tokens of images and audio have their own prices. LangChain reports them only for OpenAI.
        counts = {"imageGenerations": sum(block.get("type") in ("image", "image_url") for block in blocks)}
        if self._provider in _GOOGLE:
            grounding = object_in(metadata, "grounding_metadata")
            return counts | {
                "webSearches": count_of_queries(grounding.get("web_search_queries")),
                "mapsGroundings": int(uses_maps(grounding.get("grounding_chunks"))),
                "audioInputs": sum(map(_has_audio, dicts_in(*self._prompt))),
            }
        failed = {_call_id_of(block) for block in blocks if _is_failed_result(block)}
        kinds = (_kind_of(block) for block in blocks if block.get("id", "") not in failed)
        return counts | Counter(_COUNT_BY_TOOL[kind] for kind in kinds if kind in _COUNT_BY_TOOL)


def is_from_cache(reply: BaseMessage | None) -> bool:
    """Returns whether LangChain has taken a reply from its cache."""
    return (getattr(reply, "usage_metadata", None) or {}).get("total_cost") == 0


def _names_in(metadata: JsonObject) -> JsonObject:
    tier = metadata.get("service_tier") or object_in(metadata, "serviceTier").get("type")
    return {name: text for name, text in (("model", metadata.get("model_name")), ("tier", tier)) if text}


def _report_of(counts: JsonObject) -> JsonObject:
    """Reads LangChain's `usage_metadata`."""
    input, output = object_in(counts, "input_token_details"), object_in(counts, "output_token_details")
    return {
        "tier": next((tier for tier in _TIERS if tier in input), None),
        "inputTokens": counts.get("input_tokens"),
        "outputTokens": counts.get("output_tokens"),
        "totalTokens": counts.get("total_tokens"),
        "reasoningTokens": _sum_of(output, "reasoning"),
        "cachedInputTokens": _sum_of(input, "cache_read"),
        "cacheWriteInputTokens": _sum_of(input, "_5m_input_tokens", "_1h_input_tokens")
        or _sum_of(input, "cache_creation"),
        "cacheWrite1hInputTokens": input.get("ephemeral_1h_input_tokens"),
        "audioInputTokens": input.get("audio"),
        "audioOutputTokens": output.get("audio"),
    }


def _sum_of(details: JsonObject, *suffixes: str) -> int | None:
    """Adds up one kind of tokens. LangChain divides it by OpenAI's service tier, and by Anthropic's cache lifetime."""
    counts = [count for name, count in details.items() if name.endswith(suffixes) and is_count(count)]
    return sum(counts) if counts else None


def _blocks_of(reply: BaseMessage) -> list[JsonObject]:
    """Returns the blocks of a reply, in each `output_version` of LangChain."""
    blocks = dicts_in(reply.content, reply.additional_kwargs.get("tool_outputs"))
    return [object_in(block, "value") if block.get("type") == "non_standard" else block for block in blocks]


def _as_openai_item(block: JsonObject) -> JsonObject:
    """Turns LangChain's standard blocks back into output items of Responses."""
    if block.get("type") == "server_tool_call":
        return {"type": f"{block.get('name')}_call", "action": block.get("args")}
    return {"type": "image_generation_call"} if block.get("type") == "image" else block


def _kind_of(block: JsonObject) -> str:
    is_call = block.get("type") in ("server_tool_use", "server_tool_call")
    return str(block.get("name" if is_call else "type"))


def _call_id_of(result: JsonObject) -> Any:
    return result.get("tool_use_id") or result.get("tool_call_id")


def _is_failed_result(block: JsonObject) -> bool:
    """Anthropic does not bill a search that has failed."""
    return block.get("status") == "error" or "error_code" in object_in(block, "content")


def _has_audio(block: JsonObject) -> bool:
    kinds = (block.get("type"), str(block.get("mime_type")).partition("/")[0])
    return "audio" in kinds or "video" in kinds
