"""Encodes the result of a step's function for its record, and decodes it with its Python types.

The record has the value as JSON, and a *shape* with the types that JSON loses.

    the function returns                             shape    the agent gets
    {"a": [1]}                                       none     the same
    a dataclass, which `json.dumps` rejects          full     the same
    {1: (2, 3)}, which `json.dumps` changes          none     {"1": [2, 3]}, the *JSON form*

Programs rely on the JSON form in the last row. `_shape_despite_json_form` has the exceptions.

`TypedJsonEncoder.split` takes a value apart into JSON and its full shape, and `join` puts the two together again.
A shape has only the names of classes. `join` finds the classes in `TypedJsonEncoder.classes`, or raises LookupError.
"""

import functools
import json
from collections.abc import Callable
from contextlib import suppress
from typing import Any

from .._api_types import JsonObject
from .._events import as_text, to_text
from .._warnings import warn_once
from ._annotation_inspection import classes_in
from ._annotations import from_json
from ._error_paths import with_location
from ._return_annotation import classes_at_any_depth, return_annotation_of
from ._typed_json_decoding import join
from ._typed_json_encoding import TypedJsonEncoder

_FORMS_OF_JSON = (
    "the function of a step returns %s, but the agent gets lists for tuples, and texts as keys. To keep them, return "
    "a dataclass, or declare a TypedAgent"
)
_LOST = "the result of the step %s loses these attributes, because only fields are stored: %s. Make them fields"


class ResultCodec:
    """Encodes and decodes the results of one function."""

    def __init__(self, fn: Callable[..., Any], *, exact: bool = False) -> None:
        """With `exact`, each value gets its full shape, and none is reduced to its JSON form."""
        self._fn, self._exact, self._encoder = fn, exact, TypedJsonEncoder(self._is_annotated)

    def write(self, value: Any) -> tuple[str, JsonObject]:
        """Returns the JSON text and the shape of a value. It raises an exception unless `read` can read them."""
        try:
            return self._write(value)
        except (TypeError, ValueError) as error:
            raise with_location(error, value, "the result", lambda part: self._encoder.split(part)[0]) from None

    def warn_of_losses(self, step: str) -> None:
        """Names the attributes that `write` has left out."""
        if lost := ", ".join(sorted(self._encoder.lost)):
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
            text = to_text(value)
        except TypeError:
            data, shape = self._encoder.split(value)
            text = to_text(data)
        else:
            if _is_plain(value):
                return text, {}
            shape = self._encoder.split(value)[1] if self._exact else self._shape_despite_json_form(value, text)
        if shape:
            join(json.loads(text), shape, self._encoder.classes)  # fail now if a later host could not read it
        return text, shape

    def _shape_despite_json_form(self, value: Any, text: str) -> JsonObject:
        """Returns the shape for a value that `json.dumps` changes to `text`.

        It is empty unless an exception applies.
        """
        with suppress(ValueError):  # two keys are the same in JSON
            full_shape = self._encoder.split(value)[1]
            if self._keeps_subclasses(value, text) or self._keeps_named_tuples(value, text):
                return full_shape
        with suppress(Exception):  # an annotation that does not fit must not fail a step
            return self._shape_from_annotation(value, text)
        return {}

    def _keeps_subclasses(self, value: Any, text: str) -> bool:
        """`Counter({"a": 1})` stays a Counter, because it equals its JSON form. So does an annotated subclass."""
        subclasses = self._encoder.subclasses  # those of built-in classes that `split` has met
        if not subclasses:
            return False
        return json.loads(text) == value or any(map(self._is_annotated, subclasses))

    def _keeps_named_tuples(self, value: Any, text: str) -> bool:
        """With `-> list[Point]`, named tuples stay Points, if they are all that JSON would change."""
        is_rest_unchanged = _json_form(value, keeps=self._is_annotated) == value
        return bool(is_rest_unchanged and value != json.loads(text))

    def _shape_from_annotation(self, value: Any, text: str) -> JsonObject:
        """With `-> list[Color]`, an enum of strings stays an enum, because the annotation rebuilds an equal value.

        Tuples and keys still get their JSON form.
        """
        rebuilt = from_json(json.loads(text), self._annotation, "the result")
        if rebuilt == value:
            for_agent = _json_form(rebuilt)
            if for_agent != rebuilt:
                warn_once(_FORMS_OF_JSON, self._annotation)
            return self._encoder.split(for_agent)[1]
        return {}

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


def _json_form(value: Any, keeps: Callable[[type], bool] = lambda _: False) -> Any:
    """Returns a value with lists for its tuples and texts for its keys. `keeps` selects named tuples that stay."""
    if isinstance(value, dict):
        return {as_text(key): _json_form(part, keeps) for key, part in value.items()}
    if not isinstance(value, list | tuple) or (hasattr(value, "_fields") and keeps(type(value))):
        return value
    return [_json_form(part, keeps) for part in value]
