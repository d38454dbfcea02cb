"""The names of stored model calls must not depend on how a request is cut into blocks."""

import hashlib
import random

import pytest

from runlog.models._request_normalization import _TIME, _WORD_WITH_DIGIT, _cached_strip, hash_forms

WORDS = ["2027-01-01 12:30:05.5", "1800000000", "abcdefab-abcd-abcd-abcd-abcdefabcdef", *"T7.:-😀é\u0663\ud83d"]


def prompt_with(ends: str) -> str:
    return "".join(random.Random(1).choices([*WORDS, *ends], k=20_000))


@pytest.mark.parametrize("ends", ["", "a ", ",/", '"\\'])
def test_a_long_request_has_the_hashes_of_a_search_of_its_whole_text(ends: str) -> None:
    prompt = prompt_with(ends)
    for text in ("Hello", prompt, f"9:59 {prompt}", f"10:00 {prompt} Go on"):
        forms = _WORD_WITH_DIGIT.sub("", text), _TIME.sub("", text), text
        assert [*hash_forms(text)] == [hashlib.sha256(one.encode(errors="surrogatepass")).hexdigest() for one in forms]


@pytest.mark.parametrize("ends", ["a ", '"\\'])
def test_a_clock_at_the_beginning_changes_few_blocks(ends: str) -> None:
    _cached_strip.cache_clear()
    hash_forms(f"9:59 {prompt_with(ends)}")
    blocks = _cached_strip.cache_info().misses
    hash_forms(f"10:00 {prompt_with(ends)}")
    assert _cached_strip.cache_info().hits >= blocks - 2 > 5
