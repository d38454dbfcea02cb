"""The agent of the OpenAI Agents SDK that runlog and DBOS run."""

import json
import uuid
from collections.abc import Awaitable, Callable
from typing import Any, NoReturn

from agents import Agent, Model, ModelResponse, RunResult, Usage, function_tool, set_tracing_disabled
from agents.items import TResponseOutputItem
from jobs import Outcome, reply_to
from openai.types.responses import ResponseFunctionToolCall, ResponseOutputMessage, ResponseOutputText

set_tracing_disabled(True)  # the SDK would send its traces to OpenAI


async def look_up(question: str) -> str:
    """Looks up the facts for a user message."""
    return reply_to(question)


class ScriptedModel(Model):
    """Calls the tool, and then replies to its result."""

    async def get_response(self, system_instructions: str | None, input: Any, *_: Any, **__: Any) -> ModelResponse:
        """Returns the whole reply at once."""
        last, id = input[-1], uuid.uuid4().hex
        item: TResponseOutputItem
        if last.get("type") == "function_call_output":
            text = ResponseOutputText(type="output_text", text=reply_to(last["output"]), annotations=[])
            item = ResponseOutputMessage(type="message", id=id, role="assistant", status="completed", content=[text])
        else:
            arguments = json.dumps({"question": last["content"]})
            item = ResponseFunctionToolCall(type="function_call", call_id=id, name="look_up", arguments=arguments)
        return ModelResponse(output=[item], usage=Usage(), response_id=None)

    def stream_response(self, *_: Any, **__: Any) -> NoReturn:
        """`DBOSRunner.run` does not stream. So runlog gets no stream either, and both do the same work."""
        raise NotImplementedError


def assistant(tool: Callable[[str], Awaitable[str]]) -> Agent[None]:
    """Returns the agent. `tool` is `look_up`, in the form that the system needs."""
    return Agent(name="assistant", model=ScriptedModel(), tools=[function_tool(tool)])


def outcome_of(result: RunResult) -> Outcome:
    """Returns the result of a turn."""
    return {"text": result.final_output, "messages": len(result.to_input_list())}
