"""Requests to the nodes of a cluster, with retries."""

import asyncio
import ipaddress
import itertools
import logging
import random
import time
from collections.abc import AsyncIterator, Collection, Mapping, Sequence
from contextlib import asynccontextmanager, suppress
from typing import Any
from urllib.parse import quote, urlencode, urlsplit

import httpx

from ._access import Access
from ._errors import RunlogError
from ._events import Json, to_bytes

logger = logging.getLogger("runlog")

TRANSIENT = {408, 429, 500, 502, 503, 504}
POLL_TIME = 5.0
"""How long a request waits at a node. It is short, so that a client soon leaves a node that hangs."""
_SILENT_TIME = 35.0  # in a stream of events, a node sends something every 15 s
_ANSWER_TIME = 15.0  # during an election, a node keeps a write for up to 10 s
_CONNECT_TIME = 3.0
_BYTES_PER_SECOND = 64_000  # the slowest network that is good enough
_TRUST_HINT = "Give the client an access file, or name the cluster's ca.crt in SSL_CERT_FILE"


class Nodes:
    """Sends a request to one node after another, until one answers.

    A request can reach the cluster several times. So callers send only requests that are safe to repeat.
    """

    def __init__(self, urls: Sequence[str], access: Access) -> None:
        self._urls = [_base_of(url) for url in urls]
        if not self._urls:
            raise ValueError("give the address of at least one node, for example http://127.0.0.1:4437")
        self._at = 0
        self._settings: dict[str, Any] = {
            "headers": {"Accept": "application/json", "Content-Type": "application/json", **access.headers()},
            "verify": access.trust(),
            "trust_env": not all(map(_is_loopback, self._urls)),  # a proxy cannot reach this machine's loopback
        }
        # Tails wait for a long time. With a limit on connections, they would hold up appends.
        self._http = httpx.AsyncClient(limits=httpx.Limits(max_keepalive_connections=32), **self._settings)

    @property
    def count(self) -> int:
        """The number of nodes."""
        return len(self._urls)

    @property
    def current(self) -> str:
        """The address of the node that gets the next request."""
        return self._urls[self._at]

    def leave(self, url: str) -> None:
        """Sends further requests to another node, unless this has happened already."""
        at = self._at
        if self._urls[at] == url:
            self._at = (at + 1) % len(self._urls)

    def blocking_client(self) -> httpx.Client:
        """Returns a new HTTP client with the same settings, for use in a thread."""
        return httpx.Client(**self._settings)

    async def close(self) -> None:
        """Closes all connections."""
        await self._http.aclose()

    async def read(self, path: str, *, patience: float = 30.0, wait: float = 0.0, **query: object) -> Json:
        """Sends a GET that sees all acknowledged writes. Parameters that are None are left out."""
        query = {**query, "consistency": "linearizable", "waitMs": milliseconds(wait) or None}
        given = {name.rstrip("_"): value for name, value in query.items() if value is not None}
        return await self.send("GET", f"{path}?{urlencode(given)}", patience=patience, wait=wait)

    async def send(
        self,
        method: str,
        path: str,
        body: Json | bytes | None = None,
        *,
        headers: Mapping[str, object] | None = None,
        patience: float = 30.0,
        wait: float = 0.0,
        final: Collection[str] = (),
    ) -> Json:
        """Returns the JSON of the answer, or raises RunlogError.

        It gives up when `patience` is over and it has tried each node. `wait` is the time for which the request asks
        the node to wait. It does not repeat a request that gets one of the `final` codes.
        """
        content = to_bytes(body) if isinstance(body, dict) else body
        encoded = [(name.encode(), str(value).encode()) for name, value in (headers or {}).items()]
        timeout = _timeout(len(content or b""), wait)
        deadline = time.monotonic() + patience
        for failures in itertools.count(1):
            if self._http.is_closed:
                raise RunlogError("closed", "the client was closed")
            url = self.current
            try:
                answer = await self._http.request(method, url + path, content=content, headers=encoded, timeout=timeout)
            except httpx.LocalProtocolError:
                raise RunlogError("bad_request", "a key or a producer contains control characters") from None
            except httpx.RequestError as error:
                failure = _unreachable(url, error)
                untrusted = "CERTIFICATE_VERIFY_FAILED" in failure.detail  # time does not correct this
                if untrusted and failures >= self.count:
                    raise RunlogError(failure.code, f"{failure.detail}. {_TRUST_HINT}") from error
            else:
                if answer.status_code not in TRANSIENT:
                    return json_of(answer)
                failure = problem_of(answer)
                if failure.code in final:
                    raise failure
            self.leave(url)
            if failures >= self.count:
                if time.monotonic() >= deadline or failure.code == "archive_damaged":  # waiting does not repair it
                    raise failure
                await self._pause(failures - self.count, failure)
        raise AssertionError("the loop has no end")

    @asynccontextmanager
    async def attempt(self, method: str, path: str, body: bytes) -> AsyncIterator[httpx.Response]:
        """Sends a request once, and yields the answer while it arrives. It raises RunlogError if the node fails."""
        url = self.current
        try:
            async with self._http.stream(method, url + path, content=body, timeout=_timeout(len(body))) as answer:
                if answer.status_code in TRANSIENT:
                    self.leave(url)
                yield answer
        except httpx.RequestError as error:
            self.leave(url)
            raise _unreachable(url, error) from error

    @asynccontextmanager
    async def events(self, path: str) -> AsyncIterator[httpx.Response | None]:
        """Yields an answer with server-sent events while it arrives, or None if the node does not answer.

        A broken connection ends the block without an error. The next request then goes to another node.
        """
        if self._http.is_closed:
            raise RunlogError("closed", "the client was closed")
        url, timeout = self.current, httpx.Timeout(_SILENT_TIME, connect=_CONNECT_TIME)
        request = self._http.build_request("GET", url + path, headers={"Accept": "text/event-stream"}, timeout=timeout)
        answer = None
        with suppress(httpx.RequestError):
            answer = await self._http.send(request, stream=True)
        try:
            with suppress(httpx.RequestError):
                yield answer
            self.leave(url)
        finally:
            if answer is not None:
                await answer.aclose()

    @staticmethod
    async def _pause(earlier_pauses: int, failure: RunlogError) -> None:
        if earlier_pauses % 30 == 6:  # after about two seconds, and then about once a minute
            logger.warning("a request keeps failing and will be repeated: %s", failure)
        await asyncio.sleep(min(2.0, 0.05 * 2 ** min(earlier_pauses, 6)) * random.uniform(0.5, 1))


