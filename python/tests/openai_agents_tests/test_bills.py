"""The cost of random chats with an agent that has an inner agent."""

from typing import Any

import openai
import pytest
from agents import Agent, ModelSettings, OpenAIChatCompletionsModel, OpenAIResponsesModel, set_tracing_disabled

from cluster import Cluster
from random_bills import Chat, check_bills
from runlog.openai_agents import invoke
from seeds import seeds

pytestmark = pytest.mark.short
set_tracing_disabled(True)


@pytest.mark.parametrize("model_class", [OpenAIChatCompletionsModel, OpenAIResponsesModel])
async def test_the_cost_is_the_bill_or_incomplete(priced_cluster: Cluster, model_class: Any) -> None:
    def agent_for(chat: Chat) -> Any:
        # The client's own retries are off, because the SDK does not report them.
        model = model_class("small", openai.AsyncOpenAI(api_key="none", base_url=chat.provider.url, max_retries=0))
        tier = chat.choice("tier", None, {"service_tier": "priority"}, {"service_tier": "flex"})
        options: Any = {"model": model, "model_settings": ModelSettings(include_usage=True, extra_args=tier)}

        async def output_of(result: Any) -> str:
            await chat.between_calls()
            return str(result.final_output)

        expert = Agent("expert", **options).as_tool("expert", "Knows.", custom_output_extractor=output_of)
        return lambda run: invoke(run, Agent("writer", tools=[expert], **options))

    await check_bills(priced_cluster, seeds(18), agent_for, hidden=["body: router", "body: tier"])
