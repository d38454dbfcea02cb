"""Reads whether the payload of a decision approves or denies a tool call.

Payloads are free in form, so many say neither yes nor no.
"""


def has_approved_value(payload: object, decision: bool) -> bool:
    """Returns whether a payload is this boolean, or has it as `approved`."""
    return (payload.get("approved") if isinstance(payload, dict) else payload) is decision


def denies(payload: object) -> bool:
    """Returns whether the payload forbids the tool to run.

    Forms and databases can turn `false` into None, 0, "" or "false". So these deny, too, as the value of `approved`.
    """
    if isinstance(payload, dict) and "approved" in payload:
        return payload["approved"] in (False, None, 0, "", "false")
    return payload is False
