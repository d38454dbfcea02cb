"""Takes a snapshot of an object: a graph of nodes that records the object's content at one moment.

Comparing two snapshots shows what a tool has changed in a context object. A "part" is anything that an object directly
contains: an item, a dict entry, a set member, an attribute or a slot. The "holder" is the object that contains it.

A snapshot descends only into data: dataclasses, pydantic models, collections and the program's own classes. Any other
value is a leaf, for example a date, an HTTP client or the row of a database.

`get_part`, `set_part` and `remove_part` work on the object itself. Other modules use them to apply stored changes.
"""

import argparse
import dataclasses
import functools
import sys
import types
from collections import deque
from collections.abc import Iterator
from contextlib import suppress
from typing import Any, Literal

from ._rows import is_row
from ._unsaved_fields import Fingerprints, unsaved_fields

Key = tuple[Literal["item", "key", "member", "attribute", "slot"], Any]
"""The kind and the name of a part: an index of a sequence, a key of a dict, a member of a set, or the name of an
attribute or a slot."""

# The classes of Python itself that have no state except their parts.
_CONTAINERS = (object, list, tuple, set, frozenset, dict, bytearray, types.SimpleNamespace, *argparse.Namespace.__mro__)
_HARMLESS_MODULES = ("abc", "collections", "contextlib", "typing")  # containers, and base classes without state
_HEAP_TYPE = 1 << 9  # Py_TPFLAGS_HEAPTYPE. Classes that are written in Python have this flag


@dataclasses.dataclass(eq=False)
class Node:
    """A value, and the parts that it had."""

    value: Any
    parts: "dict[Key, Node] | None" = None
    """None for a value whose content is not tracked: a number, a text, a client, a lock, a function."""
    unsaved: Fingerprints | None = None
    """For a row, the fields that may differ from its database."""


def snapshot(root: object) -> Node:
    """Returns the present state. An object that appears twice has one node."""
    own_package = _package_of(type(root))
    nodes: dict[int, Node] = {}
    unread: list[Node] = []
    rows: dict[type, bool] = {}  # a program can map or declare a class at any time, so this lasts for one snapshot

    def node_of(value: object) -> Node:
        cls: type = type(value)
        if cls not in rows:
            rows[cls] = is_row(cls)
        if rows[cls]:
            return Node(value, unsaved=unsaved_fields(value))
        if not _has_parts(cls, own_package):
            return Node(value)
        if id(value) not in nodes:
            nodes[id(value)] = Node(value)
            unread.append(nodes[id(value)])
        return nodes[id(value)]

    top = node_of(root)
    while unread:
        node = unread.pop()
        node.parts = {key: node_of(part) for key, part in _parts_of(node.value)}
    return top


def is_transparent(cls: type) -> bool:
    """Returns whether the parts of an instance are all its state."""
    return cls is not object and _package_of(cls) != "runlog" and all(map(_is_transparent_base, cls.__mro__))


def is_secret(cls: type) -> bool:
    """Returns whether a class hides its value, as pydantic's SecretStr and its subclasses do."""
    return any(_package_of(base) == "pydantic" and "get_secret_value" in vars(base) for base in cls.__mro__)


def get_part(holder: Any, key: Key) -> Any:
    """Returns a part of an object."""
    kind, name = key
    if kind == "member":  # returns the set's own object that equals `name`
        return {member: member for member in holder}[name]
    if kind == "slot":
        return object.__getattribute__(holder, name)
    return (vars(holder) if kind == "attribute" else holder)[name]


def set_part(holder: Any, key: Key, value: Any) -> None:
    """Sets a part. Properties and validators do not run: the value has passed them already."""
    kind, name = key
    if kind == "member":
        holder.add(name)
    elif kind == "slot":
        object.__setattr__(holder, name, value)
    elif kind == "item" and name == len(holder):
        holder.append(value)
    else:
        (vars(holder) if kind == "attribute" else holder)[name] = value


def remove_part(holder: Any, key: Key) -> None:
    """Removes a part, if it exists. A sequence ends before it."""
    kind, name = key
    if kind == "member":
        holder.discard(name)
    elif kind == "item":
        while len(holder) > name:
            holder.pop()
    elif kind == "slot":
        if hasattr(holder, name):
            object.__delattr__(holder, name)
    else:
        (vars(holder) if kind == "attribute" else holder).pop(name, None)


def _parts_of(value: Any) -> Iterator[tuple[Key, Any]]:
    """Yields the key and the value of each part. A container can have attributes and slots, too."""
    yield from _contents_of(value)
    yield from _attributes_of(value)


def _contents_of(value: Any) -> Iterator[tuple[Key, Any]]:
    # Each container is copied before the iteration, because a tool in another thread may change it.
    if isinstance(value, dict):
        yield from ((("key", key), part) for key, part in list(value.items()))
    elif isinstance(value, set | frozenset):
        yield from ((("member", member), None) for member in list(value))
    elif isinstance(value, list | tuple | deque | bytearray):
        yield from ((("item", index), part) for index, part in enumerate(list(value)))


def _attributes_of(value: Any) -> Iterator[tuple[Key, Any]]:
    cls: type = type(value)
    slots, caches = _slots_and_caches_of(cls)
    has_dict = cls.__dictoffset__ != 0
    attributes = getattr(value, "__dict__", {}) if has_dict else {}
    yield from ((("attribute", name), part) for name, part in list(attributes.items()) if name not in caches)
    for name in slots:
        with suppress(AttributeError):  # the slot has no value
            yield ("slot", name), object.__getattribute__(value, name)


@functools.lru_cache(maxsize=1024)
def _slots_and_caches_of(cls: type) -> tuple[list[str], set[str]]:
    """Returns the slots of a class, and the attributes that Python computes again if they are missing."""
    attributes = [item for base in cls.__mro__ for item in vars(base).items()]
    slots = [name for name, value in attributes if isinstance(value, types.MemberDescriptorType) and name != "__dict__"]
    caches = {name for name, value in attributes if isinstance(value, functools.cached_property)}
    # `typing` sets `__orig_class__` on an instance of a generic class. It is not data either.
    return slots, {"__orig_class__", *caches}


@functools.lru_cache(maxsize=1024)
def _has_parts(cls: type, own_package: str) -> bool:
    """Returns whether a snapshot includes the content of an instance.

    `own_package` is the package of the root object. The plain classes of other installed packages are left out: they
    are mostly clients, whose state changes with each use.
    """
    if is_secret(cls):
        return False
    if dataclasses.is_dataclass(cls) or hasattr(cls, "__pydantic_validator__") or _package_of(cls) == own_package:
        return is_transparent(cls)
    file = getattr(sys.modules.get(cls.__module__), "__file__", None) or ""
    installed = "site-packages" in file or "dist-packages" in file
    return (not installed or issubclass(cls, dict | list | tuple | set)) and is_transparent(cls)


def _is_transparent_base(base: type) -> bool:
    """Returns whether a class adds no hidden state. Classes in C and those of the standard library can have some."""
    if base in _CONTAINERS or _package_of(base) in _HARMLESS_MODULES:
        return True
    compiled = not base.__flags__ & _HEAP_TYPE or isinstance(vars(base).get("__new__"), types.BuiltinFunctionType)
    return not compiled and _package_of(base) not in sys.stdlib_module_names


def _package_of(cls: type) -> str:
    return str(cls.__module__).partition(".")[0]
