"""Sums up the values on which a function works, so that a new host can recognize the item of a step.

For example, `lambda _: invoice(customer)` captures `customer`. Its digest is the same on each host for one customer.

A digest only tells steps apart. It can also differ for the same item, because a function can capture the time. And it
can be equal for two items, because only the beginning of large values is read.
"""

import functools
import itertools
import types
import zlib
from collections.abc import Collection, Iterable
from contextlib import suppress
from typing import Any

_MAX_DEPTH = 4
_MAX_PARTS = 16  # of one container
_MAX_VALUES = 100  # so that a step stays cheap
_MAX_TEXT = 10_000
_SCALARS = (str, bytes, int, float, type(None))


def digest_of(subject: object, shared: Collection[str] = ()) -> str:
    """Returns a short digest of a value, or of what a function captures.

    It leaves out the variables in `shared`. They are the same for parallel tasks, and often collect their results.
    """
    texts: list[str] = []
    level = [subject]
    for depth in range(_MAX_DEPTH):
        texts += map(_text_of, level)
        parts = (part for value in level for part in parts_of(value, shared if depth == 0 else ()))
        level = [*itertools.islice(parts, _MAX_VALUES - len(texts))]
        if not level:
            break
    return f"{zlib.crc32(ascii(texts).encode()):08x}"


def arguments_of(coroutine: Any) -> list[object]:
    """Returns the arguments of a coroutine that has not begun. Without any, it returns what that captures."""
    if not (frame := getattr(coroutine, "cr_frame", None)):
        return []
    arguments = [value for name, value in frame.f_locals.items() if name not in frame.f_code.co_freevars]
    return arguments or [*frame.f_locals.values()]


def _text_of(value: Any) -> str:
    """Returns a value as text if it has no parts. No code of the program runs here, because it could have effects."""
    kind = type(value)
    if issubclass(kind, str):
        return str(zlib.crc32(value[:_MAX_TEXT].encode(errors="surrogatepass")))
    if issubclass(kind, bytes):
        return str(zlib.crc32(value[:_MAX_TEXT]))
    if issubclass(kind, int):
        return hex(value)
    is_standard_scalar = kind in _SCALARS or kind.__module__.partition(".")[0] in ("datetime", "decimal", "pathlib")
    return str(value) if is_standard_scalar else ""


def parts_of(value: Any, shared: Collection[str] = ()) -> Iterable[object]:
    """Returns the first values to which a value refers, such as the variables that a function captures."""
    kind = type(value)  # isinstance reads `__class__`, which would initialize a lazy proxy
    if issubclass(kind, _SCALARS) or issubclass(kind, type | types.ModuleType):
        return ()
    if kind is types.FunctionType:
        return _captured_by(value, shared)
    if kind is functools.partial:
        return [*value.args, *value.keywords.values(), value.func]
    if kind is types.MethodType:
        return [value.__self__]
    if issubclass(kind, dict):
        return [*itertools.islice(dict.values(value), _MAX_PARTS)]
    if issubclass(kind, list | tuple):
        return [*value[:_MAX_PARTS]]
    # The objects of runlog and of asyncio, such as a run or a queue, differ from host to host.
    return () if kind.__module__.startswith(("runlog.", "asyncio.", "_asyncio")) else _fields_of(value)[:_MAX_PARTS]


def _captured_by(function: types.FunctionType, shared: Collection[str]) -> list[object]:
    values = [*(function.__defaults__ or ()), *(function.__kwdefaults__ or {}).values()]
    for name, cell in zip(function.__code__.co_freevars, function.__closure__ or (), strict=True):
        if name not in shared:
            with suppress(ValueError):  # the variable has no value yet
                values.append(cell.cell_contents)
    return values


def _fields_of(value: object) -> list[object]:
    fields: list[object] = []
    with suppress(AttributeError):
        fields += object.__getattribute__(value, "__dict__").values()
    for slot in vars(type(value)).values():
        if type(slot) is types.MemberDescriptorType:
            with suppress(AttributeError):  # the slot has no value
                fields.append(slot.__get__(value))
    return fields
