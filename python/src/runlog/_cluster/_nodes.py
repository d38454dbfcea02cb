"""Sends requests to the nodes of a cluster, and retries them on the next node after a failure.

A proxy can stand between the client and the nodes. Its own responses, such as error pages, never say what has happened
to a request. They are retried like failures, unless they last so long that the address must be wrong, or that the proxy
must reject this request for good. All times are in seconds.
"""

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

from .._api_types import JsonObject, Query
from .._errors import RunlogError
from .._events import to_bytes, without_none
from .._tracing import traceparent_for
from ._access import Access
from ._connections import Connections
from ._http import InvalidRequest, NoAnswer, ProxyTransport, Request, Response, Silence, Transport, needs_proxy
from ._proxy_responses import json_of, problem_of
from ._rejections import LookUp, resolve_rejection
from ._request_slots import RequestSlotPools

PACKAGE_LEVEL = 16  # the level of the nodes that this package was released with
T = TypeVar("T")

logger = logging.getLogger("runlog")

TRANSIENT_STATUSES = {408, 429, 500, 502, 503, 504}
OLD_CLUSTER_CODES = ("not_found", "upgrade_pending")
"""The codes of a node that does not know a request."""

POLL_TIME = 5.0
"""How long a long poll waits at a node. It is short, so that a client soon leaves a node that hangs."""
BLOCKED_TIME = 60.0
"""If a request gets only proxy responses for so long, while others succeed, a firewall objects to its body."""
_EVENTS_READ_TIMEOUT = 20.0  # in a stream of events, a node sends something every 15 s
_RESPONSE_TIME = 15.0  # during an election, a node keeps a write for up to 10 s
_POLL_GRACE_TIME = 2.0  # for so long after its wait, the first attempt of an endless poll waits for the response
# A single address can be a proxy, which may give each request to a silent node. So the first attempts of a request that
# is usually quick get only this time. It is more than nginx needs to notice such a node.
_SHORT_TIME, _SHORT_ATTEMPTS = 4.0, 2
_QUICK_ROUTES = re.compile(r"/v1/(access|append|runs|stream|threads)\b")
_WRONG_ADDRESS_TIME = 3.0  # a deploy of a proxy is shorter
_SMALL_BYTES = 4096  # no proxy has a lower limit for bodies. A 413 for a smaller one is a fault like any other
_BYTES_PER_SECOND = 64_000  # the slowest network that is good enough
_PROBES_OF_ONE_ADDRESS = 3  # so that a proxy gives one to each node
_MIN_PAUSE, _MAX_PAUSE, _MAX_DOUBLINGS = 0.05, 2.0, 6  # of the backoff after all nodes have failed
_TRUST_HINT = "Give the client an access file, or name the cluster's ca.crt in SSL_CERT_FILE"


class ProxyResponseStreak:
    """Counts the proxy responses that one request gets in a row, with a status that a wrong address would give."""

    def __init__(self) -> None:
        self.count = 0
        self.since = 0.0
        """The monotonic time of the first one."""

    def record(self, status: int | None) -> None:
        """Takes the status of a proxy response, or None for any other end of an attempt."""
        is_lasting = (
            status is not None and status not in TRANSIENT_STATUSES and status < HTTPStatus.INTERNAL_SERVER_ERROR
        )
        if not self.count:
            self.since = time.monotonic()
        self.count = self.count + 1 if is_lasting else 0


