"""Reads the decisions with which a run resumes the interrupts of a graph, and tells approvals from denials.

A decision can be any JSON value, so `consent_in` recognizes the usual forms of yes and no. Callers need that for a
decision whose interrupt is no longer open, for example: an approval then fails the run, but a denial does no harm.
"""

import json
from typing import Any

from ..._approval_payload import denies

Decisions = dict[str, Any]
"""What `interrupt()` returns, by the id of the interrupt."""

_YES = ("approve", "accept", "edit")
_NO = ("reject", "ignore")


def decisions_in(input: object) -> Decisions:
    """Returns the decisions in the input of a run. A cancelled interrupt has the decision None."""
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
    # LangChain's approval middleware takes a list with a decision for each tool call. One approval makes it a yes.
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

    A tool has raised an interrupt, and has got this payload as the decision. If the tool is then cut off, the next host
    must know whether it can have had an effect.

    For a tool that may run twice (`repeat`), each form of no is enough. Any other tool needs an explicit denial, such
    as None, "reject" or `{"approved": false}`. These two are not explicit:
    - A plain `false`, because it can choose between two actions.
    - `{"approved": "false"}`, because `if payload["approved"]` treats that string as a yes.
    """
    is_explicit = payload.get("approved") != "false" if isinstance(payload, dict) else payload in (None, *_NO)
    return consent_in(payload) is False and (repeat or is_explicit)
