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
from collections.abc import Callable, Mapping
from contextlib import suppress
from typing import Any, NamedTuple, get_args, get_origin

from .._events import to_text
from ._annotation_inspection import Arguments, is_typed_dict, unwrapped
from ._built_in_subclasses import FACTORIES
from ._error_paths import Location, Part
from ._scalars import is_model, scalar_of
from ._typed_json_decoding import member_of
from ._typed_json_encoding import to_json


class Mismatch(TypeError):
    """JSON does not fit an annotation. The text names the location, but not the value."""


class _Target(NamedTuple):
    """What a piece of JSON must become. For `list[Order]`, `cls` is `list` and `args` is `(Order,)`.

    `arguments` says what the type variables of the enclosing generic class stand for: `{T: Order}` in a `Page[Order]`.
    """

    annotation: Any
    cls: Any
    args: tuple[Any, ...]
    location: Location
    arguments: Arguments


_Reader = Callable[[Any, _Target], Any]


def from_json(data: Any, annotation: Any, location: Location, arguments: Arguments | None = None) -> Any:
    """Returns the value that JSON stands for, or raises Mismatch. `location` names the value in that error."""
    try:
        target = _target_of(annotation, location, arguments or {})
        read = _reader_for(data, target)
        return read(data, target)
    except Mismatch:
        raise
    except (ArithmeticError, AttributeError, NameError, TypeError, ValueError) as error:
        raise Mismatch(f"{location} does not fit {_name_of(annotation)}: {error}") from error


def _target_of(annotation: Any, location: Location, arguments: Arguments) -> _Target:
    # Remove what does not change the values, such as Annotated, NewType and aliases.
    annotation = unwrapped(annotation, arguments)
    return _Target(annotation, get_origin(annotation) or annotation, get_args(annotation), location, arguments)


def _reader_for(data: Any, target: _Target) -> _Reader:
    """Chooses the function that reads this kind of annotation."""
    cls = target.cls
    if cls in (Any, object):
        return lambda data, _: data
    if cls in (typing.Union, types.UnionType):
        return _read_union
    if cls is typing.Literal:
        return _read_literal
    if not isinstance(cls, type):
        raise Mismatch(f"{target.location} has the annotation {target.annotation!r}, which runlog cannot read")
    if issubclass(cls, enum.Enum):
        return lambda data, target: member_of(target.cls, data)
    if is_model(cls):
        return lambda data, target: target.cls.model_validate_json(to_text(data))
    if scalar := scalar_of(cls):  # a class that is stored as one JSON value, such as datetime
        return lambda data, _: scalar.read(data)
    return _container_reader_for(data, cls) or _read_plain


def _container_reader_for(data: Any, cls: type) -> _Reader | None:
    """Returns None unless the JSON is the right kind of container for the class."""
    if isinstance(data, dict):
        if dataclasses.is_dataclass(cls) or is_typed_dict(cls):
            return _read_fields
        if issubclass(cls, Mapping):
            return _read_mapping
    if isinstance(data, list) and issubclass(cls, collections.abc.Iterable) and not issubclass(cls, str | Mapping):
        return _read_items
    return None


def _read_plain(data: Any, target: _Target) -> Any:
    is_int_for_float = target.cls is float and type(data) is int  # JSON does not tell 1 from 1.0
    if type(data) is target.cls or is_int_for_float:
        return data
    raise Mismatch(f"{target.location} must be {_name_of(target.annotation)}, not {_name_of(type(data))}")


def _read_literal(data: Any, target: _Target) -> Any:
    for option in target.args:
        if to_text(to_json(option)) == to_text(data):  # as texts, because `True == 1` in Python
            return option
    raise Mismatch(f"{target.location} must be one of {', '.join(map(repr, target.args))}")


