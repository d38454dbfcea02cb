"""Gives a running agent the user messages that come with a decision, or through the inbox (the option `steer`).

The SDK cannot add messages to a running agent, and builds the input of each model call anew from its own items. So
these messages are inserted into each input again, after the item that was last when they arrived.
"""

from typing import Any

from agents import InputGuardrail, InputGuardrailTripwireTriggered, RunContextWrapper

from .._api_types import JsonObject
from .._prompt_sanitizing import MISSING_RESULT, new_messages
from .._steps._wait_steps import take_inbox
from ._guardrails import durable_guardrails
from ._invoke_state import Invocation
from ._messages_to_input import input_items, result_items


class SteeringMessages:
    """The inserted user messages of one call of `invoke`."""

    def __init__(self, invocation: Invocation, messages: list[JsonObject], *, steer: bool) -> None:
        """`messages` is the conversation before the run."""
        self.waiting: list[JsonObject] = []
        """The messages that no model has got yet."""
        self.inserted: list[JsonObject] = []
        """The insertions so far. Each has `items`, which follow the `count`-th occurrence of the item `after`."""
        self.guardrails: list[InputGuardrail[Any]] = []
        """The guardrails that have checked the input of the run."""
        self._invocation, self._steer = invocation, steer
        self._known_ids = {message["id"] for message in messages}
        self._results: dict[str, JsonObject] = {}

    def continue_with(self, later_messages: list[JsonObject], conversation: list[JsonObject]) -> None:
        """Prepares to continue a stored RunState, which is the SDK's snapshot of an agent that waits for approvals.

        `later_messages` have come after its interrupt, and go into the next model call. If an older tool call had no
        result when the state was stored, the state has `MISSING_RESULT` for it. That call can have been approved and
        executed since, so its real result is taken from `conversation`.
        """
        self.waiting = later_messages
        self._results = result_items(conversation)

    async def insert_into(self, input: list[Any], context: Any) -> list[Any]:
        """Returns the SDK's input with all these messages. It raises if a guardrail rejects new ones."""
        new_user_messages = self.waiting + await self._read_inbox()
        new = input_items(new_user_messages)
        self.waiting = []
        if new:
            # Remember the position by the last item, and by how often the input has that item, because items can
            # repeat.
            last = input[-1] if input else None
            self.inserted.append({"items": new, "after": last, "count": input.count(last)})
        result = [self._with_result(item) for item in input]
        # Insert from back to front, so that the remaining positions stay valid. Of two insertions at one position, the
        # newer is made first, so that it ends up behind the older.
        for inserted in reversed(sorted(self.inserted, key=lambda insertion: _position_of(insertion, input))):
            at = _position_of(inserted, input)
            result[at:at] = inserted["items"]
        if new:
            await self._check(result, context)
        return result

    def _with_result(self, item: JsonObject) -> JsonObject:
        """Returns the real tool result if the item is a placeholder for one, and otherwise the item."""
        return self._results.get(item["call_id"], item) if item.get("output") == MISSING_RESULT else item

    async def _check(self, input: list[Any], context: Any) -> None:
        """Runs the input guardrails on an input with new messages, after the first input has passed them."""
        # The first input has passed when `input_gate` opens. Only an inner agent has no `delayed_events`.
        assert self._invocation.delayed_events is not None
        await self._invocation.delayed_events.input_gate.wait()
        for guardrail in durable_guardrails(self._invocation, self.guardrails):
            checked = await guardrail.run(self._invocation.agent, list(input), RunContextWrapper(context))
            if checked.output.tripwire_triggered:
                raise InputGuardrailTripwireTriggered(checked)

    async def _read_inbox(self) -> list[JsonObject]:
        if not self._steer:
            return []
        new = new_messages(await take_inbox(self._invocation.execution, "%steer"), self._known_ids)
        self._known_ids |= new.keys()
        return [*new.values()]


def _position_of(inserted: JsonObject, input: list[Any]) -> int:
    """Returns the index in `input` directly after the item `inserted["after"]`.

    A handoff's filter can have removed that item. The index is then the one after the last user message.
    """
    after_item = [at + 1 for at, item in enumerate(input) if item == inserted["after"]][: inserted["count"]]
    if after_item:
        return after_item[-1]
    after_user_message = [at + 1 for at, item in enumerate(input) if item.get("role") == "user"]
    return after_user_message[-1] if after_user_message else len(input)
