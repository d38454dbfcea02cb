"""Splits a value into plain JSON and a "shape", and joins the two again. The shape has the types that JSON loses.

A step's record stores both, so a new host gets the result with its Python types, and other readers get plain JSON.
For example, `(1, date(2030, 1, 2))` becomes `[1, "2030-01-02"]` with the shape
`{"parts": {"1": {"scalar": "date"}}, "built_in": "tuple"}`. A plain value has an empty shape. The fields of a shape:

    scalar, zone     the class of a value such as a date, and its time zone
    class            an enum, a dataclass, a named tuple or a pydantic model
    built_in         tuple, set or frozenset
    subclass         a subclass of a built-in class, such as Counter
    factory          the factory of a defaultdict
    parts, each      the shapes of the fields or items, or one shape for all items
    keys             the shapes of the keys of a dict that are not strings
    unset            the fields of a model that were not set
    validates        true if a model has written its own JSON, and must be read with its validation

Apart from that validation, joining runs no constructor of a user's class. It imports nothing.
"""

import dataclasses
import enum
import functools
import json
from collections import Counter, OrderedDict, defaultdict
from collections.abc import Callable, Mapping
from contextlib import suppress
from typing import Any
from zoneinfo import ZoneInfo

from .._api_types import JsonObject
from .._events import as_text, to_text
from .._records._class_names import class_name, loaded_class
from .._warnings import warn_once
from ._scalars import SCALARS_BY_NAME, is_model, scalar_of

_BUILT_IN = {cls.__name__: cls for cls in (tuple, set, frozenset)}
_BASES = (OrderedDict, dict, list, set, frozenset, tuple, str, bool, int, float)
_COMMON_SUBCLASSES = (Counter, OrderedDict, defaultdict)
_BASE_ONLY = (
    "a step returns %s, but the agent gets its built-in base class without the attributes. To keep them, return a "
    "dataclass"
)
_EXCLUDED = "the result of a step has a value in the excluded field %s.%s. It is not stored, so the agent lacks it"
LOST_FACTORY = (
    "a defaultdict in %s arrives without its own factory, so a missing key can raise KeyError or give another value. "
    "Use the class of its values as the factory, such as list or int"
)

FACTORIES = {cls.__name__: cls for cls in (*_BASES, Counter)}
"""What the defaultdict of another host can call for a missing key."""


