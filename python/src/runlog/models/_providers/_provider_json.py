"""Reads and merges the JSON of a model provider, in which any field can be missing or have another type.

The functions ignore what they do not expect, because validation is the provider's job.
"""

from typing import Any

from ..._api_types import JsonObject


def objects_in(values: Any) -> list[JsonObject]:
    """Returns the objects in a list. A single value counts as a list of one."""
    return [value for value in _as_list(values) if isinstance(value, dict)]


def first_object_in(holder: JsonObject, name: str) -> JsonObject:
    """Returns a field that is an object, or the first object of a list. Anything else counts as empty."""
    objects = objects_in(holder.get(name))
    return objects[0] if objects else {}


def id_in(holder: JsonObject, name: str) -> str | None:
    """Returns a field if it is a text that is not empty."""
    value = holder.get(name)
    return value if isinstance(value, str) and value else None


def texts_of(content: Any) -> list[str]:
    """Returns the texts in the content of a message, which is a string or a list of parts."""
    texts = (part.get("text") if isinstance(part, dict) else part for part in _as_list(content))
    return [text for text in texts if isinstance(text, str)]


def text_of(content: Any) -> str:
    """Returns the concatenated texts in the content of a message."""
    return "".join(texts_of(content))


def overlay(merged: JsonObject, later: JsonObject) -> None:
    """Copies the fields of a later object. An empty value overwrites nothing, because providers send it as filler."""
    merged.update({name: value for name, value in later.items() if value or merged.get(name) is None})


def without(fields: JsonObject, *names: str) -> JsonObject:
    """Returns a copy of an object that lacks some fields."""
    return {name: value for name, value in fields.items() if name not in names}


def without_none(fields: JsonObject) -> JsonObject:
    """Returns a copy of an object without the fields that are None."""
    return {name: value for name, value in fields.items() if value is not None}


def _as_list(value: Any) -> list[Any]:
    return value if isinstance(value, list) else [value]
