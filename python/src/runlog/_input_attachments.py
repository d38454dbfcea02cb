"""Makes the error for an input that is too large name the largest attachment."""

import json
import math
import re
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

from ._errors import RunlogError
from ._events import dicts_in, object_in

_LIMIT = 16 << 20  # of an event. An input is a part of the first event of its run
_DATA_URL = re.compile(r"data:[^,]*;base64,")


@contextmanager
def naming_attachments(input: Any) -> Iterator[None]:
    """Rejects files that no node accepts, and names the largest one if a proxy or a node rejects the request."""
    files = list(_files(input))
    if sum(length for length, _ in files) > _LIMIT:
        detail = f"{_describe_files(files)}, but the attachments of one request can have 12 MB together"
        detail += ". Store larger files elsewhere, and send their URLs"
        raise RunlogError("too_large", detail, {"status": 413, "code": "too_large", "detail": detail, "limit": _LIMIT})
    try:
        yield
    except RunlogError as error:
        if error.code == "too_large" and files and "the attachment " not in error.detail:  # newer nodes name it
            raise RunlogError(error.code, f"{error.detail} ({_describe_files(files)})", error.problem) from error
        raise


def _files(input: Any) -> Iterator[tuple[int, str]]:
    """Yields the length in base64 and the name of each file whose bytes are in the messages of an input."""
    for message in dicts_in(input.get("messages")) if isinstance(input, dict) else ():
        for part in dicts_in(message.get("content")):
            source, metadata = object_in(part, "source"), object_in(part, "metadata")
            value = source.get("value") or part.get("data") or part.get("url")
            if not isinstance(value, str):
                continue
            prefix = _DATA_URL.match(value)
            if prefix or source.get("type") == "data" or value is part.get("data"):
                name = metadata.get("filename") or part.get("filename")
                kind = source.get("mimeType") or part.get("mimeType") or part.get("type")
                base64_length = len(value) - (prefix.end() if prefix else 0)
                yield base64_length, str(name or kind)


def _describe_files(files: list[tuple[int, str]]) -> str:
    length, name = max(files)
    together = (
        f", and all {len(files)} have {_format_size(sum(length for length, _ in files))}" if len(files) > 1 else ""
    )
    return f"the attachment {json.dumps(name, ensure_ascii=False)} has {_format_size(length)}{together}"


def _format_size(length: int) -> str:
    # Base64 has four characters for three bytes.
    size = length * 3 / 4
    return f"{math.ceil(size / 1e3)} kB" if size < 1e6 else f"{size / 1e6:.1f} MB"
