"""Recognizes the HTTP requests that call a model, and reads their wire format, model and secrets.

A wire format is the JSON dialect of a provider's API. The secrets are collected to redact them in stored errors.
A "retrieval" is a GET request that polls for a response which OpenAI computes in the background.
"""

import hashlib
import json
import re
from collections.abc import Iterable
from typing import Any, NamedTuple, TypedDict

from .._api_types import JsonObject
from .._events import dicts_in, parse_object
from ._anthropic import Anthropic
from ._chat_completions import Chat
from ._gemini import Gemini
from ._openai_responses import Responses
from ._request_normalization import hash_forms
from ._wire import WireFormat

# The wire formats by the end of a path. The body must have one of the fields.
_WIRES: dict[str, tuple[type[WireFormat], tuple[str, ...]]] = {
    "/chat/completions": (Chat, ("messages",)),
    "/responses": (Responses, ("model", "prompt", "input")),
    "/messages": (Anthropic, ("messages",)),
    ":rawPredict": (Anthropic, ("anthropic_version",)),
    ":streamRawPredict": (Anthropic, ("anthropic_version",)),
    "/invoke": (Anthropic, ("anthropic_version",)),
    ":generateContent": (Gemini, ("contents",)),
    ":streamGenerateContent": (Gemini, ("contents",)),
}
_MODEL_IN_PATH = re.compile(r"/(?:models?|tunedModels|endpoints|deployments)/(?:arn:[^/]*/)?([^/:]+)")
_BEDROCK = re.compile(r"/model/.+/(converse|converse-stream|invoke|invoke-with-response-stream)/?$")
_RETRIEVAL = re.compile(r"/responses/([^/]+)/?$")
_SECRET_NAME = re.compile("auth|key|token|secret|cookie|sig|credential|^code$", re.IGNORECASE)
_SHORTEST_SECRET = 8


class _Started(TypedDict):
    id: str
    model: str
    isSilent: bool  # whether the reply is kept out of the conversation


class BackgroundResponse(_Started, total=False):
    """The field `background` of a stored reply. `hasEnded` says that a retrieval has found the end."""

    hasEnded: bool


class Digests(NamedTuple):
    """What the name of a step says about its request."""

    turn: str
    """The digest of the position in the conversation. It is the same on each host."""
    shape: str
    """The digest of the request without the words that have a digit, such as dates and ids."""
    timeless: str
    """The digest of the request without its times."""
    whole: str


class ModelRequest:
    """A request in one of the wire formats. Its `digests` name its step."""

    def __init__(self, wire: type[WireFormat], url: Any, body: JsonObject, secrets: Iterable[str]) -> None:
        self.wire, self.body = wire, body
        self.retrieves: BackgroundResponse | None = None
        """The background response that this request retrieves, if it does."""
        in_path = _MODEL_IN_PATH.search(url.path)
        self.model = str(body.get("model") or (in_path[1] if in_path else ""))
        self.text = json.dumps([self.model, body], sort_keys=True, ensure_ascii=False)
        self.wants_array = url.path.endswith(":streamGenerateContent") and url.params.get("alt") != "sse"
        """Whether the response must be a JSON array of frames, instead of server-sent events."""
        self._secrets = sorted(secrets, key=len, reverse=True)
        # `turn` returns the texts of the last user message, and the number of tool results after it.
        turn = wire(body).turn()
        self.digests = Digests(digest(json.dumps(turn)), *(one[:8] for one in hash_forms(self.text)))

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
    if retrieved_id(request):
        return True
    return request.method == "POST" and (path.endswith(tuple(_WIRES)) or bool(_BEDROCK.search(path)))


def retrieved_id(request: Any) -> str | None:
    """Returns the id of the response that a request retrieves, if it does."""
    found = _RETRIEVAL.search(request.url.path) if request.method == "GET" else None
    return found[1] if found else None


def retrieval(request: Any, background: BackgroundResponse) -> ModelRequest:
    """Returns the request for a response that the run has begun in the background."""
    body = {"model": background["model"], "previous_response_id": background["id"], "background": True}
    parsed = ModelRequest(Responses, request.url, body, _secrets_of(request, body))
    parsed.retrieves = background
    return parsed


def is_unsupported_bedrock_call(request: Any, content: bytes) -> bool:
    """Returns whether a request that is no `model_request` calls a model on Bedrock. Embeddings use `invoke`, too."""
    found = _BEDROCK.search(request.url.path)
    return bool(found and (found[1] != "invoke" or re.search(rb'"(messages|prompt)"\s*:', content)))


def model_request(request: Any, content: bytes) -> ModelRequest | None:
    """Parses a request for which `may_call_model` holds. It returns None if the body is in no known format."""
    path = request.url.path.rstrip("/")
    if not (known := next((known for end, known in _WIRES.items() if path.endswith(end)), None)):
        return None
    wire, fields = known
    body = parse_object(content) or {}
    if not body.keys() & fields:
        return None
    # Other APIs also have paths that end with `/messages`, so Anthropic's format needs more evidence.
    if wire is Anthropic and not ("messages" in body and body.keys() & {"model", "anthropic_version"}):
        return None
    return ModelRequest(wire, request.url, body, _secrets_of(request, body))


def wire_named(name: str) -> type[WireFormat]:
    """Returns the format of a stored reply."""
    return next(wire for wire, _ in _WIRES.values() if wire.name == name)


def digest(text: str) -> str:
    """Returns a short hash for the name of a step."""
    return hashlib.sha256(text.encode(errors="surrogatepass")).hexdigest()[:8]


def _secrets_of(request: Any, body: JsonObject) -> set[str]:
    """Returns the credentials in a request: as they are, percent-encoded, and with the escapes of JSON."""
    parts = (part.partition("=") for part in request.url.query.decode().split("&"))
    query = [(name, value) for name, _, value in parts]  # still percent-encoded
    named = [*request.headers.multi_items(), *request.url.params.multi_items(), *query, *_strings_in(body)]
    values = [request.url.password, *(value for name, value in named if _SECRET_NAME.search(name))]
    # Split into words, so that the key in "Bearer KEY" is also found alone.
    words = {word for value in values for word in value.split() if len(word) >= _SHORTEST_SECRET}
    return words | {word.replace("/", r"\/") for word in words}


def _strings_in(body: JsonObject) -> list[tuple[str, str]]:
    """Returns the string settings and headers of the MCP servers in a request, which can contain credentials."""
    servers = dicts_in(body.get("tools"), body.get("mcp_servers"))
    owners = dicts_in(servers, [one.get("headers") for one in servers])
    return [item for owner in owners for item in owner.items() if isinstance(item[1], str)]
