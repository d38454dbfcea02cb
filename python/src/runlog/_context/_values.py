"""Encodes the values in a context object as JSON, with their classes and their shared references.

A context object is the object that a framework passes to all tools of a run. What a tool writes into it is stored, so
that a new host can restore it. Unlike pickle, decoding imports no module and calls no function that the data names.

None, booleans, integers, finite floats and strings are stored as they are. Any other value has one of these forms:

    {"type": "UUID", "text": "…"}        a scalar, such as a date
    {"enum": CLASS, "member": NAME}      a member of an enum
    {"class": CLASS}                     a class itself
    {"at": PATH}                         an object that the reader's context (the root) has already
    {"new": CLASS, "parts": [PART, …]}   a new object. A PART is [kind, name, value], such as ["item", 0, "a"]
    {"same": N}                          a reference to the Nth mutable object that was encoded with "new"
"""

import enum
import functools
import math
from collections import deque
from collections.abc import Mapping
from typing import Any

from .._records._class_names import class_name, loaded_class
from ._rows import is_row
from ._scalar_texts import text_codec_named, text_codec_of, type_name
from ._snapshot import Key, Node, get_part, is_secret, is_transparent, set_part, snapshot

Path = tuple[Key, ...]
"""The keys that lead from a root object to one of its parts. A `Key` is a kind and a name, such as ("item", 0)."""


_MAX_DEPTH = 60  # an event may have 256 levels, and each level of data needs 3


class Unstorable(Exception):
    """A value cannot be stored, or this process cannot recreate it. The message never contains the value."""


_JSON = (type(None), bool, int, str)


def is_scalar(value: object) -> bool:
    """Returns whether a value is data that cannot change and has no parts."""
    cls: type = type(value)
    return cls in _JSON or isinstance(value, enum.Enum) or text_codec_of(cls) is not None


class Encoder:
    """Encodes values that may share objects with each other, and with a root that the reader has, too."""

    def __init__(self, paths: Mapping[int, Path]) -> None:
        """`paths` has the path from that root to each object in it, by the object's id."""
        self._paths = paths
        self._numbers: dict[int, int] = {}  # by the id of each encoded object: its N for {"same": N}

    def value(self, node: Node, depth: int = 0) -> Any:
        """Returns the JSON for a value, or raises Unstorable. `node` is a snapshot: the value, and its parts."""
        value = node.value
        if is_scalar(value):
            return _encode_scalar(value)
        if isinstance(value, type):
            return {"class": class_name(value)}
        if id(value) in self._paths:
            return {"at": encode_path(self._paths[id(value)])}
        if id(value) in self._numbers:
            return {"same": self._numbers[id(value)]}
        return self._new(node, depth)

    def _new(self, node: Node, depth: int) -> dict[str, Any]:
        """Encodes an object that the reader does not have yet."""
        value, cls = node.value, type(node.value)
        if node.parts is None:  # the snapshot cannot look into the object
            raise _not_data(cls)
        if depth > _MAX_DEPTH:
            raise Unstorable(f"the data has more than {_MAX_DEPTH} levels")
        # The number is assigned before the parts are encoded, so that a part can refer back to its owner. An immutable
        # container gets none, because the reader can create it only after its parts.
        if not isinstance(value, tuple | frozenset):
            self._numbers[id(value)] = len(self._numbers)
        parts = [[*_encode_key(key), self.value(part, depth + 1)] for key, part in node.parts.items()]
        encoded: dict[str, Any] = {"new": class_name(cls), "parts": parts}
        if isinstance(value, deque):
            encoded["maxlen"] = value.maxlen
        return encoded


