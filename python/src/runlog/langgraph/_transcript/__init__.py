"""What readers see of a graph: its messages as AG-UI events. Begin with `_live_events.py` and `_reader_updates.py`."""
