"""Checks the argument of `Step.usage`, which has the tokens of a model call with the field names of AG-UI.

Statistics count only the known fields. So a probable misspelling of one is an error, and any other unknown field gets a
warning.
"""

from ._api_types import JsonObject
from ._events import without_none
from ._option_names import check_names, meant_by
from ._warnings import warn_once

_USAGE_FIELDS = (
    "provider",
    "model",
    "inputTokens",
    "outputTokens",
    "totalTokens",
    "reasoningTokens",
    "cachedInputTokens",
    "cacheWriteInputTokens",
)


def checked_usage(tokens: JsonObject) -> JsonObject:
    """Returns the fields that have a value, or raises ValueError or TypeError."""
    given = without_none(tokens)
    for name, value in given.items():
        is_count = type(value) is int and value >= 0
        is_valid = isinstance(value, str) if name in ("provider", "model") else is_count
        if not is_valid:
            raise ValueError(f"usage takes `provider`, `model` and whole numbers from 0, not {name!r}: {value!r}")
        if name not in _USAGE_FIELDS:
            meant = meant_by(name, _USAGE_FIELDS, closeness=0.9)
            if meant and meant not in given:  # a misspelling, so this raises TypeError
                check_names("usage", [name], _USAGE_FIELDS)
            warn_once("usage has no field %r, so statistics do not count it", name)
    return given
