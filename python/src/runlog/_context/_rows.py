"""Recognizes rows: objects whose fields belong to a database. A snapshot does not look into them.

SQLAlchemy empties a row at each commit, and loads its fields again when they are read. A stored copy of these fields
would replace what the database has. The ORMs are looked up among the loaded modules, so this imports none.

The record has only a hash of each changed field that is not committed. A new host compares its row with that.
"""

import sys
import weakref
from typing import Any

_declared = weakref.WeakSet[type]()


def stored_elsewhere[Class: type](cls: Class) -> Class:
    """Declares that the objects of a class, and of its subclasses, have their state outside the context.

    runlog then never stores or restores their fields, as with the rows of SQLAlchemy, SQLModel and Django. Use it as a
    decorator, or call it before the first run.
    """
    if not isinstance(cls, type):
        raise TypeError(f"stored_elsewhere takes a class, not {type(cls).__name__}")
    _declared.add(cls)
    return cls


def is_row(cls: type) -> bool:
    """Reports whether the fields of a class belong to a database, or to something else outside the context."""
    return is_of_django(cls) or sqlalchemy_state(cls) is not None or any(base in _declared for base in cls.__mro__)


def is_of_django(cls: type) -> bool:
    """Reports whether a class is a model of Django."""
    return issubclass(cls, getattr(sys.modules.get("django.db.models"), "Model", ()))


def sqlalchemy_state(subject: object) -> Any:
    """Returns what SQLAlchemy knows of a mapped class or its object, or None."""
    inspect = getattr(sys.modules.get("sqlalchemy"), "inspect", None)
    return inspect and inspect(subject, raiseerr=False)
