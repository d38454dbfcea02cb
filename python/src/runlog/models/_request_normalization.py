"""Hashes a model request in three forms, so that a new host recognizes it although times or ids in it have changed.

For "order A17 at 12:30", the forms are roughly "order  at :" (the shape), "order A17 at " (timeless), and the text
itself. Removing these parts with regular expressions is slow for long prompts, but a request repeats most of the one
before. So the text is split into blocks of about 8 KB, and the result for each block is cached.
"""

import functools
import hashlib
import re

# A UUID counts as one word with a digit, even if some of its groups have only letters.
_UUID = r"[0-9A-Fa-f]{8}(?:-[0-9A-Fa-f]{4}){3}-[0-9A-Fa-f]{12}"
_WORD_WITH_DIGIT = re.compile(rf"{_UUID}|(?<![0-9A-Za-z])[A-Za-z]*[0-9][0-9A-Za-z]*")
# Each of the three kinds of times begins with a digit. That digit is matched before the alternatives, so that the
# search passes quickly over the base64 of pictures.
_TIME = re.compile(
    r"\d(?=[\d:])(?:"
    r"\d{3}-\d\d-\d\d[T ](?=\d\d:)"  # an ISO date that a time of day follows: 2025-03-01T
    r"|\d?(?::\d\d){1,2}(?:\.\d+)?"  # a time of day: 9:30 or 09:30:15.250
    # The seconds or milliseconds since 1970: a whole number of 10 or 13 digits, the first of which is 1 or 2.
    r"|(?<=[12])(?<![\d.].)\d{9}(?:\d{3})?(?:\.\d+)?(?!\d)"
    r")"
)

_BLOCK_BYTES = 8192
# A block has `_BLOCK_BYTES`, and then extends to a character that no pattern above can span. It prefers a quote or a
# backslash within 4096 bytes. Those are rare, so the later blocks keep their boundaries when a time changes its length.
# Otherwise it ends after the next quote, backslash, comma, slash, or space behind a small letter, or with the text.
_BLOCK = re.compile(rb'.{1,%d}(?:[^"\\]{0,4096}["\\]|.*?(?:["\\,/]|[a-z] |\Z))' % _BLOCK_BYTES, re.DOTALL)


def hash_forms(text: str) -> tuple[str, str, str]:
    """Returns the SHA-256 of a text without the words that have a digit, without its times, and as it is."""
    whole, shape, timeless = _encoded(text), hashlib.sha256(), hashlib.sha256()
    for block in _BLOCK.findall(whole):
        # A short block is the last one, which changes with each request. A very long one would bloat the cache.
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
