"""Each client with `transport_for`, compared with the client alone."""

import os

import pytest
from google import genai
from libraries import FORMATS, Model, Providers, call
from test_originals import MEMBERS, ask, prompts_of, results_for, user_message_for

import ledger
import runlog
from runlog.models import bind_to_run, durable_tool, history_for, transport_for
from stage import Stage, resume_input

TURNS = (
    {"reasoning": "A large bill.", "text": "I ask, {n}.", "calls": [call("charge", euros=900) | {"id": "bill"}]},
    {"text": "And a tip, {n}.", "calls": [call("charge", euros=5) | {"id": "tip"}]},
    {"text": "Done, {n}."},
)


@durable_tool
async def charge(euros: int) -> dict[str, int]:
    ledger.note(f"paid {euros}")
    return {"paid": euros}


async def cashier(run: runlog.Run) -> None:
    """Asks before it pays the bill, but not before the tip."""
    model, format = Model(os.environ["MODEL_URL"], lambda _: transport_for(run)), os.environ["FORMAT"]
    pay = bind_to_run(charge, run)
    if "resume" in run.input:
        await pay(900, tool_call_id="bill")
    prompt = (await history_for(run, format, model="m"))[MEMBERS[format]]
    said = await ask(model, format, prompt, stream=True)
    if "resume" not in run.input:
        return run.interrupt("approval", tool_call_id="bill", expects="approval")
    prompt += [*said, *await results_for(format, said, pay)]
    await ledger.reach("tipped")
    await ask(model, format, prompt, stream=True)


@pytest.mark.short
@pytest.mark.parametrize("format", FORMATS)
async def test_an_approval_and_a_kill_change_no_prompt(
    stage: Stage, providers: Providers, monkeypatch: pytest.MonkeyPatch, format: str
) -> None:
    alone, durable = providers.model(*TURNS, durable=False), providers.model(*TURNS)
    monkeypatch.setenv("MODEL_URL", durable.url)
    monkeypatch.setenv("FORMAT", format)

    await stage.turn(cashier, "Pay.", "waiting")
    [interrupt] = await stage.interrupts()
    run_id = await stage.ask(resume_input(interrupt, {"approved": True}))
    await stage.kill_at(cashier, run_id, "tipped")
    await stage.take(cashier, run_id)
    assert ledger.entries() == ["paid 900", "paid 5", "tipped", "tipped"]
    assert await stage.contents("assistant") == ["I ask, 1.", "And a tip, 2.", "Done, 3."]

    prompt = [user_message_for(format, "Pay.")]
    for _ in TURNS:
        said = await ask(alone, format, prompt, stream=False)
        prompt += [*said, *await results_for(format, said)]
    assert prompts_of(durable, format) == prompts_of(alone, format)


@pytest.mark.parametrize("stream", [True, False])
@pytest.mark.parametrize("format", FORMATS)
async def test_the_transport_changes_no_request(stage: Stage, providers: Providers, format: str, stream: bool) -> None:
    model, prompt = providers.model(durable=False), [user_message_for(format, "Hello")]
    await stage.turn(lambda run: ask(model.of(run), format, prompt, stream))
    await ask(model, format, prompt, stream)
    durable, alone = model.requests()
    assert durable == alone  # with the path and all headers


async def test_google_continues_a_long_reply_on_each_host(stage: Stage, providers: Providers) -> None:
    if "automatic_continuation" not in genai.types.GenerateContentConfig.model_fields:
        pytest.skip("this client does not continue replies")
    content = {"role": "model", "parts": [{"text": "Part 1. "}]}
    first = {"candidates": [{"content": content, "finishReason": "CONTINUATION", "continuationToken": "bW9yZQ=="}]}
    model = providers.model({"text": "Part {n}."}, faults=[{"status": 200, "body": first}])

    async def agent(run: runlog.Run) -> str:
        gemini = model.of(run).gemini
        return (await gemini.aio.models.generate_content(model="m", contents="Hello")).text

    assert (await stage.twice(agent)).result == "Part 1. Part 2."
    assert [one["body"].get("continuationToken") for one in model.requests()] == [None, "bW9yZQ=="]
    assert "".join(await stage.contents("assistant")) == "Part 1. Part 2."
