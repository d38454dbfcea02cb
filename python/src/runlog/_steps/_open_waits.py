"""Indexes the waits of one run, so that a run with thousands of children need not visit each of them after each change.

A *call* is the wait for a child run. It is *plain* while its child runs, if the agent has made it outside all steps and
frameworks. Plain calls are all alike to the scheduler: none is due, and each allows the release of the run. So for an
agent with one sleep and 5,000 running children, `representatives` returns the sleep and one call.
"""

import itertools

from ._wait import Wait
from ._wait_surroundings import IN_AGENT


class OpenWaits:
    """The waits that have begun and not ended."""

    def __init__(self) -> None:
        self.by_name: dict[str, Wait] = {}
        self.running_children: dict[str, Wait] = {}
        """The calls whose children exist and are not known to have ended, by their keys."""
        # Each wait is in exactly one of these two dicts, by name.
        self._plain_calls: dict[str, Wait] = {}
        self._others: dict[str, Wait] = {}

    def add(self, wait: Wait) -> None:
        """Adds a wait that begins."""
        self.remove(wait.name)
        self.by_name[wait.name] = self._others[wait.name] = wait

    def remove(self, name: str) -> None:
        """Forgets a wait, if it is open."""
        if wait := self.by_name.pop(name, None):
            self._others.pop(name, None)
            self._plain_calls.pop(name, None)
            if wait.child_request:
                self.running_children.pop(wait.child_request["key"], None)

    def update_child(self, wait: Wait) -> None:
        """Records that the child of a call exists, or has ended."""
        if not wait.child_request or self.by_name.get(wait.name) is not wait:
            return
        if wait.has_event:
            self.running_children.pop(wait.child_request["key"], None)
            self._plain_calls.pop(wait.name, None)
            self._others[wait.name] = wait
        else:
            self.running_children[wait.child_request["key"]] = wait
            if wait.surroundings is IN_AGENT:
                self._plain_calls[wait.name] = self._others.pop(wait.name)

    def all(self) -> list[Wait]:
        """Returns the waits that are not over."""
        return [wait for wait in self.by_name.values() if not wait.ended.done()]

    def representatives(self) -> list[Wait]:
        """Like `all`, but one plain call stands for all of them."""
        others = [wait for wait in self._others.values() if not wait.ended.done()]
        plain_calls = (wait for wait in reversed(self._plain_calls.values()) if not wait.ended.done())
        return [*others, *itertools.islice(plain_calls, 1)]
