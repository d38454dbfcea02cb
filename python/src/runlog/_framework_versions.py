"""Finds out at import whether an integration can work with the installed version of its framework."""

import importlib
import importlib.metadata
import re
from dataclasses import dataclass
from typing import Any

from ._cluster._nodes import logger


@dataclass(frozen=True)
class Framework:
    """A package whose private names an integration uses."""

    distribution: str
    oldest: str
    """The first release that the tests have passed with, without its patch number."""
    newest: str
    """The last such release."""

    def warn_if_untested(self) -> None:
        """Warns of a version outside the tested ones.

        A name can stay and change its meaning, and no check notices that.
        """
        release = _release(self._version())
        is_tested = release and _release(self.oldest) <= release <= _release(self.newest)
        if not is_tested:
            logger.warning("%s, and may not work with it. %s", self._describe("is not tested with"), self._advice())

    def require(self, module: str, *names: str) -> Any:
        """Returns a module. It raises ImportError if that lacks one of some names, which can have dots."""
        try:
            found = importlib.import_module(module)
        except ModuleNotFoundError as error:
            # If the missing module is neither this one nor a package above it, only one of its imports has failed.
            if not f"{module}.".startswith(f"{error.name}."):
                raise
            raise self._missing_name_error(module) from error
        self.require_in(found, module, *names)
        return found

    def require_in(self, holder: object, label: str, *names: str) -> None:
        """Raises ImportError if an object lacks one of some attributes, or a dataclass one of these fields."""
        for name in names:
            *path, last = name.split(".")
            owner = holder
            for part in path:
                owner = getattr(owner, part, None)
            if not hasattr(owner, last) and last not in getattr(owner, "__dataclass_fields__", ()):
                raise self._missing_name_error(f"{label}.{name}")

    def _missing_name_error(self, name: str) -> ImportError:
        return ImportError(f"{self._describe('does not work with')}, which lacks {name}. {self._advice()}")

    def _describe(self, verb: str) -> str:
        return f"runlog {verb} {self.distribution} {self._version()}"

    def _advice(self) -> str:
        return f"Install a version from {self.oldest} to {self.newest}, or the wheel of a newer runlog node"

    def _version(self) -> str:
        try:
            return importlib.metadata.version(self.distribution)
        except importlib.metadata.PackageNotFoundError:
            return "of an unknown version"


def _release(version: str) -> tuple[int, ...]:
    return tuple(int(number) for number in re.findall(r"\d+", version)[:2])
