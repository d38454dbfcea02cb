"""Keeps the attachments that a model's provider has rejected out of a graph.

A user message stays in the graph's state, so one bad file would fail each later turn, too. This module replaces such
files with a placeholder each time a value is loaded. A state update would not work, because a reducer may only append.
If a file no longer counts as rejected, for example with another model, the placeholder becomes the file again.
"""

import copy
from functools import cached_property
from typing import Any

from .._attachments._placeholders import RejectedMessages
from .._attachments._prompt_parts import attachment_name, is_attachment
from .._prompt_sanitizing import ATTACHMENT_PLACEHOLDER, with_placeholders
from ._graph_input import human_message
from ._message_lookup import field_of, messages_in


class RejectedAttachments:
    """Replaces rejected attachments in loaded values.

    A file has up to two names, which are digests of its content: `name` in the conversation, and `sent_as` in the last
    prompt. They differ if the user's code has converted the file, for example by resizing it.

    A file is looked up by its message id and its name. But the user's code or a reducer can give a message an id that
    the conversation lacks. Then the name alone decides.

    For example, the message `m1` has the rejected file `a` and the accepted file `b`. In a loaded message with the id
    `m1`, every attachment except `b` becomes a placeholder. In a message with an unknown id, only `a` does.
    """

    def __init__(self, rejected: RejectedMessages | None = None) -> None:
        # The ids of the messages that have a rejected file now.
        self._rejected_ids = RejectedMessages() if rejected is None else rejected
        conversation, files = self._rejected_ids.conversation, self._rejected_ids.files
        accepted = [file for file in files if not file.rejection]

        # For the lookup by message id: the message id and the name of each file that is not rejected.
        self._accepted_files = {
            (conversation[file.index]["id"], name) for file in accepted for name in (file.name, file.sent_as)
        }

        # For the lookup by name alone: the names that no message has as an accepted file.
        all_names = {name for file in files for name in (file.name, file.sent_as)}
        self._rejected_names = all_names - {name for _, name in self._accepted_files}
        # For `accept_resent_files`: the `sent_as` names of the files that some message has as an accepted file.
        accepted_names = {file.name for file in accepted}
        self._resendable_names = {file.sent_as for file in files if file.name in accepted_names}

        # For restoring files: all messages with files, by id, and the ids of those in which a file was ever rejected.
        self._messages_with_files = {conversation[file.index]["id"]: conversation[file.index] for file in files}
        self._ever_rejected_ids = {conversation[file.index]["id"] for file in files if file.was_rejected}

    def replace_in(self, value: Any) -> Any:
        """Changes the user messages in a value in place, and returns it. A URL in a tool call is left alone."""
        if not self._messages_with_files:
            return value
        for message in messages_in(value):
            role = field_of(message, "role") or field_of(message, "type")  # LangChain's classes call it `type`
            blocks = field_of(message, "content")
            if role not in ("user", "human") or not isinstance(blocks, list):
                continue
            message_id = field_of(message, "id")
            self._restore_accepted(message_id, blocks)
            if self._rejected_ids:
                self._replace_rejected(message_id, blocks)
        return value

    def replace_in_copy(self, messages: list[Any]) -> list[Any]:
        """Like `replace_in`, but it leaves `messages` unchanged, because they can belong to the user's code."""
        if not self._rejected_ids:
            return messages
        return [*self.replace_in(copy.deepcopy(messages))]

    def accept_resent_files(self, input_messages: list[Any]) -> None:
        """Stops rejecting the names of the files that the user has sent again in the last message of an input.

        Example: a resized image was rejected, and the user sends the original again. The user's code resizes it again,
        so it has the rejected name. Without this method, the new message would get a placeholder, too.
        """
        if not self._rejected_ids or not input_messages:
            return
        blocks = field_of(input_messages[-1], "content")
        if isinstance(blocks, list):
            names = {attachment_name(block) for block in blocks if is_attachment(block)}
            self._rejected_names -= names & self._resendable_names

    def _replace_rejected(self, message_id: str, blocks: list[Any]) -> None:
        for at, block in enumerate(blocks):
            if is_attachment(block) and self._is_rejected(message_id, attachment_name(block)):
                blocks[at] = {**ATTACHMENT_PLACEHOLDER}

    def _restore_accepted(self, message_id: str, blocks: list[Any]) -> None:
        """Puts back the attachments that no longer count as rejected.

        A checkpoint keeps the placeholders of the run that has saved it, so the files must come from the conversation.
        """
        if ATTACHMENT_PLACEHOLDER not in blocks:
            return
        original_id = message_id if message_id in self._original_blocks else self._id_with_same_texts(blocks)
        if original_id is None:
            return
        original = self._original_blocks[original_id]
        if len(original) != len(blocks):
            return  # the message was changed, so the positions of its blocks no longer match
        for at, block in enumerate(original):
            if blocks[at] == ATTACHMENT_PLACEHOLDER and not self._is_rejected(original_id, attachment_name(block)):
                blocks[at] = copy.deepcopy(block)

    @cached_property
    def _original_blocks(self) -> dict[str, Any]:
        """The content that each message with files has in the conversation, in LangChain's form, by message id."""
        return {
            message_id: human_message(with_placeholders(message)).content
            for message_id, message in self._messages_with_files.items()
        }

    def _id_with_same_texts(self, blocks: list[Any]) -> str | None:
        """Returns the id of the conversation's message with the same texts as `blocks`, if there is exactly one."""
        texts = _without_attachments(blocks)
        candidates = [id for id, original in self._original_blocks.items() if _without_attachments(original) == texts]
        # `blocks` has a placeholder, so prefer the messages in which a file was rejected.
        if ever_rejected := [id for id in candidates if id in self._ever_rejected_ids]:
            candidates = ever_rejected
        return candidates[0] if len(candidates) == 1 else None

    def _is_rejected(self, message_id: str, name: str) -> bool:
        if message_id in self._rejected_ids:
            # An unknown name in this message counts as rejected, too: it can be a converted form of the rejected file.
            return (message_id, name) not in self._accepted_files
        return name in self._rejected_names


def _without_attachments(blocks: list[Any]) -> list[Any]:
    """Returns content with a placeholder for each attachment, so that a comparison sees only the texts."""
    return [ATTACHMENT_PLACEHOLDER if is_attachment(block) else block for block in blocks]
