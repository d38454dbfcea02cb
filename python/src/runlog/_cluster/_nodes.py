"""Requests to the nodes of a cluster, with retries."""

import asyncio
import logging
import math
import random
import re
import time
from collections.abc import AsyncIterator, Awaitable, Callable, Collection, Mapping, Sequence
from contextlib import asynccontextmanager, suppress
from http import HTTPStatus
from typing import TypeVar
from urllib.parse import quote, urlencode, urlsplit

import httpx

from .._errors import RunlogError
from .._events import Json, to_bytes, without_none
from .._tracing import traceparent_for
from ._access import Access
from ._connections import Connections
from ._http import Answer, InvalidRequest, NoAnswer, Request, Silence, ThroughProxy, Transport, needs_proxy
from ._proxy_responses import json_of, problem_of
from ._rejections import LookUp, settle
from ._request_slots import ShortRequests

PACKAGE_LEVEL = 16  # of the nodes that this package was released with
T = TypeVar("T")

logger = logging.getLogger("runlog")

TRANSIENT = {408, 429, 500, 502, 503, 504}
OLD_CLUSTER = ("not_found", "upgrade_pending")
"""The codes of a node that does not know a request."""

POLL_TIME = 5.0
"""How long a request waits at a node. It is short, so that a client soon leaves a node that hangs."""
BLOCKED_TIME = 60.0
"""Pages for so long, while runlog answers other requests, mean that a firewall objects to a body."""
_SILENT_TIME = 20.0  # in a stream of events, a node sends something every 15 s
_ANSWER_TIME = 15.0  # during an election, a node keeps a write for up to 10 s
_LATE_TIME = 2.0  # for so long after its wait, the first attempt of an endless poll waits for the answer
# A single address can be a proxy, which may give each request to a silent node. So the first attempts of a request that
# is usually quick get only this time. It is more than nginx needs to notice such a node.
_SHORT_TIME, _SHORT_ATTEMPTS = 4.0, 2
_QUICK_ROUTES = re.compile(r"/v1/(access|append|runs|stream|threads)\b")
_WRONG_ADDRESS_TIME = 3.0  # a deploy of a proxy is shorter
_SMALL_BYTES = 4096  # no proxy has a lower limit for bodies. Its 413 is then a fault like any other
_BYTES_PER_SECOND = 64_000  # the slowest network that is good enough
_TRUST_HINT = "Give the client an access file, or name the cluster's ca.crt in SSL_CERT_FILE"


class Pages:
    """Counts the foreign answers that one request gets in a row, with a status that a wrong address would give."""

    def __init__(self) -> None:
        self.count, self.since = 0, 0.0

    def note(self, status: int | None) -> None:
        """Takes the status of a foreign answer, or None for any other end of an attempt."""
        is_lasting = status is not None and status not in TRANSIENT and status < HTTPStatus.INTERNAL_SERVER_ERROR
        if not self.count:
            self.since = time.monotonic()
        self.count = self.count + 1 if is_lasting else 0


