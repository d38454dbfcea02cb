"""Applies the stored changes of a tool to a context object: the mutable state that a framework passes to its tools.

The changes come from `_snapshot_diff.py`, on the host that has run the tool (the "writer"). Each has an action, the
path from the root object to a part, and for "set" the new value. The "holder" is the object that contains that part.

The actions are "set", "remove", and "last", which moves a key to the end of its dict. A `Key` is the pair of a part's
kind and its name, such as `("attribute", "total")`. A "check" changes nothing: `_row_checks.py` reads it.
"""

from contextlib import suppress
from typing import Any

from ._rows import is_row
from ._snapshot import Key, remove_part, set_part
from ._snapshot_diff import Change
from ._values import Decoder, Unstorable, decode_key


def apply_changes(root: object, changes: list[Change]) -> None:
    """Changes an object in place. It can raise any exception if the object differs from that of the writer."""
    decoder = Decoder(root)
    for action, path, *encoded in changes:
        if action == "check" or _skip_if_in_row(decoder, path, encoded):
            continue
        holder = decoder.at(path[:-1])
        key = decode_key(path[-1])
        values = [decoder.value(value) for value in encoded]  # one for "set", and otherwise none
        _apply(action, holder, key, *values)


def carry_changes(root: object, changes: list[Change]) -> bool:
    """Like `apply_changes`, for the root of a later run. Returns False if it lacks an object that the changes name.

    A change inside such an object is left out, and a reference to it becomes None.
    """
    decoder = _LenientDecoder(root)
    for action, path, *encoded in changes:
        if action == "check" or _skip_if_in_row(decoder, path, encoded):
            continue
        holder = decoder.at(path[:-1])
        key = decode_key(path[-1])
        values = [decoder.value(value) for value in encoded]
        if holder is None:  # this root lacks the object to change
            continue
        _, name = key
        if action == "last" and name not in holder:  # this root's dict lacks the key to move
            continue
        _apply(action, holder, key, *values)
    return decoder.has_found_all


class _LenientDecoder(Decoder):
    """Returns None for a path that the root lacks."""

    has_found_all = True

    def at(self, path: list[Any]) -> Any:
        try:
            found = super().at(path)
        except (AttributeError, LookupError, TypeError):
            found = None
        if found is None:
            self.has_found_all = False
        return found


def _skip_if_in_row(decoder: Decoder, path: list[Any], encoded: list[Any]) -> bool:
    """Reports whether a change is inside a row, and passes over its value if so. Old records have such changes."""
    if not any(is_row(type(decoder.at(path[:length]))) for length in range(len(path))):
        return False
    with suppress(AttributeError, LookupError, Unstorable):
        for value in encoded:
            decoder.value(value)  # later values can refer to its objects by their numbers
    return True


def _apply(action: str, holder: Any, key: Key, value: Any = None) -> None:
    if action == "set":
        set_part(holder, key, value)
    elif action == "last":
        _, name = key
        holder[name] = holder.pop(name)
    else:
        remove_part(holder, key)
