"""Replaces the ids in any value with `<id>`, so that the crash test can compare the outcomes of two runs.

The ids of runs, messages and tool calls are new in each run, and an agent can put them anywhere in its result.
"""

import dataclasses
import re
from collections.abc import Iterable, Mapping
from typing import Any

_SHORTEST_ID = 8  # a shorter id comes from a scripted model. It is not replaced, because it could match ordinary text
_MEMORY_ADDRESS = re.compile(r" at 0x[0-9a-fA-F]+")  # in a default `repr`


class IdMasker:
    """Masks a given set of ids."""

    def __init__(self, ids: Iterable[str]) -> None:
        longest_first = sorted({id for id in ids if len(id) >= _SHORTEST_ID}, key=len, reverse=True)
        self._pattern = re.compile("|".join(map(re.escape, longest_first)))

    def mask(self, value: Any) -> Any:
        """Returns a copy of any value as JSON, without the ids."""
        if value is None or isinstance(value, int):
            return value
        if isinstance(value, float):
            return value if value == value else "NaN"  # NaN would not equal itself in the comparison
        if isinstance(value, str):
            return self._pattern.sub("<id>", value)
        if isinstance(value, Mapping):
            return {self.mask(str(name)): self.mask(item) for name, item in value.items()}
        if isinstance(value, list | tuple):
            return [*map(self.mask, value)]
        if isinstance(value, set | frozenset):
            return sorted(map(self.mask, value), key=repr)
        return self._mask_object(value)

    def _mask_object(self, value: Any) -> Any:
        if dataclasses.is_dataclass(value) and not isinstance(value, type):
            return {field.name: self.mask(getattr(value, field.name)) for field in dataclasses.fields(value)}
        if hasattr(value, "model_dump"):  # a Pydantic model
            is_langchain = type(value).__module__.startswith("langchain")  # it gives each message a new id
            return self.mask(value.model_dump(exclude={"id"} if is_langchain else None))
        return self.mask(_MEMORY_ADDRESS.sub("", repr(value)))
