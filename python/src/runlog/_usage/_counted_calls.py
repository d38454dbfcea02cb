"""Keeps `step.usage` from counting a call again that an integration has counted.

A report is dropped if it has the same tokens as calls that were counted in its attempt or in a step inside it, and that
no other report has matched. If such a report names another model, that can be another call or another name for the same
one. Then the sums say that they may lack a call.
"""

import threading
from collections.abc import Iterable
from dataclasses import dataclass

from .._api_types import JsonObject
from ._step_usage_check import names_in

_lock = threading.Lock()  # the attempts around a call share it, and each can report from its own thread


@dataclass
class CountedCall:
    """The tokens of a call that no report has matched, as its framework gives them to the program."""

    step: str
    model: str | None
    input: int = 0
    output: int = 0
    replying_models: tuple[str, ...] = ()
    """The names that the reply has had for its model. `model` is the requested one."""

    def add(self, input: int, output: int) -> None:
        """A stream can give the tokens in parts, and the program can report each part."""
        with _lock:
            self.input += input
            self.output += output


def take_reported(counted: list[CountedCall], entry: JsonObject) -> JsonObject | None:
    """Takes the calls of a report: one call, those of one model or one step, or all. Returns what is left to record."""
    with _lock:
        calls = [call for call in counted if call.input or call.output]
        candidates = (*([call] for call in calls), *_groups_of(calls, "model"), *_groups_of(calls, "step"), calls)
        with_same_tokens = [some for some in candidates if some and _is_sum_of(some, entry)]
        for some in with_same_tokens:
            if _has_model_of(some, entry):
                for call in some:
                    call.input = call.output = 0
                return None
    return names_in(entry) if with_same_tokens else entry


def _groups_of(calls: list[CountedCall], field: str) -> Iterable[list[CountedCall]]:
    groups: dict[str | None, list[CountedCall]] = {}
    for call in calls:
        groups.setdefault(getattr(call, field), []).append(call)
    return groups.values()


def _has_model_of(calls: list[CountedCall], entry: JsonObject) -> bool:
    """Returns whether an entry names no model, or one of these calls."""
    named = {entry[field] for field in ("model", "requestedModel") if entry.get(field)}
    return not named or any(named & {call.model, *call.replying_models} for call in calls)


def _is_sum_of(calls: list[CountedCall], entry: JsonObject) -> bool:
    """An entry may have only one of the counts, or only their total."""
    input, output = sum(call.input for call in calls), sum(call.output for call in calls)
    if not entry.keys() & {"inputTokens", "outputTokens"}:
        return entry.get("totalTokens") == input + output
    return (entry.get("inputTokens", input), entry.get("outputTokens", output)) == (input, output)
