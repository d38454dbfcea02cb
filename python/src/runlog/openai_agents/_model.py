"""Model calls as steps."""

from collections.abc import AsyncIterator
from typing import Any

from agents import Model, ModelBehaviorError, ModelProvider, ModelResponse
from agents.items import TResponseOutputItem, TResponseStreamEvent

from .._errors import StepFailed
from .._events import Json
from .._run import Run
from .._step import Step, current_attempt, current_step
from ._answer import Answer, restore_item, usage_of
from ._tools import show_missing_results


class DurableModel(Model):
    """Streams the answer of a model into the run and records it. A new host gets the recorded answer."""

    def __init__(self, run: Run, model: Model, outer: Step | None) -> None:
        """`outer` is the step in which `invoke` was called."""
        self._run, self._model, self._outer = run, model, outer

    def __getattr__(self, name: str) -> Any:
        """The SDK asks models for abilities that are not part of the interface."""
        return getattr(self._model, name)

    def get_retry_advice(self, request: Any) -> Any:
        """Newer versions of the SDK ask this before they repeat a call."""
        return self.__getattr__("get_retry_advice")(request)

    async def get_response(self, *arguments: Any, **options: Any) -> ModelResponse:
        if current_step() is not self._outer:  # an agent that is a tool has inherited this model
            return await self._model.get_response(*arguments, **options)

        async def ask(_: Step) -> Json:
            await show_missing_results(self._run, options.get("input") or ())
            return await self._ask(arguments, options)

        while True:
            try:
                recorded = await self._run.step("model", ask)
                break
            except StepFailed as failure:
                if failure.__cause__:  # the SDK decides by the type of the exception whether it tries again
                    raise failure.__cause__ from None
                # The failure is that of an earlier host, so the call is made again.
        if tokens := recorded["usage"]:
            self._run._execution.note({"usage": ({"model": recorded["model"]} if recorded["model"] else {}) | tokens})
        output = [restore_item(item) for item in recorded["output"]]
        return ModelResponse(output=output, usage=usage_of(tokens), response_id=recorded["id"])

    def stream_response(self, *arguments: Any, **options: Any) -> AsyncIterator[TResponseStreamEvent]:
        """Only an agent that is a tool streams through this model."""
        return self._model.stream_response(*arguments, **options)

    async def _ask(self, arguments: tuple[Any, ...], options: dict[str, Any]) -> Json:
        attempt = current_attempt.get()
        assert attempt is not None
        answer, response = Answer(attempt), None
        done: list[TResponseOutputItem] = []  # some providers leave the output of the last event empty
        try:
            async for event in self._model.stream_response(*arguments, **options):
                answer.stream(event)
                if event.type == "response.output_item.done":
                    done.append(event.item)
                elif event.type == "response.completed":
                    response = event.response
                elif event.type in ("response.failed", "response.incomplete", "error"):
                    raise ModelBehaviorError(f"the model's answer ended with {event.type}: {_reason_of(event)}")
        except NotImplementedError:  # the model cannot stream
            whole = await self._model.get_response(*arguments, **options)
            return answer.finish(whole.response_id, "", whole.output, whole.usage)
        if response is None:
            raise ModelBehaviorError("the model's stream ended before its answer was complete")
        return answer.finish(response.id, getattr(response, "model", ""), response.output or done, response.usage)


class DurableProvider(ModelProvider):
    """Makes the models durable that an agent names."""

    def __init__(self, run: Run, provider: ModelProvider) -> None:
        self._run, self._provider, self._outer = run, provider, current_step()

    def get_model(self, model_name: str | None) -> Model:
        return DurableModel(self._run, self._provider.get_model(model_name), self._outer)


def _reason_of(event: Any) -> object:
    if event.type == "error":
        return event.message
    return event.response.error or event.response.incomplete_details
