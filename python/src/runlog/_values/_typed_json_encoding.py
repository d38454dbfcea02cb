"""Splits a value into plain JSON and a "shape", which has the types that JSON loses.

`_typed_json_decoding.py` reverses that. `to_json` returns only the JSON, for a reader that gets no shape.

A step's record stores JSON and shape, so a new host gets the result with its types, and other readers get plain JSON.
For example, `(1, date(2030, 1, 2))` becomes `[1, "2030-01-02"]` with the shape
`{"parts": {"1": {"scalar": "date"}}, "built_in": "tuple"}`. A plain value has an empty shape. The fields of a shape:

    scalar, zone     the class of a value such as a date, and its time zone
    class            an enum, a dataclass, a named tuple or a pydantic model
    built_in         tuple, set or frozenset
    fields           the names in a named tuple whose class no other process can find
    subclass         a subclass of a built-in class, such as Counter
    factory          the factory of a defaultdict
    parts, each      the shapes of the fields or items, or one shape for all items
    keys             the shapes of the keys of a dict that are not strings
    unset            the fields of a model that were not set
    absent           the fields that the value lacks, or whose value is excluded. Reading one raises AttributeError
    validates        true if a model has written its own JSON, and must be read with its validation
"""

import dataclasses
import enum
import functools
import json
from collections import Counter, OrderedDict, defaultdict
from collections.abc import Callable, Mapping
from contextlib import suppress
from typing import Any

from .._api_types import JsonObject
from .._events import as_text, to_text
from .._records._class_names import class_name, is_made_on_demand, loaded_class
from .._warnings import warn_once
from ._built_in_subclasses import BASES, FACTORIES, is_only_its_base
from ._scalars import is_model, scalar_of

BUILT_IN_BY_NAME = {cls.__name__: cls for cls in (tuple, set, frozenset)}
_COMMON_SUBCLASSES = (Counter, OrderedDict, defaultdict)
_LOST_FACTORY = (
    "a defaultdict in the result of a step arrives without its factory, so a missing key raises KeyError. Use the "
    "class of its values as the factory, such as list or int"
)
_BASE_ONLY = (
    "a step returns %s, but the agent gets its built-in base class without the attributes. To keep them, return a "
    "dataclass"
)


class ClassesByName:
    """Finds the classes that shapes name. Several classes can share a name, such as those defined in a function."""

    def __init__(self) -> None:
        self._classes: dict[str, type] = {}

    def add(self, cls: type) -> str:
        """Returns the name of a class, and makes `find` return this class for that name."""
        name = class_name(cls)
        self._classes[name] = cls
        return name

    def find(self, name: str) -> type:
        """Returns an added or a loaded class, or raises LookupError."""
        cls = self._classes.get(name) or loaded_class(name)
        if not cls:
            raise LookupError(f"this process has not imported the class {name}")
        self._classes[name] = cls
        return cls


