"""Finds the fields of a row that its database may lack. A new host would load the row without them.

A value is saved when its transaction has committed. No row knows that by itself. So from the first look at a row on,
this module listens to the events of its ORM.
"""

import datetime
import decimal
import enum
import json
import sys
import weakref
from contextlib import suppress
from typing import Any

from .._values._typed_json_encoding import to_json
from ._rows import is_of_django, is_row, sqlalchemy_state
from ._scalar_texts import text_codec_of

Fingerprints = dict[str, str]
"""For each field, a text that is equal on all hosts if its values are."""

_FLUSHED = "runlog.flushed"
"""The key in a session's `info`: for each watched row, the fields that the open transaction has written."""
_saved_by_django: dict[int, Fingerprints] = {}  # by the id of each row, because rows with one primary key are equal


def unsaved_fields(row: object) -> Fingerprints:
    """Returns the fields of a row that may differ from its database. It loads nothing."""
    if (state := sqlalchemy_state(row)) is not None:
        names = _changed_in(state) | _flushed_in(state)
        return {name: fingerprint(value) for name, value in [*vars(row).items()] if name in names}
    if is_of_django(type(row)):
        saved = _last_saved(row)
        return {name: text for name, text in _django_fields(row).items() if saved.get(name) != text}
    # Nothing tells when a declared class saves. Its private and nested fields are mostly caches and connections.
    fields = [*getattr(row, "__dict__", {}).items()]
    return {name: fingerprint(value) for name, value in fields if not name.startswith("_") and _is_simple(value)}


def fingerprint(value: Any) -> str:
    """Returns a text for the value of a field. A value that is not data gives only the name of its class."""
    if isinstance(value, list | set) and any(is_row(type(item)) for item in value):  # a relationship
        return str(sorted(map(fingerprint, value)))
    if (state := sqlalchemy_state(value)) is not None and is_row(type(value)):
        return f"{type(value).__name__} {state.identity}"
    # A database can return an equal value with other digits, or in another time zone.
    if type(value) in (int, float, decimal.Decimal):
        return str(decimal.Decimal(str(value)).normalize(decimal.Context(prec=decimal.MAX_PREC)))
    if isinstance(value, datetime.datetime) and value.tzinfo:
        value = value.astimezone(datetime.UTC)
    try:
        return json.dumps(to_json(value), sort_keys=True)
    except (TypeError, ValueError):
        return type(value).__name__


def _is_simple(value: object) -> bool:
    cls: type = type(value)
    return value is None or isinstance(value, str | int | enum.Enum) or text_codec_of(cls) is not None


def _changed_in(state: Any) -> set[str]:
    """Returns the fields of a row of SQLAlchemy that wait for a flush."""
    return {field.key for field in state.attrs if field.history.has_changes()} if state.modified else set()


def _flushed_in(state: Any) -> set[str]:
    """Returns the fields of a row of SQLAlchemy that wait for a commit. Any query can flush them."""
    if (session := state.session) is None:
        return set()
    if _FLUSHED not in session.info:
        session.info[_FLUSHED] = weakref.WeakKeyDictionary()
        listen = sys.modules["sqlalchemy"].event.listen
        listen(session, "before_flush", _before_flush)
        listen(session, "after_transaction_end", _after_transaction)
    return set(session.info[_FLUSHED].setdefault(state, set()))


def _before_flush(session: Any, *_: object) -> None:
    for state, names in [*session.info[_FLUSHED].items()]:
        names |= _changed_in(state)


def _after_transaction(session: Any, transaction: Any) -> None:
    if transaction.parent is None:  # a savepoint saves nothing
        for names in [*session.info[_FLUSHED].values()]:
            names.clear()


def _django_fields(row: Any) -> Fingerprints:
    loaded = vars(row)
    names = [field.attname for field in row._meta.concrete_fields]
    return {name: fingerprint(loaded[name]) for name in names if name in loaded}


def _last_saved(row: object) -> Fingerprints:
    """Returns the fields of a row of Django at its last save, or else at the first look, which each host repeats."""
    if id(row) not in _saved_by_django:
        _saved_by_django[id(row)] = _django_fields(row)
        weakref.finalize(row, _saved_by_django.pop, id(row), None)
        sys.modules["django.db.models.signals"].post_save.connect(_after_save, sender=type(row))
    return _saved_by_django[id(row)]


def _after_save(instance: Any, using: str, update_fields: frozenset[str] | None, **_: object) -> None:
    if (saved := _saved_by_django.get(id(instance))) is None:
        return
    written = _django_fields(instance)
    if update_fields is not None:
        names = {instance._meta.get_field(name).attname for name in update_fields}
        written = {name: text for name, text in written.items() if name in names}
    transaction = sys.modules["django.db.transaction"]
    with suppress(transaction.TransactionManagementError):  # without autocommit, Django reports no commit
        transaction.on_commit(lambda: saved.update(written), using)
