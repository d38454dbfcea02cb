"""LangGraph on runlog. Checkpoints are step records, so a new host continues at the last checkpoint."""

from ._invoke import checkpointer, invoke
from ._tool_node_wrapper import durable_tools

__all__ = ["checkpointer", "durable_tools", "invoke"]
