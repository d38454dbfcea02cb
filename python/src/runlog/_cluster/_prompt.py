"""The conversation up to the question of a run, which a node converts for the API of a provider."""

import hashlib
import marshal
import re
import secrets
import weakref
from collections.abc import Iterator
from contextlib import suppress
from typing import Any

from .._errors import RunlogError
from .._events import Json
from .._warnings import warn_once
from ._conversation_cache import Recent
from ._nodes import Nodes, thread_path

MAY_NOT_READ_STEPS = (
    "this host may not read the steps of earlier runs, so prompts lack their signatures and keep "
    "rejected attachments. Give it write for the whole thread"
)

_MAX_OLD_NODES = 8  # so many answers of nodes without the route end the search for a newer node
_ATTACHMENT_CHARS = 4096  # nodes leave shorter texts in their place
_BASE64 = re.compile("[A-Za-z0-9+/=]+")
_DIGEST_CHARS = 32

_last_prompts = weakref.WeakKeyDictionary[Nodes, Recent]()  # of each thread, with their marks


async def read_prompt(nodes: Nodes, thread_id: str, query: Json, conversation: list[Json], patience: float) -> Json:
    """Returns the node's answer. It downloads neither the last prompt again, nor the conversation's attachments."""
    path, recent = thread_path(thread_id, "/prompt"), _last_prompts.setdefault(nodes, Recent())
    mark, known, had = marshal.loads(last) if (last := recent.get(thread_id)) else (secrets.token_hex(10), None, [])
    prompt = await _read(nodes, path, query | {"attachmentMark": mark, "known": known, "allFiles": "true"}, patience)
    messages = had[: prompt["messagesKept"]] + prompt["messages"]
    recent.keep(thread_id, marshal.dumps((mark, prompt["known"], messages)))
    with suppress(KeyError):  # a result has come later, or the agent has changed its messages
        return prompt | {"messages": _Marks(mark, conversation).filled(messages)}
    return await _read(nodes, path, query, patience)


async def _read(nodes: Nodes, path: str, query: Json, patience: float) -> Json:
    for _ in range(_MAX_OLD_NODES):
        url = nodes.current
        try:
            return await nodes.read(path, query, patience=patience)
        except RunlogError as error:
            if error.code == "forbidden" and query.get("model"):
                warn_once(MAY_NOT_READ_STEPS)
                return await _read(nodes, path, query | {"model": None}, patience)
            if error.code != "not_found":
                raise
            nodes.leave(url)
    raise RunlogError("upgrade_pending", "history_for needs a newer version of runlog on the nodes")


class _Marks:
    """A node sends a mark and a digest in the place of each attachment."""

    def __init__(self, mark: str, conversation: list[Json]) -> None:
        self._mark = mark
        self._unread = _attachments_in(conversation[::-1])
        self._by_digest: dict[str, str] = {}

    def filled(self, value: Any) -> Any:
        """Returns a value with its attachments. It raises KeyError if the conversation lacks one."""
        if isinstance(value, dict):
            return {name: self.filled(member) for name, member in value.items()}
        if isinstance(value, list):
            return [*map(self.filled, value)]
        if not isinstance(value, str) or self._mark not in value:
            return value
        start, *marked = value.split(self._mark)
        return start + "".join(self._find(one[:_DIGEST_CHARS]) + one[_DIGEST_CHARS:] for one in marked)

    def _find(self, digest: str) -> str:
        while digest not in self._by_digest and (text := next(self._unread, None)):
            self._by_digest[hashlib.sha256(text.encode()).hexdigest()[:_DIGEST_CHARS]] = text
        return self._by_digest[digest]


def _attachments_in(value: object) -> Iterator[str]:
    if isinstance(value, dict | list):
        for inner in value.values() if isinstance(value, dict) else value:
            yield from _attachments_in(inner)
    elif isinstance(value, str) and len(value) >= _ATTACHMENT_CHARS:
        yield from (text for text in _BASE64.findall(value) if len(text) >= _ATTACHMENT_CHARS)
