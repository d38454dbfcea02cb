"""Computes a diff between snapshots of an object, which another host can apply to its corresponding object.

This is how a new host restores what a skipped tool has written into its context object. The "writer" is the host that
computes the diff, and the "reader" applies it. A "part" is an item, a dict entry, a set member or an attribute.

A snapshot is a graph of `Node`s, each with a `value` and its `parts`. The `Key` of a part is a kind and a name, such as
`("item", 0)` in a sequence or `("key", "n")` in a dict. A `Path` is a sequence of keys.

A change says what a part is now, and not what was done to it. So applying it twice does no harm.
"""

from collections import deque
from collections.abc import Iterator, Sequence
from typing import Any, NamedTuple

from ._row_checks import checks_of_row
from ._snapshot import Key, Node
from ._values import Encoder, Path, decode_key, encode_path, is_scalar

Change = list[Any]
"""A change as JSON. It has one of four forms:

- `["set", path, value]` adds or replaces a part.
- `["remove", path]` removes a part. In a sequence, it also removes all later items.
- `["last", path]` moves a key to the end of its dict.
- `["check", path, hash]` stands for an unsaved field of a row. See `_row_checks.py`.
"""

_Parts = dict[Key, Node]


class _Edit(NamedTuple):
    """A change before it is encoded."""

    action: str
    path: Path
    new_node: Node | None = None


class _Comparison(NamedTuple):
    """An object that is at the same path in all snapshots. Its parts can still differ."""

    path: Path
    old_nodes: Sequence[Node]
    node: Node


def changes_between(olds: Sequence[Node], now: Node, *, whole_lists: bool = False) -> list[Change]:
    """Returns JSON that brings the object from each of its old states to the present one, or raises Unstorable.

    There can be several `olds`, because parallel tools share the object, and each has begun with its own snapshot.

    With `whole_lists`, any change of a list sets all its items. The diff then also fits a reader whose list has another
    length.

    The walk compares each object's parts with those in the old snapshots. A part is one of three cases:

    1. It is *removed* if an old snapshot has it, and the present one does not. That gives a `remove`.
    2. It is *unchanged* if all snapshots have the same object or an equal immutable value there. The content of that
       object can still differ, so the walk continues inside it. Such an object is *unmoved*: the reader has it, too.
    3. Otherwise it is new or replaced. That gives a `set` with its whole value.

    For example, the object was `{"n": 1, "tags": ["a", "b", "c"]}`. A tool sets `n` to 2, and pops two tags:

        ["set", [["key", "n"]], 2]
        ["remove", [["key", "tags"], ["item", 1]]]
    """
    unmoved: dict[int, Path] = {}  # by the id of each object
    edits: list[_Edit] = []
    checks: list[Change] = []
    # The walk is breadth-first. An object that can be reached by several paths is compared only at the first one.
    queue = deque([_Comparison((), olds, now)])
    while queue:
        path, old_nodes, node = queue.popleft()
        if is_scalar(node.value) or id(node.value) in unmoved:
            continue
        unmoved[id(node.value)] = path
        if node.unsaved is not None:
            checks += checks_of_row(path, old_nodes, node)
        parts = _PartsDiff(old_nodes, node)
        if whole_lists:
            parts.widen_to_whole_list()
        edits += parts.edits(path)
        queue += parts.inner_comparisons(path)
    # Encode only now, because a new value can refer to any unmoved object.
    encoder = Encoder(unmoved)
    return [_encode(edit, encoder) for edit in edits] + checks


def mark_as_changed(old: Node, changes: list[Change]) -> None:
    """Replaces each part of a snapshot that the changes set with a unique placeholder.

    `changes_between` then reports that part, even if its new value equals the one that the snapshot had.
    """
    for action, path, *_ in changes:
        if action != "set":
            continue
        *parent_keys, last_key = map(decode_key, path)
        # Descend to the object that has `last_key`. A path that the snapshot lacks leads to an empty dict.
        parts = old.parts or {}
        for key in parent_keys:
            parts = (parts[key].parts or {}) if key in parts else {}
        if last_key in parts:
            parts[last_key] = Node(object())


class _PartsDiff:
    """How the direct parts of one object differ from those in its old snapshots."""

    def __init__(self, old_nodes: Sequence[Node], node: Node) -> None:
        self._parts = node.parts or {}
        self._old_parts = [old.parts or {} for old in old_nodes]
        self._removed: list[Key] = []
        for old in self._old_parts:
            self._removed += [key for key in old if key not in self._parts]
        self._unchanged = set(filter(self._is_same_in_all, self._parts))

    def widen_to_whole_list(self) -> None:
        """If any item has changed, sets all items again, and cuts the reader's list off behind them."""
        items = set(filter(_is_item, self._parts))
        if items <= self._unchanged and not any(map(_is_item, self._removed)):
            return
        self._unchanged -= items
        self._removed.append(("item", len(items)))

    def edits(self, path: Path) -> Iterator[_Edit]:
        """Yields the edits of the object at `path`, without those inside its parts."""
        for key in dict.fromkeys(self._removed):  # without duplicates
            if _needs_removal(key, self._parts):
                yield _Edit("remove", (*path, key))
        for key, part in self._parts.items():
            if key not in self._unchanged:
                yield _Edit("set", (*path, key), part)
        if any(_is_reordered(old, self._parts) for old in self._old_parts):
            for key in _dict_keys(self._parts):
                yield _Edit("last", (*path, key))

    def inner_comparisons(self, path: Path) -> Iterator[_Comparison]:
        """Yields the unchanged parts, inside which the walk continues."""
        for key, part in self._parts.items():
            if key in self._unchanged:
                yield _Comparison((*path, key), [old[key] for old in self._old_parts], part)

    def _is_same_in_all(self, key: Key) -> bool:
        return all(key in old and _same(old[key], self._parts[key]) for old in self._old_parts)


def _needs_removal(key: Key, parts: _Parts) -> bool:
    """Returns whether a removed part needs a change.

    In a sequence, removing the first missing item removes the rest.
    """
    if not _is_item(key):
        return True
    _, index = key
    return index == 0 or ("item", index - 1) in parts


def _encode(edit: _Edit, encoder: Encoder) -> Change:
    change: Change = [edit.action, encode_path(edit.path)]
    if edit.new_node is not None:
        change.append(encoder.value(edit.new_node))
    return change


def _same(old: Node, new: Node) -> bool:
    """Returns whether two nodes have the same object, or equal ones that cannot change."""
    if old.value is new.value:
        return True
    if type(old.value) is not type(new.value):
        return False
    if isinstance(new.value, tuple | frozenset) and old.parts is not None and new.parts is not None:
        return old.parts.keys() == new.parts.keys() and all(_same(old.parts[key], new.parts[key]) for key in new.parts)
    # `repr` tells apart values that `==` does not, such as Decimal("1.0") and Decimal("1.00").
    return is_scalar(new.value) and repr(old.value) == repr(new.value)


def _is_reordered(old: _Parts, new: _Parts) -> bool:
    """Returns whether the keys of a dict have another order than removing and adding keys gives them."""
    keys = _dict_keys(new)
    remaining = [key for key in _dict_keys(old) if key in new]
    added = [key for key in keys if key not in old]
    return keys != remaining + added


def _is_item(key: Key) -> bool:
    kind, _ = key
    return kind == "item"


def _dict_keys(parts: _Parts) -> list[Key]:
    return [(kind, name) for kind, name in parts if kind == "key"]
