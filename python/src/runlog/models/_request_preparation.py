"""Prepares an HTTP request that an SDK sends inside a run, before the durable transport makes it a step.

It parses the request if it calls a model, and removes the thinking blocks that Anthropic would reject. A request can
also be a poll for a response that OpenAI computes in the background.
"""

import json
from typing import Any, NamedTuple

from .._api_types import JsonObject
from .._errors import RunlogError
from .._run import Run
from .._runtime._thread_origins import context_of_caller
from ._background_responses import BackgroundResponses
from ._httpx_client_cache import package_of
from ._providers._stale_thinking import EarlierThinking
from ._request_recognition import ModelRequest, is_unsupported_bedrock_call, model_request, poll_request, polled_id

HEADERS_ABOUT_BODY = ("content-length", "content-encoding", "transfer-encoding")


class PreparedRequest(NamedTuple):
    """The result of `prepare_request`."""

    to_send: Any
    """A request of httpx, or of the package httpx2, which some SDKs use instead."""
    parsed: ModelRequest | None
    """None if the request calls no model, and so passes through."""


def prepare_request(run: Run[Any], request: Any, content: bytes) -> PreparedRequest:
    """Parses a request whose body is `content`. It raises for a model call that cannot be stored."""
    if response_id := polled_id(request):
        # A poll passes through unless this run has started the response, so that `by_id` has it.
        background = run._execution.singleton(BackgroundResponses).by_id.get(response_id)
        return PreparedRequest(request, poll_request(request, background) if background else None)
    content = _decompressed(request, content)
    if parsed := model_request(request, content):
        return _without_stale_thinking(run, request, parsed)
    if is_unsupported_bedrock_call(request, content) and not is_in_step(run):
        raise RunlogError(
            "bad_request",
            "the transport cannot store this API of Bedrock, so a new host would get another reply. "
            "Call it inside run.step with transport_for(step), or use Anthropic's Messages without a stream.",
        )
    return PreparedRequest(request, None)


def _decompressed(request: Any, content: bytes) -> bytes:
    """httpx decodes only responses, so this wraps the body in one."""
    if encoding := request.headers.get("content-encoding"):
        content = package_of(request).Response(200, headers={"content-encoding": encoding}, content=content).content
    return content


def _without_stale_thinking(run: Run[Any], request: Any, parsed: ModelRequest) -> PreparedRequest:
    """Removes the thinking that Anthropic has signed together with another system prompt, or with other tools."""
    has_aws_signature = request.headers.get("authorization", "").startswith("AWS4-")
    if has_aws_signature:  # it covers the body, which therefore must not change
        return PreparedRequest(request, parsed)
    # The result is None if no thinking is stale.
    new_body = run._execution.singleton(EarlierThinking).without_stale(parsed.body)
    return _with_body(request, new_body) if new_body else PreparedRequest(request, parsed)


def _with_body(request: Any, body: JsonObject) -> PreparedRequest:
    headers = [(name, value) for name, value in request.headers.multi_items() if name not in HEADERS_ABOUT_BODY]
    content = json.dumps(body).encode()
    new_request = package_of(request).Request(
        request.method, request.url, headers=headers, content=content, extensions=request.extensions
    )
    return PreparedRequest(new_request, model_request(new_request, content))


def is_in_step(run: Run[Any]) -> bool:
    """Returns whether the code that sends the request runs inside a step."""
    senders_context = context_of_caller()
    attempt = senders_context.run(run._execution.scopes.attempt)
    return bool(attempt)
