"""Decides which recorded model calls a new host may leave out.

The step of a model call is named after its request. So after a deploy that changes a prompt, the agent calls another
step than the recorded one. That is no divergence if nothing has used the old reply.
"""

import itertools
import re
from collections.abc import Sequence

from .._api_types import JsonObject
from ._scope_history import TimedRecord, name_of

_MODEL_CALL = re.compile(r"model(:[0-9a-f]{8}){3,4}#\d+")


def is_model_call(name: str) -> bool:
    """Returns whether a step is a request of the durable transport."""
    return bool(_MODEL_CALL.fullmatch(name.rpartition("/")[2]))


class Replies:
    """The recorded model calls of one scope.

    The function of a step may drop the model calls at the end of its records, because no other step has acted on their
    replies. They stay in the replay order until this host sends a different request.
    """

    def __init__(self, prefix: str = "", records: Sequence[TimedRecord] = ()) -> None:
        contents = [timed.record for timed in records] if prefix else []
        steps = dict.fromkeys(map(name_of, contents))
        self.droppable = set(itertools.takewhile(is_model_call, reversed(steps)))
        """The calls that this host has not made, and may drop."""
        stored: list[str] = next((record["dropped"] for record in reversed(contents) if "dropped" in record), [])
        self.dropped = {prefix + name for name in stored}
        """The calls that no host needs to make."""
        self.has_new_request = False
        """Whether this host has sent a request that the last host has not."""
        self._prefix, self._has_called_model = prefix, False
        self._stored = {*self.dropped}

    def add_call(self, name: str, *, is_recorded: bool) -> set[str]:
        """Records a model call, and returns the recorded calls that are dropped because of it."""
        is_new = not is_recorded or name in self.dropped  # as after a rollback
        self._has_called_model = True
        self.droppable.discard(name)
        self.dropped.discard(name)
        if not is_new:
            return set()
        self.has_new_request = True
        dropped, self.droppable = self.droppable, set()
        self.dropped |= dropped
        return dropped

    def take_fields(self) -> JsonObject:
        """Returns the field `dropped` for the next `begin` record, if it has changed since it was last stored."""
        if self.dropped == self._stored:
            return {}
        self._stored = {*self.dropped}
        return {"dropped": sorted(name.removeprefix(self._prefix) for name in self.dropped)}

    def acts_on_reply(self, name: str) -> bool:
        """Returns whether the `begin` of a step is what keeps a later host from dropping a reply."""
        return self._has_called_model and bool(self._prefix) and not is_model_call(name)
