"""What a `Client` owns in one process: its connections, the names by which the cluster knows it, and its leases.

Usually a client has one such session. It gets further ones in three cases:

- After a fork or a pickle, because two processes must not share connections or names (`in_this_process`).
- When `async with` enters it again after a close (`reopened`).
- For each *invocation* of a serverless host, which is one call of `Client.handler` by the cluster's webhook. Each can
  have its own event loop (`invocation`).
"""

import asyncio
import functools
import itertools
import os
import threading
import uuid
from collections.abc import AsyncIterator, Callable, Coroutine, Mapping
from contextlib import asynccontextmanager
from dataclasses import dataclass, field, replace

from ._ask import RunCreator
from ._cluster._access import Access
from ._cluster._append_batching import AppendBatcher
from ._cluster._keyed_lock import KeyedLock
from ._cluster._level_check import LevelCheck
from ._cluster._nodes import Nodes
from ._errors import RunlogError
from ._lease._leases import Leases
from ._runtime._own_tasks import start_task
from ._runtime._threads import in_loop
from ._steps._test_clock import TestClockFollower
from ._wakes import WakeVerifier

_MAX_HOLDER_PREFIX = 240  # leaves room for the random ending in an id of 256 bytes


@dataclass(frozen=True)
class Settings:
    """What all copies of a client have in common."""

    urls: tuple[str, ...]
    access: Access
    headers: Mapping[str, str] | None
    lease: float
    takeover: float
    holder: str | None
    level_check: LevelCheck = field(default_factory=LevelCheck)

    def for_copy(self) -> "Settings":
        """Returns the settings for another process. `holder`, the host's name in its leases, gets a random ending."""
        if not self.holder:
            return self
        # A character that the cut divides is dropped.
        prefix = self.holder.encode(errors="replace")[:_MAX_HOLDER_PREFIX].decode(errors="ignore")
        return replace(self, holder=f"{prefix}-{uuid.uuid4().hex[:12]}")


class Session:
    """What a client has in one process, or in one invocation of a handler."""

    def __init__(self, settings: Settings) -> None:
        self.settings = settings
        self.nodes = Nodes(settings.urls, settings.access, settings.headers, settings.level_check)
        self.run_creator = RunCreator(self.nodes)
        self.leases = Leases(self.nodes, settings.lease, settings.takeover, settings.holder)
        self.test_clock = TestClockFollower(self.nodes)
        self.wakes = WakeVerifier()
        # For `Client.append`, which numbers its appends, and sends one at a time to each run.
        self.producer_epochs = itertools.count(1)
        self.append_locks = KeyedLock()

        self._of_thread = threading.local()
        self._pid = os.getpid()
        self._in_forks: dict[int, Session] = {}  # by process id
        self._invocations: dict[Session, asyncio.AbstractEventLoop] = {}
        self._is_stopped = False  # by a drain or a close
        self._is_closed = False

    def __reduce__(self) -> tuple[type["Session"], tuple[Settings]]:
        """Gives a pickled client, such as the argument of a multiprocessing worker, a new session."""
        return Session, (self.settings.for_copy(),)

    @property
    def appends(self) -> AppendBatcher:
        """The batcher of the caller's thread, because only the tasks of one event loop can share a request."""
        of_thread: dict[str, AppendBatcher] = vars(self._of_thread)
        return of_thread.get("appends") or of_thread.setdefault("appends", AppendBatcher(self.nodes))

    @functools.cached_property
    def producer(self) -> str:
        """The producer id of `Client.append`.

        It is made at its first use, so that the copies of a VM snapshot get different ones.
        """
        return f"python-{uuid.uuid4()}"

    def in_this_process(self) -> "Session":
        """Returns another session after a fork. Servers that fork in C call no hook of Python, so this checks the pid.

        A forked process keeps the sessions of its parents. It must not end their tasks or close their connections.
        """
        if (pid := os.getpid()) == self._pid:
            return self
        return self._in_forks.get(pid) or self._in_forks.setdefault(pid, Session(self.settings.for_copy()))

    def reopened(self) -> "Session":
        """Returns the session that the client keeps from now on. It replaces a closed one."""
        current = self.in_this_process()
        if not current._is_closed:
            return self
        if current is self:
            return Session(self.settings)
        # This is a fork. The client keeps its parent's session, through which `in_this_process` finds the new one.
        self._in_forks[os.getpid()] = Session(current.settings)
        return self

    @asynccontextmanager
    async def invocation(self) -> AsyncIterator["Session"]:
        """Yields a new session for one invocation, and closes it afterwards. Its drain affects no other session."""
        if self._is_stopped:
            raise RunlogError("closed", "the client was drained or closed")
        invocation = Session(self.settings)
        invocation.leases.is_invocation = True
        invocation.nodes.move_with(self.nodes)  # so each invocation need not find out which nodes are silent
        self._invocations[invocation] = asyncio.get_running_loop()
        try:
            yield invocation
        finally:
            del self._invocations[invocation]
            await invocation.close()

    def works_on(self, run_id: str, epoch: int) -> bool:
        """Returns whether this session or one of its invocations still renews a lease, even an expired one.

        When a lease expires, the cluster can start a second invocation here. That must not take the run from the first.
        """
        return any(session.leases.works_on(run_id, epoch) for session in [self, *self._invocations])

    async def close(self) -> None:
        """Releases all runs, and closes the connections."""
        self._is_closed = True
        try:
            await self.stop(Leases.close)
        finally:
            await self.appends.close()
            await self.nodes.close()

    async def stop(self, stop_leases: Callable[[Leases], Coroutine[None, None, None]]) -> None:
        """Calls `stop_leases`, a drain or a close, for this session and in the event loop of each invocation."""
        self._is_stopped = True
        tasks = [
            start_task(in_loop(loop, stop_leases(session.leases))) for session, loop in [*self._invocations.items()]
        ]
        await stop_leases(self.leases)
        if tasks:
            await asyncio.wait(tasks)  # the end of an invocation's event loop cancels its task