class Nodes:
    """Sends a request to one node after another, until one answers.

    A request can reach the cluster several times. So callers send only requests that are safe to repeat.
    """

    def __init__(self, urls: Sequence[str], access: Access, own_headers: Mapping[str, str] | None = None) -> None:
        self._urls = [_base_of(url) for url in urls]
        if not self._urls:
            raise ValueError("give the address of at least one node, for example http://127.0.0.1:4437")
        self.count, self._at = len(self._urls), 0
        headers = {"Content-Type": "application/json", "User-Agent": "runlog-python", **access.headers()}
        headers["Runlog-Client-Level"] = str(PACKAGE_LEVEL)
        self._headers, self._own_headers = _encoded(headers), {} if own_headers is None else own_headers
        self._trust, self._has_proxy = access.trust(), needs_proxy(self._urls)
        self._transport: Transport = (ThroughProxy if self._has_proxy else Connections)(self._trust)
        self._short = ShortRequests()
        self._closed = False
        self._reached = False  # whether runlog has ever answered
        self._served_since, self._served_last = 0.0, -math.inf  # of successes without a long pause between them

    @property
    def current(self) -> str:
        """The address of the node that gets the next request."""
        return self._urls[self._at]

    def leave(self, url: str) -> None:
        """Sends further requests to another node, unless this has happened already."""
        at = self._at
        if self._urls[at] == url:
            self._at = (at + 1) % self.count

    def follow(self, other: "Nodes") -> None:
        """Moves to the node that a client with the same addresses uses."""
        self._at = other._at

    def blocking_client(self) -> httpx.Client:
        """Returns a new HTTP client with the same settings, for use in a thread."""
        headers = [(b"Accept", b"application/json"), *self._headers]
        hooks = {"request": [lambda request: request.headers.update(dict(self._own_headers))]}
        return httpx.Client(headers=headers, verify=self._trust, trust_env=self._has_proxy, event_hooks=hooks)

    async def close(self) -> None:
        """Closes all connections."""
        self._closed = True
        await self._transport.close()

    async def read(
        self,
        path: str,
        query: Json | None = None,
        /,
        *,
        patience: float = 30.0,
        wait: float = 0.0,
        urgent: bool = False,
        **more: object,
    ) -> Json:
        """Sends a GET that sees all acknowledged writes. Parameters that are None are left out."""
        query = (query or {}) | {name.rstrip("_"): value for name, value in more.items()}
        query |= {"consistency": "linearizable", "waitMs": milliseconds(wait) or None}
        given = {name: str(one).lower() if isinstance(one, bool) else one for name, one in without_none(query).items()}
        return await self.send("GET", f"{path}?{urlencode(given)}", patience=patience, wait=wait, urgent=urgent)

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
        extra: Callable[[], float] = lambda: 0.0,
        look_up: LookUp | None = None,
        is_unknown: bool = False,
        urgent: bool = False,
    ) -> Json:
        """Returns the JSON of the answer, or raises RunlogError.

        It gives up when `patience` and the `extra` time are over and it has tried each node. `wait` is the time for
        which the request asks the node to wait. It does not repeat a request that gets one of the `final` codes. If a
        proxy rejects the request, `look_up` finds its outcome. `is_unknown` says that the caller has made an attempt.
        An `urgent` request does not wait for a connection. A header can be a function, which each attempt calls.
        """
        content = to_bytes(body) if isinstance(body, dict) else body or b""
        headers = {"Accept": "application/json", **(headers or {})}
        slots = self._short.slots_for(method, path, headers, at_once=urgent or wait > 0)
        deadline, pages = time.monotonic() + patience, Pages()
        late = _LATE_TIME if wait and patience == math.inf else _ANSWER_TIME
        short, failures = self._short_attempts(path), 0
        while True:
            failures += 1
            deadline = await slots.take(deadline)
            url, silence = self.current, _silence(len(content), wait + (min(late, _SHORT_TIME) if short else late))
            try:
                with slots.attempt():
                    request = Request(method, url, path, _encoded(headers), content, silence, moves=wait > 0)
                    answer, data = await self._fetch(request)
                    slots.note_answer(answer.status)
            except InvalidRequest:
                raise RunlogError("bad_request", "a key or a producer contains control characters") from None
            except NoAnswer as error:
                failure, is_unknown, is_silent = _unreachable(url, error), True, isinstance(error, Silence)
                late = min(1.5 * late, _ANSWER_TIME) if is_silent else late
                pages.note(None)
                untrusted = "CERTIFICATE_VERIFY_FAILED" in failure.detail  # time does not correct this
                if untrusted and failures >= self.count:
                    raise RunlogError(failure.code, f"{failure.detail}. {_TRUST_HINT}") from error
            else:
                if (value := json_of(method, path, answer, data)) is not None:
                    self.note_success()
                    return value
                failure = self.judge(answer, data, pages, len(content))
                is_unknown |= _may_be_carried_out(answer.status)
                is_silent = failure.code == "unreachable" and answer.status == HTTPStatus.GATEWAY_TIMEOUT
                if rejection := self._rejection(answer.status, pages, len(content), polls=wait > 0):
                    return await settle(rejection, is_unknown, look_up)
                if failure.code in final:
                    raise failure
            self.leave(url)
            if is_silent:  # behind the address of a proxy, their repetitions can reach another node
                await self._transport.abandon(url, only_moving=True)
            if short and isinstance(failure.__cause__, Silence):
                short -= 1
            elif failures >= self.count:
                if time.monotonic() >= deadline + extra() or failure.code == "archive_damaged":  # no wait repairs it
                    raise failure
                await self._pause(failures - self.count, failure)

    async def when_upgraded(self, request: Callable[[], Awaitable[T]], warning: str) -> T:
        """Repeats a request until a node knows it."""
        has_warned = False
        while True:
            url = self.current
            try:
                return await request()
            except RunlogError as error:
                if error.code not in OLD_CLUSTER:
                    raise
                if not has_warned:
                    logger.warning("%s: %s", warning, error)
            has_warned = True
            self.leave(url)
            await asyncio.sleep(0.5)

    def _short_attempts(self, path: str) -> int:
        return _SHORT_ATTEMPTS if self.count == 1 and _QUICK_ROUTES.match(path) else 0

    def judge(self, answer: Answer, body: bytes, pages: Pages, size: int = 0) -> RunlogError:
        """Returns the error of an answer that is not the expected one. It raises it if a repetition is useless."""
        failure = problem_of(answer, body)
        is_foreign = failure.code == "unreachable"
        pages.note(answer.status if is_foreign else None)
        self._reached |= not is_foreign
        if not is_foreign and answer.status not in TRANSIENT:
            raise failure
        may_be_wrong = pages.count >= self.count and not self._reached and not _is_over_limit(answer.status, size)
        if may_be_wrong and time.monotonic() - pages.since >= _WRONG_ADDRESS_TIME:
            raise failure
        return failure

    def _rejection(self, status: int, pages: Pages, size: int, *, polls: bool) -> RunlogError | None:
        """Returns an error if a proxy rejects a request of this size for good."""
        if pages.count < self.count:
            return None
        if _is_over_limit(status, size):
            return RunlogError("too_large", "a proxy rejected the request as too large")
        if size > len("{}") and not polls and min(time.monotonic() - pages.since, self._served_time()) >= BLOCKED_TIME:
            detail = f"a proxy keeps rejecting this request with the status {status}, although it passes others on"
            return RunlogError("too_large", detail)
        return None

    def note_success(self) -> None:
        """Notes that runlog has carried out a request. Any thread may call this."""
        self._reached, now = True, time.monotonic()
        self._served_since, self._served_last = now - self._served_time(), now

    def _served_time(self) -> float:
        """Returns for how long runlog has been answering requests."""
        now = time.monotonic()
        return now - self._served_since if now - self._served_last < BLOCKED_TIME / 2 else 0.0

    async def probe(self, seconds: float) -> bool:
        """Asks the current node a cheap question. Without an answer in time, all requests there move on.

        A single address gets three questions, so that a proxy gives one to each node. It returns whether none had an
        answer.
        """
        url = self.current

        async def is_silent() -> bool:
            try:
                await self._fetch(Request("GET", url, "/v1/access", [], b"", seconds))
            except (RunlogError, NoAnswer) as error:  # after the first, the client was closed
                return isinstance(error, NoAnswer)
            return False

        silences = await asyncio.gather(*(is_silent() for _ in range(1 if self.count > 1 else 3)))
        if any(silences):
            self.leave(url)
            await self._transport.abandon(url)
        return all(silences)

    @asynccontextmanager
    async def attempt(self, method: str, path: str, body: bytes) -> AsyncIterator[Answer]:
        """Sends a request once, and yields the answer while it arrives. It raises RunlogError if the node fails."""
        url, headers = self.current, [(b"Accept", b"application/json")]
        silence = _silence(len(body), _SHORT_TIME if self._short_attempts(path) else _ANSWER_TIME)
        request = Request(method, url, path, headers, body, silence, moves=True)
        try:
            answer = await self._open(request)
            try:
                if answer.status in TRANSIENT:
                    self.leave(url)
                yield answer
            finally:
                await answer.close()
        except NoAnswer as error:
            self.leave(url)
            raise _unreachable(url, error) from error

    @asynccontextmanager
    async def events(self, path: str) -> AsyncIterator[Answer | None]:
        """Yields an answer with server-sent events while it arrives, or None if the node does not answer.

        A broken connection ends the block without an error. The next request then goes to another node.
        """
        url, answer = self.current, None
        with suppress(NoAnswer):
            answer = await self._open(Request("GET", url, path, [(b"Accept", b"text/event-stream")], b"", _SILENT_TIME))
        self._reached |= answer is not None and answer.has_events
        try:
            with suppress(NoAnswer):
                yield answer
            self.leave(url)
        finally:
            if answer is not None:
                await answer.close()

    async def _fetch(self, request: Request) -> tuple[Answer, bytes]:
        answer = await self._open(request)
        try:
            return answer, await answer.read()
        finally:
            await answer.close()

    async def _open(self, request: Request) -> Answer:
        if self._closed:
            raise RunlogError("closed", "the client was closed")
        headers = [*self._headers, *_encoded(dict(self._own_headers)), *request.headers]
        parent = traceparent_for(request.method, request.path)
        if parent and not any(name.lower() == b"traceparent" for name, _ in headers):
            headers.append((b"traceparent", parent))
        if "%2F" in (route := request.path.partition("?")[0]):  # some proxies decode the "/" of an id
            headers.append((b"Runlog-Path", route.encode()))
        return await self._transport.send(request._replace(headers=headers))

    @staticmethod
    async def _pause(earlier_pauses: int, failure: RunlogError) -> None:
        if earlier_pauses % 30 == 6:  # after about two seconds, and then about once a minute
            logger.warning("a request keeps failing and will be repeated: %s", failure)
        else:
            logger.debug("a request has failed and will be repeated: %s", failure)
        await asyncio.sleep(min(2.0, 0.05 * 2 ** min(earlier_pauses, 6)) * random.uniform(0.5, 1))


