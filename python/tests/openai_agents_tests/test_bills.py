"""The cost of random chats with an agent that has an inner agent."""

import random
from typing import Any

import openai
import pytest
from agents import (
    Agent,
    ModelSettings,
    OpenAIChatCompletionsModel,
    OpenAIResponsesModel,
    RunConfig,
    set_tracing_disabled,
)

import runlog
from billing_provider import BillingProvider
from cluster import Cluster
from random_bills import Chat, check_bills
from runlog.openai_agents import invoke
from seeds import seeds
from stage import Stage

pytestmark = pytest.mark.short
set_tracing_disabled(True)


@pytest.mark.parametrize(
    ("model_class", "on_stream"), [(OpenAIChatCompletionsModel, lambda _: None), (OpenAIResponsesModel, None)]
)
async def test_the_cost_is_the_bill_or_incomplete(priced_cluster: Cluster, model_class: Any, on_stream: Any) -> None:
    def agent_for(chat: Chat) -> Any:
        # The client's own retries are off, because the SDK does not report them.
        model = model_class("small", openai.AsyncOpenAI(api_key="none", base_url=chat.provider.url, max_retries=0))
        tier = chat.choice("tier", None, {"service_tier": "priority"}, {"service_tier": "flex"})
        options: Any = {"model": model, "model_settings": ModelSettings(include_usage=True, extra_args=tier)}

        async def output_of(result: Any) -> str:
            await chat.between_calls()
            return str(result.final_output)

        expert = Agent("expert", **options).as_tool(
            "expert", "Knows.", custom_output_extractor=output_of, on_stream=on_stream
        )
        return lambda run: invoke(run, Agent("writer", tools=[expert], **options))

    await check_bills(priced_cluster, seeds(18), agent_for)


@pytest.mark.parametrize(
    ("model_class", "config"),
    [(OpenAIChatCompletionsModel, None), (OpenAIResponsesModel, RunConfig(trace_include_sensitive_data=False))],
)
async def test_a_reply_of_an_unknown_model_leaves_the_cost_open(
    priced_cluster: Cluster, model_class: Any, config: RunConfig | None
) -> None:
    provider = BillingProvider(random.Random(0), lambda: None)
    async with provider.serving(), runlog.Client(priced_cluster.urls) as log:
        model = model_class("small", openai.AsyncOpenAI(api_key="none", base_url=provider.url))
        expert = Agent("expert", model=model).as_tool("expert", "Knows.", run_config=config)
        writer = Agent("writer", model=model, model_settings=ModelSettings(include_usage=True), tools=[expert])
        await (stage := Stage(priced_cluster, log)).turn(lambda run: invoke(run, writer))
    stats = priced_cluster.get("/v1/stats", threadId=stage.thread_id)
    tokens, gaps = stats["tokens"], stats["cost"]["gaps"]
    assert (tokens["inputTokens"], tokens["complete"]) == (sum(one.input for one in provider.passes), True)
    assert [(gap["reason"], gap["detail"]) for gap in gaps] == [("unpriced_count", "repliesOfUnknownModel")]
