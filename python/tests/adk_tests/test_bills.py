"""The cost of random chats is the provider's bill, or says that it is incomplete."""

from collections.abc import AsyncGenerator
from typing import Any

import pytest
from google import genai
from google.adk import Agent
from google.adk.agents.run_config import RunConfig, StreamingMode
from google.adk.apps import App
from google.adk.apps.app import EventsCompactionConfig
from google.adk.models import BaseLlm, Gemini, LlmRequest, LlmResponse
from google.genai.types import Content, FinishReason, GenerateContentResponseUsageMetadata, Part

import runlog
from cluster import Cluster
from random_bills import Chat, check_bills
from runlog.adk import invoke
from seeds import seeds
from stage import user_input


@pytest.mark.parametrize("mode", [StreamingMode.SSE, StreamingMode.NONE])
async def test_the_cost_is_the_bill_or_incomplete(priced_cluster: Cluster, mode: StreamingMode) -> None:
    def agent_for(chat: Chat) -> Any:
        client = genai.Client(api_key="none", vertexai=False, http_options={"base_url": chat.provider.url})
        writer = Agent(name="writer", model=Gemini(model="small", client=client))
        compaction = EventsCompactionConfig(compaction_interval=1, overlap_size=0)
        app = App(name="bills", root_agent=writer, events_compaction_config=compaction)

        async def agent(run: runlog.Run) -> None:
            await invoke(run, app, run_config=RunConfig(streaming_mode=mode))
            await chat.between_calls()

        return agent

    await check_bills(priced_cluster, seeds(18), agent_for)


class OtherProvider(BaseLlm):
    async def generate_content_async(self, llm_request: LlmRequest, stream: bool) -> AsyncGenerator[LlmResponse]:
        usage = GenerateContentResponseUsageMetadata(prompt_token_count=700, candidates_token_count=70)
        content = Content(role="model", parts=[Part(text="Hello")])
        yield LlmResponse(content=content, usage_metadata=usage, finish_reason=FinishReason.STOP)


async def test_the_cost_of_another_provider_is_incomplete(priced_cluster: Cluster) -> None:
    async def agent(run: runlog.Run) -> None:
        await invoke(run, Agent(name="writer", model=OtherProvider(model="small")))

    async with runlog.Client(priced_cluster.urls) as log:
        await log.record(agent, run_id=await log.ask(user_input("Hello"), thread_id="other-provider"))
    stats = priced_cluster.get("/v1/stats", threadId="other-provider")
    assert stats["tokens"]["complete"]
    assert stats["cost"]["usd"] > 0
    assert [gap["detail"] for gap in stats["cost"]["gaps"]] == ["repliesOfUnknownTier"]
