"""Records which fields of the pydantic models in a value were not set, and restores that after a trip through JSON.

pydantic knows which fields were set explicitly, and `model_dump(exclude_unset=True)` depends on that. But the value's
JSON includes the defaults, so the receiver would see all fields as set. A description therefore travels beside it.

The description is a list of entries. The last entry describes the whole value. An entry refers to the entries of its
parts by their indexes in the list, so equal parts share an entry. Its fields:

    unset      the names of the fields of a model that were not set
    members    the entry of each field, by name
    values     one entry for all values of a mapping
    items      the entry of each item, by position
    each       one entry for all items

For example, a list of models that all lack `note` has the description [{"unset": ["note"]}, {"each": 0}].

The keys of a mapping are user data, and lists of runs show the description. So `members` has only their hashes.
"""

import dataclasses
import hashlib
from collections import deque
from collections.abc import Collection, Mapping
from typing import Any

from .._api_types import JsonObject
from .._events import as_text, object_in, to_text
from ._scalars import is_model
from ._typed_json import to_json

_SEQUENCES = (list, tuple, deque)


def describe_unset(value: Any) -> list[JsonObject]:
    """Returns the description of a value. It is empty if all fields were set."""
    entries: list[JsonObject] = []
    indexes: dict[str, int] = {}  # by the JSON of an entry: its index in `entries`

    def add(part: Any) -> int | None:
        """Adds the entries of a part, and returns the index of its own. It returns None if the part needs none."""
        if part is None or isinstance(part, str | int | float):
            return None
        entry: JsonObject = {}
        if is_model(type(part)) and (unset := sorted(_optional_fields(part) - part.model_fields_set)):
            entry["unset"] = unset
        field_indexes = {name: add(one) for name, one in _fields_of(part).items()}
        entry |= _describe_fields(field_indexes, is_mapping=isinstance(part, Mapping))
        entry |= _describe_items([add(item) for item in _items_of(part)])
        if not entry:
            return None
        text = to_text(entry)
        if text not in indexes:
            indexes[text] = len(entries)
            entries.append(entry)
        return indexes[text]

    add(value)
    return entries


def restore_unset(value: Any, entries: Any, *, without: Collection[str] = ()) -> None:
    """Marks the described fields as not set, and changes no value. It ignores invalid entries: they are untrusted.

    `without` names the top-level fields to which the description does not apply.
    """

    def restore(part: Any, at: Any, skipped: Collection[str] = ()) -> None:
        """Applies the entry with the index `at` to a part of the value."""
        if type(at) is not int or not 0 <= at < len(entries):
            return
        entry = entries[at]
        if not isinstance(entry, dict):
            return
        index_by_field = object_in(entry, "members")
        fields = _fields_of(part)
        names = {name: _names_of(part, name) for name in fields}
        applying = [name for name in fields if not any(one in skipped for one in names[name])]

        # Mark the fields of this model. Only an optional field can be unset, whatever the entry says.
        if is_model(type(part)) and isinstance(unset := entry.get("unset"), list):
            part.model_fields_set.difference_update(_optional_fields(part).intersection(applying, map(str, unset)))
        # Descend into the fields. The sender may have used a model or a mapping, so the entry can have a field under
        # its name, an alias, or the hash of either.
        for name in applying:
            keys = (key for one in names[name] for key in (one, _hash_of(one)))
            index = next((index_by_field[key] for key in keys if key in index_by_field), entry.get("values"))
            restore(fields[name], index)
        # Descend into the items.
        items = _items_of(part)
        indexes = entry["items"] if isinstance(entry.get("items"), list) else [entry.get("each")] * len(items)
        for item, index in zip(items, indexes, strict=False):
            restore(item, index)

    if isinstance(entries, list):
        restore(value, len(entries) - 1, without)


def can_have_unset(value: Any) -> bool:
    """Returns whether a value has a model with an optional field."""
    if is_model(type(value)) and _optional_fields(value):
        return True
    return any(map(can_have_unset, (*_fields_of(value).values(), *_items_of(value))))


def _describe_fields(indexes: dict[str, int | None], *, is_mapping: bool) -> JsonObject:
    """Returns the `values` or `members` of an entry. `indexes` names the entry of each field, if it has one."""
    distinct = set(indexes.values())
    if distinct <= {None}:  # no field has an entry
        return {}
    if is_mapping and len(distinct) == 1:
        return {"values": distinct.pop()}
    key_of = _hash_of if is_mapping else str
    return {"members": {key_of(name): index for name, index in indexes.items() if index is not None}}


def _describe_items(indexes: list[int | None]) -> JsonObject:
    """Returns the `each` or `items` of an entry. `indexes` names the entry of each item, if it has one."""
    distinct = set(indexes)
    if distinct <= {None}:  # no item has an entry
        return {}
    return {"each": indexes[0]} if len(distinct) == 1 else {"items": indexes}


def _hash_of(key: str) -> str:
    return hashlib.sha256(key.encode(errors="backslashreplace")).hexdigest()[:12]


def _optional_fields(model: Any) -> set[str]:
    return {name for name, field in type(model).model_fields.items() if not field.is_required() and not field.exclude}


def _fields_of(value: Any) -> JsonObject:
    cls = type(value)
    if is_model(cls):  # an excluded field can lead back to its owner
        fields = {name: vars(value).get(name) for name, field in cls.model_fields.items() if not field.exclude}
        return fields | (value.model_extra or {})
    if dataclasses.is_dataclass(cls):
        return {field.name: getattr(value, field.name, None) for field in dataclasses.fields(cls)}
    if isinstance(value, Mapping):
        return {key if type(key) is str else as_text(_json_of(key)): part for key, part in value.items()}
    return {}


def _items_of(value: Any) -> list[Any]:
    """Returns the items of a sequence or a set. A set is sorted by JSON, so that both sides see the same order."""
    if isinstance(value, set | frozenset):
        return sorted(value, key=lambda item: to_text(_json_of(item)))
    return [*value] if isinstance(value, _SEQUENCES) else []


def _json_of(value: Any) -> Any:
    try:
        return to_json(value)
    except (TypeError, ValueError):  # only the model around it knows how to write it, as with a URL
        return str(value)


def _names_of(owner: Any, name: str) -> list[str]:
    """Returns the name of a field and its aliases.

    The sender can have used a dict with aliases instead of the model.
    """
    field = type(owner).model_fields.get(name) if is_model(type(owner)) else None
    if not field:
        return [name]
    aliases = [alias for alias in (field.alias, field.serialization_alias) if alias]
    return [name, *aliases]
