"""Keeps the attachments that a model's provider has rejected out of a graph.

A user message stays in the graph's state, so one bad file would fail each later turn, too. This module replaces such
files with a placeholder each time a value is loaded. A state update would not work, because a reducer may only append.
If a file no longer counts as rejected, for example with another model, the placeholder becomes the file again.
"""

import copy
from functools import cached_property
from typing import Any

from .._prompt_sanitizing import ATTACHMENT_PLACEHOLDER, with_placeholders
from .._rejected_attachments import RejectedMessages, attachment_name, is_attachment
from ._graph_input import human_message
from ._message_lookup import field_of, messages_in


class RejectedAttachments:
    """Replaces rejected attachments in loaded values. A file is identified by its `attachment_name`."""

    def __init__(self, rejected: RejectedMessages | None = None) -> None:
        self._rejected = RejectedMessages() if rejected is None else rejected
        conversation, files = self._rejected.conversation, self._rejected.files
        # The messages of the conversation with these files, by id.
        self._messages = {conversation[file.index]["id"]: conversation[file.index] for file in files}
        # The ids of the messages with a file that was rejected at some time.
        self._suspected = {conversation[file.index]["id"] for file in files if file.was_rejected}
        accepted = [file for file in files if not file.rejection]
        # The message id and the name of each file that is not rejected now.
        self._accepted = {
            (conversation[file.index]["id"], name) for file in accepted for name in (file.name, file.sent_as)
        }
        # For messages whose ids the conversation lacks, as a host or a reducer can make them, only the name counts.
        # A name is not rejected if the user has sent the file again, and it is accepted there.
        all_names = {name for file in files for name in (file.name, file.sent_as)}
        self._rejected_names = all_names - {name for _, name in self._accepted}
        self._sent_again = {file.sent_as for file in files if any(one.name == file.name for one in accepted)}

    def replace_in(self, value: Any) -> Any:
        """Changes the user messages in a value in place, and returns it. A URL in a tool call is left alone."""
        if not self._messages:
            return value
        for message in messages_in(value):
            role = field_of(message, "role") or field_of(message, "type")
            blocks = field_of(message, "content")
            if role not in ("user", "human") or not isinstance(blocks, list):
                continue
            id = field_of(message, "id")
            self._restore_accepted(id, blocks)
            if not self._rejected:
                continue
            for at, block in enumerate(blocks):
                if is_attachment(block) and self._is_rejected(id, attachment_name(block)):
                    blocks[at] = {**ATTACHMENT_PLACEHOLDER}
        return value

    def replace_in_copy(self, messages: list[Any]) -> list[Any]:
        """Like `replace_in`, but on a copy, for messages of the host's input.

        A file sent again in the last one stays.
        """
        if self._rejected and messages and isinstance(blocks := field_of(messages[-1], "content"), list):
            self._rejected_names -= self._sent_again & {
                attachment_name(block) for block in blocks if is_attachment(block)
            }
        return [*self.replace_in(copy.deepcopy(messages))] if self._rejected else messages

    @cached_property
    def _originals(self) -> dict[str, Any]:
        return {id: human_message(with_placeholders(one)).content for id, one in self._messages.items()}

    def _restore_accepted(self, id: str, blocks: list[Any]) -> None:
        """Puts back the attachments that no longer count as rejected.

        A checkpoint keeps the placeholders of its run. A message with another id is found by its texts.
        """
        if ATTACHMENT_PLACEHOLDER not in blocks:
            return
        alike = [
            key
            for key, original in self._originals.items()
            if _without_attachments(original) == _without_attachments(blocks)
        ]
        alike = [key for key in alike if key in self._suspected] or alike
        original = self._originals.get(id) or (self._originals[alike[0]] if len(alike) == 1 else [])
        if len(original) != len(blocks):
            return
        original_id = id if id in self._originals else alike[0]
        for at, block in enumerate(original):
            if blocks[at] == ATTACHMENT_PLACEHOLDER and not self._is_rejected(original_id, attachment_name(block)):
                blocks[at] = copy.deepcopy(block)

    def _is_rejected(self, id: str, name: str) -> bool:
        if id in self._rejected:
            return (id, name) not in self._accepted
        return name in self._rejected_names


def _without_attachments(blocks: list[Any]) -> list[Any]:
    """Returns content with a placeholder for each attachment, so that a comparison sees only the texts."""
    return [ATTACHMENT_PLACEHOLDER if is_attachment(block) else block for block in blocks]
