"""The signatures of a program's functions."""

import inspect
import sys
from collections.abc import Callable
from typing import Any


def signature_of(fn: Callable[..., Any]) -> inspect.Signature:
    """Like `inspect.signature`, but it does not raise for an annotation with an undefined name.

    Since Python 3.14, such a name needs no quotes, and `inspect.signature` would try to evaluate it.
    """
    if sys.version_info >= (3, 14):
        from annotationlib import Format

        return inspect.signature(fn, annotation_format=Format.FORWARDREF)
    return inspect.signature(fn)
