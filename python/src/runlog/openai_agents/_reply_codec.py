"""Converts a model's reply from the SDK's objects to the value of its step, and back.

The SDK describes a reply as a list of output items: reasoning, messages, function calls and others. The step stores
`{"id", "model", "output", "usage"}`, with those items as JSON in `output`.
"""

from collections import Counter
from collections.abc import Sequence
from typing import Any

from agents import Model, ModelResponse, Usage
from agents.items import TResponseOutputItem, TResponseStreamEvent
from openai.types.responses import Response, ResponseCompletedEvent, ResponseOutputItemDoneEvent, ResponseUsage
from openai.types.responses.response_usage import InputTokensDetails, OutputTokensDetails

from .._api_types import JsonObject
from .._events import without_none

_USAGE = ("input_tokens", "input_tokens_details", "output_tokens", "output_tokens_details", "total_tokens")


def reply_value(id: str | None, model: str, output: Sequence[TResponseOutputItem], usage: Any) -> JsonObject:
    """Returns the value of a model call's step."""
    return {"id": id, "model": model, "output": json_of(output), "usage": tokens_of(usage)}


def json_of(items: Sequence[TResponseOutputItem]) -> list[JsonObject]:
    """Returns the items of a reply as a record has them."""
    return [{**item.model_dump(mode="json", exclude_unset=True), "type": item.type} for item in items]


def turn_of(decision: object) -> JsonObject:
    """Returns the optional field `turn` of a step's value, in which a model says whether the agent's turn ends."""
    turn = without_none({name: getattr(decision, name, None) for name in ("end_turn", "checkpoint_reason")})
    return {"turn": turn} if turn else {}


def response_of(value: JsonObject) -> ModelResponse:
    """Returns the reply in the value of a step."""
    output = Response.construct(output=value["output"]).output  # like the OpenAI client, this accepts unknown fields
    return ModelResponse(output, usage_of(value["usage"]), value["id"], **value.get("turn", {}))


def as_input(items: list[JsonObject]) -> list[Any]:
    """Returns the items of a reply as the SDK gives them to the next model call."""
    return response_of({"id": None, "output": items, "usage": {}}).to_input_items()


def last_events(value: JsonObject) -> list[TResponseStreamEvent]:
    """Returns the events with which the stream of a stored reply has ended."""
    reply = response_of(value)
    usage = ResponseUsage.construct(**{name: getattr(reply.usage, name) for name in _USAGE})
    response = Response.construct(id=value["id"], model=value["model"], output=reply.output, usage=usage)
    done = [
        ResponseOutputItemDoneEvent.construct(type="response.output_item.done", item=item, output_index=index)
        for index, item in enumerate(reply.output)
    ]
    end = ResponseCompletedEvent.construct(type="response.completed", response=response)
    return [*done, Model.with_turn_decision(end, **value["turn"]) if "turn" in value else end]


def usage_of(tokens: JsonObject) -> Usage:
    """Converts recorded tokens to the usage of one request."""
    counts = Counter(tokens)  # a missing number counts as 0
    cached: Any = {"cached_tokens": counts["cachedInputTokens"], "cache_write_tokens": counts["cacheWriteInputTokens"]}
    return Usage(
        requests=1,
        input_tokens=counts["inputTokens"],
        input_tokens_details=InputTokensDetails.construct(**cached),
        output_tokens=counts["outputTokens"],
        output_tokens_details=OutputTokensDetails(reasoning_tokens=counts["reasoningTokens"]),
        total_tokens=counts["totalTokens"],
    )


def tokens_of(usage: Any) -> JsonObject:
    """Returns the numbers that the provider has reported, with the names of AG-UI."""
    input_details, output_details = (getattr(usage, f"{side}_tokens_details", None) for side in ("input", "output"))
    tokens = {
        "inputTokens": getattr(usage, "input_tokens", None),
        "outputTokens": getattr(usage, "output_tokens", None),
        "totalTokens": getattr(usage, "total_tokens", None),
        "reasoningTokens": getattr(output_details, "reasoning_tokens", None),
        "cachedInputTokens": getattr(input_details, "cached_tokens", None),
        "cacheWriteInputTokens": getattr(input_details, "cache_write_tokens", None),
    }
    return without_none(tokens)
