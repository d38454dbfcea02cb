"""Converts between a class and the name under which a step record stores it, such as `shop.models:Order`.

A stored name is data from the log. So the lookup searches only the classes that are loaded, and imports nothing.
"""

import functools
import sys
from typing import Any


def class_name(cls: type) -> str:
    """Returns the name with which another process finds a class."""
    return f"{cls.__module__}:{cls.__qualname__}"


@functools.lru_cache(maxsize=256)  # each row of a long result asks
def is_made_on_demand(cls: type) -> bool:
    """Returns whether a call such as `namedtuple(...)` has made a class, and no variable of its module has it."""
    has_statement = "." in cls.__qualname__  # inside a function or a class
    variables = [*getattr(sys.modules.get(cls.__module__), "__dict__", {}).values()]
    return not has_statement and not any(value is cls for value in variables)


def loaded_class(name: str, base: type = object) -> type | None:
    """Returns the subclass of `base` that has this `class_name`, or None if this process has not loaded it."""
    module, _, qualified = name.partition(":")
    found: Any = sys.modules.get(module)
    for part in qualified.split("."):
        found = getattr(found, "__dict__", {}).get(part)
    if isinstance(found, type):
        return found if issubclass(found, base) else None
    # A class that was defined inside a function is not an attribute of its module, so search all subclasses of `base`.
    # Each call of that function defines the class again. Python lists the newest subclass last, and that one wins.
    classes: list[type] = [base]
    seen: set[int] = set()
    for cls in classes:  # breadth-first search: the list grows during the loop
        subclasses: list[type] = type.__subclasses__(cls)
        classes += [sub for sub in subclasses if id(sub) not in seen]
        seen.update(map(id, subclasses))
    return next((cls for cls in reversed(classes) if cls.__qualname__ == qualified and cls.__module__ == module), None)
