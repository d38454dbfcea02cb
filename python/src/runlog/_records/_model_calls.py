"""The step of a model call is named after its request. So a changed prompt is another step."""

import itertools
import re
from collections.abc import Sequence

from .._api_types import JsonObject
from ._scope_history import Timed, name_of

_MODEL_CALL = re.compile(r"model(:[0-9a-f]{8}){3,4}#\d+")


def is_model_call(name: str) -> bool:
    """Returns whether a step is a request of the durable transport."""
    return bool(_MODEL_CALL.fullmatch(name.rpartition("/")[2]))


class Replies:
    """Decides which recorded model calls a scope can do without.

    The function of a step needs none after which only other model calls began, because nothing has acted on these
    replies. They keep their order until this host sends another request.
    """

    def __init__(self, prefix: str = "", records: Sequence[Timed] = ()) -> None:
        contents = [record for record, _, _ in records] if prefix else []
        steps = dict.fromkeys(map(name_of, contents))
        self.spare = set(itertools.takewhile(is_model_call, reversed(steps)))
        """The calls that this host has not made, and may drop."""
        stored: list[str] = next((record["dropped"] for record in reversed(contents) if "dropped" in record), [])
        self.dropped = {prefix + name for name in stored}
        """The calls that no host needs to make."""
        self.has_new_request = False
        """Whether this host has sent a request that the last host has not."""
        self._prefix, self._has_asked = prefix, False
        self._stored = {*self.dropped}

    def ask(self, name: str, *, is_recorded: bool) -> set[str]:
        """Notes a model call, and returns the calls that it drops."""
        is_new = not is_recorded or name in self.dropped  # as after a rollback
        self._has_asked = True
        self.spare.discard(name)
        self.dropped.discard(name)
        if not is_new:
            return set()
        self.has_new_request = True
        dropped, self.spare = self.spare, set()
        self.dropped |= dropped
        return dropped

    def take_members(self) -> JsonObject:
        """Returns what the next first `begin` must tell later hosts."""
        if self.dropped == self._stored:
            return {}
        self._stored = {*self.dropped}
        return {"dropped": sorted(name.removeprefix(self._prefix) for name in self.dropped)}

    def acts_on_reply(self, name: str) -> bool:
        """Returns whether the `begin` of a step is what keeps a later host from dropping a reply."""
        return self._has_asked and bool(self._prefix) and not is_model_call(name)
