"""Compares a value (`sent`) with the copy that its receiver would rebuild from JSON and an annotation (`got`).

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


def check_same_value(sent: Any, got: Any, named: list[type], location: Location) -> None:
    """Raises TypeError if the values differ by more than wanted conversions."""
    can_tell_difference = _defines_equality(type(sent))
    try:
        if sent == got:
            return
    except ValueError:  # an array compares each of its items
        can_tell_difference = False
    if _is_masked_secret(sent, got):
        raise _changed(location)
    _check_class(sent, got, named, location)
    if fields_of(sent) is not None and fields_of(got) is not None:
        _check_fields(sent, got, named, location)
    elif _are_sequences_of_same_length(sent, got):
        _check_items(sent, got, named, location)
    elif can_tell_difference and type(sent) is type(got) and not _is_same_scalar(sent, got):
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


def _check_class(sent: Any, got: Any, named: list[type], location: Location) -> None:
    if type(sent) is not type(got) and not _is_wanted_conversion(sent, got, named):
        why = f"its class would change from {type(sent).__name__} to {type(got).__name__}"
        raise TypeError(f"{location} cannot travel as JSON: {why}. Give it an annotation that allows only its class")


def _check_fields(sent: Any, got: Any, named: list[type], location: Location) -> None:
    """Compares two dataclasses, models or mappings field by field."""
    arrived = fields_of(got) or {}
    annotations = _annotations_of_fields(got, named)
    sent_fields = fields_of(sent) or {}
    for name, part in _comparable_fields(sent, got, sent_fields, arrived):
        if name not in arrived:
            raise _changed(f"a field of {location}")
        part_classes = classes_in(annotations[name]) if name in annotations else named
        check_same_value(part, arrived[name], part_classes, Part(location, f".{name}"))
    has_gained_fields = type(sent) is type(got) and len(arrived) != len(sent_fields)
    if has_gained_fields:
        raise _changed(location)


def _comparable_fields(
    sent: Any, got: Any, sent_fields: Mapping[Any, Any], arrived: Mapping[Any, Any]
) -> Iterator[tuple[Any, Any]]:
    """Yields the sent fields that must arrive unchanged, each with the name that it has in `got`."""
    is_dict_for_class = isinstance(sent, Mapping) and not isinstance(got, Mapping)
    if not is_dict_for_class:
        yield from sent_fields.items()
        return
    # The dict is constructor input. The class may drop a field, or change a plain value. So only the fields that
    # arrive and contain objects are compared.
    names_by_alias = field_names_by_alias(type(got))
    for key, part in sent_fields.items():
        name = names_by_alias.get(key, key)
        if name in arrived and has_objects(part):
            yield name, part


def _annotations_of_fields(got: Any, named: list[type]) -> dict[str, Any]:
    # A TypedDict is a plain dict at run time, so only the enclosing annotation can name its class.
    owners = list(filter(is_typed_dict, named)) if isinstance(got, dict) else [type(got)]
    annotations: dict[str, Any] = {}
    for cls in owners:
        annotations |= field_annotations(cls)
    return annotations


def _check_items(sent: Any, got: Any, named: list[type], location: Location) -> None:
    item_classes = [*named]
    for annotation in field_annotations(type(got)).values():  # a named tuple has annotations of its own
        item_classes += classes_in(annotation)
    for index, (sent_item, got_item) in enumerate(zip(sent, got, strict=True)):
        check_same_value(sent_item, got_item, item_classes, Part(location, f"[{index}]"))


def _is_wanted_conversion(sent: Any, got: Any, named: list[type]) -> bool:
    """Returns whether the annotation asks for the other class: a list for a tuple, or a dataclass for a dict."""
    if isinstance(sent, dict) and isinstance(got, dict):  # for example, an OrderedDict for a dict
        return True
    classes = [dict if is_typed_dict(cls) else cls for cls in named]
    return _names_class_of(got, classes) and not _fits_without_conversion(sent, classes)


def _names_class_of(value: Any, classes: list[type]) -> bool:
    """Returns whether `classes` has the class of a value, or an abstract class of it, such as Sequence."""
    if type(value) in classes:
        return True
    return any(cls.__module__ == "collections.abc" and isinstance(value, cls) for cls in classes)


def _fits_without_conversion(sent: Any, classes: list[type]) -> bool:
    """Returns whether the annotation allows the sent value as it is.

    If so, a change of its class is a loss, as when a subclass arrives as its base.
    """
    if type(sent) in (dict, *_ITEMS):  # JSON cannot tell a list from a tuple or a set
        return False
    return any(cls in type(sent).__mro__ for cls in classes)


def _defines_equality(cls: type) -> bool:
    """Without an `__eq__` of its own, `==` compares identities. Then "not equal" says nothing about the value."""
    return any("__eq__" in vars(base) for base in cls.__mro__ if base is not object)


def _is_masked_secret(sent: Any, got: Any) -> bool:
    """Returns whether only the mask of a secret has arrived, such as "**********"."""
    if not isinstance(got, str) or not hasattr(sent, "get_secret_value"):
        return False
    mask = str(sent)
    return bool(got == mask and mask != sent.get_secret_value())


def _are_sequences_of_same_length(sent: Any, got: Any) -> bool:
    return isinstance(sent, list | tuple) and isinstance(got, list | tuple) and len(sent) == len(got)


def _is_same_scalar(sent: Any, got: Any) -> bool:
    """A scalar can be unequal to its exact copy, as a Decimal NaN is. So its JSON decides."""
    return bool(scalar_of(type(sent)) and to_json(sent) == to_json(got))


def _changed(location: Location) -> TypeError:
    causes = "a secret, an excluded field, or a validator or `__post_init__` that changes it again"
    return TypeError(f"{location} cannot travel as JSON: it would arrive with another value. The cause can be {causes}")
