"""The graph's state: LangGraph's checkpoints and writes, stored in step records. Begin with `_checkpointer.py`."""
