"""Reads the decisions with which a run resumes the interrupts of a graph, and tells approvals from denials.

The graph's own `interrupt()` takes any JSON value, and the graph decides what it means. So `consent_in` never starts a
tool. It estimates what the graph has done or would do, from the usual forms of yes and no. Callers need that for a
decision whose interrupt is no longer open, for example: an approval then fails the run, but a denial does no harm.
"""

import json
from typing import Any

from ..._approval_payload import verdict_of
from .._tools._interrupt_isolation import interrupt_id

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


def is_denial(decision: Any) -> bool:
    """Returns whether a decision is a denial or a cancel."""
    return decision is None or verdict_of(decision) == "denial"


def denies_call(decisions: Decisions, call_key: str) -> bool:
    """Returns whether a tool call's own interrupt is denied. An interrupt of a graph inside the tool does not count."""
    own_id = interrupt_id(call_key)
    return own_id in decisions and is_denial(decisions[own_id])


def says_no(decisions: Decisions, id: str) -> bool:
    """Returns whether an interrupt has got one of the usual forms of no."""
    return id in decisions and consent_in(decisions[id]) is False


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
    if (verdict := verdict_of(payload)) != "unclear":
        return verdict == "yes"
    if "approved" in payload and is_denial({"approved": payload["approved"]}):
        return None  # another field contradicts the denial, and the graph can read either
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
