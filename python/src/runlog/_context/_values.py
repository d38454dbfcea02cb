"""Encodes the values in a context object as JSON, with their classes and their shared references.

Unlike pickle, decoding imports no module and calls no function that the data names.

None, booleans, integers, finite floats and strings are stored as they are. Any other value has one of these forms:

    {"type": "UUID", "text": "…"}        a scalar, such as a date
    {"enum": CLASS, "member": NAME}      a member of an enum
    {"class": CLASS}                     a class itself
    {"at": PATH}                         an object that the reader's context (the root) has already
    {"new": CLASS, "parts": [PART, …]}   a new object. A PART is [kind, name, value], such as ["item", 0, "a"]
    {"same": N}                          a reference to the Nth mutable object that was encoded with "new"
"""

import base64
import datetime
import decimal
import enum
import fractions
import functools
import math
import pathlib
import uuid
import zoneinfo
from collections import deque
from collections.abc import Callable, Mapping
from typing import Any

from .._records._class_names import class_name, loaded_class
from ._snapshot import Key, Node, get_part, is_transparent, set_part, snapshot

Path = tuple[Key, ...]
"""The keys that lead from a root object to one of its parts."""


_MAX_DEPTH = 60  # an event may have 256 levels, and each level of data needs 3


class Unstorable(Exception):
    """A value cannot be stored, or this process cannot recreate it. The message never contains the value."""


def _datetime_text(value: datetime.datetime) -> str:
    return f"{value.isoformat()} {getattr(value.tzinfo, 'key', None) or ''}".strip()


def _datetime_of(text: str) -> datetime.datetime:
    moment, _, zone = text.partition(" ")
    value = datetime.datetime.fromisoformat(moment)
    return value.astimezone(zoneinfo.ZoneInfo(zone)) if zone else value


# For each class whose values are stored as a text: the function that writes the text, and the one that reads it.
_TEXTS: dict[type, tuple[Callable[[Any], str], Callable[[str], Any]]] = {
    bytes: (lambda value: base64.b64encode(value).decode(), base64.b64decode),
    datetime.datetime: (_datetime_text, _datetime_of),
    datetime.date: (str, datetime.date.fromisoformat),
    datetime.time: (str, datetime.time.fromisoformat),
    datetime.timedelta: (
        lambda value: str(value // value.resolution),
        lambda text: datetime.timedelta(microseconds=int(text)),
    ),
    zoneinfo.ZoneInfo: (str, zoneinfo.ZoneInfo),
    **{cls: (str, cls) for cls in (float, complex, decimal.Decimal, fractions.Fraction, uuid.UUID)},
    **{cls: (str, cls) for cls in (type(pathlib.Path()), pathlib.PurePosixPath, pathlib.PureWindowsPath)},
}
_READERS = {cls.__name__: read for cls, (_, read) in _TEXTS.items()}
_JSON = (type(None), bool, int, str)


def is_scalar(value: object) -> bool:
    """Returns whether a value is data that cannot change and has no parts."""
    return type(value) in _JSON or type(value) in _TEXTS or isinstance(value, enum.Enum)


class Encoder:
    """Encodes values that may share objects with each other, and with a root that the reader has, too."""

    def __init__(self, paths: Mapping[int, Path]) -> None:
        """`paths` has the path from that root to each object in it, by the object's id."""
        self._paths = paths
        self._numbers: dict[int, int] = {}  # by the id of each encoded object: its N for {"same": N}

    def value(self, node: Node, depth: int = 0) -> Any:
        """Returns the JSON for a value, or raises Unstorable."""
        value, cls = node.value, type(node.value)
        # Values without parts. JSON has no NaN and no infinity, so such a float is stored as a text.
        if cls in _JSON or (cls is float and math.isfinite(value)):
            return value
        if cls in _TEXTS:
            write, _ = _TEXTS[cls]
            return {"type": cls.__name__, "text": write(value)}
        if isinstance(value, enum.Enum):
            # A combination of flags has no single name, so its number is stored.
            return {"enum": class_name(cls), "member": value.value if isinstance(value, enum.Flag) else value.name}
        if isinstance(value, type):
            return {"class": class_name(value)}
        # Objects that the reader has already: in its root, or from an earlier part of this encoding.
        if id(value) in self._paths:
            return {"at": encode_path(self._paths[id(value)])}
        if id(value) in self._numbers:
            return {"same": self._numbers[id(value)]}
        # A new object. The snapshot has no parts for an object that it cannot look into.
        if node.parts is None:
            raise Unstorable(f"a {cls.__name__} is not data")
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
                return _READERS[name](text)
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
        if not is_transparent(cls):
            raise Unstorable(f"a {cls.__name__} is not data")
        if issubclass(cls, tuple):
            made: Any = tuple.__new__(cls, [self.value(value) for kind, _, value in parts if kind == "item"])
        elif issubclass(cls, frozenset):
            made = frozenset.__new__(cls, [decode(name) for kind, name, _ in parts if kind == "member"])
        else:
            made = cls.__new__(cls)
            self._objects.append(made)
            if isinstance(made, deque):
                deque.__init__(made, (), maxlen)
        # An immutable container has got its items above. All other parts are set now.
        for kind, name, value in parts:
            if kind not in ("item", "member") or not isinstance(made, tuple | frozenset):
                set_part(made, decode_key([kind, name]), self.value(value))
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
