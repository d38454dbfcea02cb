"""Pydantic AI on runlog. Give an agent the capability `RunlogDurability`, and call `invoke` in a run.

This package uses only public names of runlog and of Pydantic AI.
"""

from ._durability import RunlogDurability
from ._invoke import invoke

__all__ = ["RunlogDurability", "invoke"]
