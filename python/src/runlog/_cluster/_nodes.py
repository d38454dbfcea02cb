"""Sends requests to the nodes of a cluster, and retries them on the next node after a failure.

For example, all requests go to node 1, until one times out there. That request is retried at node 2, which becomes the
current node. Long polls would still wait at node 1, so they are aborted and retried, too: they are *movable*.

An error can also come from a proxy in front of the nodes. It is retried as well, until the `rejection_detector` finds
that the proxy rejects the request for good, as for its size. All times are in seconds.
"""

import asyncio
import logging
import math
import time
from collections.abc import AsyncIterator, Callable, Collection, Mapping, Sequence
from contextlib import asynccontextmanager, suppress
from urllib.parse import urlencode, urlsplit

import httpx

from .._api_types import JsonObject, Query
from .._errors import RunlogError
from .._events import to_bytes, without_none
from .._runtime._own_tasks import start_task
from ._access import Access
from ._api_paths import milliseconds
from ._connections import Connections
from ._http import InvalidRequest, NoAnswer, ProxyTransport, Request, Response, Transport, needs_proxy
from ._level_check import LevelCheck
from ._node_choice import NodeChoice
from ._proxy_rejection_detection import RejectionDetector
from ._proxy_responses import json_of
from ._rejections import LookUp, resolve_rejection
from ._request_failures import TRANSIENT_STATUSES, unreachable_error
from ._request_headers import ClientHeaders, encode_headers
from ._request_slots import RequestSlotPools
from ._retry_policy import RetryPolicy, pause_time, read_timeout_without_retry
from ._shared_attempts import SharedAttempts

logger = logging.getLogger("runlog")

POLL_TIME = 5.0
"""How long a long poll waits at a node. It is short, so that a client soon leaves a node that hangs."""
_EVENTS_READ_TIMEOUT = 20.0  # in a stream of events, a node sends something every 15 s
_PROBES_OF_ONE_ADDRESS = 3  # a single address can be a proxy, which spreads the probes over three nodes
_ACCESS_PATH = "/v1/access"


