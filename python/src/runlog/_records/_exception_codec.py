"""Encodes an exception as JSON, and recreates the exception from that JSON on another host.

A new host does not run a failed step again, but its agent must get the same error. So the record of the step stores
the exception in its field `cause`, which has these fields:

- `name`, `message`, `code`, `status`: all languages write and read these.
- `refusal`: runlog's own message that a value is too large. Readers of the run may see it.
- `public`: the `code` and the `message` of a PublicError. `_failures.py` adds this field.
- `class`, `bases`, `args`, `attributes`, and the `exceptions` of a group: only Python has these.

Decoding never calls the constructor of a user's class, only the constructor of its built-in base class.
"""

import contextlib
import enum
import json
from typing import Any

from .._api_types import JsonObject
from .._errors import RunlogError, exceptions_in, message_of, original_of
from .._events import as_text, to_bytes, without_none
from ._class_names import class_name, loaded_class

MAX_TEXT_BYTES = 32 << 10

# The size limit for `args` and for each attribute: the length of a string, or else of the value's JSON.
_MAX_VALUE_CHARACTERS = 2000
_MAX_ATTRIBUTES = 32
_MAX_EXCEPTIONS = 10  # in a group and the groups inside it
_GROUP_MODULES = ("builtins", "exceptiongroup")  # an old record can have the class `exceptiongroup:ExceptionGroup`


def cause_of(error: BaseException, max_exceptions: int = _MAX_EXCEPTIONS) -> JsonObject:
    """Encodes an exception. `max_exceptions` counts this one, too.

    A group with only one exception gets the `code` and `status` of that exception.
    """
    # For runlog's wrapper `Exited`, encode the SystemExit that the user's code has raised.
    error = original_of(error)
    cls = type(error)
    inner_causes = _causes_in_group(error, max_exceptions - 1)
    sole_inner_cause = inner_causes[0] if len(inner_causes) == 1 else {}
    cause = {
        "name": cut(cls.__name__),
        "message": cut(message_of(error)),
        "code": sole_inner_cause.get("code", _code_of(error)),
        "status": sole_inner_cause.get("status", status_of(error)),
        "refusal": cut(error.detail) if isinstance(error, RunlogError) and error.code == "too_large" else None,
        "class": class_name(cls),
        "bases": _base_names_of(cls),
        "args": _args_of(error),
        "attributes": _attributes_of(error) or None,
        "exceptions": inner_causes or None,
    }
    return without_none(cause)


def exception_of(cause: JsonObject) -> BaseException:
    """Decodes an exception. If this process lacks its class, the result is of a new subclass of the nearest base."""
    # Try the stored class first, and then its bases. A record from another language has only a `name`.
    names = [cause.get("class") or f"builtins:{cause['name']}", *(cause.get("bases") or ()), "builtins:Exception"]
    for name in names:
        with contextlib.suppress(Exception):  # for example, the class belongs to a C extension
            if cls := loaded_class(name, BaseException):
                return _recreate(cls, cause, is_base_of_stored_class=name is not names[0])
    return Exception(cause["message"])


def cut(text: str) -> str:
    """Truncates a string to MAX_TEXT_BYTES, so that it fits into a record."""
    return text.encode(errors="backslashreplace")[:MAX_TEXT_BYTES].decode(errors="ignore")


def _causes_in_group(error: BaseException, max_exceptions: int) -> list[JsonObject]:
    """Encodes the exceptions of a group, which share `max_exceptions` equally."""
    inner_errors = exceptions_in(error)[:max_exceptions]
    return [cause_of(inner, max_exceptions // len(inner_errors)) for inner in inner_errors]


def _base_names_of(cls: type) -> list[str] | None:
    if cls.__module__ == "builtins":
        return None
    return [class_name(base) for base in cls.__mro__[1:] if issubclass(base, BaseException)]


def _recreate(cls: Any, cause: JsonObject, *, is_base_of_stored_class: bool) -> BaseException:
    """Creates an exception with the stored message."""
    message = cause["message"]
    # A standard exception group needs its inner exceptions as an argument of its constructor.
    if cause.get("exceptions") and cls.__module__ in _GROUP_MODULES and cls.__name__.endswith("ExceptionGroup"):
        group: BaseException = cls(
            cause.get("args", [message])[0], [exception_of(inner) for inner in cause["exceptions"]]
        )
        return group
    # Use the class itself if its `__str__` gives the stored message. It may not, because `__init__` has not run.
    if not is_base_of_stored_class:
        error = _instance(cls, cause)
        if cut(message_of(error)) == message:
            return error
    # A new subclass gives the exception its stored name and message.
    subclass = type(cause["name"], (cls,), {"__str__": lambda _: message, "__module__": __name__})
    return _instance(subclass, cause)


def _instance(cls: Any, cause: JsonObject) -> BaseException:
    """Creates an instance with the constructor of its built-in base, and sets the stored attributes."""
    base: Any = next(base for base in cls.__mro__ if base.__module__ == "builtins" and issubclass(base, BaseException))
    args = cause.get("args", [cause["message"]])
    error: BaseException = base.__new__(cls, *args)
    with contextlib.suppress(TypeError):  # its arguments were not JSON
        base.__init__(error, *args)
    # A record from another language has no attributes, but it can have a code and a status.
    fallback = {} if "class" in cause else {name: cause[name] for name in ("code", "status") if name in cause}
    attributes = cause.get("attributes", fallback)
    vars(error).update({name: value for name, value in attributes.items() if name[0] != "_"})
    return error


def _args_of(error: BaseException) -> list[Any] | None:
    """Returns the constructor arguments of an exception, or None if they are not small JSON."""
    # The `args` of an OSError lack its file name. The arguments that it gives to pickle include that name.
    args = list(OSError.__reduce__(error)[1] if isinstance(error, OSError) else error.args)
    if exceptions_in(error):
        args = args[:1]  # only the message of a group: its exceptions have their own field
    return args if _is_small_json(args) else None


def _attributes_of(error: BaseException) -> JsonObject:
    public = [
        (name, value) for name, value in vars(error).items() if not name.startswith("_") and _is_small_json(value)
    ]
    return dict(public[:_MAX_ATTRIBUTES])


def _is_small_json(value: object) -> bool:
    """Returns whether a value is within the size limit, and is unchanged after a round trip through JSON."""
    try:
        return len(as_text(value)) <= _MAX_VALUE_CHARACTERS and bool(json.loads(to_bytes(value)) == value)
    except Exception:
        return False


def _code_of(error: BaseException) -> str | float | None:
    code = _attribute(error, "code")
    if isinstance(code, str):
        return cut(code)
    return code if _is_number(code) else None


def status_of(error: BaseException) -> int | None:
    """Returns the HTTP status of an exception or of its `response`, as HTTP libraries provide it."""
    for owner in (error, _attribute(error, "response")):
        for name in ("status", "status_code"):
            status = _attribute(owner, name)
            if isinstance(status, int) and _is_number(status):
                return status
    return None


def _is_number(value: Any) -> bool:
    return type(value) in (int, float) and abs(value) < 2**63  # within the range of 64-bit integers, and not NaN


def _attribute(owner: object, name: str) -> Any:
    try:
        value = getattr(owner, name, None)
    except Exception:  # a property can raise anything
        return None
    return value.value if isinstance(value, enum.Enum) else value
