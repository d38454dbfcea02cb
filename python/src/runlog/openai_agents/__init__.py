"""The OpenAI Agents SDK on runlog. Model calls, calls of tools, handoffs and guardrails are steps."""

from ._invoke import invoke

__all__ = ["invoke"]