class Nodes:
    """Sends a request to one node after another, until one responds.

    A request can reach the cluster several times. So callers send only requests that are safe to repeat.
    """

    def __init__(
        self, urls: Sequence[str], access: Access, user_headers: Mapping[str, str] | None, level_check: LevelCheck
    ) -> None:
        self._urls = [_base_url_of(url) for url in urls]
        if not self._urls:
            raise ValueError("give the address of at least one node, for example http://127.0.0.1:4437")
        self.count = len(self._urls)
        self._access = access
        self._choice = NodeChoice(self._urls)
        self._headers = ClientHeaders(access, user_headers)
        self._tls_context = access.trust()
        self._has_proxy = needs_proxy(self._urls)
        transport_class = ProxyTransport if self._has_proxy else Connections
        self._transport: Transport = transport_class(self._tls_context)
        self.can_send_duplex = not self._has_proxy
        self._slot_pools = RequestSlotPools()
        self._level_check = level_check
        self._access_reads = SharedAttempts(self._fetch)
        self._closed = False
        self.rejection_detector = RejectionDetector(self.count)

    @property
    def current(self) -> str:
        """The address of the node that gets the next request."""
        return self._choice.current

    def switch_from(self, url: str) -> None:
        """Sends further requests to the node after `url`, unless the client has left `url` already."""
        self._choice.leave(url)

    def move_with(self, other: "Nodes") -> None:
        """Uses the same nodes as another client with the same addresses, from now on."""
        self._choice = other._choice

    def copy(self) -> "Nodes":
        """Returns a client with the same settings and its own connections, for another event loop."""
        copied = Nodes(self._urls, self._access, self._headers.of_user, self._level_check)
        copied.move_with(self)
        return copied

    def blocking_client(self) -> httpx.Client:
        """Returns a new HTTP client with the same settings, for use in a thread."""
        headers = [(b"Accept", b"application/json"), *self._headers.fixed]
        hooks = {"request": [lambda request: request.headers.update(dict(self._headers.of_user))]}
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
        is_tail: bool = False,
        token: str | None = None,
        with_token: bool = False,
        **more: object,
    ) -> JsonObject:
        """Sends a GET that sees all acknowledged writes.

        With the `token` of an earlier response, it sees at least what that has seen, and needs no round trip between
        the nodes.

        The parameters are `query` and the further keywords, where `from_` means `from`. Those that are None are left
        out.
        """
        query = (query or {}) | {name.rstrip("_"): value for name, value in more.items()}
        query |= {"minToken": token} if token else {"consistency": "linearizable"}
        query |= {"waitMs": milliseconds(wait) or None}
        parameters = {
            name: str(value).lower() if isinstance(value, bool) else value
            for name, value in without_none(query).items()
        }
        path = f"{path}?{urlencode(parameters)}"
        return await self.send(
            "GET", path, retry_timeout=retry_timeout, wait=wait, urgent=urgent, is_tail=is_tail, with_token=with_token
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
        is_tail: bool = False,
        with_token: bool = False,
    ) -> JsonObject:
        """Returns the JSON of the response, or raises RunlogError.

        - It gives up when `retry_timeout` and `extra_time()` are over, and it has tried each node.
        - `wait` is the time for which the request asks the node to wait, as in a long poll.
        - A request that gets one of the `final_codes` is not repeated.
        - If a proxy rejects the request for good, `look_up` asks a node whether an earlier attempt was carried out.
        - `is_outcome_unknown` says that the caller has made an attempt already, which may have been carried out.
        - A client sends only a limited number of requests at once, each in a *slot*. An `urgent` one needs no slot.
        - A request that `is_tail` follows events, so it does not move to the leader.
        - `with_token` adds the response's consistency token to the result, as the field `token`.
        - The value of a header can be a function, which each attempt calls.
        """
        content = _encoded_body(body)
        if path != _ACCESS_PATH and not self._level_check.has_passed:
            began = time.monotonic()
            await self.require_level(retry_timeout, extra_time)
            retry_timeout -= time.monotonic() - began
        fetch = self._access_reads.fetch if path == _ACCESS_PATH else self._fetch
        headers = {"Accept": "application/json", **(headers or {})}
        is_poll = wait > 0
        needs_no_slot = urgent or is_poll
        slots = self._slot_pools.slots_for(method, path, headers, at_once=needs_no_slot)
        retry_policy = RetryPolicy(
            path, self.count, wait=wait, retry_timeout=retry_timeout, is_outcome_unknown=is_outcome_unknown
        )
        detector = self.rejection_detector
        while True:
            # The wait for a slot extends the deadline, as long as other requests get responses.
            retry_policy.deadline = await slots.take(retry_policy.deadline)
            url = self._choice.tails if is_tail else self.current
            timeout = retry_policy.begin_attempt(len(content))
            try:
                with slots.attempt():
                    request = Request(method, url, path, encode_headers(headers), content, timeout, is_movable=is_poll)
                    response, data = await fetch(request)
                    slots.record_status(response.status)
            except InvalidRequest:
                raise RunlogError("bad_request", "a key or a producer contains control characters") from None
            except NoAnswer as error:
                failure = retry_policy.record_no_response(url, error)
            else:
                result = json_of(method, path, response, data)
                if result is not None:  # a node has responded with a success
                    detector.record_success()
                    return result | {"token": response.header(b"runlog-token")} if with_token else result
                # This raises an error that no retry can cure, and returns any other.
                failure = detector.error_of(response, data, retry_policy.proxy_responses, len(content))
                retry_policy.record_failed_response(response.status, failure)
                rejection = detector.rejection(
                    response.status, retry_policy.proxy_responses, len(content), is_long_poll=is_poll
                )
                if rejection:
                    return await resolve_rejection(rejection, retry_policy.is_outcome_unknown, look_up)
                if failure.code in final_codes:
                    raise failure
            await self._prepare_retry(url, failure, retry_policy, extra_time)

    async def _prepare_retry(
        self, url: str, failure: RunlogError, retry_policy: RetryPolicy, extra_time: Callable[[], float]
    ) -> None:
        """Leaves the node at which an attempt has failed. It raises the failure if the request gives up."""
        self.switch_from(url)
        # Abort the long polls at a silent address, so that they are retried. Even if that is the only address, a proxy
        # behind it can send the retries to another node.
        if retry_policy.was_node_silent:
            await self._transport.abandon(url, only_movable=True)
        decision = retry_policy.decide(failure, extra_time)
        if decision == "give up":
            raise failure
        if decision == "pause":
            await self._pause(retry_policy.earlier_pauses, failure)

    async def require_level(self, retry_timeout: float, extra_time: Callable[[], float] = lambda: 0.0) -> None:
        """Raises RunlogError unless the cluster has the level of this package. Each request calls this first."""
        deadline = time.monotonic() + retry_timeout
        asked: str | None = None

        async def read_level() -> int | None:
            nonlocal asked
            if asked:  # the next node may know the new level already
                self.switch_from(asked)
            asked, time_left = self.current, deadline - time.monotonic()
            try:
                access = await self.send(
                    "GET", _ACCESS_PATH, retry_timeout=time_left, extra_time=extra_time, urgent=True
                )
            except RunlogError as error:
                if error.code != "not_found":  # the node is too old for this route
                    raise
                return None
            return access.get("level")

        await self._level_check.require(read_level)

    async def probe(self, seconds: float) -> bool:
        """Checks with a cheap request that the current node responds within `seconds`.

        If it does not, the client switches to the next node, and aborts its requests to the silent one. A client with
        a single address sends three probes, so that a proxy gives one to each node. Returns whether all were silent.
        """
        url = self.current

        async def is_silent() -> bool:
            try:
                await self._fetch(Request("GET", url, _ACCESS_PATH, [], b"", seconds))
            except (RunlogError, NoAnswer) as error:  # a RunlogError means that the client was closed
                return isinstance(error, NoAnswer)
            return False

        probe_count = 1 if self.count > 1 else _PROBES_OF_ONE_ADDRESS
        silences = await asyncio.gather(*(start_task(is_silent()) for _ in range(probe_count)))
        if any(silences):
            self.switch_from(url)
            await self._transport.abandon(url)
        return all(silences)

    @asynccontextmanager
    async def send_once(
        self, method: str, path: str, body: bytes, *, is_duplex: bool = False
    ) -> AsyncIterator[Response]:
        """Sends a request once, and yields the response while it arrives. It raises RunlogError if the node fails."""
        await self.require_level(0.0)
        url, headers = self.current, [(b"Accept", b"application/json")]
        read_timeout = read_timeout_without_retry(path, self.count, len(body))
        request = Request(method, url, path, headers, body, read_timeout, is_movable=True, is_duplex=is_duplex)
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
            raise unreachable_error(url, error) from error

    @asynccontextmanager
    async def event_stream(self, path: str) -> AsyncIterator[Response | None]:
        """Yields a response with server-sent events while it arrives, or None if the node does not respond.

        A broken connection ends the block without an error. The next request then goes to another node.
        """
        await self.require_level(math.inf)
        url, response = self._choice.tails, None
        if self._choice.are_tails_apart:
            path += "&consistency=linearizable"
        with suppress(NoAnswer):
            response = await self._open(
                Request("GET", url, path, [(b"Accept", b"text/event-stream")], b"", _EVENTS_READ_TIMEOUT)
            )
        if response is not None and response.has_events:
            # From now on, the detector does not take the errors of a proxy for a wrong address.
            self.rejection_detector.has_reached_node = True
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
        response = await self._transport.send(request._replace(headers=self._headers.added_to(request)))
        if self.count > 1 and (leader := response.header(b"runlog-leader")):
            self._choice.follow_leader(leader)
        return response

    @staticmethod
    async def _pause(earlier_pauses: int, failure: RunlogError) -> None:
        if earlier_pauses % 30 == 6:  # after about two seconds, and then about once a minute
            logger.warning("a request keeps failing and will be repeated: %s", failure)
        else:
            logger.debug("a request has failed and will be repeated: %s", failure)
        await asyncio.sleep(pause_time(earlier_pauses))


def _encoded_body(body: JsonObject | bytes | None) -> bytes:
    if isinstance(body, dict):
        return to_bytes(body)
    return body or b""


def _base_url_of(url: str) -> str:
    parts = urlsplit(url.strip())
    if parts.username or parts.password:
        raise ValueError("the address of a node must not contain a password. Give the credential as `access`")
    if "," in parts.netloc:
        raise ValueError(f"{url!r} has several addresses. Give them as a list")
    if parts.scheme not in ("http", "https") or not parts.hostname:
        raise ValueError(f"{url!r} is not the address of a node. An example is http://127.0.0.1:4437")
    return f"{parts.scheme}://{parts.netloc}{parts.path.rstrip('/')}"
