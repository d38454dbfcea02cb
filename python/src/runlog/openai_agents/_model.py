"""Model calls as steps."""

import asyncio
from collections.abc import AsyncIterator, Callable, Coroutine
from typing import Any

from agents import Model, ModelBehaviorError, ModelResponse
from agents.items import TResponseOutputItem, TResponseStreamEvent

from .._calling import in_loop
from .._errors import StepFailed
from .._events import Json
from .._execution import Execution
from .._step import Step, current_attempt, current_step
from ._answer import Answer, response_of
from ._tools import show_missing_results


async def model_step(execution: Execution, name: str, ask: Callable[[], Coroutine[Any, Any, Json]]) -> Json:
    """Returns the stored answer of a model call, or makes the call. The caller can have an event loop of its own."""
    caller = asyncio.get_running_loop()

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

    return await in_loop(execution.hold.loop, perform())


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


class DurableModel(Proxy):
    """Streams the answer of a model into the run and records it. A new host gets the recorded answer."""

    def __init__(self, execution: Execution, model: Model, outer: Step | None) -> None:
        """`outer` is the step in which `invoke` was called."""
        super().__init__(model)
        self._execution, self._outer = execution, outer

    async def get_response(self, *arguments: Any, **options: Any) -> ModelResponse:
        if current_step() is not self._outer:  # a tool uses the model of its agent
            return await super().get_response(*arguments, **options)
        return response_of(await model_step(self._execution, "model", lambda: self._ask(arguments, options)))

    async def _ask(self, arguments: tuple[Any, ...], options: dict[str, Any]) -> Json:
        await show_missing_results(self._execution, options.get("input") or ())
        attempt = current_attempt.get()
        assert attempt is not None
        answer, response = Answer(attempt), None
        done: list[TResponseOutputItem] = []  # some providers leave the output of the last event empty
        try:
            async for event in self.original.stream_response(*arguments, **options):
                answer.stream(event)
                if event.type == "response.output_item.done":
                    done.append(event.item)
                elif event.type == "response.completed":
                    response = event.response
                elif event.type in ("response.failed", "response.incomplete", "error"):
                    raise ModelBehaviorError(f"the model's answer ended with {event.type}: {_reason_of(event)}")
        except NotImplementedError:  # the model cannot stream
            whole = await self.original.get_response(*arguments, **options)
            return answer.finish(whole.response_id, "", whole.output, whole.usage)
        if response is None:
            raise ModelBehaviorError("the model's stream ended before its answer was complete")
        return answer.finish(response.id, getattr(response, "model", ""), response.output or done, response.usage)


def _reason_of(event: Any) -> object:
    if event.type == "error":
        return event.message
    return event.response.error or event.response.incomplete_details