class Shapes:
    """Takes values apart, and puts them together again."""

    def __init__(self, is_annotated: Callable[[type], bool] = lambda _: False) -> None:
        """A subclass of a built-in class is kept only if it is from `collections`, or an annotation names it."""
        self._is_annotated = is_annotated
        self.subclasses: set[type] = set()
        """The subclasses that `split` has met, and whose class it keeps."""
        self.lost: set[str] = set()
        """The attributes that `split` has left out, and that `join` does not make again, as `Class.name`."""
        self._classes: dict[str, type] = {}

    def prefer(self, cls: type) -> str:
        """Returns the name of a class, and makes `join` use this class for that name.

        Several classes can share a name.
        """
        name = class_name(cls)
        self._classes[name] = cls
        return name

    def split(self, value: Any) -> tuple[Any, JsonObject]:
        """Returns JSON and a shape. It raises TypeError or ValueError for a part that is not data."""
        cls = type(value)
        if isinstance(value, enum.Enum):
            return to_json(value.value), {"class": self.prefer(cls)}
        if value is None:
            return value, {}
        if isinstance(value, str | int | float):
            return value, self._subclass_of(value)
        if isinstance(value, dict | list | tuple | set | frozenset):
            data, shape = self._split_dict(value) if isinstance(value, dict) else self._split_items(value)
            is_named_tuple = "class" in shape  # its shape names its class already
            return data, shape if is_named_tuple else shape | self._subclass_of(value)
        if dataclasses.is_dataclass(cls):
            return self._split_dataclass(value)
        if is_model(cls):
            return self._split_model(value)
        if scalar := scalar_of(cls):
            # The text of a time has only its UTC offset. So the shape keeps the name of a ZoneInfo.
            zone = getattr(getattr(value, "tzinfo", None), "key", None)
            scalar_shape = {"scalar": scalar.cls.__name__}
            if zone:
                scalar_shape["zone"] = zone
            return scalar.write(value), scalar_shape
        raise TypeError(f"Object of type {cls.__name__} is not JSON serializable")

    def join(self, data: Any, shape: JsonObject | None) -> Any:
        """Returns the value that `split` has got. It raises LookupError if this process lacks one of its classes."""
        if not shape:
            return data
        if "scalar" in shape:
            return _join_scalar(data, shape)
        # First join the parts.
        parts = shape.get("parts", {})
        if isinstance(data, list):
            data = [self.join(item, shape.get("each") or parts.get(str(at))) for at, item in enumerate(data)]
        elif isinstance(data, dict):
            keys = shape.get("keys", {})
            data = {self._key(name, keys.get(name)): self.join(part, parts.get(name)) for name, part in data.items()}
        # Then give the list, the dict or the plain value its class.
        if "factory" in shape:
            return defaultdict(FACTORIES.get(shape["factory"]), data)
        if "subclass" in shape:
            return _subclass_instance(self._class(shape["subclass"]), data)
        if "built_in" in shape:
            return _BUILT_IN[shape["built_in"]](data)
        return _instance(self._class(shape["class"]), data, shape) if "class" in shape else data

    def _subclass_of(self, value: Any) -> JsonObject:
        """Returns the shape that keeps the class of a subclass of a built-in class, or {} if the class is not kept."""
        cls = type(value)
        # A built-in class itself needs no shape. A subclass of the user is kept only if an annotation names it.
        if cls not in _COMMON_SUBCLASSES and (cls in _BASES or not self._is_annotated(cls)):
            return {}
        if not _is_only_its_base(value):
            warn_once(_BASE_ONLY, cls.__name__)
            return {}
        self.subclasses.add(cls)
        # A shape can name only a built-in factory, such as `list`. Any other factory, such as a lambda, is lost.
        if cls is defaultdict and value.default_factory in FACTORIES.values():
            return {"factory": value.default_factory.__name__}
        if isinstance(value, defaultdict) and value.default_factory:
            warn_once(LOST_FACTORY, "the result of a step")
        return {"subclass": self.prefer(cls)}

    def _split_dict(self, value: dict[Any, Any]) -> tuple[JsonObject, JsonObject]:
        """Splits a dict. A key that is not a string becomes a text, and `keys` in the shape says how to restore it."""
        data, part_shapes, keys = {}, {}, {}
        for key, part in value.items():
            name = key if type(key) is str else _key_text(key)
            if name in data:
                raise ValueError("two keys of a dict are the same in JSON")
            if type(key) is not str:
                # `is_text` tells a key whose JSON is a string, such as a date, from one that must be parsed, such as 1.
                written, shape = self.split(key)
                name = as_text(written)
                keys[name] = shape | {"is_text": isinstance(written, str)}
            data[name], shape = self.split(part)
            if shape:
                part_shapes[name] = shape
        shape_fields = {"parts": part_shapes, "keys": keys}
        return data, {field: shapes for field, shapes in shape_fields.items() if shapes}

    def _split_items(self, value: Any) -> tuple[list[Any], JsonObject]:
        """Splits a list, a tuple or a set. A set is sorted, so that its JSON is the same in each process."""
        items = [self.split(item) for item in value]
        if isinstance(value, set | frozenset):
            items.sort(key=lambda item: to_text(item[0]))
        parts = {str(at): shape for at, (_, shape) in enumerate(items) if shape}
        shape: JsonObject = {}
        if parts:
            is_uniform = all(other == items[0][1] for _, other in items)
            shape = {"each": items[0][1]} if is_uniform else {"parts": parts}
        if hasattr(value, "_fields"):  # a named tuple
            shape["class"] = self.prefer(type(value))
        elif not isinstance(value, list):
            shape["built_in"] = next(name for name, cls in _BUILT_IN.items() if isinstance(value, cls))
        return [data for data, _ in items], shape

    def _split_dataclass(self, value: Any) -> tuple[JsonObject, JsonObject]:
        cls = type(value)
        fields = [field.name for field in dataclasses.fields(cls) if hasattr(value, field.name)]
        # Attributes that are not fields are not stored. A cached property is no loss, because it is computed again.
        for name in getattr(value, "__dict__", {}).keys() - fields:
            if not name.startswith("__") and not isinstance(getattr(cls, name, None), functools.cached_property):
                self.lost.add(f"{cls.__name__}.{name}")
        data, shape = self._split_dict({name: getattr(value, name) for name in fields})
        return data, shape | {"class": self.prefer(cls)}

    def _split_model(self, model: Any) -> tuple[Any, JsonObject]:
        """Splits a pydantic model field by field. If a field is not data, the model writes its own JSON instead."""
        cls = type(model)
        self.lost.update(f"{cls.__name__}.{name}" for name in _lost_private_attributes(model))
        for name, field in cls.model_fields.items():
            if field.exclude and name in model.model_fields_set:
                warn_once(_EXCLUDED, cls.__name__, name)
        fields = [name for name, field in cls.model_fields.items() if not field.exclude and name in vars(model)]
        try:
            data, shape = self._split_dict({name: vars(model)[name] for name in fields} | (model.model_extra or {}))
        except TypeError:  # the model may know how to write such a field
            data, shape = to_json(model), {"validates": True}
            if cls.model_validate_json(to_text(data)) != model:
                raise TypeError(f"the JSON of {cls.__name__} loses a part of it, such as a secret") from None
        else:
            if unset := sorted(data.keys() - model.model_fields_set):
                shape["unset"] = unset
        return data, shape | {"class": self.prefer(cls)}

    def _key(self, name: str, shape: JsonObject | None) -> Any:
        return name if shape is None else self.join(name if shape["is_text"] else json.loads(name), shape)

    def _class(self, name: str) -> type:
        if not (cls := self._classes.get(name) or loaded_class(name)):
            raise LookupError(f"this process has not imported the class {name}")
        self._classes[name] = cls
        return cls


