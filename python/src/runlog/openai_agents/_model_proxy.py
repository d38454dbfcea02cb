"""The base class of the wrappers that run the calls of a model as steps.

The SDK also reads attributes of a model beyond its interface, and libraries copy models. A proxy supports both.
"""

import inspect
from collections.abc import AsyncIterator
from operator import attrgetter
from typing import Any

from agents import Model, ModelResponse
from agents.items import TResponseStreamEvent

from ._invoke_state import Invocation
from ._model_step import ModelArguments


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
        """Returns whether this proxy was made for an invocation, which is one call of the SDK's `Runner`."""
        return self._invocation is invocation

    def request_of(self, arguments: tuple[Any, ...], options: dict[str, Any]) -> ModelArguments:
        """Returns what the original model gets for the arguments from the SDK."""
        request = ModelArguments(arguments, options)
        return request.with_prompt(self._invocation.cut_off_warnings.add_to(request.prompt))

    async def get_response(self, *arguments: Any, **options: Any) -> ModelResponse:
        return await self.original.get_response(*arguments, **options)

    def stream_response(self, *arguments: Any, **options: Any) -> AsyncIterator[TResponseStreamEvent]:
        return self.original.stream_response(*arguments, **options)


# `__getattr__` is not called for methods that `Model` implements. Forward those to the original model, too.
for _name, _ in inspect.getmembers(Model, inspect.isfunction):
    if _name not in vars(ModelProxy):
        setattr(ModelProxy, _name, property(attrgetter(f"original.{_name}")))
