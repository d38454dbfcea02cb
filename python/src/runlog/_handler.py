"""The webhook handler of a serverless host.

When runs are ready, the cluster sends a webhook, a *wake*. The handler serves runs during that request, which is one
*invocation*. Before it responds, it *drains*: it begins no more steps, lets the running ones finish, and releases its
runs.
"""

import asyncio
import json
import time
from collections.abc import Awaitable, Callable, Mapping
from dataclasses import dataclass
from typing import NamedTuple

from ._cluster._nodes import logger
from ._errors import RunlogError
from ._lease._drain_deadline import avoid_silent_nodes
from ._runtime._own_tasks import start_task
from ._session import Session
from ._wakes import Refusal, Wake, require_cryptography

LONGEST_INVOCATION = 3600.0
"""For so many seconds, the cluster waits for the response to a wake."""

_TOO_LATE = "the cluster has not responded within the time for the work"


class WakeAnswer(NamedTuple):
    """The response to a webhook. The cluster reads both parts."""

    status: int
    body: str
    """JSON."""


@dataclass(frozen=True)
class WakeHandler:
    """Handles the webhooks of a subscription to ready runs. `Client.handler` makes one."""

    _session: Callable[[], Session]
    """Returns the client's session, which lasts across invocations."""
    _serve: Callable[[Session], Awaitable[int]]
    """Serves runs with the session of one invocation, and returns their number."""
    _agent: str | None
    _prefix: str
    """`_agent` and `_prefix` select the runs that the handler serves."""
    _work: float
    """For how many seconds after the arrival of a wake the handler claims runs and begins steps."""
    _within: float
    """How many seconds the running steps then have to finish."""
    _idle: float
    """After so many seconds without a run, the handler responds early."""

    def __post_init__(self) -> None:
        require_cryptography()

    async def __call__(self, body: bytes | str, headers: Mapping[str, str]) -> WakeAnswer:
        """Takes the body as it has arrived, and returns when the process may be frozen."""
        if not isinstance(body, bytes | str):
            raise TypeError(f"the body must be bytes or a string, as it has arrived, not {type(body).__name__}")
        deadline = time.monotonic() + self._work
        try:
            runs = await self._handle(Wake.read(body.encode() if isinstance(body, str) else body, headers), deadline)
        except Refusal as refusal:
            logger.error("a wake is refused: %s", refusal)
            return WakeAnswer(refusal.status, json.dumps({"error": str(refusal)}))
        except RunlogError as error:
            logger.error("a wake is refused: %s", error)
            return WakeAnswer(503, json.dumps({"error": f"the host cannot work: {error.code}"}))
        return WakeAnswer(200, json.dumps({"runs": runs}))

    async def _handle(self, wake: Wake, deadline: float) -> int:
        """Accepts a wake, serves until the deadline or until the host is idle, and returns the number of runs."""
        session = self._session()
        # Each invocation has a session of its own, so that its drain affects no other work of the client.
        async with session.invocation() as invocation:
            # While the wake is checked, move away from a node that does not respond. It could use up all the time.
            probing = start_task(avoid_silent_nodes(invocation.nodes))
            try:
                async with asyncio.timeout(deadline - time.monotonic()):
                    await self._accept(wake, session, invocation)
            except TimeoutError:
                raise Refusal(503, _TOO_LATE) from None
            finally:
                probing.cancel()
            drain = invocation.leases.begin_drain
            timer = asyncio.get_running_loop().call_later(deadline - time.monotonic(), drain, self._within)
            try:
                runs = await self._serve(invocation)
            finally:
                timer.cancel()
            # Without any run, serving should have ended after `_idle` seconds. If it lasted until the deadline instead,
            # the cluster has not responded to a request for runs in time.
            never_became_idle = self._idle < self._work and time.monotonic() >= deadline
            if not runs and never_became_idle:
                raise Refusal(503, _TOO_LATE)
            return runs

    async def _accept(self, wake: Wake, session: Session, invocation: Session) -> None:
        """Raises unless the wake is correctly signed, is about this handler's runs, and is not a repeated request."""
        await session.wakes.check(wake, invocation.nodes)
        wake.check_runs(self._agent, self._prefix)
        session.wakes.accept(wake)
