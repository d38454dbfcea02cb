"""Wraps the SDK's `Model`, so that each model call is a step.

`model_step` runs or replays the step. `DurableModel` is the model of the top-level agent: it also streams the reply to
the run's readers, as far as the guardrails allow. Inner agents, which run inside a tool, use only `model_step`.
"""

import asyncio
import inspect
from collections.abc import AsyncIterator, Callable, Coroutine
from functools import partial
from operator import attrgetter
from typing import Any, NamedTuple

from agents import Model, ModelResponse
from agents.items import TResponseStreamEvent

from .._api_types import JsonObject
from .._call_ids import open_call_ids, without_suffix
from .._errors import StepFailed
from .._rejected_attachments import prompt_mark_of
from .._retry import Backoff
from .._runtime._threads import in_loop
from .._step import Step, current_attempt, current_step
from .._steps._execution import Execution
from .._steps._function_step import StepOptions, perform
from ._delayed_events import LiveEvents
from ._invoke_state import Invocation, for_the_sdk
from ._model_stream import ModelStream, name_of_model, usage_of_model
from ._reply_layout import order_of_results
from ._reply_recorder import ReplyEvents, ensure_call_ids, response_of

CallModel = Callable[[ModelStream], Coroutine[Any, Any, JsonObject]]
"""Makes a model call, and returns the value of its step. It tells the stream what the model has reported."""


class ModelArguments(NamedTuple):
    """The arguments with which the SDK calls a model."""

    positional: tuple[Any, ...]
    named: dict[str, Any]


async def model_step(
    invocation: Invocation, model: Model, request: ModelArguments, call_model: CallModel
) -> tuple[JsonObject, bool]:
    """Returns a model's reply, and whether this host has called the model. The caller can have its own event loop."""
    execution = invocation.execution
    name = f"{invocation.prefix}model"
    caller = asyncio.get_running_loop()

    streams: list[ModelStream] = []  # one for each attempt on this host
    # Retry a broken stream once. An inner agent (no `live_events`) gets no retry: its caller has seen the events.
    backoff = Backoff(attempts=2 if invocation.live_events else 1, delay=0, when=lambda _: streams[-1].is_broken)

    async def call(step: Step) -> JsonObject:
        # `_work` is the attempt behind the step. With `is_model_call`, a durable transport adds no step of its own.
        step._work.is_model_call = True
        if invocation.caller.stores_instructions:
            execution.store_instructions(step._work.name, _request_body_of(model, request))
        prompt = request.positional[1] if len(request.positional) > 1 else request.named.get("input")
        # The "mark" names the prompt's attachments in the record. Later runs read it to find those that were rejected.
        step._work.prompt_mark = prompt_mark_of(execution, prompt, name_of_model(model))
        stream = ModelStream(model)
        streams.append(stream)
        try:
            reply = await in_loop(caller, call_model(stream))
            return reply | step._work.prompt_mark
        finally:
            if stream.usage:
                step._work.count(stream.usage)

    def recall(record: JsonObject) -> None:
        """Counts the tokens of a step from an older version of this package, which has them only in its value."""
        is_from_older_version = not record.keys() & {"tookMs", "retried"}
        if is_from_older_version and (value := record.get("value")) and value["usage"]:
            execution.add_note({"usage": usage_of_model(value["model"], value["usage"])})

    async def stored_reply() -> Any:
        while True:
            try:
                return await perform(execution, name, call, StepOptions(backoff=backoff, recall=recall))
            except StepFailed as failure:
                # Without a stream, this host has not called the model, and the failure is replayed. Then call the
                # model again, unless the earlier host went on with other steps after that failure (then `is_next` is
                # False).
                has_failed_here = bool(streams)
                if has_failed_here or not execution.scopes.is_next(name):
                    raise for_the_sdk(failure) from None

    # Steps run in the host's event loop. Above, `in_loop` takes the model call back to the caller's loop.
    value: JsonObject = await in_loop(execution.held_run.loop, stored_reply())
    invocation.calls = [item for item in response_of(value).output if item.type == "function_call"]
    return value, bool(streams)


def _request_body_of(model: Model, request: ModelArguments) -> JsonObject:
    """Returns a call of a model in the form of a provider's request."""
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


