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

The keys of a mapping are user data, and lists of runs show the description. So for a mapping, `members` has the hashes
of the keys instead of names.
"""

import dataclasses
import hashlib
from collections import deque
from collections.abc import Collection, Mapping
from typing import Any

from .._api_types import JsonObject
from .._events import as_text, object_in, to_text
from ._scalars import is_model
from ._typed_json_encoding import to_json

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
        field_indexes = {name: add(field) for name, field in _fields_of(part).items()}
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
    if isinstance(entries, list):
        _restore(value, entries, len(entries) - 1, without)


def can_have_unset(value: Any) -> bool:
    """Returns whether a value has a model with an optional field."""
    if is_model(type(value)) and _optional_fields(value):
        return True
    return any(map(can_have_unset, (*_fields_of(value).values(), *_items_of(value))))


def _restore(part: Any, entries: list[Any], index: Any, skipped: Collection[str] = ()) -> None:
    """Applies the entry with this index to a part of the value, and descends into its fields and items."""
    if not _is_index_of_entry(index, entries):
        return
    entry = entries[index]
    fields = {name: field for name, field in _fields_of(part).items() if not _is_skipped(part, name, skipped)}
    _mark_unset(part, entry.get("unset"), fields.keys())
    for name, field in fields.items():
        _restore(field, entries, _index_for_field(entry, _names_of(part, name)))
    items = _items_of(part)
    for item, item_index in zip(items, _indexes_for_items(entry, len(items)), strict=False):
        _restore(item, entries, item_index)


def _is_index_of_entry(index: Any, entries: list[Any]) -> bool:
    return type(index) is int and 0 <= index < len(entries) and isinstance(entries[index], dict)


def _is_skipped(owner: Any, name: str, skipped: Collection[str]) -> bool:
    return any(alias in skipped for alias in _names_of(owner, name))


def _mark_unset(part: Any, unset: object, field_names: Collection[str]) -> None:
    """Marks fields of a model as not set. Only an optional field can be unset, whatever the entry says."""
    if is_model(type(part)) and isinstance(unset, list):
        part.model_fields_set.difference_update(_optional_fields(part).intersection(field_names, map(str, unset)))


def _index_for_field(entry: JsonObject, names: list[str]) -> Any:
    """Returns the index of the entry that describes a field. `names` has the field's name and its aliases.

    The sender may have used a model or a mapping. So `members` can have any of these names, or its hash.
    """
    index_by_field = object_in(entry, "members")
    for name in names:
        for key in (name, _hash_of(name)):
            if key in index_by_field:
                return index_by_field[key]
    return entry.get("values")


def _indexes_for_items(entry: JsonObject, count: int) -> list[Any]:
    indexes = entry.get("items")
    return indexes if isinstance(indexes, list) else [entry.get("each")] * count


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
