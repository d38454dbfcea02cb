"""The answers of a person to the interrupts of a graph.

If an older interrupt gets a payload that is no clear yes or no, the run fails only if it brings nothing else.
"""

import json
from typing import Any

from .._approval_payload import denies

Answers = dict[str, Any]
"""What `interrupt()` returns, by the id of the interrupt."""

_YES = ("approve", "accept", "edit")
_NO = ("reject", "ignore")


def answers_in(input: object) -> Answers:
    """Returns the answers in the input of a run."""
    resume = input.get("resume") if isinstance(input, dict) else None
    return {one["interruptId"]: one.get("payload") if one["status"] == "resolved" else None for one in resume or ()}


def are_equal(first: Any, second: Any) -> bool:
    """Compares JSON values. Python's `==` takes `true` for 1."""
    return json.dumps(first, sort_keys=True) == json.dumps(second, sort_keys=True)


def consent_in(answer: Any) -> bool | None:
    """Returns whether an answer allows an action, or None if its form does not tell that."""
    if answer is None or isinstance(answer, bool):
        return bool(answer)
    if isinstance(answer, str):
        word = answer.strip().lower()
        return True if word in (*_YES, "yes") else False if word in (*_NO, "no") else None
    if not isinstance(answer, dict):
        return None
    if denies(answer):
        return False
    if isinstance(decisions := answer.get("decisions"), list):
        consents = {consent_in(decision) for decision in decisions}
        return False if consents == {False} else True if True in consents else None
    return next(
        (consent_in(answer[name]) for name in ("approved", "type", "action") if answer.get(name) is not None), None
    )


def forbids_effect(answer: Any, *, repeat: bool) -> bool:
    """Returns whether a tool that has got an answer counts as one that has done nothing.

    A plain `false` can also choose between two actions, so it is not enough for a tool that must not run twice.
    Nor is `{"approved": "false"}`, which a tool with `if answer["approved"]` takes for a yes.
    """
    is_explicit = answer.get("approved") != "false" if isinstance(answer, dict) else answer in (None, *_NO)
    return consent_in(answer) is False and (repeat or is_explicit)
