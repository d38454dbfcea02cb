"""Finds out which classes a type annotation names.

An annotation can wrap its classes in many ways, and can name something that only type checkers import. These functions
see through the wrappers, and skip what they cannot resolve.
"""

import typing
from collections.abc import Mapping
from contextlib import suppress
from typing import Any, get_args, get_origin

from ._scalars import is_model

Arguments = Mapping[Any, Any]
"""What the type variables of a generic class stand for."""


def classes_in(annotation: Any) -> list[type]:
    """Returns the classes that an annotation names, without those in their fields."""
    found = []
    with suppress(NameError):  # a `type` statement can name something that only type checkers import
        found.append(unwrapped(annotation, {}))
        # A breadth-first walk: the loop also visits the type arguments that it appends.
        for part in found:
            found += [inner for arg in get_args(part) if (inner := unwrapped(arg, {})) not in found]
    classes = []
    for part in found:
        cls = get_origin(part) or part
        if isinstance(cls, type) and part not in (Any, object):
            classes.append(cls)
    return classes


def field_annotations(cls: Any) -> dict[str, Any]:
    """Returns the annotations of the fields of a class, if they can be read."""
    if is_model(cls):
        return {name: field.annotation for name, field in cls.model_fields.items()}
    with suppress(Exception):  # they can name something that only type checkers import
        return typing.get_type_hints(cls)
    return {}


def unwrapped(annotation: Any, arguments: Arguments) -> Any:
    """Removes what does not change the values: Annotated, Required, NewType and aliases."""
    if annotation is None:
        return type(None)
    if isinstance(annotation, typing.TypeVar):
        return arguments.get(annotation, Any)
    origin = get_origin(annotation)
    if origin is typing.Annotated or getattr(origin, "_name", None) in ("Required", "NotRequired", "ReadOnly", "Final"):
        return unwrapped(get_args(annotation)[0], arguments)
    if type(annotation).__name__ == "TypeAliasType":
        return unwrapped(annotation.__value__, arguments)
    is_new_type = hasattr(annotation, "__supertype__")
    return unwrapped(annotation.__supertype__, arguments) if is_new_type else annotation


def is_typed_dict(cls: type) -> bool:
    """Returns whether a class is a TypedDict, of `typing` or of `typing_extensions`."""
    return hasattr(cls, "__required_keys__")
