"""LiteLLM in your own loop. It has no state and no approvals, so the transcript is its whole history.

pip install litellm

LiteLLM ignores the client for Gemini, OpenRouter and DeepSeek. For Anthropic and Gemini, pass its `AsyncHTTPHandler`
with the transport. Never set `aclient_session`: it is global, and mixes up users.
"""

import asyncio
import json
import os

import litellm
from openai import AsyncOpenAI, DefaultAsyncHttpxClient

import runlog
from runlog.models import bind_to_run, durable_tool, history_for, tool_key, transport_for

SCHEMA = {"name": "charge", "parameters": {"type": "object", "properties": {"euros": {"type": "number"}}}}
REQUEST = {"model": "openai/gpt-4.1", "tools": [{"type": "function", "function": SCHEMA}]}


@durable_tool
async def charge(euros: float, tool_call_id: str) -> str:
    """Charges the customer."""
    return f"Paid {euros} euros, receipt {tool_key()}"


async def agent(run: runlog.Run) -> None:
    """Runs one turn."""
    openai = AsyncOpenAI(http_client=DefaultAsyncHttpxClient(transport=transport_for(run)))
    messages = (await history_for(run, "openai", model="gpt-4.1"))["messages"]  # with `model`, it keeps the reasoning
    while True:
        reply = (await litellm.acompletion(**REQUEST, messages=messages, client=openai)).choices[0].message
        if not reply.tool_calls:
            return
        messages.append(reply.model_dump(exclude_none=True))
        for call in reply.tool_calls:
            try:
                result = await bind_to_run(charge, run)(**json.loads(call.function.arguments), tool_call_id=call.id)
            except runlog.RunlogError:
                raise
            except Exception as error:  # of the tool
                result = str(error)
            messages.append({"role": "tool", "tool_call_id": call.id, "content": result})


async def main() -> None:
    """Hosts the runs of the node at RUNLOG_SERVER."""
    async with runlog.Client([os.environ["RUNLOG_SERVER"]]) as log:
        await log.serve(agent)


if __name__ == "__main__":
    asyncio.run(main())
