"""An agent of CrewAI. It keeps nothing between two kickoffs, so the transcript is its whole history.

pip install crewai

`conversational`, `state` and `tools_requiring_approval` fail the run. A `Crew` takes no history.
"""

import asyncio
import os

from crewai import LLM, Agent
from crewai.tools import tool
from openai import DefaultHttpxClient, OpenAI

import runlog
from runlog.models import bind_to_run, durable_tool, history_for, tool_key, transport_for


@durable_tool
async def charge(euros: float) -> str:
    """Charges the customer."""
    return f"Paid {euros} euros, receipt {tool_key()}"


async def agent(run: runlog.Run) -> None:
    """Runs one turn."""
    llm = LLM(model="openai/gpt-5.5")
    # This is private, but `client_params` raises for an HTTP client.
    llm._client = OpenAI(http_client=DefaultHttpxClient(transport=transport_for(run)))
    tools = [tool(bind_to_run(charge, run))]
    cashier = Agent(role="Cashier", goal="Take payments", backstory="You work in a shop.", llm=llm, tools=tools)
    if cashier.conversational or cashier.state or cashier.tools_requiring_approval:
        # These need `handle_turn`, which keeps them on this host. `kickoff` would ask nobody, and keep no state.
        raise TypeError(
            "This recipe has no conversational mode. Use run.interrupt for approvals, run.recall for state."
        )
    messages = (await history_for(run, "openai"))["messages"]
    names = {call["id"]: call["function"]["name"] for one in messages for call in one.get("tool_calls", ())}
    for message in messages:
        if message["role"] == "tool":
            message["name"] = names[message["tool_call_id"]]  # as CrewAI has sent it
    await asyncio.to_thread(cashier.kickoff, messages)


async def main() -> None:
    """Hosts the runs of the node at RUNLOG_SERVER."""
    async with runlog.Client([os.environ["RUNLOG_SERVER"]]) as log:
        await log.serve(agent)


if __name__ == "__main__":
    asyncio.run(main())
