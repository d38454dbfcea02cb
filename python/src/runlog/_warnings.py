"""Warns of mistakes that a working program can have, and that the package therefore does not reject."""

from ._cluster._nodes import logger

_MAX_WARNINGS = 1000  # a program that makes up names must not fill the memory or the log
_warned: set[str] = set()


def warn_once(text: str, *values: object, about: str = "") -> None:
    """Logs a warning, unless this process has logged the same text about the same thing, with any values."""
    if text + about not in _warned and len(_warned) < _MAX_WARNINGS:
        _warned.add(text + about)
        logger.warning(text, *values)
