"""Converts the immutable values of a context object that JSON lacks, such as dates and UUIDs, to texts and back.

Only these exact classes count. An instance of a subclass can have more state than its text shows.
"""

import base64
import datetime
import decimal
import fractions
import pathlib
import uuid
import zoneinfo
from collections.abc import Callable
from typing import Any, NamedTuple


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


TEXT_CODECS: dict[type, TextCodec] = {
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
TEXT_CODECS_BY_NAME = {cls.__name__: codec for cls, codec in TEXT_CODECS.items()}
