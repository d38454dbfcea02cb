"""Checks that the input or the result of a TypedAgent survives the round trip through JSON.

The receiver rebuilds the value from JSON and the annotation, and could silently get another value. So the sender does
the same first, and compares the original with the rebuilt value. A difference raises TypeError.

Typical causes are a date or a tuple in a field of type `Any`, a SecretStr, a subclass that the annotation lacks, and a
validator that changes a value each time. A conversion that the annotation asks for is fine: for example, the sender
may pass a dict for a dataclass.
"""

import sys
from collections import defaultdict
from collections.abc import Iterator, Mapping
from typing import Any

from .._api_types import JsonObject
from .._events import to_text
from ._annotation_inspection import classes_in, field_annotations
from ._annotations import from_json
from ._error_paths import Location, Part, parts_of
from ._scalars import is_model
from ._value_comparison import check_same_value, field_names_by_alias, fields_of, has_objects, model_fields_of


def check_arrival(value: Any, data: Any, annotation: Any, location: Location, *, must_fit: bool) -> None:
    """Raises TypeError if `data`, the JSON of `value`, becomes another value. `location` names the value in errors.

    If the JSON does not fit the annotation, `must_fit` raises that error. Without it, each field is checked alone.
    """
    try:
        rebuilt = from_json(data, annotation, location)
    except Exception:  # a validator can raise anything
        if must_fit:
            raise
        if isinstance(data, dict):
            for cls in classes_in(annotation):
                _check_readable_fields(value, data, cls, location)
    else:
        check_same_value(value, rebuilt, classes_in(annotation), location)
        _check_factories(value, rebuilt, location, set())


def _check_readable_fields(original: Any, data: JsonObject, cls: type, location: Location) -> None:
    """Compares the fields that `cls` can read, for a value that it cannot read as a whole."""
    annotations = field_annotations(cls)
    names_by_alias = field_names_by_alias(cls)
    is_dict_for_class = isinstance(original, Mapping) and not issubclass(cls, Mapping)
    for key, part in _fields_by_json_key(original):
        name = names_by_alias.get(key, key)
        if name not in annotations or key not in data:
            continue  # `cls` does not read this field, or the sender has not written it
        if is_dict_for_class and not has_objects(part):
            continue  # a plain value in a dict is constructor input, which the class may change
        try:
            rebuilt = _read_field(data[key], cls, name)
        except Exception:  # whoever reads the whole value gets the error
            continue
        check_same_value(part, rebuilt, classes_in(annotations[name]), Part(location, f".{name}"))


def _fields_by_json_key(value: Any) -> Iterator[tuple[Any, Any]]:
    """Yields each field of a value with the key under which it is written. A pydantic field can have an alias."""
    aliases = {name: field.serialization_alias for name, field in model_fields_of(type(value)).items()}
    for name, part in (fields_of(value) or {}).items():
        yield aliases.get(name) or name, part


def _read_field(data: Any, cls: type, name: str) -> Any:
    """Rebuilds one field of `cls` from its JSON, without the other fields."""
    if not is_model(cls):
        return from_json(data, field_annotations(cls)[name], name)
    adapter = sys.modules["pydantic"].TypeAdapter(model_fields_of(cls)[name].rebuild_annotation())
    return adapter.validate_json(to_text(data))


def _check_factories(original: Any, rebuilt: Any, location: Location, seen: set[int]) -> None:
    """Raises TypeError if a defaultdict arrives with another value for its missing keys. `==` does not compare that."""
    factory, new_factory = (
        one.default_factory if isinstance(one, defaultdict) else None for one in (original, rebuilt)
    )
    if factory and new_factory and factory is not new_factory and factory() != new_factory():
        advice = "Use a dict, or name the factory in the annotation"
        raise TypeError(f"{location} is a defaultdict that would arrive with another default. {advice}")
    seen.add(id(original))  # an excluded field can lead back to its owner
    rebuilt_parts = parts_of(rebuilt)
    for path, part in parts_of(original).items():
        if path in rebuilt_parts and id(part) not in seen and not isinstance(part, str | int | float):
            _check_factories(part, rebuilt_parts[path], Part(location, path), seen)
