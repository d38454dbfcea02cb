"""Copies instances of subclasses of built-in classes, such as a Counter or a `class Name(str)`, through JSON.

JSON has only the content of such a value. So a copy is exact only if the value has no other state. The copy is made
without the constructor of the subclass, which may need other arguments.
"""

from collections import Counter, OrderedDict
from typing import Any

BASES = (OrderedDict, dict, list, set, frozenset, tuple, str, bool, int, float)
"""The first match counts as the base of a class, so OrderedDict comes before dict, and bool before int."""

FACTORIES = {cls.__name__: cls for cls in (*BASES, Counter)}
"""The `default_factory` values that a stored defaultdict can keep, by name. Any other factory is lost."""


def is_only_its_base(value: Any) -> bool:
    """Returns whether a value has no state beyond that of its built-in base class.

    Further attributes are never stored, because they can contain an API key.
    """
    if getattr(value, "__dict__", None) or any(vars(cls).get("__slots__") for cls in type(value).__mro__):
        return False
    try:
        subclass_instance(type(value), value)
    except TypeError:  # a class in C, such as time.struct_time, needs its own constructor
        return False
    return True


def subclass_instance(cls: type, data: Any) -> Any:
    """Makes a value of a subclass of a built-in class. Only the constructor of that base runs."""
    base: Any = next((base for base in BASES if issubclass(cls, base)), None)
    if base is None:
        raise LookupError(f"{cls.__name__} is no longer a class for data")
    value = base.__new__(cls, data)
    if issubclass(base, dict | list | set):  # a mutable container gets its content in `__init__`, not in `__new__`
        base.__init__(value, data)
    return value
