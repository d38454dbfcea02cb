"""The difference between snapshots of an object.

A change says what a part is now, and not what was done to it. So it does no harm to apply it twice.
"""

from collections import deque
from collections.abc import Sequence
from typing import Any

from ._snapshot import Key, Node, remove_part, set_part
from ._values import Decoder, Encoder, Path, decode_key, encode_path, is_scalar


def changes_between(olds: Sequence[Node], now: Node, *, whole_lists: bool = False) -> list[Any]:
    """Returns JSON that brings the object from each of its old states to the present one, or raises Unstorable.

    With `whole_lists`, it has all items of a list in which one was added, replaced or removed. The list of the reader
    can then have any length.
    """
    places: dict[int, Path] = {}  # of the objects that have stayed where they were
    found: list[tuple[str, Path, Node | None]] = []
    unread: deque[tuple[Path, Sequence[Node], Node]] = deque([((), olds, now)])
    while unread:
        path, olds, node = unread.popleft()
        if is_scalar(node.value) or id(node.value) in places:
            continue
        places[id(node.value)] = path
        parts, old_parts = node.parts or {}, [old.parts or {} for old in olds]
        gone = dict.fromkeys(key for old in old_parts for key in old if key not in parts)
        kept = {key for key in parts if all(key in old and _same(old[key], parts[key]) for old in old_parts)}
        if whole_lists and any(key[0] == "item" and key not in kept for key in (*parts, *gone)):
            kept = {key for key in kept if key[0] != "item"}
            gone["item", sum(key[0] == "item" for key in parts)] = None
        found += [
            ("remove", (*path, key), None)
            for key in gone
            if key[0] != "item" or key[1] == 0 or ("item", key[1] - 1) in parts
        ]
        for key, part in parts.items():
            if key in kept:
                unread.append(((*path, key), [old[key] for old in old_parts], part))
            else:
                found.append(("set", (*path, key), part))
        if any(_is_reordered(old, parts) for old in old_parts):
            found += [("last", (*path, key), None) for key in parts if key[0] == "key"]
    encoder = Encoder(places)
    return [[action, encode_path(path), *([encoder.value(node)] if node else [])] for action, path, node in found]


def apply_changes(root: object, changes: list[Any]) -> None:
    """Changes an object in place. It can raise any exception if the object differs from that of the writer."""
    decoder = Decoder(root)
    for action, path, *value in changes:
        _change(action, decoder.at(path[:-1]), decode_key(path[-1]), *map(decoder.value, value))


def carry_changes(root: object, changes: list[Any]) -> bool:
    """Is `apply_changes` for the root of a later run. Returns False if that lacks an object which they name.

    A change inside such an object is left out, and a reference to it becomes None.
    """
    decoder = _LenientDecoder(root)
    for action, path, *value in changes:
        holder, key, values = decoder.at(path[:-1]), decode_key(path[-1]), [*map(decoder.value, value)]
        if holder is not None and (action != "last" or key[1] in holder):
            _change(action, holder, key, *values)
    return decoder.has_found_all


def mark_as_changed(old: Node, changes: list[Any]) -> None:
    """Makes the parts that some changes set differ from every later state, also from one with the same value."""
    for path in (path for action, path, *_ in changes if action == "set"):
        *way, last = map(decode_key, path)
        parts = old.parts or {}
        for key in way:
            parts = (parts[key].parts or {}) if key in parts else {}
        if last in parts:
            parts[last] = Node(object())


class _LenientDecoder(Decoder):
    has_found_all = True

    def at(self, path: list[Any]) -> Any:
        try:
            found = super().at(path)
        except (AttributeError, LookupError, TypeError):
            found = None
        self.has_found_all &= found is not None
        return found


def _change(action: str, holder: Any, key: Key, value: Any = None) -> None:
    if action == "set":
        set_part(holder, key, value)
    elif action == "last":
        holder[key[1]] = holder.pop(key[1])
    else:
        remove_part(holder, key)


def _same(old: Node, new: Node) -> bool:
    """Returns whether a place still has the same object, or an equal one that cannot change."""
    if old.value is new.value:
        return True
    if type(old.value) is not type(new.value):
        return False
    if isinstance(new.value, tuple | frozenset) and old.parts is not None and new.parts is not None:
        return old.parts.keys() == new.parts.keys() and all(_same(old.parts[key], new.parts[key]) for key in new.parts)
    return is_scalar(new.value) and repr(old.value) == repr(new.value)


def _is_reordered(old: dict[Key, Node], new: dict[Key, Node]) -> bool:
    """Returns whether the keys of a dict have another order than removing and adding keys gives them."""
    keys = [key for key in new if key[0] == "key"]
    return keys != [key for key in old if key[0] == "key" and key in new] + [key for key in keys if key not in old]
