"""Reads the decisions with which a run resumes the interrupts of a graph, and tells approvals from denials.

If an older interrupt gets a payload that is no clear yes or no, the run fails only if it brings nothing else.
"""

import json
from typing import Any

from .._approval_payload import denies

Decisions = dict[str, Any]
"""What `interrupt()` returns, by the id of the interrupt."""

_YES = ("approve", "accept", "edit")
_NO = ("reject", "ignore")


def decisions_in(input: object) -> Decisions:
    """Returns the decisions in the input of a run."""
    resume = input.get("resume") if isinstance(input, dict) else None
    return {one["interruptId"]: one.get("payload") if one["status"] == "resolved" else None for one in resume or ()}


def are_equal(first: Any, second: Any) -> bool:
    """Compares JSON values. Python's `==` takes `true` for 1."""
    return json.dumps(first, sort_keys=True) == json.dumps(second, sort_keys=True)


def consent_in(payload: Any) -> bool | None:
    """Returns whether a payload allows an action, or None if its form does not tell that."""
    if payload is None or isinstance(payload, bool):
        return bool(payload)
    if isinstance(payload, str):
        word = payload.strip().lower()
        if word in (*_YES, "yes"):
            return True
        return False if word in (*_NO, "no") else None
    if not isinstance(payload, dict):
        return None
    if denies(payload):
        return False
    if isinstance(decisions := payload.get("decisions"), list):
        consents = {consent_in(decision) for decision in decisions}
        if consents == {False}:
            return False
        return True if True in consents else None
    for name in ("approved", "type", "action"):
        if payload.get(name) is not None:
            return consent_in(payload[name])
    return None


def forbids_effect(payload: Any, *, repeat: bool) -> bool:
    """Returns whether a tool that has got this payload counts as one that has done nothing.

    A plain `false` can also choose between two actions, so it is not enough for a tool that must not run twice.
    Nor is `{"approved": "false"}`, which a tool with `if payload["approved"]` treats as a yes.
    """
    is_explicit = payload.get("approved") != "false" if isinstance(payload, dict) else payload in (None, *_NO)
    return consent_in(payload) is False and (repeat or is_explicit)
