"""What the payload of an answer says about a call. Payloads are free in form, so many say neither yes nor no."""


def says(payload: object, decision: bool) -> bool:
    """Returns whether a payload is this boolean, or has it as `approved`."""
    return (payload.get("approved") if isinstance(payload, dict) else payload) is decision


def refuses(payload: object) -> bool:
    """Returns whether no tool may run. Forms and databases turn `false` into the other values."""
    if isinstance(payload, dict) and "approved" in payload:
        return payload["approved"] in (False, None, 0, "", "false")
    return payload is False
