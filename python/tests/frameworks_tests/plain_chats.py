"""Each framework as its own guide uses it, without runlog, and with the tools of its recipe.

A function gets the user's messages, each with the decision about the calls of that turn.
"""

import asyncio
import json
from typing import Any

from openai import AsyncOpenAI

type Turns = list[tuple[str, bool]]


async def strands(recipe: Any, turns: Turns) -> None:
    model = recipe.OpenAIModel(client=AsyncOpenAI(), model_id="gpt-5.5")
    cashier = recipe.Agent(model, tools=recipe.TOOLS, callback_handler=None)
    for text, approves in turns:
        result = await cashier.invoke_async(text)
        while result.interrupts:
            responses = [{"interruptId": one.id, "response": approves} for one in result.interrupts]
            result = await cashier.invoke_async([{"interruptResponse": one} for one in responses])


async def microsoft(recipe: Any, turns: Turns) -> None:
    client = recipe.OpenAIChatCompletionClient(model="gpt-5.5", async_client=AsyncOpenAI())
    cashier = recipe.Agent(client, tools=recipe.TOOLS)
    session = cashier.create_session()
    for text, approves in turns:
        response = await cashier.run(text, session=session)
        while response.user_input_requests:
            responses = [one.to_function_approval_response(approves) for one in response.user_input_requests]
            response = await cashier.run(recipe.Message("user", responses), session=session)


async def agno(recipe: Any, turns: Turns) -> None:
    options = {"tools": recipe.TOOLS, "db": recipe.InMemoryDb(), "add_history_to_context": True, "telemetry": False}
    cashier = recipe.Agent(model=recipe.OpenAIChat(id="gpt-5.5"), session_id="chat", **options)
    for text, approves in turns:
        output = await cashier.arun(text)
        while output.is_paused:
            for requirement in output.active_requirements:
                (requirement.confirm if approves else requirement.reject)()
            output = await cashier.acontinue_run(run_id=output.run_id, requirements=output.requirements)


async def llamaindex(recipe: Any, turns: Turns) -> None:
    cashier = recipe.FunctionAgent(llm=recipe.OpenAI(model="gpt-5.5"), tools=recipe.TOOLS)
    ctx, memory = recipe.Context(cashier), recipe.ChatMemoryBuffer.from_defaults(llm=cashier.llm)
    for text, approves in turns:
        handler = cashier.run(user_msg=text, ctx=ctx, memory=memory)
        async for event in handler.stream_events():
            if isinstance(event, recipe.InputRequiredEvent):
                handler.ctx.send_event(recipe.HumanResponseEvent(response="yes" if approves else "no"))
        await handler


async def litellm(recipe: Any, turns: Turns) -> None:
    messages: list[Any] = []
    for text, _ in turns:
        messages.append({"role": "user", "content": text})
        while messages[-1]["role"] != "assistant":
            reply = (await recipe.litellm.acompletion(**recipe.REQUEST, messages=messages)).choices[0].message
            messages.append(reply.model_dump(exclude_none=True))
            for call in reply.tool_calls or ():
                result = await recipe.charge(**json.loads(call.function.arguments), tool_call_id=call.id)
                messages.append({"role": "tool", "tool_call_id": call.id, "content": result})


async def crewai(recipe: Any, turns: Turns) -> None:
    """The app keeps the history: the user's messages, and what each kickoff has added."""
    messages: list[Any] = []
    for text, _ in turns:
        options = {"llm": recipe.LLM(model="openai/gpt-5.5"), "tools": [recipe.tool(recipe.charge)]}
        cashier = recipe.Agent(role="Cashier", goal="Take payments", backstory="You work in a shop.", **options)
        messages.append({"role": "user", "content": text})
        output = await asyncio.to_thread(cashier.kickoff, messages)
        messages += output.messages[len(messages) + 1 :]  # after the system prompt and the given messages
