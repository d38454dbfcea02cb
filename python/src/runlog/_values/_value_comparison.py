"""Compares a value with the copy that its receiver would rebuild from JSON and an annotation.

`==` alone is too strict, because the annotation can ask for a conversion: for example, the sender may pass a dict for a
dataclass. So unequal values are compared part by part, which also finds the location of a real difference. In all
functions, `named` has the classes in the annotation of the nearest field, and `location` names the compared part for
error messages, such as "the field items[0] of the result".
"""

import dataclasses
from collections.abc import Iterator, Mapping
from typing import Any

from ._annotation_inspection import classes_in, field_annotations, is_typed_dict
from ._error_paths import Location, Part
from ._scalars import is_model, scalar_of
from ._typed_json_encoding import to_json

_ITEMS = (list, tuple, set, frozenset)


def check_same_value(original: Any, rebuilt: Any, named: list[type], location: Location) -> None:
    """Raises TypeError if the values differ by more than wanted conversions."""
    can_tell_difference = _defines_equality(type(original))
    try:
        if original == rebuilt:
            return
    except ValueError:  # an array compares each of its items
        can_tell_difference = False
    if _is_masked_secret(original, rebuilt):
        raise _changed(location)
    _check_class(original, rebuilt, named, location)
    if fields_of(original) is not None and fields_of(rebuilt) is not None:
        _check_fields(original, rebuilt, named, location)
    elif _are_sequences_of_same_length(original, rebuilt):
        _check_items(original, rebuilt, named, location)
    elif can_tell_difference and type(original) is type(rebuilt) and not _is_same_scalar(original, rebuilt):
        raise _changed(location)


def fields_of(value: Any) -> Mapping[Any, Any] | None:
    """Returns the fields of a dataclass, a pydantic model or a mapping. It returns None for any other value."""
    cls = type(value)
    if dataclasses.is_dataclass(cls):
        return {field.name: getattr(value, field.name, None) for field in dataclasses.fields(cls) if field.compare}
    if is_model(cls):
        return {name: vars(value).get(name) for name in cls.model_fields} | (value.model_extra or {})
    return value if isinstance(value, Mapping) else None


def has_objects(value: Any) -> bool:
    """Returns whether a value is or contains a dataclass or a pydantic model."""
    if isinstance(value, Mapping):
        return any(map(has_objects, value.values()))
    return any(map(has_objects, value)) if isinstance(value, _ITEMS) else fields_of(value) is not None


def model_fields_of(cls: Any) -> dict[str, Any]:
    """Returns pydantic's description of each field. It is empty for a class that is not a model."""
    return cls.model_fields if is_model(cls) else {}


def field_names_by_alias(cls: type) -> dict[Any, str]:
    """Returns the names of a model's fields by the keys that it reads."""
    return {field.alias: name for name, field in model_fields_of(cls).items()}


def _check_class(original: Any, rebuilt: Any, named: list[type], location: Location) -> None:
    if type(original) is not type(rebuilt) and not _is_wanted_conversion(original, rebuilt, named):
        why = f"its class would change from {type(original).__name__} to {type(rebuilt).__name__}"
        raise TypeError(f"{location} cannot travel as JSON: {why}. Give it an annotation that allows only its class")


def _check_fields(original: Any, rebuilt: Any, named: list[type], location: Location) -> None:
    """Compares two dataclasses, models or mappings field by field."""
    rebuilt_fields = fields_of(rebuilt) or {}
    annotations = _annotations_of_fields(rebuilt, named)
    original_fields = fields_of(original) or {}
    for name, part in _comparable_fields(original, rebuilt, original_fields, rebuilt_fields):
        if name not in rebuilt_fields:
            raise _changed(f"a field of {location}")
        part_classes = classes_in(annotations[name]) if name in annotations else named
        check_same_value(part, rebuilt_fields[name], part_classes, Part(location, f".{name}"))
    has_gained_fields = type(original) is type(rebuilt) and len(rebuilt_fields) != len(original_fields)
    if has_gained_fields:
        raise _changed(location)


