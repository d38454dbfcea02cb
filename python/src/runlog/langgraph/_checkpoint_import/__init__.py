"""Copies a chat from the checkpointer that an app has used before runlog. Begin with `_chat_import.py`.

Limits:

- Nothing is copied into a thread with a deleted or purged run. But the deletion of a thread without runs, or with a
  forgotten id, leaves no trace.
- An edit of an old message needs that message's id from the checkpoint, or the import of the messages before it.
  Otherwise it counts as a new message at the end of the old chat.
- `edit_in_checkpointer` means that the checkpoint before the edit is unknown: it is pruned or unreadable, the turn ran
  with `durability="exit"`, the message resumed an interrupt, or the texts fit several positions.
- A chat with an open interrupt raises `interrupt_in_checkpointer`. It must first be resumed without runlog.
"""
