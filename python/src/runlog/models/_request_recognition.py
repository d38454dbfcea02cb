"""Recognizes the HTTP requests that call a model, and reads their API format, model and secrets.

It also computes a request's digests, which name its step. The secrets are collected to redact them in stored errors.
A "poll" is a GET request for a response that OpenAI computes in the background.
"""

import hashlib
import json
import re
from collections.abc import Iterable
from typing import Any, NamedTuple, NotRequired, TypedDict

from .._api_types import JsonObject
from .._events import dicts_in, parse_object
from ._api_format import ApiFormat
from ._providers._anthropic import AnthropicFormat
from ._providers._chat_completions import ChatCompletionsFormat
from ._providers._gemini import GeminiFormat
from ._providers._openai_responses import ResponsesFormat
from ._request_normalization import hash_forms


class _Endpoint(NamedTuple):
    api_format: type[ApiFormat]
    body_fields: tuple[str, ...]
    """The body of a model call has at least one of these."""


_ENDPOINT_BY_PATH_ENDING = {
    "/chat/completions": _Endpoint(ChatCompletionsFormat, ("messages",)),
    "/responses": _Endpoint(ResponsesFormat, ("model", "prompt", "input")),
    "/messages": _Endpoint(AnthropicFormat, ("messages",)),
    ":rawPredict": _Endpoint(AnthropicFormat, ("anthropic_version",)),
    ":streamRawPredict": _Endpoint(AnthropicFormat, ("anthropic_version",)),
    "/invoke": _Endpoint(AnthropicFormat, ("anthropic_version",)),
    ":generateContent": _Endpoint(GeminiFormat, ("contents",)),
    ":streamGenerateContent": _Endpoint(GeminiFormat, ("contents",)),
}
_MODEL_IN_PATH = re.compile(r"/(?:models?|tunedModels|endpoints|deployments)/(?:arn:[^/]*/)?([^/:]+)")
_BEDROCK_PATH = re.compile(r"/model/.+/(converse|converse-stream|invoke|invoke-with-response-stream)/?$")
_POLL_PATH = re.compile(r"/responses/([^/]+)/?$")
_SECRET_NAME = re.compile("auth|key|token|secret|cookie|sig|credential|^code$", re.IGNORECASE)
_SHORTEST_SECRET = 8  # a shorter word, such as "Bearer", is not redacted


class BackgroundResponse(TypedDict):
    """The field `background` of a stored reply. `hasEnded` says that a poll has found the end."""

    id: str
    model: str
    isSilent: bool  # whether the reply is kept out of the conversation
    hasEnded: NotRequired[bool]


class Digests(NamedTuple):
    """What the name of a step says about its request."""

    turn: str
    """The digest of the last user message and the number of tool results after it. It is the same on each host."""
    shape: str
    """The digest of the request without the words that have a digit, such as dates and ids."""
    timeless: str
    """The digest of the request without its times."""
    whole: str


class ModelRequest:
    """A request to a model in one of the known formats. Its `digests` name its step."""

    def __init__(self, api_format: type[ApiFormat], url: Any, body: JsonObject, secrets: Iterable[str]) -> None:
        self.api_format, self.body = api_format, body
        self.polled_response: BackgroundResponse | None = None
        """Set if this request is a poll."""
        in_path = _MODEL_IN_PATH.search(url.path)
        self.model = str(body.get("model") or (in_path[1] if in_path else ""))
        self.text = json.dumps([self.model, body], sort_keys=True, ensure_ascii=False)
        self.wants_array = url.path.endswith(":streamGenerateContent") and url.params.get("alt") != "sse"
        """Whether the response must be a JSON array of frames, instead of server-sent events."""
        self._secrets = sorted(secrets, key=len, reverse=True)
        turn_digest = digest(json.dumps(self.new_reader().current_turn()))
        self.digests = Digests(turn_digest, *(long_hash[:8] for long_hash in hash_forms(self.text)))

    def new_reader(self) -> ApiFormat:
        """Returns an object that reads this request and one reply to it, and publishes nothing."""
        return self.api_format(self.body)

    def without_secrets(self, text: str) -> str:
        """Redacts the request's credentials in a text. Errors can quote a key."""
        for secret in self._secrets:
            text = text.replace(secret, "[redacted]")
        return text