def _comparable_fields(
    original: Any, rebuilt: Any, original_fields: Mapping[Any, Any], rebuilt_fields: Mapping[Any, Any]
) -> Iterator[tuple[Any, Any]]:
    """Yields the original fields that must arrive unchanged, each with the name that it has in `rebuilt`."""
    is_dict_for_class = isinstance(original, Mapping) and not isinstance(rebuilt, Mapping)
    if not is_dict_for_class:
        yield from original_fields.items()
        return
    # The dict is constructor input. The class may drop a field, or change a plain value. So only the fields that
    # arrive and contain objects are compared.
    names_by_alias = field_names_by_alias(type(rebuilt))
    for key, part in original_fields.items():
        name = names_by_alias.get(key, key)
        if name in rebuilt_fields and has_objects(part):
            yield name, part


def _annotations_of_fields(rebuilt: Any, named: list[type]) -> dict[str, Any]:
    # A TypedDict is a plain dict at run time, so only the enclosing annotation can name its class.
    owners = list(filter(is_typed_dict, named)) if isinstance(rebuilt, dict) else [type(rebuilt)]
    annotations: dict[str, Any] = {}
    for cls in owners:
        annotations |= field_annotations(cls)
    return annotations


def _check_items(original: Any, rebuilt: Any, named: list[type], location: Location) -> None:
    item_classes = [*named]
    for annotation in field_annotations(type(rebuilt)).values():  # a named tuple has annotations of its own
        item_classes += classes_in(annotation)
    for index, (original_item, rebuilt_item) in enumerate(zip(original, rebuilt, strict=True)):
        check_same_value(original_item, rebuilt_item, item_classes, Part(location, f"[{index}]"))


def _is_wanted_conversion(original: Any, rebuilt: Any, named: list[type]) -> bool:
    """Returns whether the annotation asks for the other class: a list for a tuple, or a dataclass for a dict."""
    if isinstance(original, dict) and isinstance(rebuilt, dict):  # for example, an OrderedDict for a dict
        return True
    classes = [dict if is_typed_dict(cls) else cls for cls in named]
    return _names_class_of(rebuilt, classes) and not _fits_without_conversion(original, classes)


def _names_class_of(value: Any, classes: list[type]) -> bool:
    """Returns whether `classes` has the class of a value, or an abstract class of it, such as Sequence."""
    if type(value) in classes:
        return True
    return any(cls.__module__ == "collections.abc" and isinstance(value, cls) for cls in classes)


def _fits_without_conversion(original: Any, classes: list[type]) -> bool:
    """Returns whether the annotation allows the original value as it is.

    If so, a change of its class is a loss, as when a subclass arrives as its base.
    """
    if type(original) in (dict, *_ITEMS):  # JSON cannot tell a list from a tuple or a set
        return False
    return any(cls in type(original).__mro__ for cls in classes)


def _defines_equality(cls: type) -> bool:
    """Without an `__eq__` of its own, `==` compares identities. Then "not equal" says nothing about the value."""
    return any("__eq__" in vars(base) for base in cls.__mro__ if base is not object)


def _is_masked_secret(original: Any, rebuilt: Any) -> bool:
    """Returns whether only the mask of a secret has arrived, such as "**********"."""
    if not isinstance(rebuilt, str) or not hasattr(original, "get_secret_value"):
        return False
    mask = str(original)
    return bool(rebuilt == mask and mask != original.get_secret_value())


def _are_sequences_of_same_length(original: Any, rebuilt: Any) -> bool:
    return isinstance(original, list | tuple) and isinstance(rebuilt, list | tuple) and len(original) == len(rebuilt)


def _is_same_scalar(original: Any, rebuilt: Any) -> bool:
    """A scalar can be unequal to its exact copy, as a Decimal NaN is. So its JSON decides."""
    return bool(scalar_of(type(original)) and to_json(original) == to_json(rebuilt))


def _changed(location: Location) -> TypeError:
    causes = "a secret, an excluded field, or a validator or `__post_init__` that changes it again"
    return TypeError(f"{location} cannot travel as JSON: it would arrive with another value. The cause can be {causes}")
