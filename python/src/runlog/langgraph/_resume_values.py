"""Reads the decisions with which a run resumes the interrupts of a graph, and tells approvals from denials.

A decision can be any JSON value, so `consent_in` recognizes the usual forms of yes and no. If a decision for an
outdated interrupt is neither, the run fails only if it brings nothing else.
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
    """Compares JSON values strictly. Python's `==` would treat `true` and 1 as equal."""
    return json.dumps(first, sort_keys=True) == json.dumps(second, sort_keys=True)


def consent_in(payload: Any) -> bool | None:
    """Returns whether a payload allows an action, or None if its form does not tell that."""
    if payload is None or isinstance(payload, bool):
        return bool(payload)
    if isinstance(payload, str):
        return _consent_in_word(payload.strip().lower())
    if isinstance(payload, dict):
        return _consent_in_object(payload)
    return None


def _consent_in_word(word: str) -> bool | None:
    if word in (*_YES, "yes"):
        return True
    return False if word in (*_NO, "no") else None


def _consent_in_object(payload: dict[str, Any]) -> bool | None:
    if denies(payload):
        return False
    decisions = payload.get("decisions")
    if isinstance(decisions, list):
        consents = {consent_in(decision) for decision in decisions}
        if consents == {False}:
            return False
        return True if True in consents else None
    for name in ("approved", "type", "action"):
        if payload.get(name) is not None:
            return consent_in(payload[name])
    return None


def forbids_effect(payload: Any, *, repeat: bool) -> bool:
    """Returns whether a payload is so clear a denial that its tool can be assumed to have done nothing.

    A tool that must not run twice (`repeat` is false) needs an explicit denial. A plain `false` is not enough, as it
    can choose between two actions. Nor is `{"approved": "false"}`, which `if payload["approved"]` treats as a yes.
    """
    is_explicit = payload.get("approved") != "false" if isinstance(payload, dict) else payload in (None, *_NO)
    return consent_in(payload) is False and (repeat or is_explicit)
