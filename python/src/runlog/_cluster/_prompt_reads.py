"""Reads the prompt of a run: its conversation, which a node converts for the API of a model provider.

Two things keep the response small. The node leaves out the messages that the last prompt had, too. And it replaces each
attachment with a mark (a random text that the host has chosen) followed by the attachment's digest. The host has the
attachments already in its conversation, and puts them back.
"""

import hashlib
import marshal
import re
import secrets
import weakref
from collections.abc import Iterator
from contextlib import suppress

from .._api_types import JsonObject, Query
from .._errors import RunlogError
from .._warnings import warn_once
from ._api_paths import thread_path
from ._conversation_cache import BoundedCache
from ._nodes import Nodes

MAY_NOT_READ_STEPS = (
    "this host may not read the steps of earlier runs, so prompts lack their signatures and keep "
    "rejected attachments. Give it write for the whole thread"
)

_ATTACHMENT_CHARS = 4096  # nodes replace no shorter text with a mark
_BASE64 = re.compile("[A-Za-z0-9+/=]+")
_DIGEST_CHARS = 32

# For each client and thread, the last prompt as a marshalled tuple `(mark, known, messages)`. `known` is the node's
# token for those messages. A request that passes it back gets `messagesKept`, the number of them that are unchanged.
_last_prompts = weakref.WeakKeyDictionary[Nodes, BoundedCache]()


async def read_prompt(
    nodes: Nodes, thread_id: str, query: Query, conversation: list[JsonObject], retry_timeout: float
) -> JsonObject:
    """Returns the node's response. It downloads neither the last prompt again, nor the conversation's attachments."""
    path = thread_path(thread_id, "/prompt")
    cache = _last_prompts.setdefault(nodes, BoundedCache())
    if last_prompt := cache.get(thread_id):
        mark, known, cached_messages = marshal.loads(last_prompt)
    else:
        mark, known, cached_messages = secrets.token_hex(10), None, []
    # Without `allFiles`, a node can leave out the kinds of files that only some APIs accept.
    prompt = await _read(
        nodes, path, query | {"attachmentMark": mark, "known": known, "allFiles": "true"}, retry_timeout
    )
    messages = cached_messages[: prompt["messagesKept"]] + prompt["messages"]
    cache.put(thread_id, marshal.dumps((mark, prompt["known"], messages)))
    # The conversation can lack an attachment, if a result has come later or the agent has changed its messages. The
    # prompt is then read again, with all attachments.
    with suppress(KeyError):
        return prompt | {"messages": _AttachmentFiller(mark, conversation).fill(messages)}
    return await _read(nodes, path, query, retry_timeout)


async def _read(nodes: Nodes, path: str, query: Query, retry_timeout: float) -> JsonObject:
    """With `model`, the node also reads step records, which needs more permissions. So this can try without it."""
    try:
        return await nodes.read(path, query, retry_timeout=retry_timeout)
    except RunlogError as error:
        if error.code != "forbidden" or not query.get("model"):
            raise
    warn_once(MAY_NOT_READ_STEPS)
    return await nodes.read(path, query | {"model": None}, retry_timeout=retry_timeout)


class _AttachmentFiller:
    """Replaces each mark and digest in a prompt with the attachment that has this digest."""

    def __init__(self, mark: str, conversation: list[JsonObject]) -> None:
        self._mark = mark
        self._unread = _attachments_in(conversation[::-1])
        self._by_digest: dict[str, str] = {}

    def fill(self, value: object) -> object:
        """Returns a value with its attachments. It raises KeyError if the conversation lacks one."""
        if isinstance(value, dict):
            return {name: self.fill(inner) for name, inner in value.items()}
        if isinstance(value, list):
            return [*map(self.fill, value)]
        if not isinstance(value, str) or self._mark not in value:
            return value
        start, *marked = value.split(self._mark)
        return start + "".join(self._find(piece[:_DIGEST_CHARS]) + piece[_DIGEST_CHARS:] for piece in marked)

    def _find(self, digest: str) -> str:
        """Hashes attachments, the newest first, until one has the digest."""
        while digest not in self._by_digest and (text := next(self._unread, None)):
            self._by_digest[hashlib.sha256(text.encode()).hexdigest()[:_DIGEST_CHARS]] = text
        return self._by_digest[digest]


def _attachments_in(value: object) -> Iterator[str]:
    if isinstance(value, dict | list):
        for inner in value.values() if isinstance(value, dict) else value:
            yield from _attachments_in(inner)
    elif isinstance(value, str) and len(value) >= _ATTACHMENT_CHARS:
        yield from (text for text in _BASE64.findall(value) if len(text) >= _ATTACHMENT_CHARS)
