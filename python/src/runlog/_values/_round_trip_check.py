"""Checks that the input or the result of a TypedAgent survives the round trip through JSON.

The receiver rebuilds the value from JSON and the annotation, and could silently get another value. So the sender does
the same first, and compares the original (`sent`) with the rebuilt value (`got`). A difference raises TypeError.

Typical causes are a date or a tuple in a field of type `Any`, a SecretStr, a subclass that the annotation lacks, and a
validator that changes a value each time. A conversion that the annotation asks for is fine: for example, the sender
may pass a dict for a dataclass.
"""

import dataclasses
import sys
from collections import defaultdict
from collections.abc import Mapping
from typing import Any

from .._api_types import JsonObject
from .._events import to_text
from .._warnings import warn_once
from ._annotations import classes_in, field_annotations, from_json
from ._error_paths import Location, Part, parts_of
from ._scalars import is_model, scalar_of
from ._typed_json import LOST_FACTORY, to_json

_ITEMS = (list, tuple, set, frozenset)


def check_arrival(value: Any, data: Any, annotation: Any, location: Location, *, must_fit: bool) -> None:
    """Raises TypeError if the JSON of a value becomes another value.

    If the JSON does not fit the annotation, `must_fit` raises that error. Without it, each field is checked alone.
    """
    try:
        got = from_json(data, annotation, location)
    except Exception:  # a validator can raise anything
        if must_fit:
            raise
        if isinstance(data, dict):
            for cls in classes_in(annotation):
                _check_fields(value, data, cls, location)
    else:
        _compare(value, got, classes_in(annotation), location)
        _warn_of_factories(value, got, location, set())


def _check_fields(sent: Any, data: JsonObject, cls: type, location: Location) -> None:
    """Compares the fields that `cls` can read, for a value that it cannot read as a whole."""
    fields = field_annotations(cls)
    # A pydantic field can have three names: its attribute, the key that it writes, and the key that it reads.
    names_by_alias = {field.alias: name for name, field in _model_fields(cls).items()}
    json_keys = {name: field.serialization_alias for name, field in _model_fields(type(sent)).items()}
    is_dict_for_class = isinstance(sent, Mapping) and not issubclass(cls, Mapping)
    for sent_name, part in (_fields_of(sent) or {}).items():
        key = json_keys.get(sent_name) or sent_name
        name = names_by_alias.get(key, key)
        if name not in fields or key not in data:
            continue  # `cls` does not read this field, or the sender has not written it
        if is_dict_for_class and not _has_objects(part):
            continue  # a plain value in a dict is constructor input, which the class may change
        try:
            got = _read_field(data[key], cls, name)
        except Exception:  # whoever reads the whole value gets the error
            continue
        _compare(part, got, classes_in(fields[name]), Part(location, f".{name}"))


def _read_field(data: Any, cls: type, name: str) -> Any:
    if not is_model(cls):
        return from_json(data, field_annotations(cls)[name], name)
    adapter = sys.modules["pydantic"].TypeAdapter(_model_fields(cls)[name].rebuild_annotation())
    return adapter.validate_json(to_text(data))


def _model_fields(cls: Any) -> dict[str, Any]:
    return cls.model_fields if is_model(cls) else {}


def _warn_of_factories(sent: Any, got: Any, location: Location, seen: set[int]) -> None:
    """Warns of each defaultdict that has lost its factory. `==` does not compare factories."""
    if isinstance(sent, defaultdict) and isinstance(got, defaultdict) and sent.default_factory != got.default_factory:
        warn_once(LOST_FACTORY, str(location))
    seen.add(id(sent))  # an excluded field can lead back to its owner
    arrived = parts_of(got)
    for path, part in parts_of(sent).items():
        if path in arrived and id(part) not in seen and not isinstance(part, str | int | float):
            _warn_of_factories(part, arrived[path], Part(location, path), seen)


