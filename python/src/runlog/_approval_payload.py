"""Reads whether the payload of a decision approves or denies a tool call. All adapters use this one rule.

test/answers.json has the table that the node and the other packages follow, too.
"""

from collections.abc import Iterator
from typing import Literal

from ._api_types import JsonObject

Verdict = Literal["yes", "denial", "unclear"]

_DENYING_VALUES = (False, None, 0, "", "false")
"""The values of `approved` that deny. Forms and databases can turn `false` into each of them."""
LANGCHAIN_TYPES = ("approve", "reject", "edit", "respond")
"""The types of a decision of LangChain's HumanInTheLoopMiddleware."""


def verdict_of(payload: object) -> Verdict:
    """Returns what a payload says about a call. It is unclear if it says nothing, or if its fields disagree."""
    if isinstance(payload, bool):
        return "yes" if payload else "denial"
    verdicts = set(_verdicts_of_fields(payload)) if isinstance(payload, dict) else set()
    return verdicts.pop() if len(verdicts) == 1 else "unclear"


def _verdicts_of_fields(payload: JsonObject) -> Iterator[Verdict]:
    if "approved" in payload:
        yield _verdict_of_approved(payload["approved"])
    if payload.get("type") in LANGCHAIN_TYPES:  # any other type is the app's own field
        yield _verdict_of_langchain(payload)
    if isinstance(payload.get("decisions"), list):
        yield from map(_verdict_of_langchain, payload["decisions"])


def _verdict_of_approved(value: object) -> Verdict:
    if value is True:
        return "yes"
    return "denial" if value in _DENYING_VALUES else "unclear"


def _verdict_of_langchain(decision: object) -> Verdict:
    match decision:
        case {"type": "approve"}:
            return "yes"
        case {"type": "reject"}:
            return "denial"
    return "unclear"