def _timeout(size: int, wait: float = 0.0) -> httpx.Timeout:
    return httpx.Timeout(_ANSWER_TIME + wait + size / _BYTES_PER_SECOND, connect=_CONNECT_TIME)


def json_of(answer: httpx.Response) -> Json:
    """Returns the JSON of a successful answer. It raises RunlogError for all others."""
    if answer.status_code == httpx.codes.NO_CONTENT:
        return {}
    if answer.is_success and (value := _object_of(answer)) is not None:
        return value
    raise problem_of(answer)


def _object_of(answer: httpx.Response) -> Json | None:
    try:
        value = answer.json()
    except ValueError:
        return None
    return value if isinstance(value, dict) else None


def problem_of(answer: httpx.Response) -> RunlogError:
    """Returns the error for an answer that is not the expected one."""
    problem = _object_of(answer) or {}
    if isinstance(problem.get("code"), str):
        return RunlogError(problem["code"], problem.get("detail") or problem.get("title", ""), problem)
    if answer.status_code == httpx.codes.REQUEST_ENTITY_TOO_LARGE:
        return RunlogError("too_large", "a proxy rejected the request as too large")
    said = f"{answer.status_code} {answer.headers.get('Location') or answer.text[:200]}".strip()
    return RunlogError("unreachable", f"the answer of {answer.url.netloc.decode()} is not from a runlog node: {said}")


def _unreachable(url: str, error: httpx.RequestError) -> RunlogError:
    failure = RunlogError("unreachable", f"{url} does not answer: {str(error) or type(error).__name__}")
    failure.__cause__ = error
    return failure


def _base_of(url: str) -> str:
    parts = urlsplit(url.strip())
    if parts.username or parts.password:
        raise ValueError("the address of a node must not contain a password. Give the credential as `access`")
    if "," in parts.netloc:
        raise ValueError(f"{url!r} has several addresses. Give them as a list")
    if parts.scheme not in ("http", "https") or not parts.hostname:
        raise ValueError(f"{url!r} is not the address of a node. An example is http://127.0.0.1:4437")
    return f"{parts.scheme}://{parts.netloc}{parts.path.rstrip('/')}"


def _is_loopback(url: str) -> bool:
    host = urlsplit(url).hostname or ""
    try:
        return ipaddress.ip_address(host).is_loopback
    except ValueError:
        return host == "localhost"


def milliseconds(seconds: float) -> int:
    """Converts a time of this package to one of the HTTP API."""
    return round(seconds * 1000)


def run_path(run_id: str, rest: str = "") -> str:
    """Returns the path of a run, or of something below it."""
    return f"/v1/runs/{_segment(run_id)}{rest}"


def thread_path(thread_id: str, rest: str = "") -> str:
    """Returns the path of a thread, or of something below it."""
    return f"/v1/threads/{_segment(thread_id)}{rest}"


def _segment(id: str) -> str:
    if not isinstance(id, str) or id in ("", ".", ".."):  # these strings would lead to another path
        raise RunlogError("bad_request", f"{id!r} is not an id")
    return quote(id, safe="")
