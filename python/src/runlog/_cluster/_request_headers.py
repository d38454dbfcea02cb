"""Builds the headers of a client's requests: its credential and version, those of the program, and the trace."""

from collections.abc import Mapping

from .._tracing import traceparent_for
from ._access import Access
from ._http import Headers, Request
from ._level_check import PACKAGE_LEVEL


class ClientHeaders:
    """The headers that all requests of one client have."""

    def __init__(self, access: Access, user_headers: Mapping[str, str] | None) -> None:
        headers = {"Content-Type": "application/json", "User-Agent": "runlog-python", **access.headers()}
        headers["Runlog-Client-Level"] = str(PACKAGE_LEVEL)
        self.fixed = encode_headers(headers)
        self.of_user = {} if user_headers is None else user_headers
        """The program may change these at any time."""

    def added_to(self, request: Request) -> Headers:
        """Returns all headers for one attempt of a request."""
        headers = [*self.fixed, *encode_headers(dict(self.of_user)), *request.headers]
        parent = traceparent_for(request.method, request.path)
        if parent and not any(name.lower() == b"traceparent" for name, _ in headers):
            headers.append((b"traceparent", parent))
        route = request.path.partition("?")[0]
        if "%2F" in route:  # some proxies decode the "/" of an id
            headers.append((b"Runlog-Path", route.encode()))
        return headers


def encode_headers(headers: Mapping[str, object]) -> Headers:
    """Converts headers to bytes. A value can be a function, which is called now."""
    return [(name.encode(), str(value() if callable(value) else value).encode()) for name, value in headers.items()]
