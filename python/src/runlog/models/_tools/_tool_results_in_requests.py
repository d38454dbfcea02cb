"""Finds the tool results in a request to a model.

A request repeats the conversation, with the model's tool calls and their results. runlog reads the results from there
when no step has stored them, for example because the tool is not durable.
"""

from collections.abc import Iterable
from typing import NamedTuple

from .._api_format import ConversationEntry, ModelMessage, SentCall, ToolResult
from ._tool_argument_similarity import fingerprint_of


class SentResult(NamedTuple):
    """A result, with what its request says about the call."""

    result: ToolResult
    call: SentCall | None
    """None if the provider keeps the conversation."""
    is_after_last_reply: bool

    @property
    def id(self) -> str | None:
        """The id of the tool call. Google's SDK can omit it in the result, so the call's own id is the fallback."""
        return self.result.id or (self.call.id if self.call else None)

    @property
    def fingerprint(self) -> str | None:
        """A fingerprint of the tool call: its name and its arguments."""
        return fingerprint_of(self.call.name, self.call.arguments) if self.call else None


def results_in(conversation: Iterable[ConversationEntry]) -> list[SentResult]:
    """Gives each result of a request its call. Results without ids have the order of their calls."""
    older_results: list[SentResult] = []
    newest_results: list[SentResult] = []
    open_calls: list[SentCall] = []  # the tool calls of the latest reply that have no result yet
    is_same_reply = False
    for entry in conversation:
        if isinstance(entry, ModelMessage):
            open_calls = [*open_calls, *entry.calls] if is_same_reply else [*entry.calls]
            older_results += (sent._replace(is_after_last_reply=False) for sent in newest_results)
            newest_results = []
        elif isinstance(entry, ToolResult):
            newest_results.append(SentResult(entry, _remove_call_of(entry, open_calls), is_after_last_reply=True))
        # The Responses API has one item for each tool call, so consecutive items form one reply.
        is_same_reply = isinstance(entry, ModelMessage)
    return older_results + newest_results


def _remove_call_of(result: ToolResult, open_calls: list[SentCall]) -> SentCall | None:
    """Removes and returns the first call with the result's id. If an id is missing, the tool's name decides."""
    for call in open_calls:
        is_match = result.id == call.id if result.id and call.id else result.name == call.name
        if is_match:
            open_calls.remove(call)
            return call
    return None
