"""Readers get no more than Pydantic AI's own route would send, after each hook."""

import dataclasses
from collections.abc import AsyncIterator
from typing import Any

import pytest
from desk import Desk, Seat
from pydantic_ai import ModelResponse, PartDeltaEvent, PartStartEvent, TextPart, TextPartDelta
from pydantic_ai.capabilities import Hooks
from pydantic_ai.exceptions import SkipModelRequest

import ledger
from readers import SECRET, TOOL_FAILED, WITHHELD, results
from stage import Stage

pytestmark = pytest.mark.short


def masking() -> Desk:
    async def mask(_: Any, *, result: Any, **__: Any) -> Any:
        await ledger.reach("mask")
        if "broken" in ledger.entries():
            raise ValueError(SECRET)
        return "masked" if isinstance(result, Seat) else result

    desk = Desk([Hooks(after_tool_execute=mask)])

    @desk.agent.tool_plain
    def customer() -> Seat:
        return Seat(seatName=SECRET, day="2027-01-02", row_id="")

    return desk


async def test_a_mask_holds_after_a_takeover(stage: Stage) -> None:
    with ledger.holding(["mask"]):
        await stage.release_at(masking(), run_id := await stage.ask("use customer"), "mask")
    await stage.take(desk := masking(), run_id)
    await stage.turn(desk, "say")
    assert (await results(stage), SECRET in str(desk.provider.prompts)) == (["masked"], False)


async def test_a_stop_before_the_mask_withholds_the_result(stage: Stage) -> None:
    await stage.stop_at(desk := masking(), await stage.ask("use customer"), "mask")
    await stage.turn(desk, "say")
    assert (await results(stage), desk.provider.prompts[-1][-2]["content"]) == ([WITHHELD], WITHHELD)


async def test_a_mask_that_raises_withholds_the_result(stage: Stage) -> None:
    ledger.note("broken")
    await stage.turn(masking(), "use customer", "failed")
    assert await results(stage) == [WITHHELD]


async def test_only_the_model_gets_the_exception_that_a_hook_passes_on(stage: Stage) -> None:
    desk = Desk([Hooks(tool_execute_error=lambda _, *, error, **__: repr(error))])
    await stage.turn(desk, "use crash")
    await stage.turn(desk, "say")
    assert (await results(stage), desk.provider.prompts[-1][3]["content"]) == ([TOOL_FAILED], f"KeyError('{SECRET}')")


async def test_a_filter_of_the_stream_applies_to_the_reply(stage: Stage) -> None:
    async def censor(_: Any, *, stream: Any) -> AsyncIterator[Any]:
        async for event in stream:
            if isinstance(event, PartStartEvent) and isinstance(event.part, TextPart):
                yield dataclasses.replace(event, part=TextPart("Censored"))
            elif not (isinstance(event, PartDeltaEvent) and isinstance(event.delta, TextPartDelta)):
                yield event

    desk = Desk([Hooks(run_event_stream=censor)])

    with ledger.holding(["slow"]):
        await stage.release_at(desk, run_id := await stage.ask("use slow"), "slow")
    await stage.take(desk, run_id)
    assert [text for text in await stage.contents() if "Reply" in str(text)] == []
    assert (await stage.contents("assistant"), await results(stage)) == (["Censored"] * 2, ["slow"])


async def test_readers_get_a_reply_that_a_hook_has_made(stage: Stage) -> None:
    def from_cache(*_: Any) -> None:
        raise SkipModelRequest(ModelResponse([TextPart("Cached")]))

    await stage.turn(Desk([Hooks(before_model_request=from_cache)]))
    assert await stage.contents("assistant") == ["Cached"]