class Decoder:
    """Decodes the values of one Encoder, in the same order."""

    def __init__(self, root: object) -> None:
        self._root = root
        self._objects: list[Any] = []  # the mutable objects created so far. {"same": N} is an index into this list

    def value(self, encoded: Any) -> Any:
        """Returns a value. It can raise any exception if the classes or the root differ from those of the writer."""
        match encoded:
            case {"type": name, "text": text}:
                if not (codec := text_codec_named(name)):
                    raise Unstorable(f"this process has not loaded the class {name}")
                return codec.read(text)
            case {"enum": name, "member": member}:
                cls = _class_of(name)
                if not issubclass(cls, enum.Enum):
                    raise Unstorable(f"{cls.__name__} is not an enum")
                return cls[member] if isinstance(member, str) else cls(member)
            case {"class": name}:
                return _class_of(name)
            case {"at": path}:
                return self.at(path)
            case {"same": number}:
                return self._objects[number]
            case {"new": name, "parts": parts}:
                return self._new(_class_of(name), parts, encoded.get("maxlen"))
        return encoded

    def at(self, path: list[Any]) -> Any:
        """Returns the object at an encoded path from the root."""
        return functools.reduce(get_part, map(decode_key, path), self._root)

    def _new(self, cls: Any, parts: list[Any], maxlen: int | None) -> Any:
        """Creates an object from its encoded parts, without calling the constructor of its class."""
        # An object can be rebuilt from its parts only if they are all its state. Such a class is "transparent".
        if not is_transparent(cls) or is_row(cls):
            raise _not_data(cls)
        made = self._allocate(cls, parts, maxlen)
        # A tuple has its items already, and a frozenset its members. They can still lack the attributes of a subclass.
        has_its_contents = isinstance(made, tuple | frozenset)
        for kind, name, value in parts:
            if not (has_its_contents and kind in ("item", "member")):
                set_part(made, decode_key([kind, name]), self.value(value))
        return made

    def _allocate(self, cls: Any, parts: list[Any], maxlen: int | None) -> Any:
        """Returns an empty object. Only an immutable container gets its contents at once."""
        if issubclass(cls, tuple):
            return tuple.__new__(cls, [self.value(value) for kind, _, value in parts if kind == "item"])
        if issubclass(cls, frozenset):
            return frozenset.__new__(cls, [decode(name) for kind, name, _ in parts if kind == "member"])
        made = cls.__new__(cls)
        self._objects.append(made)
        if isinstance(made, deque):
            deque.__init__(made, (), maxlen)
        return made


def encode(value: object) -> Any:
    """Returns the JSON for a value, or raises Unstorable."""
    return Encoder({}).value(snapshot(value))


def decode(encoded: Any) -> Any:
    """Returns the value from which `encode` has made some JSON."""
    return Decoder(None).value(encoded)


def encode_path(path: Path) -> list[Any]:
    """Returns the JSON for the path from a root to one of its parts."""
    return [_encode_key(key) for key in path]


def decode_key(encoded: list[Any]) -> Key:
    """Returns one element of a path."""
    return encoded[0], decode(encoded[1])


def _not_data(cls: type) -> Unstorable:
    if is_secret(cls):
        return Unstorable(f"a {cls.__name__} is never stored. Let no tool set it, or replace the object around it")
    if is_row(cls):
        return Unstorable(f"a row of {cls.__name__} is never stored, so no tool may add or move one. Use its id")
    return Unstorable(f"a {cls.__name__} is not data")


def _encode_scalar(value: Any) -> Any:
    cls: type = type(value)
    if cls in _JSON or (cls is float and math.isfinite(value)):  # JSON has no NaN and no infinity
        return value
    if codec := text_codec_of(cls):
        if getattr(value, "password", None):
            raise Unstorable("a URL with a password is never stored. Put it into each fresh context")
        return {"type": type_name(cls), "text": codec.write(value)}
    # A combination of flags has no single name, so its number is stored.
    return {"enum": class_name(cls), "member": value.value if isinstance(value, enum.Flag) else value.name}


def _encode_key(key: Key) -> list[Any]:
    kind, name = key
    if type(name) in _JSON:
        return [kind, name]
    encoded = encode(name)
    # A key that compares by identity is not equal to its copy, so the reader could never look it up.
    if decode(encoded) != name:
        raise Unstorable(f"a {type(name).__name__} is a key that no other process can find")
    return [kind, encoded]


def _class_of(name: str) -> type:
    if (found := loaded_class(name)) is None:
        raise Unstorable(f"this process has not loaded the class {name}")
    return found
