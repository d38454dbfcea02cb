"""Puts off the read of a long conversation, because the agent may not need it.

A graph keeps its own messages, so it needs only the newest ones of the log. But its agent can also use `run.messages`,
which is no coroutine, so a deferred read would block. A host therefore defers the read only for an agent that has
completed a turn of a graph in this process, and that has never used `Execution.messages` there. That property is behind
`run.messages`, and behind all other code that needs the whole conversation without a read of its own.
"""

import asyncio
import contextvars
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from typing import Any

from ._api_types import JsonObject
from ._cluster._conversation_cache import ConversationCache
from ._cluster._history import read_branch
from ._cluster._nodes import Nodes
from ._errors import NOT_THE_AGENTS_FAULT, RunlogError
from ._lease._held_run import HeldRun
from ._runtime._threads import running_loop

_BLOCKING_RETRY_TIMEOUT = 2.0  # seconds. It outlasts an election. All runs of the event loop wait meanwhile

_uses_messages: dict[str | None, bool] = {}  # by the name of the agent


def may_defer(held_run: HeldRun) -> bool:
    """Reports whether a run can begin without its conversation. Only a claim shows that the conversation is long."""
    return bool(held_run.claim) and _uses_messages.get(held_run.run.get("agent")) is False


def record_use_of_messages(held_run: HeldRun) -> None:
    """Makes all later runs of the agent begin with their conversation."""
    _uses_messages[held_run.run.get("agent")] = True


def record_turn_of_graph(held_run: HeldRun) -> None:
    """Records that an agent has invoked a graph, and has returned."""
    _uses_messages.setdefault(held_run.run.get("agent"), False)


class DeferredBranch(dict[str, Any]):
    """The transcript of a run's branch, which lacks the field `messages` until they are read."""

    def __init__(self, nodes: Nodes, cache: ConversationCache, held_run: HeldRun) -> None:
        self._nodes, self._cache, self._held_run = nodes, cache, held_run
        self.recent: list[JsonObject] | None = None
        """The result of `read_recent`, until all messages are read."""

    async def read_recent(self, known: str) -> list[JsonObject]:
        """Reads the messages that are new or changed since an earlier transcript, which had this field `known`."""
        with stopping_in_outage(self._held_run):
            transcript = await read_branch(
                self._nodes, self._held_run.first_run_id, known=known, token=self._held_run.claim_token
            )
        self["known"] = transcript.get("known")
        self.recent = [*transcript["messages"]]
        return self.recent

    async def read_all(self) -> None:
        """Reads the messages without blocking, unless they are there."""
        if "messages" in self:
            return
        with stopping_in_outage(self._held_run):
            held_run = self._held_run
            self._add(
                await self._cache.read_branch(
                    self._nodes, held_run.thread_id, held_run.first_run_id, token=held_run.claim_token
                )
            )

    def read_blocking(self) -> None:
        """Like `read_all`, for a caller that cannot await."""
        if "messages" in self:
            return
        # The caller can be in the event loop, so the request needs another loop, in another thread.
        with stopping_in_outage(self._held_run), ThreadPoolExecutor(1) as pool:
            self._add(pool.submit(contextvars.copy_context().run, asyncio.run, self._read_in_this_loop()).result())

    async def _read_in_this_loop(self) -> JsonObject:
        nodes = self._nodes.copy()
        try:
            return await read_branch(nodes, self._held_run.first_run_id, retry_timeout=_BLOCKING_RETRY_TIMEOUT)
        finally:
            await nodes.close()

    def _add(self, transcript: JsonObject) -> None:
        self.setdefault("messages", transcript["messages"])
        self["known"] = transcript.get("known")
        self.recent = None


@contextmanager
def stopping_in_outage(held_run: HeldRun) -> Iterator[None]:
    """Leaves the run to the next host if a read fails, as a failed read before the agent's start does."""
    try:
        yield
    except RunlogError as error:
        if error.code in NOT_THE_AGENTS_FAULT and running_loop() is held_run.loop:
            held_run.stop(error)
        elif error.code in NOT_THE_AGENTS_FAULT:
            held_run.loop.call_soon_threadsafe(held_run.stop, error)
        raise
