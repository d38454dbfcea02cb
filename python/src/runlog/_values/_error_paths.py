"""Names the parts of a value in error messages, for example "the field items[0] of the result"."""

import dataclasses
from collections.abc import Callable, Mapping
from typing import Any, NamedTuple

from .._events import to_text
from ._scalars import is_model


class Part(NamedTuple):
    """A location inside another one. `path` is for example `.name` or `[0]`."""

    whole: "Location"
    path: str

    def __str__(self) -> str:
        whole, path = self
        while isinstance(whole, Part):
            path = whole.path + path
            whole = whole.whole
        return f"the field {path[1:]} of {whole}" if path.startswith(".") else f"the item {path} of {whole}"


Location = str | Part
"""Where a value is: the name of a whole value, such as "the result", or a part of one."""


def parts_of(value: Any) -> dict[str, Any]:
    """Returns the fields or items of a value by their paths."""
    cls = type(value)
    if isinstance(value, Mapping):
        return {f"[{key!r}]": part for key, part in value.items()}
    if isinstance(value, list | tuple):
        return {f"[{at}]": part for at, part in enumerate(value)}
    if dataclasses.is_dataclass(cls):
        return {f".{field.name}": getattr(value, field.name, None) for field in dataclasses.fields(cls)}
    if is_model(cls):
        return {f".{name}": part for name, part in (vars(value) | (value.model_extra or {})).items()}
    return {}


def with_location(
    error: TypeError | ValueError, value: Any, location: Location, write: Callable[[Any], object]
) -> Exception:
    """Returns an error that also names the innermost part of the value that `write` rejects."""
    found = _unwritable(value, location, write)
    if found is location:
        return error
    error_class = TypeError if isinstance(error, TypeError) else ValueError
    return error_class(f"{found} cannot travel as JSON: {error}")


def _unwritable(value: Any, location: Location, write: Callable[[Any], object]) -> Location:
    """Descends into the first part that cannot be written, as deep as possible, and returns its location."""
    seen = set()
    # The loop ends if no part is rejected, because `value` then stays the same, or if a value contains itself.
    while id(value) not in seen:
        seen.add(id(value))
        for path, part in parts_of(value).items():
            if _is_rejected(value, path, part, write):
                if is_model(type(value)) and not is_model(type(part)):  # only the model knows how to write its items
                    return Part(location, path)
                value, location = part, Part(location, path)
                break
    return location


def _is_rejected(whole: Any, path: str, part: Any, write: Callable[[Any], object]) -> bool:
    """Reports whether a part cannot be written. A pydantic model writes its fields itself, and `path` names one."""
    try:
        to_text(whole.model_dump(mode="json", include={path[1:]}) if is_model(type(whole)) else write(part))
    except (RecursionError, TypeError, ValueError):
        return True
    return False
