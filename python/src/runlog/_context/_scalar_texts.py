"""Converts the immutable values of a context object that JSON lacks, such as dates and UUIDs, to texts and back.

Only these exact classes count. An instance of a subclass can have more state than its text shows. The exception
is the URLs of pydantic, whose subclasses only add constraints.
"""

import base64
import datetime
import decimal
import fractions
import functools
import pathlib
import sys
import uuid
import zoneinfo
from collections.abc import Callable
from typing import Any, NamedTuple

from .._records._class_names import class_name, loaded_class


class TextCodec(NamedTuple):
    """How the values of one class become texts, and back."""

    write: Callable[[Any], str]
    read: Callable[[str], Any]


def _datetime_text(value: datetime.datetime) -> str:
    """Returns the ISO format, followed by the name of the time zone if it has one."""
    return f"{value.isoformat()} {getattr(value.tzinfo, 'key', None) or ''}".strip()


def _datetime_of(text: str) -> datetime.datetime:
    moment, _, zone = text.partition(" ")
    value = datetime.datetime.fromisoformat(moment)
    return value.astimezone(zoneinfo.ZoneInfo(zone)) if zone else value


_CODECS: dict[type, TextCodec] = {
    bytes: TextCodec(lambda value: base64.b64encode(value).decode(), base64.b64decode),
    datetime.datetime: TextCodec(_datetime_text, _datetime_of),
    datetime.date: TextCodec(str, datetime.date.fromisoformat),
    datetime.time: TextCodec(str, datetime.time.fromisoformat),
    datetime.timedelta: TextCodec(
        lambda value: str(value // value.resolution),
        lambda text: datetime.timedelta(microseconds=int(text)),
    ),
    zoneinfo.ZoneInfo: TextCodec(str, zoneinfo.ZoneInfo),
    # Only NaN and the infinities use the codec of `float`. JSON has all other floats.
    **{cls: TextCodec(str, cls) for cls in (float, complex, decimal.Decimal, fractions.Fraction, uuid.UUID)},
    **{cls: TextCodec(str, cls) for cls in (type(pathlib.Path()), pathlib.PurePosixPath, pathlib.PureWindowsPath)},
}
_CODECS_BY_NAME = {cls.__name__: codec for cls, codec in _CODECS.items()}
_URL_CLASSES = (("pydantic.networks", "AnyUrl"), ("pydantic_core", "Url"))


@functools.lru_cache(maxsize=1024)
def text_codec_of(cls: type) -> TextCodec | None:
    """Returns the codec of a class, if its values have one."""
    return _CODECS.get(cls) or (TextCodec(str, cls) if issubclass(cls, _url_classes()) else None)


def type_name(cls: type) -> str:
    """Returns the stored name of a class that has a codec."""
    return cls.__name__ if cls in _CODECS else class_name(cls)


def text_codec_named(name: str) -> TextCodec | None:
    """Returns the codec for a `type_name`, unless this process lacks its class."""
    return _CODECS_BY_NAME.get(name) or text_codec_of(loaded_class(name) or object)


def _url_classes() -> tuple[type, ...]:
    found = (getattr(sys.modules.get(module), name, None) for module, name in _URL_CLASSES)
    return tuple(cls for cls in found if isinstance(cls, type))
