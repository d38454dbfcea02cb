"""Reads which types a step's function says that it returns."""

import functools
import inspect
import types
import typing
from collections.abc import Awaitable, Coroutine
from typing import Any, get_args, get_origin

from ._annotation_inspection import classes_in, field_annotations
from ._signatures import signature_of


def return_annotation_of(fn: Any) -> Any:
    """Returns the return annotation of a function, without Awaitable. It is Any if it cannot be read."""
    while isinstance(fn := inspect.unwrap(fn), functools.partial):
        fn = fn.func
    if not inspect.isroutine(fn):
        fn = type(fn).__call__
    try:  # resolve only the return annotation, because those of the parameters may be unresolvable
        alone = types.SimpleNamespace(__annotations__={"return": signature_of(fn).return_annotation})
        annotation = typing.get_type_hints(alone, fn.__globals__)["return"]
    except Exception:  # it names something that only type checkers import, or the function is built in
        return Any
    if annotation is inspect.Signature.empty:
        return Any
    return get_args(annotation)[-1] if get_origin(annotation) in (Awaitable, Coroutine) else annotation


def classes_at_any_depth(annotation: Any) -> list[type]:
    """Returns the classes in an annotation, those in their fields, and so on."""
    found = classes_in(annotation)
    for cls in found:  # the loop also visits the classes that it appends
        in_fields = {inner for field in field_annotations(cls).values() for inner in classes_in(field)}
        found += in_fields - {*found}
    return found
