"""Builds the paths of runs, threads and schedules in the HTTP API, and converts times to its unit."""

from urllib.parse import quote

from .._errors import RunlogError


def run_path(run_id: str, rest: str = "") -> str:
    """Returns the path of a run, or of something below it."""
    return f"/v1/runs/{_segment(run_id)}{rest}"


def thread_path(thread_id: str, rest: str = "") -> str:
    """Returns the path of a thread, or of something below it."""
    return f"/v1/threads/{_segment(thread_id)}{rest}"


def schedule_path(schedule_id: str) -> str:
    """Returns the path of a schedule."""
    return f"/v1/schedules/{_segment(schedule_id)}"


def milliseconds(seconds: float) -> int:
    """Converts a time of this package to one of the HTTP API."""
    return round(seconds * 1000)


def _segment(id: str) -> str:
    if not isinstance(id, str) or id in ("", ".", ".."):  # these strings would lead to another path
        raise RunlogError("bad_request", f"{id!r} is not an id")
    return quote(id, safe="")
