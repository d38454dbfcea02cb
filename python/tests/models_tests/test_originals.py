"""With the option `model`, the prompts of a thread are those of the SDK alone."""

import json
import re
from pathlib import Path
from typing import Any

import httpx
import pytest
from libraries import FORMATS, Model, Providers, call

import runlog
from callers_scope import callers_tool
from runlog.models import history_for
from stage import Stage, user_input

CASES = json.loads((Path(__file__).parents[3] / "test/models/originals.json").read_text())
MEMBERS = {"openai": "messages", "responses": "input", "anthropic": "messages", "gemini": "contents"}
CALLS = [call("charge", euros=5) | {"id": "functions.charge:{n}"}, call("charge", euros=7) | {"id": "é" * 600 + "{n}"}]


@callers_tool
async def charge(euros: int) -> dict[str, int]:
    return {"paid": euros}


def turns_of(format: str) -> list[dict[str, Any]]:
    first = {"before": CASES["kept"][format], "reasoning": "Two items, {n}.", "text": "I pay 🍕🍕🍕.", "calls": CALLS}
    return [first, {"reasoning": "More, {n}.", "calls": CALLS}, {"reasoning": "Over, {n}.", "text": "Done."}]


def user_message_for(format: str, text: str) -> dict[str, Any]:
    forms = {"anthropic": {"content": [{"type": "text", "text": text}]}, "gemini": {"parts": [{"text": text}]}}
    return {"role": "user", **forms.get(format, {"content": text})}


async def ask(model: Model, format: str, prompt: list[Any], stream: bool) -> list[Any]:
    """Returns the items that a program adds to its prompt for a reply."""
    request = {"model": "m", MEMBERS[format]: prompt}
    if format == "gemini":
        models = model.gemini.aio.models
        if not stream:
            return [{"role": "model", "parts": (await models.generate_content(**request)).parts}]
        chunks = await models.generate_content_stream(**request)
        return [{"role": "model", "parts": [part async for chunk in chunks for part in chunk.parts]}]
    api, final = {
        "openai": (model.openai.chat.completions, "get_final_completion"),
        "responses": (model.openai.responses, "get_final_response"),
        "anthropic": (model.anthropic.beta.messages, "get_final_message"),
    }[format]
    request |= {"max_tokens": 100} if format == "anthropic" else {}
    if stream:
        async with api.stream(**request) as events:
            answer = await getattr(events, final)()
    else:
        answer = await api.create(**request)
    if format == "anthropic":
        return [{"role": "assistant", "content": answer.content}]
    return [answer.choices[0].message] if format == "openai" else answer.output


async def results_for(format: str, said: list[Any], tool: Any = charge) -> list[Any]:
    async def paid(arguments: Any) -> str:
        given = json.loads(arguments) if isinstance(arguments, str) else arguments
        return json.dumps(await tool(**given), separators=(",", ":"))

    if format == "openai":
        calls = said[0].tool_calls or ()
        return [{"role": "tool", "tool_call_id": c.id, "content": await paid(c.function.arguments)} for c in calls]
    if format == "responses":
        calls = [item for item in said if item.type == "function_call"]
        return [{"type": f"{c.type}_output", "call_id": c.call_id, "output": await paid(c.arguments)} for c in calls]
    if format == "anthropic":
        calls = [block for block in said[0]["content"] if block.type == "tool_use"]
        blocks = [{"type": "tool_result", "tool_use_id": c.id, "content": await paid(c.input)} for c in calls]
        return [{"role": "user", "content": blocks}] if calls else []
    calls = [part.function_call for part in said[0]["parts"] if part.function_call]
    results = [{"id": c.id, "name": c.name, "response": {"result": await tool(**c.args)}} for c in calls]
    return [{"role": "user", "parts": [{"functionResponse": one} for one in results]}] if calls else []


async def loop(model: Model, format: str, prompt: list[Any], stream: bool) -> None:
    while True:
        prompt += (said := await ask(model, format, prompt, stream))
        if not (results := await results_for(format, said)):
            return
        prompt += results


def agent_of(model: Model, format: str, stream: bool = True) -> Any:
    async def agent(run: runlog.Run) -> None:
        await loop(model.of(run), format, (await history_for(run, format, model="m"))[MEMBERS[format]], stream)

    return agent


def prompts_of(model: Model, format: str) -> list[Any]:
    """The SDKs add `index` and fields with null to the result of a stream."""

    def plain(value: dict[str, Any]) -> dict[str, Any]:
        return {name: member for name, member in value.items() if member is not None and name != "index"}

    return json.loads(json.dumps([one["body"][MEMBERS[format]] for one in model.requests()]), object_hook=plain)