def may_call_model(request: Any) -> bool:
    """Returns whether the body of a request of httpx or httpx2 is worth reading."""
    path = str(request.url.path).rstrip("/")
    if path.endswith("/count-tokens:rawPredict"):  # on Vertex AI, counting tokens has the ending of a model call
        return False
    if polled_id(request):
        return True
    has_model_path = path.endswith(tuple(_ENDPOINT_BY_PATH_ENDING)) or bool(_BEDROCK_PATH.search(path))
    return request.method == "POST" and has_model_path


def polled_id(request: Any) -> str | None:
    """Returns the id of the response that a request polls for, if it is a poll."""
    found = _POLL_PATH.search(request.url.path) if request.method == "GET" else None
    return found[1] if found else None


def poll_request(request: Any, background: BackgroundResponse) -> ModelRequest:
    """Parses a poll for a response that the run has begun in the background."""
    body = {"model": background["model"], "previous_response_id": background["id"], "background": True}
    parsed = ModelRequest(ResponsesFormat, request.url, body, _secrets_of(request, body))
    parsed.polled_response = background
    return parsed


def is_unsupported_bedrock_call(request: Any, content: bytes) -> bool:
    """Returns whether a request that is no `model_request` calls a model on Bedrock. Embeddings use `invoke`, too."""
    found = _BEDROCK_PATH.search(request.url.path)
    return bool(found and (found[1] != "invoke" or re.search(rb'"(messages|prompt)"\s*:', content)))


def model_request(request: Any, content: bytes) -> ModelRequest | None:
    """Parses a request for which `may_call_model` holds. It returns None if the body is in no known format."""
    path = request.url.path.rstrip("/")
    endings = [ending for ending in _ENDPOINT_BY_PATH_ENDING if path.endswith(ending)]
    if not endings:
        return None
    api_format, body_fields = _ENDPOINT_BY_PATH_ENDING[endings[0]]
    body = parse_object(content) or {}
    if not body.keys() & body_fields:
        return None
    # Other APIs also have paths that end with `/messages`, so Anthropic's format needs more evidence.
    if api_format is AnthropicFormat and not ("messages" in body and body.keys() & {"model", "anthropic_version"}):
        return None
    return ModelRequest(api_format, request.url, body, _secrets_of(request, body))


def api_format_named(name: str) -> type[ApiFormat]:
    """Returns the format of a stored reply."""
    return next(api_format for api_format, _ in _ENDPOINT_BY_PATH_ENDING.values() if api_format.name == name)


def digest(text: str) -> str:
    """Returns a short hash for the name of a step."""
    return hashlib.sha256(text.encode(errors="surrogatepass")).hexdigest()[:8]


def _secrets_of(request: Any, body: JsonObject) -> set[str]:
    """Returns the credentials in a request: as they are, percent-encoded, and with the escapes of JSON."""
    parts = (part.partition("=") for part in request.url.query.decode().split("&"))
    query = [(name, value) for name, _, value in parts]  # still percent-encoded
    named = [*request.headers.multi_items(), *request.url.params.multi_items(), *query, *_mcp_strings_in(body)]
    values = [request.url.password, *(value for name, value in named if _SECRET_NAME.search(name))]
    # Split into words, so that the key in "Bearer KEY" is also found alone.
    words = {word for value in values for word in value.split() if len(word) >= _SHORTEST_SECRET}
    return words | {word.replace("/", r"\/") for word in words}


def _mcp_strings_in(body: JsonObject) -> list[tuple[str, str]]:
    """Returns the string settings and headers of the MCP servers in a request, which can contain credentials."""
    servers = dicts_in(body.get("tools"), body.get("mcp_servers"))
    owners = dicts_in(servers, [server.get("headers") for server in servers])
    return [(name, value) for owner in owners for name, value in owner.items() if isinstance(value, str)]
