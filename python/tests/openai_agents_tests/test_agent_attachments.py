"""After a provider has rejected an attachment, the thread goes on, and keeps its good ones."""

from typing import Any

import httpx
import openai
import pytest
from agents import Agent, OpenAIChatCompletionsModel, function_tool, set_tracing_disabled

from attachments import CASES, Thread, converted, url_of, with_images
from runlog.openai_agents import invoke
from stage import Stage

set_tracing_disabled(True)


def desk_of(thread: Thread) -> Agent[Any]:
    http = httpx.AsyncClient(transport=thread.transport)
    client = openai.AsyncOpenAI(api_key="none", base_url="http://127.0.0.1/v1", http_client=http)
    return Agent("desk", model=OpenAIChatCompletionsModel(thread.model, client), tools=[function_tool(thread.look)])


def item_of(role: str, content: Any, convert: Any = url_of) -> Any:
    if isinstance(content, list):
        content = [{"type": "input_image", "image_url": convert(part["source"]["value"])} for part in content]
    return {"role": role, "content": content}


@pytest.mark.parametrize("has_own_input", [False, True])
@pytest.mark.parametrize("case", CASES)
async def test_threads(stage: Stage, case: str, has_own_input: bool) -> None:
    thread = Thread(stage)

    async def agent(run: Any) -> None:
        desk = desk_of(thread)
        own = [item_of(one["role"], one["content"]) for one in run.messages]
        try:
            await (invoke(run, desk, input=own) if has_own_input else invoke(run, desk))
        except openai.BadRequestError:
            if "fallback" not in thread.turn:
                raise
            await invoke(run, desk, input=[item_of("user", [{"source": {"value": thread.turn["fallback"]}}])])

    await thread.play(case, agent)


async def test_steering(stage: Stage) -> None:
    desk = desk_of(thread := Thread(stage))
    await thread.steer(lambda run: invoke(run, desk, steer=True))


@pytest.mark.parametrize("case", ["two bad ones in a row", "the error names the place"])
async def test_the_host_converts_the_files(stage: Stage, case: str) -> None:
    desk = desk_of(thread := Thread(stage))

    async def agent(run: Any) -> None:
        await invoke(run, desk, input=[item_of(one["role"], one["content"], converted) for one in run.messages])

    await thread.play(case, agent)


@pytest.mark.parametrize("convert", [url_of, converted])
@pytest.mark.parametrize(
    ("second", "kept", "prompt"),
    [
        ("BAAD", [0, 2, 3], "GOOD note"),
        ("BAAD", [2, 3], "note"),
        ("BAAD", [0, 3], "GOOD"),
        ("GOOD BAAD", [0, 3], "GOOD"),
    ],
)
async def test_the_agent_trims_messages(stage: Stage, second: str, kept: list[int], prompt: str, convert: Any) -> None:
    desk = desk_of(thread := Thread(stage))

    async def agent(run: Any) -> None:
        if len(run.messages) == 4:
            run.messages[:] = [run.messages[at] for at in kept]
        await invoke(run, desk, input=[item_of(one["role"], one["content"], convert) for one in run.messages])

    await stage.turn(agent, with_images("GOOD"))
    await stage.turn(agent, with_images(second), "failed")
    await stage.turn(agent, "Go on")
    assert thread.prompts[2:] == [prompt]


async def test_the_agent_moves_a_rejected_file_to_a_summary(stage: Stage) -> None:
    desk = desk_of(thread := Thread(stage))

    async def agent(run: Any) -> None:
        run.messages[0] = run.messages[0] | {"id": "summary"}
        await invoke(run, desk, input=[item_of(one["role"], one["content"]) for one in run.messages])

    await stage.turn(lambda run: invoke(run, desk), with_images("BAAD"), "failed")
    await stage.turn(agent, "Go on")
    assert thread.prompts == ["BAAD", "note"]


async def test_the_agent_loads_a_file_into_a_message(stage: Stage) -> None:
    desk = desk_of(thread := Thread(stage))

    async def agent(run: Any) -> None:
        run.messages[0] = run.messages[0] | {"content": with_images("BAAD")["messages"][0]["content"]}
        await invoke(run, desk, input=[item_of(one["role"], one["content"]) for one in run.messages])

    await stage.turn(agent, "See upload 7", "failed")
    await stage.turn(agent, "Go on")
    assert thread.prompts == ["BAAD", "note"]
