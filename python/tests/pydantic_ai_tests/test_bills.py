"""The cost of random chats is the provider's bill, or says that it is incomplete."""

import random
from typing import Any

import anthropic
import openai
import pytest
from pydantic_ai import Agent
from pydantic_ai.models.anthropic import AnthropicModel
from pydantic_ai.models.google import GoogleModel
from pydantic_ai.models.openai import OpenAIChatModel, OpenAIResponsesModel
from pydantic_ai.providers.anthropic import AnthropicProvider
from pydantic_ai.providers.google import GoogleProvider
from pydantic_ai.providers.openai import OpenAIProvider

import runlog
from billing_provider import BillingProvider
from cluster import Cluster
from random_bills import Chat, check_bills
from runlog.pydantic_ai import RunlogDurability, invoke
from seeds import seeds


def model_of(api: str, url: str, tier: str = "default") -> Any:
    """The clients' own retries are off, because Pydantic AI does not report them."""
    if api == "gemini":
        return GoogleModel("small", provider=GoogleProvider(api_key="none", base_url=url))
    if api == "anthropic":
        client = anthropic.AsyncAnthropic(api_key="none", base_url=url, max_retries=0)
        return AnthropicModel(
            "small", provider=AnthropicProvider(anthropic_client=client), settings={"service_tier": tier}
        )
    provider = OpenAIProvider(openai_client=openai.AsyncOpenAI(api_key="none", base_url=url, max_retries=0))
    return (OpenAIChatModel if api == "chat" else OpenAIResponsesModel)("small", provider=provider)


@pytest.mark.parametrize("api", [pytest.param("chat", marks=pytest.mark.short), "responses", "anthropic", "gemini"])
async def test_the_cost_is_the_bill_or_incomplete(priced_cluster: Cluster, api: str) -> None:
    def agent_for(chat: Chat) -> Any:
        writer = Agent(model_of(api, chat.provider.url), capabilities=[RunlogDurability()])

        @writer.tool_plain
        async def expert(input: str = "") -> str:
            return "Known."

        async def agent(run: runlog.Run) -> None:
            await Agent(writer.model, capabilities=[RunlogDurability()]).run("A title, please")  # without a stream
            await chat.between_calls()
            await invoke(run, writer)

        return agent

    hidden = [f"{form}: advisor" for form in ("stream", "body") if api == "anthropic"]
    await check_bills(priced_cluster, seeds(12), agent_for, hidden=hidden)


async def test_the_cost_is_incomplete_if_anthropic_chooses_the_tier(priced_cluster: Cluster) -> None:
    provider = BillingProvider(random.Random(1), lambda: None, ())

    async def agent(run: runlog.Run) -> None:
        await Agent(model_of("anthropic", provider.url, "auto"), capabilities=[RunlogDurability()]).run("Hello")

    async with provider.serving(), runlog.Client(priced_cluster.urls) as log:
        await log.record(agent, thread_id="unknown-tier")
    gaps = priced_cluster.get("/v1/stats", threadId="unknown-tier")["cost"]["gaps"]
    assert "repliesOfUnknownTier" in [gap.get("detail") for gap in gaps]
