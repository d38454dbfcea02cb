"""Rebuilds a value with its Python types from plain JSON and a "shape". This reverses `_typed_json_encoding.py`.

For example, `[1, "2030-01-02"]` with the shape `{"parts": {"1": {"scalar": "date"}}, "built_in": "tuple"}` becomes
`(1, date(2030, 1, 2))`.

That module *splits* a value into its JSON and its shape, and this one *joins* the two. The data comes from the log. So
joining imports nothing, and runs no constructor of a user's class. The exception is a pydantic model that has written
its own JSON, and is read with its validation.
"""

import dataclasses
import enum
import functools
import json
from collections import defaultdict, namedtuple
from typing import Any
from zoneinfo import ZoneInfo

from .._api_types import JsonObject
from .._events import to_text
from ._built_in_subclasses import FACTORIES, subclass_instance
from ._scalars import SCALARS_BY_NAME, is_model
from ._typed_json_encoding import BUILT_IN_BY_NAME, ClassesByName, to_json


def join(data: Any, shape: JsonObject | None, classes: ClassesByName) -> Any:
    """Returns the value that was split. It raises LookupError if this process lacks one of its classes."""
    if not shape:
        return data
    if "scalar" in shape:
        return _join_scalar(data, shape)
    if isinstance(data, list):
        data = _join_items(data, shape, classes)
    elif isinstance(data, dict):
        data = _join_dict(data, shape, classes)
    return _with_class(data, shape, classes)


def member_of(cls: type[enum.Enum], data: Any) -> enum.Enum:
    """Returns the member of an enum whose value has this JSON."""
    for member in cls:
        if to_json(member) == data:
            return member
    return cls(data)  # a combination of flags


def _join_scalar(data: Any, shape: JsonObject) -> Any:
    """Returns a value such as a date or a UUID, in its time zone if the shape names one."""
    value = SCALARS_BY_NAME[shape["scalar"]].read(data)
    if "zone" not in shape:
        return value
    zone = ZoneInfo(shape["zone"])
    is_datetime = hasattr(value, "astimezone")  # otherwise it is a time of day
    return value.astimezone(zone) if is_datetime else value.replace(tzinfo=zone)


def _join_items(data: list[Any], shape: JsonObject, classes: ClassesByName) -> list[Any]:
    """A shape has either `each`, one shape for all items, or `parts`, the shapes of single items by their index."""
    part_shapes = shape.get("parts", {})
    items = []
    for index, item in enumerate(data):
        items.append(join(item, shape.get("each") or part_shapes.get(str(index)), classes))
    return items


def _join_dict(data: JsonObject, shape: JsonObject, classes: ClassesByName) -> dict[Any, Any]:
    part_shapes, key_shapes = shape.get("parts", {}), shape.get("keys", {})
    joined = {}
    for name, part in data.items():
        key = _join_key(name, key_shapes.get(name), classes)
        joined[key] = join(part, part_shapes.get(name), classes)
    return joined


def _join_key(name: str, shape: JsonObject | None, classes: ClassesByName) -> Any:
    """Rebuilds a dict's key. With `is_text`, its JSON is the name itself, as for a date. A key like 1 is parsed."""
    if shape is None:
        return name
    return join(name if shape["is_text"] else json.loads(name), shape, classes)


def _with_class(data: Any, shape: JsonObject, classes: ClassesByName) -> Any:
    """Gives a list, a dict or a plain value its class. Its parts are joined already."""
    if "factory" in shape:
        return defaultdict(FACTORIES.get(shape["factory"]), data)
    if "subclass" in shape:
        return subclass_instance(classes.find(shape["subclass"]), data)
    if "fields" in shape:
        return _row_class(*shape["fields"])._make(data)
    if "built_in" in shape:
        return BUILT_IN_BY_NAME[shape["built_in"]](data)
    if "class" in shape:
        return _instance(classes.find(shape["class"]), data, shape)
    return data


@functools.lru_cache(maxsize=256)
def _row_class(*fields: str) -> Any:
    return namedtuple("Row", fields, rename=True)  # `rename` gives a field such as `_1` that name again


def _instance(cls: Any, data: Any, shape: JsonObject) -> Any:
    """Creates an enum, a pydantic model, a named tuple or a dataclass."""
    if issubclass(cls, enum.Enum):
        return member_of(cls, data)
    if is_model(cls):
        return _model_instance(cls, data, shape)
    if issubclass(cls, tuple) and hasattr(cls, "_make"):  # a named tuple
        return cls._make(data)
    if not hasattr(cls, "__dataclass_fields__"):
        raise LookupError(f"{cls.__name__} is no longer a class for data")
    return _dataclass_instance(cls, data, shape.get("absent", []))


def _model_instance(cls: Any, data: Any, shape: JsonObject) -> Any:
    if shape.get("validates"):
        return cls.model_validate_json(to_text(data))
    absent = shape.get("absent", [])
    for name, field in cls.model_fields.items():  # newer code can have more fields
        if field.is_required() and name not in data and name not in absent:
            raise LookupError(f"the stored {cls.__name__} lacks the field {name}")
    arguments = {name: value for name, value in data.items() if name != "cls"}  # a parameter of `model_construct`
    model = cls.model_construct(_fields_set=data.keys() - shape.get("unset", ()), **arguments)
    # `model_construct` prefers aliases to names, and calls `model_post_init`, which has changed these values before.
    vars(model).update({name: value for name, value in data.items() if name in cls.model_fields})
    if model.model_extra is not None:
        model.model_extra.update({name: value for name, value in data.items() if name not in cls.model_fields})
    for name in set(absent) - model.model_fields_set:  # `model_post_init` can have set one again
        vars(model).pop(name, None)
        (model.__pydantic_private__ or {}).pop(name, None)
    return model


def _dataclass_instance(cls: Any, data: JsonObject, absent: list[str]) -> Any:
    """Creates a dataclass without its constructor. A field that the data lacks gets its default."""
    value = object.__new__(cls)
    for field in dataclasses.fields(cls):  # newer code can have more fields
        if field.name in absent:
            continue
        if field.name in data:
            object.__setattr__(value, field.name, data[field.name])
        elif field.default is not dataclasses.MISSING:
            object.__setattr__(value, field.name, field.default)
        elif field.default_factory is not dataclasses.MISSING:
            object.__setattr__(value, field.name, field.default_factory())
        elif field.init:
            raise LookupError(f"the stored {cls.__name__} lacks the field {field.name}")
    return value
