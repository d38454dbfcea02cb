"""The names under which records store classes. A name never makes this process import anything."""

import sys
from typing import Any


def class_name(cls: type) -> str:
    """Returns the name with which another process finds a class."""
    return f"{cls.__module__}:{cls.__qualname__}"


def loaded_class(name: str, base: type = object) -> type | None:
    """Returns the subclass of `base` with a name, if this process has it."""
    module, _, qualified = name.partition(":")
    found: Any = sys.modules.get(module)
    for part in qualified.split("."):
        found = getattr(found, "__dict__", {}).get(part)
    if isinstance(found, type):
        return found if issubclass(found, base) else None
    # A function has defined the class, maybe once for each of its calls. Python lists the newest subclass last.
    classes: list[type] = [base]
    seen: set[int] = set()
    for cls in classes:
        subclasses: list[type] = type.__subclasses__(cls)
        classes += [sub for sub in subclasses if id(sub) not in seen]
        seen.update(map(id, subclasses))
    return next((cls for cls in reversed(classes) if cls.__qualname__ == qualified and cls.__module__ == module), None)
