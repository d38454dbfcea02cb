"""Wraps the SDK `Session` (a store of chat history) of an agent that runs inside a tool.

Each access to the session is a step. So a new host reads the same history, and adds nothing twice.
"""

import functools
from typing import Any

from pydantic_core import to_jsonable_python

from .._runtime._user_functions import await_if_needed
from .._step import Attempt
from ._invoke_state import Invocation

_STEPS = ("get_items", "add_items", "pop_item", "clear_session", "run_compaction")


class DurableSession:
    """Passes all calls on to a session. Those that read or change its items are steps."""

    def __init__(self, invocation: Invocation, session: Any) -> None:
        self._invocation, self._session = invocation, session

    @property  # type: ignore[misc]
    def __class__(self) -> type:
        """Poses as the wrapped session's class, because the SDK checks sessions with `isinstance`."""
        return type(self._session)

    def __copy__(self) -> "DurableSession":
        return DurableSession(self._invocation, self._session)

    def __deepcopy__(self, _: object) -> "DurableSession":
        """A copy still belongs to the same run."""
        return self.__copy__()

    def __getattr__(self, name: str) -> Any:
        method = getattr(self._session, name)
        # If the tool that started the agent has `ended`, there is no step in which to nest another one.
        if name not in _STEPS or self._invocation.caller.ended:
            return method

        @functools.wraps(method)  # the SDK passes the context only to methods with the parameter `wrapper`
        async def call(*arguments: Any, **options: Any) -> Any:
            async def work(attempt: Attempt) -> Any:
                # An earlier attempt may have added the items before its host died.
                if name == "add_items" and attempt.step.attempt > 1 and await self._ends_with(*arguments, **options):
                    return None
                return to_jsonable_python(await await_if_needed(method(*arguments, **options)))

            # If a crash cuts `pop_item` off, it must not run again, because it could remove a second item.
            return await self._invocation.step(f"session:{name}", work, repeat=name != "pop_item")

        return call

    async def _ends_with(self, items: list[Any], **options: Any) -> bool:
        last = await self._session.get_items(len(items), **options)
        return bool(to_jsonable_python(last) == to_jsonable_python(items))
