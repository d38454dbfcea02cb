"""The agent of Pydantic AI that runlog and DBOS run."""

import json
import uuid
from collections.abc import AsyncIterator, Awaitable, Callable
from typing import Any

from jobs import Outcome, reply_to
from pydantic_ai import (
    Agent,
    AgentRunResult,
    ModelMessage,
    ModelResponse,
    RequestUsage,
    TextPart,
    ToolCallPart,
    ToolReturnPart,
    UserPromptPart,
)
from pydantic_ai.capabilities import AbstractCapability
from pydantic_ai.models.function import AgentInfo, DeltaToolCall, DeltaToolCalls, FunctionModel


async def look_up(question: str) -> str:
    """Looks up the facts for a user message."""
    return reply_to(question)


def _next_part(messages: list[ModelMessage]) -> TextPart | ToolCallPart:
    """The model calls the tool, and then replies to its result."""
    last = messages[-1].parts[-1]
    if isinstance(last, ToolReturnPart):
        return TextPart(reply_to(str(last.content)))
    assert isinstance(last, UserPromptPart)
    return ToolCallPart("look_up", json.dumps({"question": last.content}), uuid.uuid4().hex)


async def _reply(messages: list[ModelMessage], _: AgentInfo) -> ModelResponse:
    # Without a usage, the library would estimate one from all messages.
    return ModelResponse([_next_part(messages)], usage=RequestUsage(input_tokens=1, output_tokens=1))


async def _reply_in_one_chunk(messages: list[ModelMessage], _: AgentInfo) -> AsyncIterator[str | DeltaToolCalls]:
    """runlog always asks for a stream, because readers can follow the run. DBOS does not."""
    part = _next_part(messages)
    if isinstance(part, TextPart):
        yield part.content
    else:
        yield {0: DeltaToolCall(part.tool_name, part.args_as_json_str(), tool_call_id=part.tool_call_id)}


def assistant(tool: Callable[[str], Awaitable[str]], durability: AbstractCapability[Any]) -> Agent[None, str]:
    """Returns the agent. `tool` is `look_up`, in the form that the system needs."""
    model = FunctionModel(_reply, stream_function=_reply_in_one_chunk)
    return Agent(model, name="assistant", tools=[tool], capabilities=[durability])


def outcome_of(result: AgentRunResult[Any]) -> Outcome:
    """Returns the result of a turn."""
    return {"text": result.output, "messages": len(result.all_messages())}
