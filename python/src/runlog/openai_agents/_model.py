"""Model calls as steps."""

import asyncio
from collections.abc import AsyncIterator, Callable, Coroutine
from typing import Any

from agents import Model, ModelBehaviorError, ModelResponse
from agents.items import TResponseOutputItem, TResponseStreamEvent

from .._errors import StepFailed
from .._events import Json
from .._runtime._calling import in_loop
from .._step import Step, current_attempt, current_step
from .._steps._function_task import Options, perform
from ._answer import Answer, answer_value, response_of, tokens_of
from ._display import Display
from ._invocation import Invocation, for_the_sdk

Ask = Callable[["Stream"], Coroutine[Any, Any, Json]]
"""Makes a model call, and returns the value of its step. It tells the stream what the model has reported."""


async def model_step(invocation: Invocation, model: Model, ask: Ask) -> Json:
    """Returns the stored answer of a model call, or makes the call. The caller can have an event loop of its own."""
    execution, name, caller = invocation.execution, f"{invocation.prefix}model", asyncio.get_running_loop()

    made: list[Stream] = []

    async def call(step: Step) -> Json:
        made.append(stream := Stream(model))
        try:
            return await in_loop(caller, ask(stream))
        finally:
            if stream.usage:
                step._work.count(stream.usage)

    def recall(record: Json) -> None:
        """Earlier versions have stored the tokens only in the value."""
        if not record.keys() & {"tookMs", "retried"} and (value := record.get("value")) and value["usage"]:
            execution.note({"usage": _usage_of(value["model"], value["usage"])})

    async def answer() -> Json:
        while True:
            try:
                value: Json = await perform(execution, name, call, Options(recall=recall))
            except StepFailed as failure:
                # After the failure of an earlier host, the call is made again, unless that host went another way.
                if made or not execution.scopes.is_next(name):
                    raise for_the_sdk(failure) from None
            else:
                return value

    value = await in_loop(execution.hold.loop, answer())
    invocation.calls = [item for item in response_of(value).output if item.type == "function_call"]
    return value


class Proxy(Model):
    """Passes all calls on to another model."""

    def __init__(self, original: Model) -> None:
        self.original = original

    def __getattr__(self, name: str) -> Any:
        """The SDK asks models for abilities that are not part of the interface."""
        return getattr(self.original, name)

    def get_retry_advice(self, request: Any) -> Any:
        """Newer versions of the SDK ask this before they repeat a call."""
        return self.__getattr__("get_retry_advice")(request)

    async def get_response(self, *arguments: Any, **options: Any) -> ModelResponse:
        return await self.original.get_response(*arguments, **options)

    def stream_response(self, *arguments: Any, **options: Any) -> AsyncIterator[TResponseStreamEvent]:
        return self.original.stream_response(*arguments, **options)


class Stream:
    """Collects the answer from the events of a model."""

    def __init__(self, model: Model) -> None:
        self._name = name if isinstance(name := getattr(model, "model", None), str) else ""
        self.usage = _usage_of(self._name, {})
        """The model and its tokens, as far as they are known. A call that fails can have some."""
        self.end: Any = None
        """The event with the whole answer. A token limit can have cut that answer off."""
        self._items: list[TResponseOutputItem] = []  # some providers leave the output of the last event empty

    def add(self, event: Any) -> None:
        """Takes the next event. It raises if the model reports an error."""
        if event.type in ("response.completed", "response.incomplete", "response.failed"):
            self.usage = _usage_of(getattr(event.response, "model", "") or self._name, tokens_of(event.response.usage))
        if event.type == "response.output_item.done":
            self._items.append(event.item)
        elif event.type in ("response.completed", "response.incomplete"):
            self.end = event
        elif event.type in ("response.failed", "error"):
            reason = event.message if event.type == "error" else event.response.error
            raise ModelBehaviorError(f"the model's answer ended with {event.type}: {reason}")

    def value(self) -> Json:
        """Returns the value of the step."""
        if self.end is None:
            raise ModelBehaviorError("the model's stream ended before its answer was complete")
        response = self.end.response
        return answer_value(response.id, getattr(response, "model", ""), response.output or self._items, response.usage)

    def value_of(self, response: ModelResponse) -> Json:
        """Returns the value of the step for an answer that came as a whole."""
        self.usage = _usage_of(self._name, tokens_of(response.usage))
        return answer_value(response.response_id, self._name, response.output, response.usage)


def _usage_of(model: str, tokens: Json) -> Json:
    return ({"model": model} if model else {}) | tokens


class DurableModel(Proxy):
    """Streams the answer of a model into the run and records it. A new host gets the recorded answer."""

    def __init__(self, model: Model, invocation: Invocation, display: Display, outer: Step | None) -> None:
        """`outer` is the step in which `invoke` was called."""
        super().__init__(model)
        self._invocation, self._display, self._outer = invocation, display, outer

    async def get_response(self, *arguments: Any, **options: Any) -> ModelResponse:
        if current_step() is not self._outer:  # a step uses the model of the agent's copy
            return await super().get_response(*arguments, **options)
        value = await model_step(self._invocation, self.original, lambda stream: self._ask(stream, arguments, options))
        if value.get("held"):
            self._display.hold_answer(value)
        return response_of(value)

    async def _ask(self, stream: Stream, arguments: tuple[Any, ...], options: dict[str, Any]) -> Json:
        attempt, checked = current_attempt.get(), self._display.input_is_checked
        assert attempt is not None
        answer, guarded = Answer(attempt), self._invocation.has_output_guardrails
        unshown: list[Any] = []
        try:
            async for event in self.original.stream_response(*arguments, **options):
                stream.add(event)
                unshown.append(event)
                if checked.is_set() and not guarded:
                    for one in unshown:
                        answer.stream(one)
                    unshown.clear()
            value = stream.value()
        except NotImplementedError:  # the model cannot stream
            value = stream.value_of(await self.original.get_response(*arguments, **options))
        await checked.wait()
        if guarded and not any(item["type"] == "function_call" for item in value["output"]):
            return value | {"held": True}
        answer.finish(value)
        return value