class _Portable(Shapes):
    """Writes JSON for a reader that gets no shape. So a pydantic model is written in the form that it validates."""

    def split(self, value: Any) -> tuple[Any, JsonObject]:
        return super().split(dict(value) if isinstance(value, Mapping) else value)

    def _split_model(self, model: Any) -> tuple[Any, JsonObject]:
        return model.model_dump(mode="json", by_alias=True, round_trip=True), {}


def to_json(value: Any) -> Any:
    """Returns a copy of a value as JSON. It raises TypeError or ValueError for a part that has no such form."""
    # The fast path: most values are plain JSON already.
    with suppress(TypeError):
        return json.loads(to_text(value))
    try:
        return json.loads(to_text(_Portable().split(value)[0]))
    except RecursionError:
        raise ValueError("Circular reference detected") from None


def _join_scalar(data: Any, shape: JsonObject) -> Any:
    """Returns a value such as a date or a UUID, in its time zone if the shape names one."""
    value = SCALARS_BY_NAME[shape["scalar"]].read(data)
    if "zone" not in shape:
        return value
    zone = ZoneInfo(shape["zone"])
    is_datetime = hasattr(value, "astimezone")  # otherwise it is a time of day
    return value.astimezone(zone) if is_datetime else value.replace(tzinfo=zone)


def _lost_private_attributes(model: Any) -> list[str]:
    """Returns the private attributes that a model would lose, or get with other values, if rebuilt from its fields."""
    if not (private := getattr(model, "__pydantic_private__", None)):
        return []
    try:
        rebuilt = type(model).model_construct(**vars(model)).__pydantic_private__
        return [name for name, value in private.items() if name not in rebuilt or rebuilt[name] != value]
    except Exception:  # a warning must not fail a step
        return [*private]


def _key_text(key: Any) -> str:
    """Returns the name that the key of a dict has in JSON."""
    return as_text(to_json(key))


def member_of(cls: type[enum.Enum], data: Any) -> enum.Enum:
    """Returns the member of an enum whose value has this JSON."""
    for member in cls:
        if to_json(member) == data:
            return member
    return cls(data)  # a combination of flags


def _is_only_its_base(value: Any) -> bool:
    """Returns whether a value has no state beyond that of its built-in base class.

    Further attributes are never stored, because they can contain an API key.
    """
    if getattr(value, "__dict__", None) or any(vars(cls).get("__slots__") for cls in type(value).__mro__):
        return False
    try:
        _subclass_instance(type(value), value)
    except TypeError:  # a class in C, such as time.struct_time, needs its own constructor
        return False
    return True


def _subclass_instance(cls: type, data: Any) -> Any:
    """Makes a value of a subclass of a built-in class. Only the constructor of that base runs."""
    base: Any = next((base for base in _BASES if issubclass(cls, base)), None)
    if base is None:
        raise LookupError(f"{cls.__name__} is no longer a class for data")
    value = base.__new__(cls, data)
    if issubclass(base, dict | list | set):  # a mutable container gets its content in `__init__`, not in `__new__`
        base.__init__(value, data)
    return value


def _instance(cls: Any, data: Any, shape: JsonObject) -> Any:
    """Creates an enum, a pydantic model, a named tuple or a dataclass from its joined data."""
    if issubclass(cls, enum.Enum):
        return member_of(cls, data)
    if is_model(cls) and shape.get("validates"):
        return cls.model_validate_json(to_text(data))
    if is_model(cls):
        if missing := [name for name, field in cls.model_fields.items() if field.is_required() and name not in data]:
            raise LookupError(f"the stored {cls.__name__} lacks the field {missing[0]}")
        set_fields = data.keys() - shape.get("unset", ())
        return cls.model_construct(set_fields, **data)
    if issubclass(cls, tuple) and hasattr(cls, "_make"):  # a named tuple
        return cls._make(data)
    if not hasattr(cls, "__dataclass_fields__"):
        raise LookupError(f"{cls.__name__} is no longer a class for data")
    return _dataclass_instance(cls, data)


def _dataclass_instance(cls: Any, data: JsonObject) -> Any:
    """Creates a dataclass without its constructor. A field that the data lacks gets its default."""
    value = object.__new__(cls)
    for field in dataclasses.fields(cls):  # newer code can have more fields
        if field.name in data:
            object.__setattr__(value, field.name, data[field.name])
        elif field.default is not dataclasses.MISSING:
            object.__setattr__(value, field.name, field.default)
        elif field.default_factory is not dataclasses.MISSING:
            object.__setattr__(value, field.name, field.default_factory())
        elif field.init:
            raise LookupError(f"the stored {cls.__name__} lacks the field {field.name}")
    return value