def _read_union(data: Any, target: _Target) -> Any:
    """Returns the value for the first option that keeps all the data, or else for the first option that fits.

    Fitting alone is not enough, because a class ignores the fields that it does not have.
    """
    fitting, reasons = [], []
    for option in target.args:
        try:
            fitting.append(from_json(data, option, target.location, target.arguments))
        except Mismatch as error:
            reasons.append(str(error))
    if not fitting:
        raise Mismatch("; or ".join(reasons))
    return next((value for value in fitting if to_json(value) == data), fitting[0])


def _read_fields(data: dict[str, Any], target: _Target) -> Any:
    """Builds a dataclass or a TypedDict."""
    arguments = _bind_type_variables(target)
    hints = typing.get_type_hints(target.cls)
    converted = {
        name: from_json(data[name], hints[name], Part(target.location, f".{name}"), arguments)
        for name in data
        if name in hints
    }
    if dataclasses.is_dataclass(target.cls):
        return _construct_dataclass(target.cls, converted)
    if missing := sorted(_required_keys_of(target.cls) - data.keys()):
        raise Mismatch(f"{target.location} lacks {', '.join(missing)}")
    return data | converted  # the keys without an annotation stay as they are


def _bind_type_variables(target: _Target) -> Arguments:
    """For `Page[Order]` with `class Page(Generic[T])`, returns `{T: Order}`."""
    type_variables = getattr(target.cls, "__parameters__", ())
    given = (unwrapped(arg, target.arguments) for arg in target.args)
    return dict(zip(type_variables, given, strict=False))


def _required_keys_of(typed_dict: Any) -> set[str]:
    # `__required_keys__` misses a NotRequired in a string annotation, so check the resolved annotations too.
    hints = typing.get_type_hints(typed_dict, include_extras=True)
    return {name for name in typed_dict.__required_keys__ if "NotRequired[" not in repr(hints[name])}


def _construct_dataclass(cls: Any, values: dict[str, Any]) -> Any:
    fields = [field for field in dataclasses.fields(cls) if field.name in values]
    instance = cls(**{field.name: values[field.name] for field in fields if field.init})
    for field in fields:
        if not field.init:
            object.__setattr__(instance, field.name, values[field.name])
    return instance


def _read_items(data: list[Any], target: _Target) -> Any:
    """Builds a sequence or a set."""
    cls, location = target.cls, target.location
    annotations = _item_annotations(target, len(data))
    if len(annotations) != len(data):
        raise Mismatch(f"{location} must have {len(annotations)} items, not {len(data)}")
    items = [
        from_json(item, annotations[index], Part(location, f"[{index}]"), target.arguments)
        for index, item in enumerate(data)
    ]
    if issubclass(list, cls):  # a list satisfies the annotation, for example Sequence
        return items
    if _is_named_tuple(cls):
        return cls(*items)
    return set(items) if issubclass(set, cls) else cls(items)


def _item_annotations(target: _Target, count: int) -> tuple[Any, ...]:
    """Returns one annotation for each item."""
    cls, args = target.cls, target.args
    if _is_named_tuple(cls):
        hints = typing.get_type_hints(cls)
        return tuple(hints.get(name, Any) for name in cls._fields)
    if cls is tuple and args and args[-1] is not ...:  # as in `tuple[int, str]`
        return args
    return (args[0] if args else Any,) * count


def _is_named_tuple(cls: type) -> bool:
    return hasattr(cls, "_fields")


def _read_mapping(data: dict[str, Any], target: _Target) -> Any:
    cls, location, arguments = target.cls, target.location, target.arguments
    key_annotation, value_annotation = (*target.args, Any, Any)[:2]  # a missing type argument is Any
    converted = {}
    for name, part in data.items():
        key = _read_key(name, key_annotation, location, arguments)
        converted[key] = from_json(part, value_annotation, Part(location, f"[{name!r}]"), arguments)
    if issubclass(dict, cls):  # a dict satisfies the annotation, for example Mapping
        return converted
    if cls is collections.defaultdict:
        # JSON has no factory. The class of the values serves as one if it is built in, as in `defaultdict[str, list]`.
        factory = get_origin(value_annotation) or value_annotation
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