class Nodes:
    """Sends a request to one node after another, until one responds.

    A request can reach the cluster several times. So callers send only requests that are safe to repeat.
    """

    def __init__(self, urls: Sequence[str], access: Access, user_headers: Mapping[str, str] | None = None) -> None:
        self._urls = [_base_url_of(url) for url in urls]
        if not self._urls:
            raise ValueError("give the address of at least one node, for example http://127.0.0.1:4437")
        self.count = len(self._urls)
        self._index = 0  # of the current node
        headers = {"Content-Type": "application/json", "User-Agent": "runlog-python", **access.headers()}
        headers["Runlog-Client-Level"] = str(PACKAGE_LEVEL)
        self._headers = _encoded(headers)
        self._user_headers = {} if user_headers is None else user_headers  # the program may change them later
        self._tls_context = access.trust()
        self._has_proxy = needs_proxy(self._urls)
        transport_class = ProxyTransport if self._has_proxy else Connections
        self._transport: Transport = transport_class(self._tls_context)
        self._slot_pools = RequestSlotPools()
        self._closed = False
        self._has_reached_node = False  # whether runlog itself has ever responded
        # The first and the last of a series of successes without a long pause.
        self._served_since, self._served_last = 0.0, -math.inf

    @property
    def current(self) -> str:
        """The address of the node that gets the next request."""
        return self._urls[self._index]

    def switch_from(self, url: str) -> None:
        """Sends further requests to the node after `url`, unless the client has left `url` already."""
        index = self._index
        if self._urls[index] == url:
            self._index = (index + 1) % self.count

    def use_node_of(self, other: "Nodes") -> None:
        """Switches to the current node of another client with the same addresses."""
        self._index = other._index

    def blocking_client(self) -> httpx.Client:
        """Returns a new HTTP client with the same settings, for use in a thread."""
        headers = [(b"Accept", b"application/json"), *self._headers]
        hooks = {"request": [lambda request: request.headers.update(dict(self._user_headers))]}
        return httpx.Client(headers=headers, verify=self._tls_context, trust_env=self._has_proxy, event_hooks=hooks)

    async def close(self) -> None:
        """Closes all connections."""
        self._closed = True
        await self._transport.close()

    async def read(
        self,
        path: str,
        query: Query | None = None,
        /,
        *,
        retry_timeout: float = 30.0,
        wait: float = 0.0,
        urgent: bool = False,
        **more: object,
    ) -> JsonObject:
        """Sends a GET that sees all acknowledged writes.

        The parameters are `query` and the further keywords, where `from_` means `from`. Those that are None are left
        out.
        """
        query = (query or {}) | {name.rstrip("_"): value for name, value in more.items()}
        query |= {"consistency": "linearizable", "waitMs": milliseconds(wait) or None}
        parameters = {
            name: str(value).lower() if isinstance(value, bool) else value
            for name, value in without_none(query).items()
        }
        return await self.send(
            "GET", f"{path}?{urlencode(parameters)}", retry_timeout=retry_timeout, wait=wait, urgent=urgent
        )

    async def send(
        self,
        method: str,
        path: str,
        body: JsonObject | bytes | None = None,
        *,
        headers: Mapping[str, object] | None = None,
        retry_timeout: float = 30.0,
        wait: float = 0.0,
        final_codes: Collection[str] = (),
        extra_time: Callable[[], float] = lambda: 0.0,
        look_up: LookUp | None = None,
        is_outcome_unknown: bool = False,
        urgent: bool = False,
    ) -> JsonObject:
        """Returns the JSON of the response, or raises RunlogError.

        - It gives up when `retry_timeout` and `extra_time()` are over, and it has tried each node.
        - `wait` is the time for which the request asks the node to wait, as in a long poll.
        - A request that gets one of the `final_codes` is not repeated.
        - If a proxy rejects the request for good, `look_up` finds its outcome.
        - `is_outcome_unknown` says that the caller has made an attempt already, which may have been carried out.
        - An `urgent` request does not wait for a request slot.
        - The value of a header can be a function, which each attempt calls.
        """
        content = to_bytes(body) if isinstance(body, dict) else body or b""
        headers = {"Accept": "application/json", **(headers or {})}
        slots = self._slot_pools.slots_for(method, path, headers, at_once=urgent or wait > 0)
        deadline = time.monotonic() + retry_timeout
        proxy_responses = ProxyResponseStreak()
        # A poll that is retried for ever loses nothing by leaving a silent node early. So it begins with a short
        # response time, which grows after each silence in case the network is only slow.
        is_endless_poll = wait and retry_timeout == math.inf
        response_time = _POLL_GRACE_TIME if is_endless_poll else _RESPONSE_TIME
        short_attempts = self._short_attempts(path)
        attempts = 0
        while True:
            attempts += 1
            deadline = await slots.take(deadline)
            url = self.current
            time_after_wait = min(response_time, _SHORT_TIME) if short_attempts else response_time
            read_timeout = _read_timeout(len(content), wait + time_after_wait)
            try:
                with slots.attempt():
                    request = Request(method, url, path, _encoded(headers), content, read_timeout, is_movable=wait > 0)
                    response, data = await self._fetch(request)
                    slots.record_status(response.status)
            except InvalidRequest:
                raise RunlogError("bad_request", "a key or a producer contains control characters") from None
            except NoAnswer as error:
                # The connection has failed or stayed silent. The node may have got the request all the same.
                failure = _unreachable(url, error)
                is_outcome_unknown = True
                is_silent = isinstance(error, Silence)
                if is_silent:
                    response_time = min(1.5 * response_time, _RESPONSE_TIME)
                proxy_responses.record(None)
                untrusted = "CERTIFICATE_VERIFY_FAILED" in failure.detail  # time does not correct this
                if untrusted and attempts >= self.count:
                    raise RunlogError(failure.code, f"{failure.detail}. {_TRUST_HINT}") from error
            else:
                # A response has arrived: the result, the error of a node, or a proxy response.
                if (value := json_of(method, path, response, data)) is not None:
                    self.record_success()
                    return value
                failure = self.error_of(response, data, proxy_responses, len(content))
                is_outcome_unknown |= _may_be_carried_out(response.status)
                # A 504 of a proxy means that the node behind it is silent.
                is_silent = failure.code == "unreachable" and response.status == HTTPStatus.GATEWAY_TIMEOUT
                if rejection := self._rejection(response.status, proxy_responses, len(content), polls=wait > 0):
                    return await resolve_rejection(rejection, is_outcome_unknown, look_up)
                if failure.code in final_codes:
                    raise failure
            # This attempt has failed, and another one can succeed.
            self.switch_from(url)
            if is_silent:  # behind the address of a proxy, the retries of waiting requests can reach another node
                await self._transport.abandon(url, only_movable=True)
            if short_attempts and isinstance(failure.__cause__, Silence):
                short_attempts -= 1  # this attempt had little time, so the next one follows without a pause
            elif attempts >= self.count:  # each node has had its turn
                is_overdue = time.monotonic() >= deadline + extra_time()
                if is_overdue or failure.code == "archive_damaged":  # no wait repairs the archive
                    raise failure
                await self._pause(attempts - self.count, failure)

    async def when_upgraded(self, request: Callable[[], Awaitable[T]], warning: str) -> T:
        """Repeats a request until a node is new enough for it. It logs the warning once."""
        has_warned = False
        while True:
            url = self.current
            try:
                return await request()
            except RunlogError as error:
                if error.code not in OLD_CLUSTER_CODES:
                    raise
                if not has_warned:
                    logger.warning("%s: %s", warning, error)
            has_warned = True
            self.switch_from(url)
            await asyncio.sleep(0.5)

    def _short_attempts(self, path: str) -> int:
        """Returns how many attempts of a request get only `_SHORT_TIME`."""
        return _SHORT_ATTEMPTS if self.count == 1 and _QUICK_ROUTES.match(path) else 0

    def error_of(
        self, response: Response, body: bytes, proxy_responses: ProxyResponseStreak, size: int = 0
    ) -> RunlogError:
        """Returns the error for a response that is not the expected one. It raises the error if a retry is useless."""
        failure = problem_of(response, body)
        is_from_proxy = failure.code == "unreachable"
        proxy_responses.record(response.status if is_from_proxy else None)
        self._has_reached_node |= not is_from_proxy
        if not is_from_proxy and response.status not in TRANSIENT_STATUSES:
            raise failure
        # If each address gives only proxy responses such as 404, and no node has ever responded, the addresses are
        # probably wrong. A 413 for a large body is no such sign: `_rejection` handles it.
        may_be_wrong_address = (
            proxy_responses.count >= self.count
            and not self._has_reached_node
            and not _is_over_limit(response.status, size)
        )
        if may_be_wrong_address and time.monotonic() - proxy_responses.since >= _WRONG_ADDRESS_TIME:
            raise failure
        return failure

    def _rejection(
        self, status: int, proxy_responses: ProxyResponseStreak, size: int, *, polls: bool
    ) -> RunlogError | None:
        """Returns an error if a proxy rejects a request of this size for good."""
        if proxy_responses.count < self.count:  # another address may still pass the request on
            return None
        if _is_over_limit(status, size):
            return RunlogError("too_large", "a proxy rejected the request as too large")
        # A firewall that objects to the body blocks this request while other requests succeed. So only the time counts
        # in which both were true. The error has the same code as for a large body, because callers treat both alike.
        has_content = size > len("{}")
        blocked_time = min(time.monotonic() - proxy_responses.since, self._served_time())
        if has_content and not polls and blocked_time >= BLOCKED_TIME:
            detail = f"a proxy keeps rejecting this request with the status {status}, although it passes others on"
            return RunlogError("too_large", detail)
        return None

    def record_success(self) -> None:
        """Records that runlog has carried out a request. Any thread may call this."""
        self._has_reached_node = True
        now = time.monotonic()
        self._served_since, self._served_last = now - self._served_time(), now

    def _served_time(self) -> float:
        """Returns for how long requests have been succeeding without a long pause."""
        now = time.monotonic()
        return now - self._served_since if now - self._served_last < BLOCKED_TIME / 2 else 0.0

    async def probe(self, seconds: float) -> bool:
        """Sends a cheap request to the current node. Without a response in time, all requests there move on.

        A single address gets three probes, so that a proxy gives one to each node. Returns whether all were silent.
        """
        url = self.current

        async def is_silent() -> bool:
            try:
                await self._fetch(Request("GET", url, "/v1/access", [], b"", seconds))
            except (RunlogError, NoAnswer) as error:  # a RunlogError means that the client was closed
                return isinstance(error, NoAnswer)
            return False

        silences = await asyncio.gather(*(is_silent() for _ in range(1 if self.count > 1 else _PROBES_OF_ONE_ADDRESS)))
        if any(silences):
            self.switch_from(url)
            await self._transport.abandon(url)
        return all(silences)

    @asynccontextmanager
    async def send_once(self, method: str, path: str, body: bytes) -> AsyncIterator[Response]:
        """Sends a request once, and yields the response while it arrives. It raises RunlogError if the node fails."""
        url, headers = self.current, [(b"Accept", b"application/json")]
        read_timeout = _read_timeout(len(body), _SHORT_TIME if self._short_attempts(path) else _RESPONSE_TIME)
        request = Request(method, url, path, headers, body, read_timeout, is_movable=True)
        try:
            response = await self._open(request)
            try:
                if response.status in TRANSIENT_STATUSES:
                    self.switch_from(url)
                yield response
            finally:
                await response.close()
        except NoAnswer as error:
            self.switch_from(url)
            raise _unreachable(url, error) from error

    @asynccontextmanager
    async def event_stream(self, path: str) -> AsyncIterator[Response | None]:
        """Yields a response with server-sent events while it arrives, or None if the node does not respond.

        A broken connection ends the block without an error. The next request then goes to another node.
        """
        url, response = self.current, None
        with suppress(NoAnswer):
            response = await self._open(
                Request("GET", url, path, [(b"Accept", b"text/event-stream")], b"", _EVENTS_READ_TIMEOUT)
            )
        self._has_reached_node |= response is not None and response.has_events
        try:
            with suppress(NoAnswer):
                yield response
            self.switch_from(url)
        finally:
            if response is not None:
                await response.close()

    async def _fetch(self, request: Request) -> tuple[Response, bytes]:
        response = await self._open(request)
        try:
            return response, await response.read()
        finally:
            await response.close()

    async def _open(self, request: Request) -> Response:
        if self._closed:
            raise RunlogError("closed", "the client was closed")
        headers = [*self._headers, *_encoded(dict(self._user_headers)), *request.headers]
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
        backoff = min(_MAX_PAUSE, _MIN_PAUSE * 2 ** min(earlier_pauses, _MAX_DOUBLINGS))
        await asyncio.sleep(backoff * random.uniform(0.5, 1))


def _encoded(headers: Mapping[str, object]) -> list[tuple[bytes, bytes]]:
    return [(name.encode(), str(value() if callable(value) else value).encode()) for name, value in headers.items()]


def _read_timeout(size: int, response_time: float) -> float:
    """Returns the read timeout for a request, which includes the time to upload its body."""
    return response_time + size / _BYTES_PER_SECOND


def _is_over_limit(status: int, size: int) -> bool:
    return status == HTTPStatus.REQUEST_ENTITY_TOO_LARGE and size > _SMALL_BYTES


def _may_be_carried_out(status: int) -> bool:
    """Reports whether a request may have reached a node.

    Only with 4xx does a proxy say that it has not passed it on.
    """
    return status // 100 != 4 or status == HTTPStatus.REQUEST_TIMEOUT


def _unreachable(url: str, error: NoAnswer) -> RunlogError:
    failure = RunlogError("unreachable", f"{url} does not respond: {error}")
    failure.__cause__ = error
    return failure


def _base_url_of(url: str) -> str:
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
