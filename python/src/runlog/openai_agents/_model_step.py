"""Runs a model call as a step, or replays its stored reply.

Steps run in the event loop of the host. An agent inside a tool can have an event loop of its own, so the model call
itself goes back to the loop of its caller. Such an agent is called an inner agent.
"""

import asyncio
from collections.abc import Callable, Coroutine
from typing import Any, NamedTuple

from agents import Model

from .._api_types import JsonObject
from .._errors import StepFailed
from .._rejected_attachments import prompt_mark_of
from .._retry import Backoff
from .._runtime._threads import in_loop
from .._step import Step
from .._steps._function_step import StepOptions, run_step
from ._call_usage import CallUsage, requested_by
from ._invoke_state import Invocation, for_the_sdk
from ._reply_codec import response_of
from ._stream_reply_collection import ModelStream, name_of_model

CallModel = Callable[[ModelStream], Coroutine[Any, Any, JsonObject]]
"""Makes a model call, and returns the value of its step. It tells the stream what the model has reported."""


class ModelArguments(NamedTuple):
    """The arguments with which the SDK calls a model."""

    positional: tuple[Any, ...]
    named: dict[str, Any]

    @property
    def prompt(self) -> Any:
        """The argument `input`, which follows the instructions."""
        return self.positional[1] if len(self.positional) > 1 else self.named.get("input")

    @property
    def tools(self) -> list[Any]:
        """The argument `tools`, which follows the settings."""
        return [*(self.positional[3] if len(self.positional) > 3 else self.named.get("tools", ()))]

    @property
    def settings(self) -> Any:
        """The argument `model_settings`, which follows the input."""
        return self.positional[2] if len(self.positional) > 2 else self.named.get("model_settings")

    def with_prompt(self, prompt: Any) -> "ModelArguments":
        """Returns the arguments with another `input`."""
        if len(self.positional) > 1:
            return self._replace(positional=(self.positional[0], prompt, *self.positional[2:]))
        return self._replace(named=self.named | {"input": prompt})


class ModelStep:
    """One model call, with all its attempts on this host."""

    def __init__(self, invocation: Invocation, model: Model, request: ModelArguments, call_model: CallModel) -> None:
        self._invocation = invocation
        self._execution = invocation.execution
        self._model = model
        self._request = request
        self._call_model = call_model
        self._name = f"{invocation.prefix}model"
        self._loop_of_caller = asyncio.get_running_loop()
        self._streams: list[ModelStream] = []  # one for each attempt

    @property
    def has_called_model(self) -> bool:
        """Whether this host has called the model. Otherwise the step's outcome is replayed."""
        return bool(self._streams)

    async def run(self) -> JsonObject:
        """Returns the model's reply, as the value of the step.

        It also puts the reply's function calls into `invocation.calls`, where a handoff looks up the id of its call.
        """
        reply: JsonObject = await in_loop(self._execution.held_run.loop, self._perform())
        self._invocation.calls = [item for item in response_of(reply).output if item.type == "function_call"]
        return reply

    async def _perform(self) -> Any:
        # Retry a broken stream once. An inner agent gets no retry, because its caller has seen the stream's events.
        attempts = 2 if self._invocation.is_top_level else 1
        backoff = Backoff(attempts=attempts, delay=0, when=lambda _: self._streams[-1].is_broken)
        while True:
            options = StepOptions(backoff=backoff, on_replay=self._count_tokens_of_old_record)
            try:
                return await run_step(self._execution, self._name, self._attempt, options)
            except StepFailed as failure:
                if not self._may_call_again():
                    raise for_the_sdk(failure) from None

    def _may_call_again(self) -> bool:
        """A replayed failure leads to a new model call, unless the earlier host went on with other steps after it."""
        # `is_next` is true if the replay is over, or if the earlier host has called the model again, too.
        return not self.has_called_model and self._execution.scopes.is_next(self._name)

    async def _attempt(self, step: Step) -> JsonObject:
        attempt = step._work  # the Attempt behind the public Step, which collects the fields of the record
        # The model's HTTP client can use `transport_for`, which makes each request a step. This flag prevents that.
        attempt.is_model_call = True
        if self._invocation.caller.stores_instructions:
            self._execution.store_instructions(attempt.name, _request_body_of(self._model, self._request))
        # The "mark" names the prompt's attachments in the record. Later runs read it to find those that were rejected.
        attempt.prompt_mark = prompt_mark_of(self._execution, self._request.prompt, name_of_model(self._model))
        requested = requested_by(name_of_model(self._model), self._request.settings, self._request.prompt)
        with CallUsage(attempt.model_calls.begin(attempt.name, requested)) as usage:
            self._streams.append(stream := ModelStream(self._model, usage))
            reply = await in_loop(self._loop_of_caller, self._call_model(stream))
        return reply | attempt.prompt_mark

    def _count_tokens_of_old_record(self, record: JsonObject) -> None:
        """Counts the tokens of an old step record, which has them only in its value."""
        # Only old records lack `tookMs`. `retried` marks a record of a failed run, whose tokens do not count here.
        is_old = not record.keys() & {"tookMs", "retried"}
        reply = record.get("value")
        if is_old and reply and reply["usage"]:
            self._execution.add_note({"usage": ({"model": reply["model"]} if reply["model"] else {}) | reply["usage"]})


def _request_body_of(model: Model, request: ModelArguments) -> JsonObject:
    """Returns a call of a model in the form of a provider's request, which `store_instructions` reads."""
    names = ("system_instructions", "input", "model_settings", "tools", "output_schema", "handoffs")
    given = dict(zip(names, request.positional, strict=False)) | request.named
    tools = [*(tool.name for tool in given["tools"]), *(handoff.tool_name for handoff in given["handoffs"])]
    settings, schema = vars(given["model_settings"]), given["output_schema"]
    return {
        "model": name_of_model(model) or None,
        **settings,
        **(settings.get("extra_args") or {}),
        "response_format": schema and schema.name(),
        "instructions": given["system_instructions"],
        "input": given["input"],
        "tools": [{"name": tool} for tool in tools],
    }
