"""Tells the answers of runlog from those of a proxy or a login page, which never say what has happened to a request."""

import re
from http import HTTPStatus

from .._errors import RunlogError
from .._events import Json, parse_object
from ._http import Answer

_MEMBERS = {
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
"""The JSON of a success has one of these members, in every version of runlog. Other routes may have any object."""
_WITHOUT_CONTENT = ("runs/*/give-back", "runs/*/place", "runs/*/wait")  # they can answer a POST with 204
_ID = re.compile("/[^/]*")


def json_of(method: str, path: str, answer: Answer, body: bytes) -> Json | None:
    """Returns the JSON of a successful answer of runlog, or None for any other answer."""
    if not answer.is_success:
        return None
    route = _ID.sub("/*", path.partition("?")[0].removeprefix("/v1/"), 1)
    wanted = _MEMBERS.get(route)
    if answer.status == HTTPStatus.NO_CONTENT:
        return {} if wanted is None or method == "DELETE" or route in _WITHOUT_CONTENT else None
    value = parse_object(body)
    return value if value is None or wanted is None or any(name in value for name in wanted) else None


def problem_of(answer: Answer, body: bytes) -> RunlogError:
    """Returns the error for an answer that is not the expected one. A foreign answer has the code `unreachable`."""
    problem = parse_object(body) or {}
    if str(problem.get("type")).startswith("urn:runlog:problem:") and isinstance(problem.get("code"), str):
        return RunlogError(problem["code"], problem.get("detail") or problem.get("title", ""), problem)
    location = answer.header(b"location").partition("?")[0]
    text = f"redirect to {location}" if location else " ".join(body[:2000].decode(errors="replace").split())[:200]
    detail = f"the response of {answer.node} is not from a runlog node: {answer.status} {text}"
    return RunlogError("unreachable", detail.strip())
