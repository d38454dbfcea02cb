"""Copies a chat from the checkpointer that an app has used before runlog. Begin with `_chat_import.py`."""
