"""Encodes the result of a step's function for its record, and decodes it with its Python types.

The record has the value as JSON, and a *shape* with the types that JSON loses. Plain JSON needs no shape.

`TypedJsonEncoder.split` takes a value apart into JSON and its shape, and `join` puts the two together again.
A shape has only the names of classes. `join` finds the classes in `TypedJsonEncoder.classes`, or raises LookupError.
"""

import functools
import json
from collections.abc import Callable
from typing import Any

from .._api_types import JsonObject
from .._events import to_text
from .._warnings import warn_once
from ._annotation_inspection import classes_in
from ._annotations import from_json
from ._error_paths import with_location
from ._return_annotation import classes_at_any_depth, return_annotation_of
from ._typed_json_decoding import join
from ._typed_json_encoding import TypedJsonEncoder

_LOST = "the result of the step %s loses these attributes, because only fields are stored: %s. Make them fields"


class ResultCodec:
    """Encodes and decodes the results of one function."""

    def __init__(self, fn: Callable[..., Any]) -> None:
        self._fn = fn
        self._may_have_lost = False

    def write(self, value: Any) -> tuple[str, JsonObject]:
        """Returns the JSON text and the shape of a value. It raises an exception unless `read` can read them."""
        try:
            return self._write(value)
        except (TypeError, ValueError) as error:
            raise with_location(error, value, "the result", lambda part: self._encoder.split(part)[0]) from None

    def warn_of_losses(self, step: str) -> None:
        """Names the attributes that `write` has left out."""
        if self._may_have_lost and (lost := ", ".join(sorted(self._encoder.lost))):
            warn_once(_LOST, step, lost, about=lost)

    def read(self, step: str, data: Any, shape: JsonObject) -> Any:
        """Returns a stored value. If its class has moved or has another name now, the annotation is used instead."""
        annotation = self._annotation
        for cls in classes_in(annotation):
            self._encoder.classes.add(cls)
        try:
            return join(data, shape, self._encoder.classes)
        except LookupError as error:
            if annotation is Any:
                advice = "Import it, or annotate what the function returns"
                raise TypeError(f"cannot read the result of the step {step}: {error}. {advice}") from None
        return from_json(data, annotation, f"the result of the step {step}")

    def _write(self, value: Any) -> tuple[str, JsonObject]:
        try:
            if _is_plain(value):
                return to_text(value), {}
            self._may_have_lost = True
            data, shape = self._encoder.split(value)
        except RecursionError:
            raise ValueError("Circular reference detected") from None
        text = to_text(data)
        join(json.loads(text), shape, self._encoder.classes)  # fail now if a later host could not read it
        return text, shape

    @functools.cached_property
    def _encoder(self) -> TypedJsonEncoder:
        """Plain JSON needs none."""
        return TypedJsonEncoder(self._is_annotated)

    def _is_annotated(self, cls: type) -> bool:
        return cls in self._annotated_classes

    @functools.cached_property
    def _annotated_classes(self) -> list[type]:
        return classes_at_any_depth(self._annotation)

    @functools.cached_property
    def _annotation(self) -> Any:
        return return_annotation_of(self._fn)


def _is_plain(value: Any) -> bool:
    cls = type(value)
    if cls is dict:
        return all(type(key) is str and _is_plain(part) for key, part in value.items())
    return all(map(_is_plain, value)) if cls is list else cls in (str, int, float, bool, type(None))
