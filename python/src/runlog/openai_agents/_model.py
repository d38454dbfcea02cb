"""Model calls as steps."""

import asyncio
from collections.abc import AsyncIterator, Callable, Coroutine
from typing import Any

from agents import Model, ModelBehaviorError, ModelResponse
from agents.items import TResponseOutputItem, TResponseStreamEvent

from .._calling import in_loop
from .._errors import StepFailed
from .._events import Json
from .._step import Step, current_attempt, current_step
from ._answer import Answer, answer_value, response_of
from ._display import Display
from ._invocation import Invocation


async def model_step(invocation: Invocation, ask: Callable[[], Coroutine[Any, Any, Json]]) -> Json:
    """Returns the stored answer of a model call, or makes the call. The caller can have an event loop of its own."""
    execution, name, caller = invocation.execution, f"{invocation.prefix}model", asyncio.get_running_loop()

    async def call(_: Step) -> Json:
        return await in_loop(caller, ask())

    async def perform() -> Json:
        while True:
            try:
                value: Json = await execution.perform(name, call, True, None)
            except StepFailed as failure:
                if failure.__cause__:  # the SDK decides by the type of the exception whether it tries again
                    raise failure.__cause__ from None
                # The failure is that of an earlier host. The call is made again, unless that host went another way.
                if not execution.is_next(name):
                    raise
            else:
                if tokens := value["usage"]:
                    execution.note({"usage": ({"model": value["model"]} if value["model"] else {}) | tokens})
                return value

    value = await in_loop(execution.hold.loop, perform())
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

    def __init__(self) -> None:
        self.end: Any = None
        """The event with the whole answer. A token limit can have cut that answer off."""
        self._items: list[TResponseOutputItem] = []  # some providers leave the output of the last event empty

    def add(self, event: Any) -> None:
        """Takes the next event. It raises if the model reports an error."""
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


def value_of(model: Model, response: ModelResponse) -> Json:
    """Returns the value of the step for an answer that came as a whole."""
    name = getattr(model, "model", None)
    return answer_value(response.response_id, name if isinstance(name, str) else "", response.output, response.usage)


class DurableModel(Proxy):
    """Streams the answer of a model into the run and records it. A new host gets the recorded answer."""

    def __init__(self, model: Model, invocation: Invocation, display: Display, outer: Step | None) -> None:
        """`outer` is the step in which `invoke` was called."""
        super().__init__(model)
        self._invocation, self._display, self._outer = invocation, display, outer

    async def get_response(self, *arguments: Any, **options: Any) -> ModelResponse:
        if current_step() is not self._outer:  # a step uses the model of the agent's copy
            return await super().get_response(*arguments, **options)
        value = await model_step(self._invocation, lambda: self._ask(arguments, options))
        if value.get("held"):
            self._display.hold_answer(value)
        return response_of(value)

    async def _ask(self, arguments: tuple[Any, ...], options: dict[str, Any]) -> Json:
        attempt, checked = current_attempt.get(), self._display.input_is_checked
        assert attempt is not None
        answer, stream, guarded = Answer(attempt), Stream(), self._invocation.has_output_guardrails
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
            value = value_of(self.original, await self.original.get_response(*arguments, **options))
        await checked.wait()
        if guarded and not any(item["type"] == "function_call" for item in value["output"]):
            return value | {"held": True}
        answer.finish(value)
        return value
