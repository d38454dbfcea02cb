"""Keeps the attachments that a model's provider has rejected out of a graph.

A user message stays in the graph's state, so one bad file would fail each later turn, too. This module replaces such
files with a placeholder each time a value is loaded from a checkpoint. A state update would not work, because a reducer
may only append. If a file no longer counts as rejected, for example with another model, this module puts it back.

A file is recognized by its *name*, a digest of its content. But the user's code can convert a file, for example resize
it, which changes its name. It can also change the id of a message. Suppose that the message `m1` of the conversation
has the rejected file `a` and the accepted file `b`:

- In a loaded message with the id `m1`, every attachment except `b` becomes a placeholder. It could be a converted `a`.
- In a loaded message with an unknown id, only `a` does.
"""

import copy
from collections.abc import Iterable
from typing import Any

from ..._attachments._attachment_rejection_state import Attachment
from ..._attachments._placeholders import RejectedMessages
from ..._attachments._prompt_attachment_hashes import attachment_name, is_attachment
from ..._prompt_sanitizing import ATTACHMENT_PLACEHOLDER
from .._message_lookup import field_of, messages_in
from ._attachment_restoring import OriginalMessages


class RejectedAttachments:
    """Replaces rejected attachments in loaded values."""

    def __init__(self, rejected: RejectedMessages | None = None) -> None:
        # `rejected` is the set of the ids of the messages with a rejected file. It also has the `conversation`, and all
        # its `files`, rejected or not. A file's `index` is that of its message.
        if rejected is None:
            rejected = RejectedMessages()
        self._originals = OriginalMessages(rejected)
        self._messages_with_rejected_file: set[str] = rejected
        all_files = rejected.files
        accepted = [file for file in all_files if not file.rejection]
        self._accepted_ids_and_names = {
            (rejected.conversation[file.index]["id"], name) for file in accepted for name in _names_of([file])
        }
        self._rejected_names = _names_of(all_files) - _names_of(accepted)
        # The names under which files were last sent, if their original is accepted in some message. Only
        # these names can be accepted again by `accept_resent_files`.
        accepted_originals = {file.name for file in accepted}
        self._converted_names_of_accepted = {file.sent_as for file in all_files if file.name in accepted_originals}

    def replace_in(self, value: Any) -> Any:
        """Changes the user messages in a value in place, and returns it. A URL in a tool call is left alone."""
        if not self._originals.has_files:
            return value
        for message in messages_in(value):
            role = field_of(message, "role") or field_of(message, "type")  # LangChain's classes call it `type`
            blocks = field_of(message, "content")
            if role not in ("user", "human") or not isinstance(blocks, list):
                continue
            message_id = field_of(message, "id")
            # An earlier run can have left placeholders. Put back the files that are no longer rejected.
            self._originals.restore(message_id, blocks, self._is_rejected)
            if self._messages_with_rejected_file:
                self._replace_rejected(message_id, blocks)
        return value

    def replace_in_copy(self, messages: list[Any]) -> list[Any]:
        """Like `replace_in`, but it leaves `messages` unchanged, because they can belong to the user's code."""
        if not self._messages_with_rejected_file:
            return messages
        return [*self.replace_in(copy.deepcopy(messages))]

    def accept_resent_files(self, input_messages: list[Any]) -> None:
        """Stops rejecting the names of the files that the user has sent again in the last message of an input.

        Example: a resized image was rejected, and the user sends the original again. The user's code resizes it again,
        so it has the rejected name. Without this method, the new message would get a placeholder, too.
        """
        if not self._messages_with_rejected_file or not input_messages:
            return
        blocks = field_of(input_messages[-1], "content")
        if isinstance(blocks, list):
            names = {attachment_name(block) for block in blocks if is_attachment(block)}
            self._rejected_names -= names & self._converted_names_of_accepted

    def _replace_rejected(self, message_id: str, blocks: list[Any]) -> None:
        for at, block in enumerate(blocks):
            if is_attachment(block) and self._is_rejected(message_id, attachment_name(block)):
                blocks[at] = {**ATTACHMENT_PLACEHOLDER}

    def _is_rejected(self, message_id: str, name: str) -> bool:
        if message_id in self._messages_with_rejected_file:
            return (message_id, name) not in self._accepted_ids_and_names
        return name in self._rejected_names


def _names_of(files: Iterable[Attachment]) -> set[str]:
    """Returns the names that files have in the conversation, and those that they had in the last prompt."""
    return {name for file in files for name in (file.name, file.sent_as)}
