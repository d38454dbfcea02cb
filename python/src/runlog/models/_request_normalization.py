"""Hashes a model request in three forms, so that a new host recognizes it although times or ids in it have changed.

For "order A17 at 12:30", the forms are roughly "order  at :" (the shape), "order A17 at " (timeless), and the text
itself. Removing these parts with regular expressions is slow for long prompts, but a request repeats most of the one
before. So the text is split into blocks of about 8 KB, and the result for each block is cached.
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
# A block has `_BLOCK_BYTES`, and then extends to a character that no pattern above can span. It prefers a nearby quote
# or backslash. Those are rare, so the later blocks keep their boundaries when a time changes its length.
_BLOCK = re.compile(rb'.{1,%d}(?:[^"\\]{0,4096}["\\]|.*?(?:["\\,/]|[a-z] |\Z))' % _BLOCK_BYTES, re.DOTALL)


def hash_forms(text: str) -> tuple[str, str, str]:
    """Returns the SHA-256 of a text without the words that have a digit, without its times, and as it is."""
    whole, shape, timeless = _encoded(text), hashlib.sha256(), hashlib.sha256()
    for block in _BLOCK.findall(whole):
        strip = _cached_strip if _BLOCK_BYTES < len(block) < 2 * _BLOCK_BYTES else _strip
        without_words, without_times = strip(block)
        shape.update(without_words)
        timeless.update(without_times)
    return shape.hexdigest(), timeless.hexdigest(), hashlib.sha256(whole).hexdigest()


def _strip(block: bytes) -> tuple[bytes, bytes]:
    """Returns a block without the words that have a digit, and without its times."""
    text = block.decode(errors="surrogatepass")
    timeless, times = _TIME.subn("", text)
    return _encoded(_WORD_WITH_DIGIT.sub("", text)), _encoded(timeless) if times else block


_cached_strip = functools.lru_cache(maxsize=1024)(_strip)  # about 20 MB


def _encoded(text: str) -> bytes:
    return text.encode(errors="surrogatepass")