class TypedJsonEncoder:
    """Takes values apart. It collects `lost` for `_step_results.py`, which warns of the losses."""

    def __init__(self, is_annotated: Callable[[type], bool] = lambda _: False) -> None:
        """A subclass of a built-in class is kept only if it is from `collections`, or an annotation names it."""
        self._is_annotated = is_annotated
        self.lost: set[str] = set()
        """The attributes that `split` has left out, so that the rebuilt value lacks them, as `Class.name`."""
        self.classes = ClassesByName()

    def split(self, value: Any) -> tuple[Any, JsonObject]:
        """Returns JSON and a shape. It raises TypeError or ValueError for a part that is not data."""
        cls = type(value)
        if isinstance(value, enum.Enum):
            return to_json(value.value), {"class": self.classes.add(cls)}
        if value is None:
            return value, {}
        if isinstance(value, str | int | float):
            return value, self._subclass_of(value)
        if isinstance(value, dict | list | tuple | set | frozenset):
            data, shape = self._split_dict(value) if isinstance(value, dict) else self._split_items(value)
            is_named_tuple = "class" in shape or "fields" in shape  # its shape describes its class already
            return data, shape if is_named_tuple else shape | self._subclass_of(value)
        if dataclasses.is_dataclass(cls):
            return self._split_dataclass(value)
        if is_model(cls):
            return self._split_model(value)
        if scalar := scalar_of(cls):
            return scalar.write(value), _scalar_shape(scalar.cls, value)
        raise TypeError(f"Object of type {cls.__name__} is not JSON serializable")

    def _subclass_of(self, value: Any) -> JsonObject:
        """Returns the shape that keeps the class of a subclass of a built-in class, or {} if the class is not kept."""
        cls = type(value)
        # A built-in class itself needs no shape. A subclass of the user is kept only if an annotation names it.
        if cls not in _COMMON_SUBCLASSES and (cls in BASES or not self._is_annotated(cls)):
            return {}
        if not is_only_its_base(value):  # it has more state, such as attributes
            warn_once(_BASE_ONLY, cls.__name__)
            return {}
        # A shape can name only a built-in factory, such as `list`. Any other factory, such as a lambda, is lost.
        if cls is defaultdict and value.default_factory in FACTORIES.values():
            return {"factory": value.default_factory.__name__}
        if isinstance(value, defaultdict) and value.default_factory:
            warn_once(_LOST_FACTORY)
        return {"subclass": self.classes.add(cls)}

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
        items = [self.split(item) for item in value]  # pairs of data and shape
        if isinstance(value, set | frozenset):
            items.sort(key=lambda item: to_text(item[0]))
        shape = _shape_of_items([item_shape for _, item_shape in items])
        if isinstance(value, tuple) and hasattr(value, "_make"):  # a named tuple
            shape |= self._shape_of_named_tuple(type(value))
        elif not isinstance(value, list):
            shape["built_in"] = next(name for name, cls in BUILT_IN_BY_NAME.items() if isinstance(value, cls))
        return [data for data, _ in items], shape

    def _shape_of_named_tuple(self, cls: Any) -> JsonObject:
        """A database driver makes a class for each query. A host that skips the step never has that class."""
        if is_made_on_demand(cls) and not self._is_annotated(cls):
            return {"built_in": "tuple", "fields": [*cls._fields]}
        return {"class": self.classes.add(cls)}

    def _split_dataclass(self, value: Any) -> tuple[JsonObject, JsonObject]:
        cls = type(value)
        fields = [field.name for field in dataclasses.fields(cls) if hasattr(value, field.name)]
        # Attributes that are not fields are not stored. A cached property is no loss, because it is computed again.
        for name in getattr(value, "__dict__", {}).keys() - fields:
            if not name.startswith("__") and not isinstance(getattr(cls, name, None), functools.cached_property):
                self.lost.add(f"{cls.__name__}.{name}")
        data, shape = self._split_dict({name: getattr(value, name) for name in fields})
        if absent := [field.name for field in dataclasses.fields(cls) if field.name not in fields]:
            shape["absent"] = absent
        return data, shape | {"class": self.classes.add(cls)}

    def _split_model(self, model: Any) -> tuple[Any, JsonObject]:
        """Splits a pydantic model field by field. If a field is not data, the model writes its own JSON instead."""
        cls = type(model)
        lost_private = _lost_private_attributes(model)
        self.lost.update(f"{cls.__name__}.{name}" for name in lost_private)
        fields = [name for name, field in cls.model_fields.items() if not field.exclude and name in vars(model)]
        try:
            data, shape = self._split_dict({name: vars(model)[name] for name in fields} | (model.model_extra or {}))
        except TypeError:  # the model may know how to write such a field
            data, shape = _own_json_of(model), {"validates": True}
        else:
            if unset := sorted(data.keys() - model.model_fields_set):
                shape["unset"] = unset
            absent = [name for name in cls.model_fields if name not in fields and not _has_default(model, name)]
            if absent or lost_private:
                shape["absent"] = absent + lost_private
        return data, shape | {"class": self.classes.add(cls)}


class _PortableEncoder(TypedJsonEncoder):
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
        return json.loads(to_text(_PortableEncoder().split(value)[0]))
    except RecursionError:
        raise ValueError("Circular reference detected") from None


def _scalar_shape(cls: type, value: Any) -> JsonObject:
    shape = {"scalar": cls.__name__}
    # The text of a time has only its UTC offset. So the shape keeps the name of a ZoneInfo.
    if zone := getattr(getattr(value, "tzinfo", None), "key", None):
        shape["zone"] = zone
    return shape


def _shape_of_items(shapes: list[JsonObject]) -> JsonObject:
    if not any(shapes):
        return {}
    if all(shape == shapes[0] for shape in shapes):
        return {"each": shapes[0]}
    return {"parts": {str(index): shape for index, shape in enumerate(shapes) if shape}}


def _own_json_of(model: Any) -> Any:
    """Returns the JSON that a model writes itself. It raises TypeError unless that gives an equal model."""
    cls, data = type(model), to_json(model)
    if cls.model_validate_json(to_text(data)) != model:
        raise TypeError(f"the JSON of {cls.__name__} loses a part of it, such as a secret") from None
    return data


def _has_default(model: Any, name: str) -> bool:
    """Returns whether a field that is not stored may get its default. The default must not stand for another value."""
    field = type(model).model_fields[name]
    if field.is_required() or name not in vars(model):
        return False
    # `is True`, because a comparison with an array gives an array.
    return name not in model.model_fields_set or (vars(model)[name] == field.default) is True


def _lost_private_attributes(model: Any) -> list[str]:
    """Returns the private attributes that a model would lose, or get with other values, if rebuilt from its fields.

    An attribute that differs in each new instance, such as a lock, is no loss.
    """
    if (private := getattr(model, "__pydantic_private__", None)) is None:
        return []
    try:
        rebuilt, again = (type(model).model_construct(**vars(model)).__pydantic_private__ for _ in range(2))
        changed = {name for name in private.keys() & rebuilt.keys() if private[name] != rebuilt[name] == again[name]}
        return sorted(changed | (private.keys() ^ rebuilt.keys()))
    except Exception:  # a comparison can raise, as that of an array does
        return [*private]


def _key_text(key: Any) -> str:
    """Returns the name that the key of a dict has in JSON."""
    return as_text(to_json(key))
