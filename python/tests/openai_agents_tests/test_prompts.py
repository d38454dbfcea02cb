"""Each prompt begins with the one before, and half a reply never gets into one."""

import itertools
from typing import Any

import httpx
import openai
import pytest
from agents import ModelSettings, RunConfig, Runner, handoff
from comparison import World
from features import tool
from provider import Say, call

from runlog.openai_agents import _reply_recorder, invoke
from stage import Stage, resume_input, user_input


def inputs(world: World) -> list[Any]:
    return [prompt["input"] for prompt in world.provider.prompts]


def check_law(world: World) -> None:
    for before, after in itertools.pairwise(inputs(world)):
        assert after[: len(before)] == before


ANSWERS = {
    "compaction and phases": Say("It is NONCE", compacts=True),
    "hosted call without text": Say(searches=True),
    "hosted call beside a call": Say(calls=(("look", {}),), searches=True),
    "handoff before a call": call("transfer_to_billing", "look"),
}


@pytest.mark.parametrize("policy", [None, "omit"])
@pytest.mark.parametrize("name", ANSWERS)
async def test_later_runs_send_the_items_of_the_sdk_alone(stage: Stage, name: str, policy: Any) -> None:
    def desk(world: World) -> Any:
        billing = handoff(world.agent("billing"))
        return world.agent("desk", {"Go": ANSWERS[name]}, tools=[tool(world, "look")], handoffs=[billing])

    alone, world, history, config = World(), World(), list[Any](), RunConfig(reasoning_item_id_policy=policy)
    for text in ("Go", "Thanks", "Bye"):
        input = [*history, {"role": "user", "content": text}]
        history = (await Runner.run(desk(alone), input, run_config=config)).to_input_list()
        await stage.turn(lambda run: invoke(run, desk(world), run_config=config), text)
    check_law(world)
    assert world.provider.labelled(inputs(world)) == alone.provider.labelled(inputs(alone))
    assert "news" not in str(await stage.messages())


async def test_results_keep_the_order_that_approvals_have_given_them(stage: Stage) -> None:
    world = World()
    tools = [tool(world, "pay", needs_approval=True), tool(world, "look")]
    desk = world.agent("desk", {"Go": call("pay", "look")}, tools=tools)
    await stage.turn(lambda run: invoke(run, desk), "Go", "waiting")
    for input in (resume_input(*await stage.interrupts(), True), "Thanks"):
        await stage.turn(lambda run: invoke(run, desk), input)
    check_law(world)


async def test_replies_of_earlier_versions_have_no_layout(stage: Stage, monkeypatch: pytest.MonkeyPatch) -> None:
    world = World()
    desk = world.agent("desk", {"Go": call("look")}, tools=[tool(world, "look")])
    monkeypatch.setattr(_reply_recorder, "layout_of", lambda *_: {})
    for text in ("Go", "Thanks"):
        await stage.turn(lambda run: invoke(run, desk), text)
    check_law(world)


@pytest.mark.short
@pytest.mark.parametrize("chat", [False, True])
@pytest.mark.parametrize("faults", [["ends"], ["fails"], ["breaks"], ["breaks", "breaks"]], ids=" ".join)
async def test_a_broken_stream_is_withdrawn_and_retried(stage: Stage, faults: list[str], chat: bool) -> None:
    world = World()
    world.provider.faults += faults
    desk = world.agent("desk", chat=chat)
    outcome = await stage.turn(lambda run: invoke(run, desk))
    assert await stage.contents("assistant") == [f"desk answers {[*world.provider.labels][len(faults)]}"]
    assert [outcome.result.final_output] == await stage.contents("assistant")


async def test_a_connection_that_breaks_each_time_fails_as_with_the_sdk_alone(stage: Stage) -> None:
    world = World()
    desk = world.agent("desk")
    world.provider.faults += ["breaks"] * 5
    outcome = await stage.turn(lambda run: invoke(run, desk), status="failed")
    assert isinstance(outcome.error, openai.APIConnectionError | httpx.TransportError)
    assert (await stage.messages("assistant"), len(world.provider.prompts)) == ([], 2)


@pytest.mark.parametrize("ids", [("", ""), ("same", "same")])
async def test_calls_without_ids_of_their_own(stage: Stage, ids: tuple[str, ...]) -> None:
    world = World()
    script: Any = {"Go": Say(calls=(("look", {}), ("pay", {})), ids=ids)}
    desk = world.agent("desk", script, tools=[tool(world, "look", "seen"), tool(world, "pay", "paid")])
    for text in ("Go", "Thanks"):
        await stage.turn(lambda run: invoke(run, desk), text)
    assert sorted(await stage.contents("tool")) == ["paid", "seen"]
    check_law(world)


async def test_an_unreadable_attachment_fails_only_its_own_run(stage: Stage) -> None:
    world = World()
    desk = world.agent("desk")
    unreadable = {"messages": [{"id": "u", "role": "user", "content": [{"type": "binary", "mimeType": "image/png"}]}]}
    assert "cannot read" in str((await stage.turn(lambda run: invoke(run, desk), unreadable, "failed")).error)
    await stage.turn(lambda run: invoke(run, desk), "Then without it")
    assert "left out" in str(inputs(world))


async def test_a_rejected_attachment_fails_only_its_own_run(stage: Stage) -> None:
    world = World()
    desk, world.provider.rejects = world.agent("desk"), "BROKEN"
    image = {"type": "image", "source": {"type": "data", "mimeType": "image/png", "value": "BROKEN"}}
    await stage.turn(lambda run: invoke(run, desk), user_input([image]), "failed")
    for text in ("Then without it", "Thanks"):
        await stage.turn(lambda run: invoke(run, desk), text)
    assert "left out" in str(inputs(world)[-1])