def _compare(sent: Any, got: Any, named: list[type], location: Location) -> None:
    """Raises TypeError if the values differ. `named` has the classes in the annotation of the nearest field."""
    # Without an `__eq__` of its class, `==` compares identities. Then "not equal" says nothing about the value.
    has_equality = any("__eq__" in vars(cls) for cls in type(sent).__mro__[:-1])  # apart from `object`
    try:
        if sent == got:
            return
    except ValueError:  # an array compares each of its items
        has_equality = False
    # The values are not equal. The class may differ only if the annotation asks for that.
    is_converted = type(sent) is not type(got)
    is_secret = isinstance(got, str) and hasattr(sent, "get_secret_value")
    if is_secret and got == str(sent) != sent.get_secret_value():  # only its mask, "**********", has arrived
        raise _changed(location)
    if is_converted and not _is_wanted_conversion(sent, got, named):
        why = f"its class would change from {type(sent).__name__} to {type(got).__name__}"
        raise TypeError(f"{location} cannot travel as JSON: {why}. Give it an annotation that allows only its class")
    # Containers are compared part by part, which finds the location and allows wanted conversions inside.
    if _fields_of(sent) is not None and _fields_of(got) is not None:
        _compare_fields(sent, got, named, location)
    elif isinstance(sent, list | tuple) and isinstance(got, list | tuple) and len(sent) == len(got):
        # A named tuple has annotations of its own for its items.
        named = [*named, *(cls for field in field_annotations(type(got)).values() for cls in classes_in(field))]
        for at, (one, other) in enumerate(zip(sent, got, strict=True)):
            _compare(one, other, named, Part(location, f"[{at}]"))
    elif has_equality and not is_converted:
        # A scalar can be unequal to its exact copy, as a Decimal NaN is. Then its JSON decides.
        is_same_scalar = scalar_of(type(sent)) and to_json(sent) == to_json(got)
        if not is_same_scalar:
            raise _changed(location)


def _compare_fields(sent: Any, got: Any, named: list[type], location: Location) -> None:
    """Compares two dataclasses, models or mappings field by field."""
    arrived = _fields_of(got) or {}
    # `owners` are the classes that annotate the fields. A TypedDict is a plain dict at run time, so only the enclosing
    # annotation can name its class.
    owners = [cls for cls in named if _is_typed_dict(cls)] if isinstance(got, dict) else [type(got)]
    fields = {name: field for cls in owners for name, field in field_annotations(cls).items()}
    is_dict_for_class = isinstance(sent, Mapping) and not isinstance(got, Mapping)
    model_fields = _model_fields(type(got)) if is_dict_for_class else {}
    aliases = {field.alias: name for name, field in model_fields.items()}
    for key, part in (_fields_of(sent) or {}).items():
        name = aliases.get(key, key)
        if is_dict_for_class and (name not in arrived or not _has_objects(part)):
            continue  # a plain value in a dict is constructor input, which the class may rename, drop or change
        if name not in arrived:
            raise _changed(f"a field of {location}")
        part_classes = classes_in(fields[name]) if name in fields else named
        _compare(part, arrived[name], part_classes, Part(location, f".{name}"))
    # The loop has seen only the fields that were sent. The rebuilt value must not have more.
    if type(sent) is type(got) and len(arrived) != len(_fields_of(sent) or {}):
        raise _changed(location)


def _is_wanted_conversion(sent: Any, got: Any, named: list[type]) -> bool:
    """Returns whether the annotation asks for the other class: a list for a tuple, or a dataclass for a dict."""
    if isinstance(sent, dict) and isinstance(got, dict):  # for example, an OrderedDict for a dict
        return True
    classes = [dict if _is_typed_dict(cls) else cls for cls in named]
    # If the annotation allows the sender's class or a base of it, another class is a loss, as when a subclass arrives
    # as its base. Built-in containers are exempt, because JSON cannot tell a list from a tuple or a set.
    fits_without_conversion = type(sent) not in (dict, *_ITEMS) and any(cls in type(sent).__mro__ for cls in classes)
    # The annotation names the receiver's class, or an abstract class of it, such as Sequence.
    is_wanted = type(got) in classes or any(
        cls.__module__ == "collections.abc" and isinstance(got, cls) for cls in classes
    )
    return is_wanted and not fits_without_conversion


def _is_typed_dict(cls: type) -> bool:
    return hasattr(cls, "__required_keys__")


def _fields_of(value: Any) -> Mapping[Any, Any] | None:
    """Returns the fields of a dataclass, a pydantic model or a mapping. It returns None for any other value."""
    cls = type(value)
    if dataclasses.is_dataclass(cls):
        return {field.name: getattr(value, field.name, None) for field in dataclasses.fields(cls) if field.compare}
    if is_model(cls):
        return {name: vars(value).get(name) for name in cls.model_fields} | (value.model_extra or {})
    return value if isinstance(value, Mapping) else None


def _has_objects(value: Any) -> bool:
    """Returns whether a value is or contains a dataclass or a pydantic model."""
    if isinstance(value, Mapping):
        return any(map(_has_objects, value.values()))
    return any(map(_has_objects, value)) if isinstance(value, _ITEMS) else _fields_of(value) is not None


def _changed(location: Location) -> TypeError:
    causes = "a secret, an excluded field, or a validator or `__post_init__` that changes it again"
    return TypeError(f"{location} cannot travel as JSON: it would arrive with another value. The cause can be {causes}")
