"""The classes whose values become one JSON string or number."""

import base64
import sys
from collections.abc import Callable
from datetime import date, datetime, time, timedelta
from decimal import Decimal
from pathlib import Path, PurePath
from typing import Any, NamedTuple
from uuid import UUID


class Scalar(NamedTuple):
    """How the values of a class become JSON, and back. Records store the name of the class."""

    cls: type
    write: Callable[[Any], Any]
    read: Callable[[Any], Any]


def _base64(data: bytes) -> str:
    return base64.b64encode(data).decode()


_SCALARS = (  # the first match wins, so a subclass comes before its base
    Scalar(bytes, _base64, lambda text: base64.b64decode(text, validate=True)),
    Scalar(bytearray, _base64, lambda text: bytearray(base64.b64decode(text, validate=True))),
    Scalar(datetime, datetime.isoformat, datetime.fromisoformat),
    Scalar(date, date.isoformat, date.fromisoformat),
    Scalar(time, time.isoformat, time.fromisoformat),
    Scalar(timedelta, timedelta.total_seconds, lambda seconds: timedelta(seconds=seconds)),
    Scalar(Decimal, str, lambda number: Decimal(str(number))),
    Scalar(UUID, str, UUID),
    Scalar(Path, str, Path),
    Scalar(PurePath, str, PurePath),
)

SCALARS_BY_NAME = {scalar.cls.__name__: scalar for scalar in _SCALARS}


def scalar_of(cls: type) -> Scalar | None:
    """Returns how the values of a class are written, if they are scalars."""
    return next((scalar for scalar in _SCALARS if issubclass(cls, scalar.cls)), None)


def is_model(cls: type) -> bool:
    """Returns whether a class is a pydantic model. The package does not depend on pydantic."""
    pydantic = sys.modules.get("pydantic")
    return pydantic is not None and issubclass(cls, pydantic.BaseModel)
