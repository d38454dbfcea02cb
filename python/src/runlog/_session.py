"""The state of a client that belongs to one process: its connections, its names and its runs.

No other process may share them. So a client gets a new session after a fork or a pickle.

A serverless host has a *handler*, which the cluster calls with a webhook (a *wake*) when runs are ready. Each such call
is an *invocation*. It can have its own event loop, so it gets its own session, too.
"""

import asyncio
import functools
import itertools
import os
import threading
import uuid
from collections.abc import AsyncIterator, Callable, Coroutine, Mapping
from contextlib import asynccontextmanager
from dataclasses import dataclass, replace

from ._ask import RunCreator
from ._cluster._access import Access
from ._cluster._append_batching import AppendBatcher
from ._cluster._keyed_lock import KeyedLock
from ._cluster._levels import Levels
from ._cluster._nodes import Nodes
from ._errors import RunlogError
from ._lease._leases import Leases
from ._runtime._threads import in_loop
from ._steps._test_clock import TestClockFollower
from ._wakes import WakeVerifier


@dataclass(frozen=True)
class Settings:
    """What all copies of a client have in common."""

    urls: tuple[str, ...]
    access: Access
    headers: Mapping[str, str] | None
    lease: float
    takeover: float
    holder: str | None

    def for_copy(self) -> "Settings":
        """Returns the settings for another process. A holder that the program has named gets a random ending."""
        # A holder is the name of a host in its leases. It is cut, because an id has at most 256 bytes.
        return replace(self, holder=self.holder and f"{self.holder[:240]}-{uuid.uuid4().hex[:12]}")


class Session:
    """What a client has in one process, or in one invocation of a handler."""

    def __init__(self, settings: Settings) -> None:
        self.settings = settings
        self.nodes = Nodes(settings.urls, settings.access, settings.headers)
        self.levels = Levels(self.nodes)
        self.run_creator = RunCreator(self.nodes, self.levels)
        self.leases = Leases(self.nodes, settings.lease, settings.takeover, settings.holder)
        self.test_clock = TestClockFollower(self.nodes)
        self.wakes = WakeVerifier()
        # `Client.append` sends one append at a time to each run. Nodes recognize a repeated append by its producer id,
        # producer epoch and sequence number. By default, each append gets a new producer epoch.
        self.producer_epochs = itertools.count(1)
        self.append_locks = KeyedLock()
        self._of_thread = threading.local()
        self._pid = os.getpid()
        self._in_forks: dict[int, Session] = {}  # by process id
        self._invocations: dict[Session, asyncio.AbstractEventLoop] = {}
        # A drain or a close stops the session, which then begins no invocation. `reopened` replaces only a closed one.
        self._is_stopped = self._is_closed = False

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
        """Returns the session that the client keeps when `async with` enters it, possibly after a close.

        A closed session is replaced with a new one. After a fork, the client keeps the parent's session, and finds its
        own with `in_this_process`. So there the new session goes into `_in_forks`, and the result is `self`.
        """
        current = self.in_this_process()
        if not current._is_closed:
            return self
        if current is self:
            return Session(self.settings)
        self._in_forks[os.getpid()] = Session(current.settings)
        return self

    @asynccontextmanager
    async def invocation(self) -> AsyncIterator["Session"]:
        """Yields a new session for one invocation, and closes it afterwards. Its drain affects no other session."""
        if self._is_stopped:
            raise RunlogError("closed", "the client was drained or closed")
        invocation = Session(self.settings)
        invocation.leases.is_invocation = True
        invocation.nodes.use_node_of(self.nodes)  # so each invocation need not find out which nodes are silent
        self._invocations[invocation] = asyncio.get_running_loop()
        try:
            yield invocation
        finally:
            del self._invocations[invocation]
            self.nodes.use_node_of(invocation.nodes)
            await invocation.close()

    def works_on(self, run_id: str, epoch: int) -> bool:
        """Returns whether this session or one of its invocations still renews a lease, even an expired one.

        When a lease expires, the cluster can wake this process again. The new invocation must then learn that an older
        one still works on the run.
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
        """Drains or closes the leases of this session and of its invocations."""
        self._is_stopped = True
        tasks = [
            asyncio.create_task(in_loop(loop, stop_leases(session.leases)))
            for session, loop in [*self._invocations.items()]
        ]
        await stop_leases(self.leases)
        if tasks:
            await asyncio.wait(tasks)  # the end of an invocation's event loop cancels its task
