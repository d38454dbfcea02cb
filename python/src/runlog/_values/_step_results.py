"""Encodes the result of a step's function for its record, and decodes it with its Python types.

The record has the value as JSON, and a "shape" with the types that JSON loses (see `_typed_json_encoding.py`). There
are three cases:

- A plain JSON value needs no shape.
- A value that `json.dumps` rejects, such as a dataclass, gets its full shape.
- A value that `json.dumps` accepts but changes, such as a tuple or a dict with integer keys, normally comes back in
  its "JSON form": with lists for tuples, and strings as keys. `_shape_within_json` has the exceptions.
"""

import functools
import inspect
import json
import types
import typing
from collections.abc import Awaitable, Callable, Coroutine
from contextlib import suppress
from typing import Any, get_args, get_origin

from .._api_types import JsonObject
from .._events import as_text, to_text
from .._warnings import warn_once
from ._annotation_inspection import classes_in, field_annotations
from ._annotations import from_json
from ._error_paths import with_location
from ._signatures import signature_of
from ._typed_json_decoding import join
from ._typed_json_encoding import Splitter

_FORMS_OF_JSON = (
    "the function of a step returns %s, but the agent gets lists for tuples, and texts as keys. To keep them, return "
    "a dataclass, or declare a TypedAgent"
)
_LOST = "the result of the step %s loses these attributes, because only fields are stored: %s. Make them fields"


class ResultCodec:
    """Encodes and decodes the results of one function."""

    def __init__(self, fn: Callable[..., Any], *, exact: bool = False) -> None:
        """With `exact`, each value gets its full shape, and none is reduced to its JSON form."""
        self._fn, self._exact, self._splitter = fn, exact, Splitter(self._is_annotated)

    def write(self, value: Any) -> tuple[str, JsonObject]:
        """Returns the JSON text and the shape of a value. It raises an exception unless `read` can read them."""
        try:
            return self._write(value)
        except (TypeError, ValueError) as error:
            raise with_location(error, value, "the result", lambda part: self._splitter.split(part)[0]) from None

    def _write(self, value: Any) -> tuple[str, JsonObject]:
        try:
            text = to_text(value)
        except TypeError:
            data, shape = self._splitter.split(value)
            text = to_text(data)
        else:
            if _is_plain(value):
                return text, {}
            shape = self._splitter.split(value)[1] if self._exact else self._shape_within_json(value, text)
        if shape:
            join(json.loads(text), shape, self._splitter.classes)  # fail now if a later host could not read it
        return text, shape

    def warn_of_losses(self, step: str) -> None:
        """Names the attributes that `write` has left out."""
        if lost := ", ".join(sorted(self._splitter.lost)):
            warn_once(_LOST, step, lost, about=lost)

    def read(self, step: str, data: Any, shape: JsonObject) -> Any:
        """Returns a stored value. If its class has moved or has another name now, the annotation is used instead."""
        annotation = self._annotation
        for cls in classes_in(annotation):
            self._splitter.classes.add(cls)
        try:
            return join(data, shape, self._splitter.classes)
        except LookupError as error:
            if annotation is Any:
                advice = "Import it, or annotate what the function returns"
                raise TypeError(f"cannot read the result of the step {step}: {error}. {advice}") from None
        return from_json(data, annotation, f"the result of the step {step}")

    def _shape_within_json(self, value: Any, text: str) -> JsonObject:
        """Returns the shape for a value that `json.dumps` accepts but changes.

        Programs rely on getting the JSON form, so the shape is normally empty. It is not in three cases:

        1. The value has a subclass of a built-in class, such as `Counter({"a": 1})`. It gets its full shape if its JSON
           form is equal to it, or if the return annotation names such a subclass.
        2. It has named tuples that the annotation names, and no other tuples or keys that JSON changes. It gets its
           full shape, too.
        3. The annotation rebuilds an equal value from the JSON, as `list[Color]` does for an enum of strings. The shape
           then has the annotation's classes, but tuples and keys still get their JSON form.
        """
        with suppress(ValueError):  # two keys are the same in JSON
            shape, subclasses = self._splitter.split(value)[1], self._splitter.subclasses
            # Case 1: subclasses of built-in classes.
            if subclasses and (json.loads(text) == value or any(map(self._is_annotated, subclasses))):
                return shape
            # Case 2: JSON changes the value, but nothing changes if its annotated named tuples are kept.
            with_named_tuples = _with_forms_of_json(value, keeps=self._is_annotated)
            if with_named_tuples == value and value != json.loads(text):
                return shape
        # Case 3: take the classes from the annotation.
        with suppress(Exception):  # an annotation that does not fit must not fail a step
            annotated = from_json(json.loads(text), self._annotation, "the result")
            if annotated == value:
                for_agent = _with_forms_of_json(annotated)
                if for_agent != annotated:
                    warn_once(_FORMS_OF_JSON, self._annotation)
                return self._splitter.split(for_agent)[1]
        return {}

    def _is_annotated(self, cls: type) -> bool:
        return cls in self._annotated_classes

    @functools.cached_property
    def _annotated_classes(self) -> list[type]:
        """The classes in the return annotation, and those in their fields at any depth."""
        found = classes_in(self._annotation)
        # The list grows during the loop, which therefore also visits the classes that it adds.
        for cls in found:
            found += {inner for field in field_annotations(cls).values() for inner in classes_in(field)} - {*found}
        return found

    @functools.cached_property
    def _annotation(self) -> Any:
        """The return annotation of the function, without Awaitable. It is Any if it cannot be read."""
        fn: Any = self._fn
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


def _is_plain(value: Any) -> bool:
    cls = type(value)
    if cls is dict:
        return all(type(key) is str and _is_plain(part) for key, part in value.items())
    return all(map(_is_plain, value)) if cls is list else cls in (str, int, float, bool, type(None))


def _with_forms_of_json(value: Any, keeps: Callable[[type], bool] = lambda _: False) -> Any:
    """Returns a value with lists for its tuples and texts for its keys. `keeps` selects named tuples that stay."""
    if isinstance(value, dict):
        return {as_text(key): _with_forms_of_json(part, keeps) for key, part in value.items()}
    if not isinstance(value, list | tuple) or (hasattr(value, "_fields") and keeps(type(value))):
        return value
    return [_with_forms_of_json(part, keeps) for part in value]
