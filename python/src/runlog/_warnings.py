"""Warns of mistakes that a working program can have, and that the package therefore does not refuse."""

from ._cluster._nodes import logger

_warned: set[str] = set()


def warn_once(text: str, *values: object) -> None:
    """Logs a warning, unless this process has logged the same text with any values."""
    if text not in _warned:
        _warned.add(text)
        logger.warning(text, *values)
