"""Explains the error for an input that is too large because of its attachments.

The messages of an input can have files in base64. An input is stored in one event, whose size is limited, and a proxy
can have a lower limit. A plain "too large" does not help a user. So this module adds the name and the size of the
largest file, such as: the attachment "scan.pdf" has 14.2 MB.
"""

import json
import math
import re
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any, NamedTuple

from ._api_types import JsonObject
from ._errors import RunlogError
from ._events import dicts_in, object_in

_LIMIT = 16 << 20  # bytes of an event. That is about 12 MB of files, because base64 adds a third
_DATA_URL = re.compile(r"data:[^,]*;base64,")


class _File(NamedTuple):
    base64_length: int
    name: str


@contextmanager
def naming_attachments(input: Any) -> Iterator[None]:
    """Encloses the request that sends an input.

    If the files exceed the limit of an event, it raises `too_large` before the request. If a proxy or a node rejects
    the request as too large, it adds the largest file to that error.
    """
    files = list(_inline_files(input))
    if _total_length(files) > _LIMIT:
        detail = f"{_describe_files(files)}, but the attachments of one request can have 12 MB together"
        detail += ". Store larger files elsewhere, and send their URLs"
        raise RunlogError("too_large", detail, {"status": 413, "code": "too_large", "detail": detail, "limit": _LIMIT})
    try:
        yield
    except RunlogError as error:
        if error.code == "too_large" and files and "the attachment " not in error.detail:  # a node can name it
            raise RunlogError(error.code, f"{error.detail} ({_describe_files(files)})", error.problem) from error
        raise


def _inline_files(input: Any) -> Iterator[_File]:
    """Yields the files whose bytes are in the messages of an input. A link to a file does not count."""
    if not isinstance(input, dict):
        return
    for message in dicts_in(input.get("messages")):
        for part in dicts_in(message.get("content")):
            if file := _inline_file_of(part):
                yield file


def _inline_file_of(part: JsonObject) -> _File | None:
    """Returns the file of a content part that has its bytes in `source`, in `data`, or as a data URL."""
    source = object_in(part, "source")
    value = source.get("value") or part.get("data") or part.get("url")
    if not isinstance(value, str):
        return None
    if prefix := _DATA_URL.match(value):
        return _File(len(value) - prefix.end(), _name_of(part))
    if source.get("type") == "data" or value is part.get("data"):
        return _File(len(value), _name_of(part))
    return None


def _name_of(part: JsonObject) -> str:
    """Returns the name of a part's file, or else its type."""
    name = object_in(part, "metadata").get("filename") or part.get("filename")
    kind = object_in(part, "source").get("mimeType") or part.get("mimeType") or part.get("type")
    return str(name or kind)


def _total_length(files: list[_File]) -> int:
    return sum(file.base64_length for file in files)


def _describe_files(files: list[_File]) -> str:
    """Returns a phrase with the name and the size of the largest file, and the total size if there are several."""
    largest = max(files)
    together = f", and all {len(files)} have {_format_size(_total_length(files))}" if len(files) > 1 else ""
    name = json.dumps(largest.name, ensure_ascii=False)
    return f"the attachment {name} has {_format_size(largest.base64_length)}{together}"


def _format_size(base64_length: int) -> str:
    # Base64 has four characters for three bytes.
    size = base64_length * 3 / 4
    return f"{math.ceil(size / 1e3)} kB" if size < 1e6 else f"{size / 1e6:.1f} MB"
