"""The OpenAI Agents SDK on runlog. Each model call and each call of a function tool is a step."""

from ._invoke import invoke

__all__ = ["invoke"]
