"""Finds the tool call to which a tool result in a request to a model belongs.

Ids are not enough for that: providers repeat or omit them, and libraries invent or drop them. So tool calls are also
compared by their fingerprint, which is the tool's name with its arguments. A model call is "silent" if it is kept out
of the conversation, like one inside a tool.
"""

from collections.abc import Callable, Iterable
from dataclasses import dataclass

from ..._tool_call_ids import logged_id, without_suffix
from ._earlier_tool_calls import EarlierCall
from ._tool_results_in_requests import SentResult


@dataclass
class TrackedCall:
    """A tool call that can get its result from a request."""

    id: str
    """The id of the tool call in the conversation."""
    provider_id: str | None
    """The id that the provider gave the tool call, if any."""
    name: str
    fingerprint: str
    reply_id: str | None
    """The id of the assistant message with the tool call. None for a silent reply, and "" for one of an earlier run."""
    request_position: str | None = None
    """Identifies the tool results in the request whose reply has the tool call. It is a hash from `position_of`."""
    earlier: EarlierCall | None = None
    """Set if the tool call was made in an earlier run."""
    is_delivered: bool = False
    """Whether the library has received the tool call on this host. False if this host skipped the model step."""
    is_paired: bool = False
    """Whether the result of the tool call has been found."""

    @property
    def is_silent(self) -> bool:
        """Whether the conversation lacks the tool call."""
        return self.reply_id is None

    def has_id(self, id: str | None) -> bool:
        """Returns whether an id in a request refers to this tool call."""
        if id and self.earlier:
            return logged_id(id) in (self.id, without_suffix(self.id))
        return bool(id) and id == self.provider_id


def match_new_result(
    calls: Iterable[TrackedCall], sent: SentResult, request_position: str | None, *, is_silent: bool
) -> TrackedCall | None:
    """Returns the tool call for a result at the end of a request, or None unless calls of exactly one reply match.

    `request_position` and `is_silent` describe the request that carries the result.
    """
    id, fingerprint = sent.id, sent.fingerprint

    def is_candidate(call: TrackedCall) -> bool:
        both_have_ids = bool(id and call.provider_id)
        return call.has_id(id) or (call.fingerprint == fingerprint and not both_have_ids)

    # Narrow the candidates, by the strongest evidence first.
    candidates = [call for call in calls if is_candidate(call)]
    candidates = _prefer(candidates, lambda call: call.has_id(id))
    candidates = _prefer(candidates, lambda call: call.fingerprint == fingerprint)
    candidates = _prefer(candidates, lambda call: call.is_silent == is_silent)
    # Drop the tool calls that have their result. Also drop those with the same `request_position`: the model made them
    # in reply to a request that already had this result.
    candidates = [call for call in candidates if not call.is_paired and call.request_position != request_position]
    # The library can have run only the tool calls that it has received.
    candidates = _prefer(candidates, lambda call: call.is_delivered)
    are_of_one_reply = len({call.reply_id for call in candidates}) == 1
    return candidates[0] if are_of_one_reply else None


def match_old_result(calls: Iterable[TrackedCall], sent: SentResult) -> TrackedCall | None:
    """Returns the tool call for a result that the model has already replied to. The match must be unique."""
    id, fingerprint = sent.id, sent.fingerprint
    # The fingerprint is None if the request lacks the tool call, because the provider keeps the conversation.
    candidates = [call for call in calls if call.has_id(id) and fingerprint in (None, call.fingerprint)]
    return candidates[0] if len(candidates) == 1 and not candidates[0].is_paired else None


def _prefer(calls: list[TrackedCall], is_better: Callable[[TrackedCall], bool]) -> list[TrackedCall]:
    """Returns the better calls, or all if there are none."""
    return [call for call in calls if is_better(call)] or calls
