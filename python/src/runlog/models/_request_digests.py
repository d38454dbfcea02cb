"""Hashes a request in three forms, so that a new host recognizes it although times or ids in it have changed.

A request repeats most of an earlier one. So it is split into blocks, and the search results of old blocks are cached.
"""

import functools
import hashlib
import re

_UUID = r"[0-9A-Fa-f]{8}(?:-[0-9A-Fa-f]{4}){3}-[0-9A-Fa-f]{12}"  # its parts need not have a digit
_WORD_WITH_DIGIT = re.compile(rf"{_UUID}|(?<![0-9A-Za-z])[A-Za-z]*[0-9][0-9A-Za-z]*")
# A time of day, also with its ISO date, or the seconds or milliseconds since 1970.
# The first digit stands before the alternatives, so that the search passes quickly over the base64 of pictures.
_TIME = re.compile(
    r"\d(?=[\d:])(?:\d{3}-\d\d-\d\d[T ](?=\d\d:)|\d?(?::\d\d){1,2}(?:\.\d+)?"
    r"|(?<=[12])(?<![\d.].)\d{9}(?:\d{3})?(?:\.\d+)?(?!\d))"
)

_BLOCK_BYTES = 8192
# No pattern above reaches across the last character of a block. A near quote or backslash comes first: these are rare,
# so the later blocks stay the same when a clock changes its length.
_BLOCK = re.compile(rb'.{1,%d}(?:[^"\\]{0,4096}["\\]|.*?(?:["\\,/]|[a-z] |\Z))' % _BLOCK_BYTES, re.DOTALL)


def hash_forms(text: str) -> tuple[str, str, str]:
    """Returns the SHA-256 of a text without the words that have a digit, without its times, and as it is."""
    whole, shape, timeless = _encoded(text), hashlib.sha256(), hashlib.sha256()
    for block in _BLOCK.findall(whole):
        search = _search_once if _BLOCK_BYTES < len(block) < 2 * _BLOCK_BYTES else _search
        without_words, without_times = search(block)
        shape.update(without_words)
        timeless.update(without_times)
    return shape.hexdigest(), timeless.hexdigest(), hashlib.sha256(whole).hexdigest()


def _search(block: bytes) -> tuple[bytes, bytes]:
    """Returns a block without the words that have a digit, and without its times."""
    text = block.decode(errors="surrogatepass")
    timeless, times = _TIME.subn("", text)
    return _encoded(_WORD_WITH_DIGIT.sub("", text)), _encoded(timeless) if times else block


_search_once = functools.lru_cache(maxsize=1024)(_search)  # about 20 MB


def _encoded(text: str) -> bytes:
    return text.encode(errors="surrogatepass")
