"""Keeps what tools write into the context object of a framework, because a new host skips finished tools."""

from ._keeper import Keeper, keeper_of
from ._values import Unstorable, decode, encode

__all__ = ["Keeper", "Unstorable", "decode", "encode", "keeper_of"]
