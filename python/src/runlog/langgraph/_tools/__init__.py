"""The tool calls of a graph as steps. Begin with `_durable_tools.py`."""