def _taken_ids(execution: Execution) -> set[str]:
    """Returns the ids of the tool calls of earlier runs that still have no result."""
    still_open = [
        id
        for id in open_call_ids(execution.branch["messages"])
        if without_suffix(id) not in execution.has_result_by_call_id
    ]
    return {*still_open, *map(without_suffix, still_open)}


class ModelProxy(Model):
    """Passes all calls on to another model."""

    def __init__(self, original: Model, invocation: Invocation) -> None:
        self.original, self._invocation = original, invocation

    def __getattr__(self, name: str) -> Any:
        """The SDK reads attributes of models that are not part of the interface."""
        return getattr(self.original, name)

    def __copy__(self) -> "ModelProxy":
        copied = object.__new__(type(self))
        vars(copied).update(vars(self))
        return copied

    def __deepcopy__(self, _: object) -> "ModelProxy":
        """A copy still belongs to the same run."""
        return self.__copy__()

    def belongs_to(self, invocation: Invocation) -> bool:
        """Returns whether the calls are steps of an invocation."""
        return self._invocation is invocation

    async def get_response(self, *arguments: Any, **options: Any) -> ModelResponse:
        return await self.original.get_response(*arguments, **options)

    def stream_response(self, *arguments: Any, **options: Any) -> AsyncIterator[TResponseStreamEvent]:
        return self.original.stream_response(*arguments, **options)


# `__getattr__` is not called for methods that `Model` implements. Forward those to the original model, too.
for _name, _ in inspect.getmembers(Model, inspect.isfunction):
    if _name not in vars(ModelProxy):
        setattr(ModelProxy, _name, property(attrgetter(f"original.{_name}")))


class DurableModel(ModelProxy):
    """Streams a model's reply into the run and records it. A new host gets the recorded reply."""

    def __init__(self, model: Model, invocation: Invocation, live_events: LiveEvents, outer: Step | None) -> None:
        """`outer` is the step in which `invoke` was called."""
        super().__init__(model, invocation)
        self._live_events, self._outer = live_events, outer

    async def get_response(self, *arguments: Any, **options: Any) -> ModelResponse:
        if current_step() is not self._outer:  # user code calls this model inside its own step
            return await super().get_response(*arguments, **options)
        call_model = partial(self._call_model, arguments, options)
        value, _ = await model_step(self._invocation, self.original, ModelArguments(arguments, options), call_model)
        if value.get("held"):
            # `live_events` publishes the reply when the output guardrails have passed it.
            self._live_events.held_replies.append(value)
        return response_of(value)

    async def _call_model(self, arguments: tuple[Any, ...], options: dict[str, Any], stream: ModelStream) -> JsonObject:
        """Calls the model. Readers get nothing of its reply until the guardrails allow that."""
        attempt = current_attempt.get()
        checked = self._live_events.input_is_checked
        assert attempt is not None
        reply_events = ReplyEvents(attempt, self._invocation.execution)
        guarded = self._invocation.has_output_guardrails
        unpublished: list[Any] = []

        def publish(event: Any) -> None:
            unpublished.append(event)
            if checked.is_set() and not guarded:
                for one in unpublished:
                    reply_events.stream(one)
                unpublished.clear()

        async def streamed() -> JsonObject:
            return await stream.read(self.original.stream_response(*arguments, **options), publish)

        async def unstreamed() -> JsonObject:
            return stream.value_of(await self.original.get_response(*arguments, **options))

        # After a broken stream, the retry does not stream, so that the provider's client applies its own retries.
        # `failures` counts the failed attempts of a step, on all hosts.
        has_broken = self._invocation.execution.journal.retry_counts[attempt.name] > 0
        first, second = (unstreamed, streamed) if has_broken else (streamed, unstreamed)
        try:
            value = await first()
        except NotImplementedError:  # the model has only one of the two ways
            value = await second()

        ensure_call_ids(value["output"], attempt.step.key, _taken_ids(self._invocation.execution))
        # If the model got the last tool results in another order than their calls, later prompts must repeat that
        # order.
        if order := order_of_results(options.get("input", [])):
            value["results"] = order

        await checked.wait()
        has_calls = any(item["type"] == "function_call" for item in value["output"])
        # Output guardrails check only the final reply. Hold that reply back from readers until they have passed it.
        # A reply is not final if it has tool calls, or if the model says that its turn continues.
        if guarded and not has_calls and value.get("turn", {}).get("end_turn") is not False:
            return value | {"held": True}
        reply_events.finish(value)
        return value