@pytest.mark.parametrize("stream", [True, False])
@pytest.mark.parametrize("format", FORMATS)
async def test_the_prompts_of_the_sdk_alone(stage: Stage, providers: Providers, format: str, stream: bool) -> None:
    alone, durable, prompt = providers.model(*turns_of(format), durable=False), providers.model(*turns_of(format)), []
    for text in ("Two, please.", "Again.", "Again."):
        prompt.append(user_message_for(format, text))
        await loop(alone, format, prompt, stream=False)
        await stage.turn(agent_of(durable, format, stream), text)
    assert len(alone.requests()) == 9
    assert prompts_of(durable, format) == prompts_of(alone, format)


@pytest.mark.parametrize("format", FORMATS)
async def test_own_texts_a_limit_and_other_models(stage: Stage, providers: Providers, format: str) -> None:
    agent = agent_of(providers.model(*turns_of(format)), format)

    async def greeting(run: runlog.Run) -> None:
        await run.step("greet", lambda step: step.text("One moment."))
        await agent(run)

    async def reading(run: runlog.Run) -> str:
        assert await history_for(run, format, model="other") == await history_for(run, format)
        other = "gemini" if format == "openai" else "openai"
        assert await history_for(run, other, model="m") == await history_for(run, other)
        with pytest.raises(TypeError, match="the name of a model"):
            await history_for(run, format, model=object())
        return json.dumps(await history_for(run, format, model="m", max_chars=6000))

    await stage.turn(agent, "old " * 2000)
    await stage.turn(greeting, "new " * 2000)
    found = re.findall(r"old old|One moment|functions.charge:\d", (await stage.turn(reading)).result)
    assert found == ["One moment", *(f"functions.charge:{n}" for n in (4, 4, 5, 5))]


@pytest.mark.parametrize("case", CASES["rejected"], ids=lambda case: case["what"])
async def test_what_a_provider_would_reject(stage: Stage, providers: Providers, case: dict[str, Any]) -> None:
    model, format = providers.model({"text": "Done."} | case["turn"]), case["api"]

    async def agent(run: runlog.Run) -> None:
        await ask(model.of(run), format, [user_message_for(format, "Go.")], stream=False)

    await stage.turn(agent, "Go.")
    history = json.dumps((await stage.turn(lambda run: history_for(run, format, model="m"))).result)
    assert re.search(case["has"], history)
    assert not re.search(case["lacks"], history)


async def test_fields_that_the_sdk_of_google_does_not_know(stage: Stage, providers: Providers) -> None:
    model = providers.model({"before": [{"text": "Hi.", "novelty": 1}, {"novelPart": {}}], "text": "Done."})
    for text in ("Go.", "Go on."):
        await stage.turn(agent_of(model, "gemini", stream=False), text)
    assert [part["text"] for part in prompts_of(model, "gemini")[1][1]["parts"]] == ["Hi.", "Done.", ""]


@pytest.mark.parametrize("case", CASES["addresses"], ids=lambda case: case["model"])
async def test_a_model_that_only_the_address_names(stage: Stage, providers: Providers, case: dict[str, Any]) -> None:
    model = providers.model({"before": CASES["kept"][case["api"]], "text": "Done."})

    async def agent(run: runlog.Run) -> None:
        body = {"anthropic_version": "1", **await history_for(run, case["api"])}
        await model.of(run).http(httpx.AsyncClient).post(model.url + case["path"], json=body)

    await stage.turn(agent)
    history = (await stage.turn(lambda run: history_for(run, case["api"], model=case["model"]))).result
    assert re.search(r"Summary 1|print\(1", str(history))


async def test_runs_whose_ids_begin_alike(stage: Stage, providers: Providers) -> None:
    agent = agent_of(
        providers.model({"before": CASES["kept"]["anthropic"], "reasoning": "Hm.", "text": "Ok"}), "anthropic"
    )
    for run_id in (stage.thread_id, f"{stage.thread_id}-1"):
        await stage.log.record(agent, run_id=run_id, thread_id=stage.thread_id, input=user_input("Go."))
    history = (await stage.turn(lambda run: history_for(run, "anthropic", model="m"))).result
    assert re.findall(r"Summary \d", str(history)) == ["Summary 1", "Summary 2"]


async def test_thinking_has_the_digests_of_the_javascript_package(stage: Stage, providers: Providers) -> None:
    model, content = providers.model(CASES["signed"]["turn"]), json.dumps(CASES["signed"]["request"])
    await stage.turn(lambda run: model.of(run).http(httpx.AsyncClient).post(f"{model.url}/messages", content=content))
    assert [one["metadata"] for one in await stage.messages("reasoning")] == [CASES["signed"]["metadata"]] * 2
