"""Decides which recorded model calls a new host may leave out ("drop").

Normally a new host must repeat each recorded call of a step, or the run fails as diverged. But the step of a model
call is named after hashes of its request. After a deploy that changes a prompt, the agent therefore calls a step with
another name. That is harmless if no later step has used the old reply, so the old model call is then dropped.

The field `dropped` of a `begin` record tells later hosts about this.
"""

import itertools
import re
from collections.abc import Sequence

from .._api_types import JsonObject
from ._scope_history import TimedRecord, name_of

# For example: model:0a1b2c3d:4e5f6a7b:8c9d0e1f#1
_MODEL_CALL = re.compile(r"model(:[0-9a-f]{8}){3,4}#\d+")


def is_model_call(name: str) -> bool:
    """Returns whether a step is an HTTP request to a model's API, which runlog has made durable."""
    return bool(_MODEL_CALL.fullmatch(name.rpartition("/")[2]))


class RecordedModelCalls:
    """The recorded model calls of one scope.

    The function of a step may drop the model calls at the end of its records, because no other step has acted on their
    replies. They stay in the replay order until this host sends a different request.

    For example, a step's function has called the model (`m1`), the step `search`, and the model again (`m2`).
    On a new host:

    1. `droppable` begins as `{m2}`. `m1` must be repeated, because `search` may have used its reply.
    2. If this host repeats `m2`, that call leaves `droppable`, and nothing is dropped.
    3. If this host sends a new request `m3` instead, `m2` moves to `dropped`, and the `begin` record of `m3` says so.
    """

    def __init__(self, prefix: str = "", records: Sequence[TimedRecord] = ()) -> None:
        """`prefix` begins the names of the scope's steps. It is empty for the agent's scope, which drops nothing."""
        contents = [timed.record for timed in records] if prefix else []
        # The names of the steps, without duplicates, in the order of their first records.
        steps = dict.fromkeys(map(name_of, contents))
        self.droppable = set(itertools.takewhile(is_model_call, reversed(steps)))
        """The recorded model calls that this host has not repeated, and may drop."""
        # The newest `dropped` field has the complete list.
        stored: list[str] = next((record["dropped"] for record in reversed(contents) if "dropped" in record), [])
        self.dropped = {prefix + name for name in stored}
        """The dropped model calls. No host needs to repeat them."""
        self.has_new_request = False
        """Whether this host has sent a request that the previous host has not sent."""
        self._prefix, self._has_called_model = prefix, False
        self._stored = {*self.dropped}

    def add_call(self, name: str, *, is_recorded: bool) -> set[str]:
        """Records a model call, and returns the recorded calls that are dropped because of it."""
        is_new = not is_recorded or name in self.dropped  # a rollback of the deploy brings a dropped call back
        self._has_called_model = True
        self.droppable.discard(name)
        self.dropped.discard(name)
        if not is_new:
            return set()
        # The new request replaces all recorded model calls that this host has not repeated.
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
        """Returns whether the step `name` may use the reply of a model call that this scope has made before it.

        The `begin` record of such a step must be stored before its function runs. Otherwise a later host would find the
        model call at the end of the records, and could drop it.
        """
        return self._has_called_model and bool(self._prefix) and not is_model_call(name)
