"""Decides which of a client's addresses gets the next request.

Requests stay at one node until it fails. But they move to the leader if a follower names it, which saves each write a
round trip. Reads go with them, so that they see these writes. Tails stay, so that the leader does not serve the readers
of all clients.
"""

import math
import time
from collections.abc import Sequence

_AVOID_TIME = 600.0
"""How long a client does not return to a leader that it has had to leave.

The other nodes may reach a leader that the client cannot reach, and each return would then cost a timeout.
"""


class NodeChoice:
    """The nodes for the next request and the next tail. The clients of several event loops can share one choice."""

    def __init__(self, urls: Sequence[str]) -> None:
        self._urls = urls
        self._current = self._tails = 0
        self._avoided_until = [-math.inf] * len(urls)

    @property
    def current(self) -> str:
        """The address of the node that gets the next request."""
        return self._urls[self._current]

    @property
    def tails(self) -> str:
        """The address of the node that gets the next tail."""
        return self._urls[self._tails]

    @property
    def are_tails_apart(self) -> bool:
        """Whether tails go to another node than requests.

        No failed request then reveals that this node is cut off, and it may lack what the requests have seen, such as a
        deletion. So a tail must begin with a linearizable read.
        """
        return self._tails != self._current

    def leave(self, url: str) -> None:
        """Sends further requests and tails to the node after `url`, unless they have left `url` already."""
        self._avoided_until[self._urls.index(url)] = time.monotonic() + _AVOID_TIME
        if self.current == url:
            self._current = (self._current + 1) % len(self._urls)
        if self.tails == url:
            self._tails = (self._tails + 1) % len(self._urls)

    def follow_leader(self, address: str) -> None:
        """Moves the requests to the leader that a follower has named, if that is one of the nodes."""
        for index, url in enumerate(self._urls):
            if url.lower().endswith(f"://{address.lower()}") and time.monotonic() >= self._avoided_until[index]:
                self._current = index
