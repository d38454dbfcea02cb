"""The difference between snapshots of an object.

A change says what a part is now, and not what was done to it. So it does no harm to apply it twice.
"""

from collections import deque
from collections.abc import Sequence
from typing import Any

from ._snapshot import Key, Node, remove_part, set_part
from ._values import Decoder, Encoder, Path, decode_key, encode_path, is_scalar


def changes_between(olds: Sequence[Node], now: Node) -> list[Any]:
    """Returns JSON that brings the object from each of its old states to the present one, or raises Unstorable."""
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
        found += [
            ("remove", (*path, key), None)
            for key in gone
            if key[0] != "item" or key[1] == 0 or ("item", key[1] - 1) in parts
        ]
        for key, part in parts.items():
            if all(key in old and _same(old[key], part) for old in old_parts):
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
        holder, key = decoder.at(path[:-1]), decode_key(path[-1])
        if action == "set":
            set_part(holder, key, decoder.value(value[0]))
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
