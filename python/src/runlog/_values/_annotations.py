"""Converts plain JSON to the type that an annotation names, such as `list[Order]`.

The input or the result of a typed agent can come from any language, so its JSON says nothing about Python classes.
`from_json` walks the annotation and the JSON together, and builds dataclasses, pydantic models, enums and collections.
"""

import collections.abc
import dataclasses
import enum
import json
import types
import typing
from collections.abc import Mapping
from contextlib import suppress
from typing import Any, get_args, get_origin

from .._events import to_text
from ._error_paths import Location, Part
from ._scalars import is_model, scalar_of
from ._typed_json import FACTORIES, member_of, to_json

Arguments = Mapping[Any, Any]
"""What the type variables of a generic class stand for."""


class Mismatch(TypeError):
    """JSON does not fit an annotation. The text names the location, but not the value."""


def from_json(data: Any, annotation: Any, location: Location, arguments: Arguments | None = None) -> Any:
    """Returns the value that JSON stands for, or raises Mismatch. `location` names the value in that error."""
    try:
        return _read(data, annotation, location, arguments or {})
    except Mismatch:
        raise
    except (ArithmeticError, AttributeError, NameError, TypeError, ValueError) as error:
        raise Mismatch(f"{location} does not fit {_name_of(annotation)}: {error}") from error


def classes_in(annotation: Any) -> list[type]:
    """Returns the classes that an annotation names, without those in their fields."""
    found = []
    with suppress(NameError):  # a `type` statement can name something that only type checkers import
        found.append(_unwrapped(annotation, {}))
        # A breadth-first walk: the loop also visits the type arguments that it appends.
        for one in found:
            found += [inner for arg in get_args(one) if (inner := _unwrapped(arg, {})) not in found]
    classes = []
    for one in found:
        cls = get_origin(one) or one
        if isinstance(cls, type) and one not in (Any, object):
            classes.append(cls)
    return classes


def field_annotations(cls: Any) -> dict[str, Any]:
    """Returns the annotations of the fields of a class, if they can be read."""
    if is_model(cls):
        return {name: field.annotation for name, field in cls.model_fields.items()}
    with suppress(Exception):  # they can name something that only type checkers import
        return typing.get_type_hints(cls)
    return {}


def _read(data: Any, annotation: Any, location: Location, arguments: Arguments) -> Any:
    """Does the work of `from_json`, with one case for each kind of annotation."""
    annotation = _unwrapped(annotation, arguments)
    # For `list[Order]`, `cls` is `list` and `args` is `(Order,)`.
    cls, args = get_origin(annotation) or annotation, get_args(annotation)

    # Annotations that are not a single class.
    if cls in (Any, object):
        return data
    if cls in (typing.Union, types.UnionType):
        return _read_union(data, args, location, arguments)
    if cls is typing.Literal:
        for option in args:
            # Compare the JSON texts, because `True == 1` in Python.
            if to_text(to_json(option)) == to_text(data):
                return option
        raise Mismatch(f"{location} must be one of {', '.join(map(repr, args))}")
    if not isinstance(cls, type):
        raise Mismatch(f"{location} has the annotation {annotation!r}, which runlog cannot read")
    # Classes that know how to read their own JSON.
    if issubclass(cls, enum.Enum):
        return member_of(cls, data)
    if is_model(cls):
        return typing.cast(Any, cls).model_validate_json(to_text(data))
    if scalar := scalar_of(cls):
        return scalar.read(data)
    # Containers, whose parts are read recursively.
    is_typed_dict = hasattr(cls, "__required_keys__")
    if isinstance(data, dict) and (dataclasses.is_dataclass(cls) or is_typed_dict):
        # For a generic class such as `Page[Order]`, bind its type variables to the arguments.
        type_variables = getattr(cls, "__parameters__", ())
        given = (_unwrapped(arg, arguments) for arg in args)
        return _read_fields(data, cls, location, dict(zip(type_variables, given, strict=False)))
    if isinstance(data, dict) and issubclass(cls, Mapping):
        return _read_mapping(data, cls, args, location, arguments)
    if isinstance(data, list) and issubclass(cls, collections.abc.Iterable) and not issubclass(cls, str | Mapping):
        return _read_items(data, cls, args, location, arguments)
    # Plain JSON values. JSON does not tell 1 from 1.0, so an int is a valid float.
    if type(data) is cls or (cls is float and type(data) is int):
        return data
    raise Mismatch(f"{location} must be {_name_of(annotation)}, not {_name_of(type(data))}")


