"""Keeps what tools write into the context object of a framework, because a new host skips finished tools."""

from ._changes import apply_changes, changes_between
from ._keeper import Keeper, keeper_of
from ._snapshot import snapshot
from ._values import Unstorable, decode, encode

__all__ = ["Keeper", "Unstorable", "apply_changes", "changes_between", "decode", "encode", "keeper_of", "snapshot"]
