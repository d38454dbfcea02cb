"""Generates the class of an agent's durable copy.

A library such as Sentry clones the copy before it runs, and a clone keeps only the fields and the class. So all that
makes the copy durable is in its class: it wraps the assigned fields, supplies the tools, and leads to the original.
"""

import copy
import dataclasses
from collections.abc import Awaitable, Callable
from typing import Any, NamedTuple

from agents import Agent, RunContextWrapper

from ._private_api import PUBLIC_AGENT

ORIGINAL = "_runlog_original"
"""The attribute by which a copy points to the user's object. The SDK reads `PUBLIC_AGENT` for the same purpose."""


def durable_subclass(
    original: Agent[Any],
    copied: Agent[Any],
    *,
    wrap_field: Callable[[str, Any], Any],
    get_tools: Callable[[Agent[Any], RunContextWrapper[Any]], Awaitable[list[Any]]],
) -> type[Agent[Any]]:
    """Returns the class for `copied`, which is a copy of `original`. It has the name of the user's class.

    `wrap_field` returns the durable form of a field's value. `get_tools` returns the tools at the start of each turn.
    """
    base = type(original)

    class Durable(base):  # type: ignore[valid-type, misc]
        def __setattr__(self, name: str, value: Any) -> None:
            super().__setattr__(name, wrap_field(name, value))

        async def get_all_tools(self, run_context: RunContextWrapper[Any]) -> list[Any]:
            return await get_tools(self, run_context)

    for name in ("__name__", "__qualname__", "__module__"):
        setattr(Durable, name, getattr(base, name))
    original_attribute = _OriginalAttribute(original, copied)
    for name in (ORIGINAL, PUBLIC_AGENT):
        setattr(Durable, name, original_attribute)
    return Durable


class _Link(NamedTuple):
    instance: Agent[Any]
    """This reference keeps the `id` of the instance in use."""
    original: Agent[Any]


class _OriginalAttribute:
    """A descriptor that gives the original of the copy or of a clone. Unlike a property, it can be assigned to."""

    def __init__(self, original: Agent[Any], copied: Agent[Any]) -> None:
        self._original, self._copied = original, copied
        self._link_by_id = {id(copied): _Link(copied, original)}

    def __get__(self, instance: Agent[Any] | None, _: type) -> Any:
        if instance is None:
            return self
        if id(instance) not in self._link_by_id:
            self._link_by_id[id(instance)] = _Link(instance, self._original_of_clone(instance))
        return self._link_by_id[id(instance)].original

    def _original_of_clone(self, clone: Agent[Any]) -> Agent[Any]:
        if _fields_of(clone) == _fields_of(self._copied):
            return self._original
        # The user's agent lacks the clone's changes, such as other instructions. So make an original that has them.
        changed_original = copy.copy(clone)
        changed_original.__class__ = type(self._original)
        return changed_original


def _fields_of(agent: Agent[Any]) -> list[Any]:
    return [getattr(agent, field.name) for field in dataclasses.fields(agent) if field.init]
