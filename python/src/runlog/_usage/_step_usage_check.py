"""Checks the argument of `Step.usage`, which is the entry of a usage record.

A node cannot price a count that it does not know. So a probable misspelling of a field of AG-UI is an error, and any
other unknown field gets a warning.
"""

from .._api_types import JsonObject
from .._events import without_none
from .._option_names import check_names, meant_by
from .._warnings import warn_once
from ._entries import AG_UI_FIELDS, FURTHER_COUNTS, TEXT_FIELDS, TOKEN_FIELDS, Requested, entry_of, is_count

_FIELDS = (*TEXT_FIELDS, *TOKEN_FIELDS, *FURTHER_COUNTS)


def checked_usage(tokens: JsonObject) -> JsonObject:
    """Returns the fields that have a value, or raises ValueError or TypeError."""
    given = without_none(tokens)
    for name, value in given.items():
        if name in TEXT_FIELDS and not isinstance(value, str):
            raise ValueError(f"usage takes a text for {name!r}, not {value!r}")
        if name not in TEXT_FIELDS and not is_count(value):
            raise ValueError(f"usage takes whole numbers from 0 as counts, not {name!r}: {value!r}")
        if name not in _FIELDS:
            meant = meant_by(name, AG_UI_FIELDS, closeness=0.9)
            if meant and meant not in given:  # a misspelling, so this raises TypeError
                check_names("usage", [name], _FIELDS)
            warn_once("usage has no field %r, so a count above 0 makes the cost incomplete", name)
    return given


def names_in(tokens: object) -> JsonObject:
    """Returns an entry with only the provider and the model of a report, as far as it has them."""
    given = tokens if isinstance(tokens, dict) else {}
    return entry_of(Requested(given.get("provider"), given.get("model"), {}), {})