@pytest.mark.parametrize("apology", ["", "Sorry", "by a model"])
async def test_an_agent_may_catch_the_rejection_of_an_attachment(stage: Stage, apology: str) -> None:
    world = World()
    desk, world.provider.rejects = world.agent("desk"), "BROKEN"

    async def agent(run: Any) -> None:
        try:
            await invoke(run, desk)
        except openai.BadRequestError:
            if apology == "by a model":
                await invoke(run, desk, input="Apologize")
            elif apology:
                await run.step("apology", lambda step: step.text(apology))

    for value, status in (("GOOD", "completed"), ("BROKEN", "completed" if apology else "failed")):
        source = {"type": "data", "mimeType": "image/png", "value": value}
        await stage.turn(agent, user_input([{"type": "image", "source": source}]), status)
    await stage.turn(agent, "Then without it")
    assert [str(inputs(world)[-1]).count(word) for word in ("GOOD", "left out", "BROKEN")] == [1, 1, 0]


async def test_a_provider_may_use_the_id_of_a_call_again(stage: Stage) -> None:
    world = World()
    world.provider.reuses_ids = True
    desk = world.agent("desk", {"Go": call("look")}, tools=[tool(world, "look")])
    for text in ("Go", "Go", "Thanks"):
        await stage.turn(lambda run: invoke(run, desk), text)
    check_law(world)
    assert [item["call_id"] for item in inputs(world)[-1] if "call_id" in item] == ["call_0"] * 2 + ["call_0--2"] * 2


async def test_a_call_that_a_reply_has_twice_counts_once(stage: Stage) -> None:
    world = World()
    script: Any = {"Go": Say(calls=(("look", {}),) * 2, ids=("same", "same"))}
    desk = world.agent("desk", script, tools=[tool(world, "look")])
    await stage.turn(lambda run: invoke(run, desk), "Go")
    assert [item["call_id"] for item in inputs(world)[-1] if "call_id" in item] == ["same", "same"]
    assert len(await stage.messages("tool")) == 1


@pytest.mark.parametrize("text", ["Done", "long " * 60_000], ids=["in the layout", "in the record"])
async def test_a_signature_that_fits_into_an_append_only_once(stage: Stage, text: str) -> None:
    world = World()
    desk = world.agent("desk", {"Go": Say(text, signature=30_000)})

    async def agent(run: Any) -> bool:
        signature = (await invoke(run, desk)).to_input_list()[1]["encrypted_content"]
        await run.step("afterwards", lambda _: 1 / bool(run.retry_of))
        return signature == next(iter(world.provider.labels)) * 30_000

    failed = await stage.turn(agent, "Go", "failed")
    assert (await stage.take(agent, await stage.log.retry(failed.run_id))).result is True
    await stage.turn(lambda run: invoke(run, desk), "Thanks")
    assert len(inputs(world)[1][1]["encrypted_content"]) == 37 * 30_000


@pytest.mark.parametrize(("signature", "fits"), [(28_000, True), (28_400, False)])
async def test_earlier_versions_get_a_whole_reply_or_none(stage: Stage, signature: int, fits: bool) -> None:
    desk = World().agent("desk", {"Go": Say("Done", signature=signature)})
    run_id = (await stage.turn(lambda run: invoke(run, desk), "Go")).run_id
    (value,) = (one["value"] for one in stage.cluster.step_records(run_id) if one.get("step") == "model#1")
    assert ("output" in value, "runlog.textAt" in str(value)) == (fits, not fits)


async def test_instructions_are_stored_once_for_each_agent(stage: Stage) -> None:
    world = World()
    inner = world.agent("inner").clone(instructions="Look it up.").as_tool("look", None)
    desk = world.agent("desk", {"Go": Say(calls=(("look", {"input": "it"}),))}, tools=[inner])
    desk = desk.clone(instructions="Be brief.", model_settings=ModelSettings(0.5, extra_headers={"x": "a secret"}))
    run_id = (await stage.turn(lambda run: invoke(run, desk, store_instructions=True), "Go")).run_id
    stored = [record for record in stage.cluster.step_records(run_id) if "instructions" in record]
    assert [(one["instructions"], one["tools"]) for one in stored] == [("Be brief.", ["look"]), ("Look it up.", [])]
    assert stored[0]["settings"]["temperature"] == 0.5
    assert "a secret" not in str(stored)
    first, *_, last = stage.cluster.get(f"/v1/runs/{run_id}/steps")["steps"]
    assert first["told"] == last["told"] == stored[0]["digest"]
    assert (first["answer"]["calls"][0]["name"], last["answer"]["text"]) == ("look", (await stage.contents())[-1])


async def test_an_attachment_stays_if_only_a_request_without_it_fails(stage: Stage) -> None:
    world = World()
    desk, world.provider.rejects = world.agent("desk"), "BROKEN"

    async def agent(run: Any) -> None:
        await invoke(run, desk)
        with pytest.raises(openai.BadRequestError):
            await invoke(run, desk, input="BROKEN")
        await run.step("handled", lambda _: None)

    image = {"type": "image", "source": {"type": "data", "mimeType": "image/png", "value": "GOOD"}}
    for content in ([image], "Two", "Three"):
        await stage.turn(agent, user_input(content))
    assert "left out" not in str(inputs(world))