def _encoded(headers: Mapping[str, object]) -> list[tuple[bytes, bytes]]:
    return [(name.encode(), str(value() if callable(value) else value).encode()) for name, value in headers.items()]


def _silence(size: int, answer_time: float) -> float:
    return answer_time + size / _BYTES_PER_SECOND


def _is_over_limit(status: int, size: int) -> bool:
    return status == HTTPStatus.REQUEST_ENTITY_TOO_LARGE and size > _SMALL_BYTES


def _may_be_carried_out(status: int) -> bool:
    """Only with 4xx does a proxy say that it has not passed a request on."""
    return status // 100 != 4 or status == HTTPStatus.REQUEST_TIMEOUT


def _unreachable(url: str, error: NoAnswer) -> RunlogError:
    failure = RunlogError("unreachable", f"{url} does not respond: {error}")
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


def milliseconds(seconds: float) -> int:
    """Converts a time of this package to one of the HTTP API."""
    return round(seconds * 1000)


def run_path(run_id: str, rest: str = "") -> str:
    """Returns the path of a run, or of something below it."""
    return f"/v1/runs/{_segment(run_id)}{rest}"


def thread_path(thread_id: str, rest: str = "") -> str:
    """Returns the path of a thread, or of something below it."""
    return f"/v1/threads/{_segment(thread_id)}{rest}"


def schedule_path(schedule_id: str) -> str:
    """Returns the path of a schedule."""
    return f"/v1/schedules/{_segment(schedule_id)}"


def _segment(id: str) -> str:
    if not isinstance(id, str) or id in ("", ".", ".."):  # these strings would lead to another path
        raise RunlogError("bad_request", f"{id!r} is not an id")
    return quote(id, safe="")
