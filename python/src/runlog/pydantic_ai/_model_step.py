"""A model request as a step: it streams the reply to readers, counts its tokens, and stores it."""

from collections.abc import AsyncIterable, Awaitable, Callable, Mapping
from contextvars import ContextVar
from dataclasses import dataclass
from typing import Any

from pydantic_ai import AgentStreamEvent, ModelResponse, RunContext
from pydantic_ai.durable_exec import ResultCodec

import runlog

from ._reader_events import LiveReply
from ._turn import turn_of
from ._usage import usage_of, usage_of_other_models


@dataclass(frozen=True)
class _Request:
    call: runlog.ReportedCall
    live_reply: LiveReply | None


_current_request: ContextVar[_Request] = ContextVar("runlog_pydantic_ai_request")


async def model_step(
    run: runlog.Run[Any],
    ctx: RunContext[Any],
    model: str,
    settings: Mapping[str, object],
    request: Callable[[], Awaitable[Any]],
    codec: ResultCodec[Any],
) -> Any:
    """Returns what `request` has returned on this host or on an earlier one."""
    turn = turn_of(ctx)

    async def work(step: runlog.Step) -> dict[str, Any]:
        live_reply = LiveReply(step) if turn and turn.is_live else None
        with step.model_call(ctx.model.system, model) as call:
            token = _current_request.set(_Request(call, live_reply))
            try:
                result = await request()
            finally:
                _current_request.reset(token)
            response: ModelResponse = result if isinstance(result, ModelResponse) else result.response
            call.usage(usage_of(response, settings))
        if live_reply:
            live_reply.finish()
        for usage in usage_of_other_models(response):
            step.usage(usage)
        return {"reply": codec.dump(result), "shownCalls": live_reply.call_ids if live_reply else None}

    stored = await run.step("model", work)
    if turn and stored["shownCalls"] is not None:
        turn.readers.note_live_reply(stored["shownCalls"])
    return codec.load(stored["reply"])


async def watch_reply(_: RunContext[Any], stream: AsyncIterable[AgentStreamEvent]) -> None:
    """Gets the live stream of a model, inside its step."""
    request = _current_request.get()
    request.call.usage({})  # the provider has accepted the request, so it is no longer free
    async for event in stream:
        if request.live_reply:
            await request.live_reply.show(event)