def _unwrapped(annotation: Any, arguments: Arguments) -> Any:
    """Removes what does not change the values: Annotated, Required, NewType and aliases."""
    if annotation is None:
        return type(None)
    if isinstance(annotation, typing.TypeVar):
        return arguments.get(annotation, Any)
    origin = get_origin(annotation)
    if origin is typing.Annotated or getattr(origin, "_name", None) in ("Required", "NotRequired", "ReadOnly", "Final"):
        return _unwrapped(get_args(annotation)[0], arguments)
    if type(annotation).__name__ == "TypeAliasType":
        return _unwrapped(annotation.__value__, arguments)
    is_new_type = hasattr(annotation, "__supertype__")
    return _unwrapped(annotation.__supertype__, arguments) if is_new_type else annotation


def _read_union(data: Any, options: tuple[Any, ...], location: Location, arguments: Arguments) -> Any:
    """Returns the value for the first option that keeps all the data, or else for the first option that fits.

    Fitting alone is not enough, because a class ignores the fields that it does not have.
    """
    fitting, reasons = [], []
    for option in options:
        try:
            fitting.append(from_json(data, option, location, arguments))
        except Mismatch as error:
            reasons.append(str(error))
    if not fitting:
        raise Mismatch("; or ".join(reasons))
    return next((value for value in fitting if to_json(value) == data), fitting[0])


def _read_fields(data: dict[str, Any], cls: Any, location: Location, arguments: Arguments) -> Any:
    """Builds a dataclass or a TypedDict."""
    hints = typing.get_type_hints(cls)
    converted = {
        name: from_json(data[name], hints[name], Part(location, f".{name}"), arguments)
        for name in data
        if name in hints
    }
    if not dataclasses.is_dataclass(cls):  # a TypedDict
        # `__required_keys__` misses a NotRequired in a string annotation, so check the resolved annotations too.
        marked = typing.get_type_hints(cls, include_extras=True)
        required = {name for name in cls.__required_keys__ if "NotRequired[" not in repr(marked[name])}
        if missing := sorted(required - data.keys()):
            raise Mismatch(f"{location} lacks {', '.join(missing)}")
        return data | converted  # the keys without an annotation stay as they are
    # A dataclass. Its constructor does not take fields with `init=False`, so they are set afterwards.
    fields = [field for field in dataclasses.fields(cls) if field.name in converted]
    value = typing.cast(Any, cls)(**{field.name: converted[field.name] for field in fields if field.init})
    for field in fields:
        if not field.init:
            object.__setattr__(value, field.name, converted[field.name])
    return value


def _read_items(data: list[Any], cls: Any, args: tuple[Any, ...], location: Location, arguments: Arguments) -> Any:
    """Builds a sequence or a set. `args` is first expanded to one annotation for each item."""
    is_named_tuple = hasattr(cls, "_fields")
    if is_named_tuple:
        hints = typing.get_type_hints(cls)
        args = tuple(hints.get(name, Any) for name in cls._fields)
    elif cls is not tuple or not args or args[-1] is ...:
        # All items have one type, as in `list[int]` or `tuple[int, ...]`. Only `tuple[int, str]` lists each item.
        args = (args[0] if args else Any,) * len(data)
    if len(args) != len(data):
        raise Mismatch(f"{location} must have {len(args)} items, not {len(data)}")
    items = [from_json(part, args[at], Part(location, f"[{at}]"), arguments) for at, part in enumerate(data)]
    if issubclass(list, cls):  # a list satisfies the annotation, for example Sequence
        return items
    if is_named_tuple:
        return cls(*items)
    return set(items) if issubclass(set, cls) else cls(items)


def _read_mapping(
    data: dict[str, Any], cls: Any, args: tuple[Any, ...], location: Location, arguments: Arguments
) -> Any:
    keys, values = (*args, Any, Any)[:2]  # a missing type argument is Any
    converted = {
        _read_key(key, keys, location, arguments): from_json(part, values, Part(location, f"[{key!r}]"), arguments)
        for key, part in data.items()
    }
    if issubclass(dict, cls):  # a dict satisfies the annotation, for example Mapping
        return converted
    if cls is collections.defaultdict:
        # JSON has no factory. The class of the values serves as one if it is built in, as in `defaultdict[str, list]`.
        factory = get_origin(values) or values
        return cls(factory if factory in FACTORIES.values() else None, converted)
    return cls(converted)


def _read_key(key: str, annotation: Any, location: Location, arguments: Arguments) -> Any:
    """JSON has only texts as keys. So a key that does not fit as a text is parsed, for example as a number."""
    try:
        return from_json(key, annotation, f"a key of {location}", arguments)
    except Mismatch:
        with suppress(ValueError):
            return from_json(json.loads(key), annotation, f"a key of {location}", arguments)
        raise


def _name_of(annotation: Any) -> str:
    if annotation is type(None):
        return "None"
    return annotation.__name__ if isinstance(annotation, type) and not get_args(annotation) else str(annotation)
