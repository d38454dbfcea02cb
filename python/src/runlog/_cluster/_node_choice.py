"""Decides which of a client's addresses gets the next request.

Requests stay at one node until it fails. But they move to the leader if a follower names it, which saves each write a
round trip. Reads go with them, so that they see these writes. Tails stay, so that the leader does not serve the readers
of all clients.
"""

import math
import time
from collections.abc import Sequence
from typing import NamedTuple

from ._http import Response

_AVOID_TIME = 600.0
"""How long a client does not return to a leader that it has had to leave.

The other nodes may reach a leader that the client cannot reach, and each return would then cost a timeout.
"""
_OWN_WRITE_TIME = 30.0
"""After this time, every working node has a write. A cluster that was restored from a backup may never have it."""


class _OwnWrite(NamedTuple):
    token: str
    expires_at: float


class NodeChoice:
    """The nodes for the next request and the next tail. The clients of several event loops can share one choice."""

    def __init__(self, urls: Sequence[str]) -> None:
        self._urls = urls
        self._current = self._tails = 0
        self._avoided_until = [-math.inf] * len(urls)
        self._own_write = _OwnWrite("", -math.inf)

    @property
    def current(self) -> str:
        """The address of the node that gets the next request."""
        return self._urls[self._current]

    @property
    def tails(self) -> str:
        """The address of the node that gets the next tail."""
        return self._urls[self._tails]

    @property
    def tail_query(self) -> str:
        """The query that lets the next tail see the client's last write, if that has gone to another node."""
        token, expires_at = self._own_write
        return f"&minToken={token}" if self._tails != self._current and time.monotonic() < expires_at else ""

    def leave(self, url: str) -> None:
        """Sends further requests and tails to the node after `url`, unless they have left `url` already."""
        self._avoided_until[self._urls.index(url)] = time.monotonic() + _AVOID_TIME
        if self.current == url:
            self._current = (self._current + 1) % len(self._urls)
        if self.tails == url:
            self._tails = (self._tails + 1) % len(self._urls)

    def learn(self, response: Response) -> None:
        """Takes the token and the leader's address from a response."""
        if len(self._urls) == 1:
            return
        now = time.monotonic()
        token, known = response.header(b"runlog-token"), self._own_write
        # A newer token is longer, or has the same length and is later in text order.
        if token and (now >= known.expires_at or (len(token), token) > (len(known.token), known.token)):
            self._own_write = _OwnWrite(token, now + _OWN_WRITE_TIME)
        if address := response.header(b"runlog-leader").lower():
            for index, url in enumerate(self._urls):
                if url.lower().endswith(f"://{address}") and now >= self._avoided_until[index]:
                    self._current = index
