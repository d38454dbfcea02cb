"""However a provider ends a reply, readers and the next prompt keep its text. The chat models are the real ones."""

from typing import Any

import pytest
from graphs import runs
from langchain.agents import create_agent
from langchain.agents.middleware import wrap_tool_call
from langchain_openai import ChatOpenAI
from versions import since

from endings import CHARGE, ENDINGS, TEXT, Script, endings_of, first_turn
from runlog.langgraph import durable_tools
from stage import Stage


def charge(euros: int) -> str:
    """Charges the card."""
    return f"Paid {euros}"


def agent_of(api: str, script: Script, **options: Any) -> Any:
    options |= {"model": "m", "api_key": "none", "base_url": script.url}
    if api == "anthropic":
        model = pytest.importorskip("langchain_anthropic").ChatAnthropic(**options)
    elif api == "gemini":
        model = pytest.importorskip("langchain_google_genai").ChatGoogleGenerativeAI(**options)
    else:
        model = ChatOpenAI(use_responses_api=api == "responses", **options)
    return runs(create_agent(model, [charge], middleware=[wrap_tool_call(durable_tools())]))


@since("langchain", "1.7")
@pytest.mark.parametrize("streams", [True, False])
@pytest.mark.parametrize(("api", "ending"), endings_of(*ENDINGS))
async def test_the_text_stays(stage: Stage, mock_url: str, api: str, ending: str | None, streams: bool) -> None:
    script = Script(mock_url, ending=ending)
    is_sent_back = (api, ending) != ("openai", "refusal")  # LangChain leaves that out, also without runlog
    agent = agent_of(api, script, disable_streaming=not streams)
    assert await first_turn(stage, script, agent) == ([TEXT], is_sent_back)


@pytest.mark.parametrize("api", ENDINGS)
async def test_the_text_before_a_call_stays(stage: Stage, mock_url: str, api: str) -> None:
    script = Script(mock_url, calls=[CHARGE])
    assert await first_turn(stage, script, agent_of(api, script)) == ([TEXT, "Paid 300", "Later 2"], True)
