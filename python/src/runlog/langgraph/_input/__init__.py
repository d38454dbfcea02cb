"""The input of a graph, made from the conversation in the log. Begin with `_turn_input.py`."""
