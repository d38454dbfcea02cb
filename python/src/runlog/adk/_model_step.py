"""A model request as a step: it streams the reply to readers, counts its tokens, and stores it."""

from collections.abc import AsyncGenerator
from contextlib import aclosing
from dataclasses import dataclass
from typing import Any

from google.adk.models import BaseLlm, Gemini
from google.adk.models.llm_request import LlmRequest
from google.adk.models.llm_response import LlmResponse

import runlog

from ._reader_events import LiveReply
from ._tool_step import ToolStep
from ._turn import ID_PREFIX, Turn, with_own_errors


@dataclass(frozen=True, eq=False, repr=False)
class ModelStep:
    """Stands in for `generate_content_async` of a model."""

    turn: Turn
    model: BaseLlm
    name: str
    may_be_live: bool
    """Otherwise a callback can change the reply, so readers get it from the session."""
    can_mask_results: bool

    async def __call__(self, llm_request: LlmRequest, stream: bool = False) -> AsyncGenerator[LlmResponse]:
        """Yields only whole responses, so that ADK gets the same on each host."""
        turn, tools = self.turn, llm_request.tools_dict
        turn.no_repeat.note(tools.values())
        turn.no_repeat.check()
        # ADK, toolsets and callbacks can add tools to a request.
        tools.update({name: ToolStep.around(tool, turn, self.can_mask_results) for name, tool in tools.items()})
        is_live = self.may_be_live and turn.is_caller_in_chat

        async def work(step: runlog.Step) -> dict[str, Any]:
            responses = await self._request(step, llm_request, stream, LiveReply(step) if is_live else None)
            return {"responses": [one.model_dump_json(exclude_none=True) for one in responses], "shown": is_live}

        stored = await with_own_errors(turn.run.step(self.name, work))
        for response in map(LlmResponse.model_validate_json, stored["responses"]):
            if stored["shown"] and response.content:
                turn.readers.live_replies.append(response.content)
            yield response

    async def _request(
        self, step: runlog.Step, request: LlmRequest, stream: bool, live_reply: LiveReply | None
    ) -> list[LlmResponse]:
        whole: list[LlmResponse] = []
        billed = LlmResponse()
        is_google = isinstance(self.model, Gemini)
        with step.model_call("google" if is_google else None, request.model) as call:
            async with aclosing(self.model.generate_content_async(request, stream)) as responses:
                async for response in responses:
                    news = {name: value for name, value in response if value is not None}
                    billed = billed.model_copy(update={"model_version": billed.model_version or request.model} | news)
                    report_usage(call, billed, is_google=is_google, is_whole=bool(billed.finish_reason) or not stream)
                    if not response.partial:
                        for at, tool_call in enumerate(response.get_function_calls()):
                            if not tool_call.id or tool_call.id.startswith("adk-"):  # not the provider's own
                                tool_call.id = f"{ID_PREFIX}{step.key}-{len(whole)}-{at}"
                        whole.append(response)
                    if live_reply:
                        live_reply.show(response)
        return whole


def report_usage(call: runlog.ReportedCall, response: LlmResponse, *, is_google: bool, is_whole: bool = True) -> None:
    """ADK gives the counts of each provider in the form of Gemini."""
    reply = response.model_dump(
        mode="json", by_alias=True, exclude_none=True, include={"usage_metadata", "grounding_metadata", "model_version"}
    )
    if not reply.get("usageMetadata", {}).get("promptTokenCount"):  # ADK has 0 for a count that is missing
        reply.pop("usageMetadata", None)
    further: dict[str, Any] = {} if is_whole else {"outputTokens": None, "totalTokens": None}
    if writes := response.cache_creation_token_count:  # their price depends on a lifetime that ADK drops
        further |= {"cacheWriteInputTokens": writes, "cacheWritesOfUnknownLifetime": writes}
    if not is_google:  # ADK drops the tier and the searches of other providers, so the cost is incomplete
        further["repliesOfUnknownTier"] = 1
    call.gemini_usage(reply | {"candidates": [{"groundingMetadata": reply.get("groundingMetadata")}]}, further)
