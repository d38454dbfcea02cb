"""Tells the responses of runlog from those of a proxy or a login page.

A proxy response can have any status, also 200. It never says what has happened to the request.
"""

import re
from http import HTTPStatus

from .._api_types import JsonObject
from .._errors import RunlogError
from .._events import parse_object
from ._http import Response

_EXPECTED_FIELDS = {
    "access": ["open"],
    "agents": ["paused"],
    "agents/*": ["agent"],
    "cancels": ["runs"],
    "changes": ["tail"],
    "claims": ["runs"],
    "interrupts": ["interrupts"],
    "runs": ["runId", "runs"],
    "runs/*": ["runId"],
    "runs/*/calls": ["calls"],
    "runs/*/cancel": ["runId"],
    "runs/*/events": ["tail"],
    "runs/*/give-back": [],
    "runs/*/inbox": ["inputs"],
    "runs/*/lease": ["epoch"],
    "runs/*/place": [],
    "runs/*/records": ["records"],
    "runs/*/retry": ["runId"],
    "runs/*/transcript": ["messages"],
    "runs/*/wait": ["calls"],
    "schedules": ["schedules"],
    "schedules/*": ["scheduleId"],
    "search": ["hits"],
    "stats": ["runs"],
    "stream/*/jwks.json": ["keys"],
    "threads": ["threads"],
    "threads/*": ["threadId"],
    "threads/*/envelope": ["threadId"],
    "threads/*/prompt": ["threadId"],
    "tickets": ["ticket"],
}
"""By route: the JSON of a success has one of these fields.

A route with an empty list has no JSON on success. Routes that are not listed may return any object.
"""
_WITHOUT_CONTENT = ("runs/*/give-back", "runs/*/place", "runs/*/wait")  # they can respond to a POST with 204
_ID_SEGMENT = re.compile("/[^/]*")


def json_of(method: str, path: str, response: Response, body: bytes) -> JsonObject | None:
    """Returns the JSON of a successful response of runlog, or None for any other response."""
    if not response.is_success:
        return None
    # For example, "/v1/runs/r1/events?from=0" has the route "runs/*/events".
    route = _ID_SEGMENT.sub("/*", path.partition("?")[0].removeprefix("/v1/"), 1)
    expected = _EXPECTED_FIELDS.get(route)
    if response.status == HTTPStatus.NO_CONTENT:
        may_be_empty = expected is None or method == "DELETE" or route in _WITHOUT_CONTENT
        return {} if may_be_empty else None
    value = parse_object(body)
    if value is None or expected is None:
        return value
    return value if any(name in value for name in expected) else None


def problem_of(response: Response, body: bytes) -> RunlogError:
    """Returns the error for a response that is not the expected one. A proxy response gets the code `unreachable`."""
    problem = parse_object(body) or {}
    if str(problem.get("type")).startswith("urn:runlog:problem:") and isinstance(problem.get("code"), str):
        return RunlogError(problem["code"], problem.get("detail") or problem.get("title", ""), problem)
    # This is a proxy response. Describe it by the target of its redirect, or by the beginning of its body.
    location = response.header(b"location").partition("?")[0]
    if location:
        text = f"redirect to {location}"
    else:
        words = body[:2000].decode(errors="replace").split()
        text = " ".join(words)[:200]
    detail = f"the response of {response.node} is not from a runlog node: {response.status} {text}"
    return RunlogError("unreachable", detail.strip())
