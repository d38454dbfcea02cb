"""Puts an attachment back into a graph's message when it no longer counts as rejected.

For example, a model has rejected the PDF of the user message `m1`, so the next checkpoint has a placeholder there. The
app then changes to a model that reads PDFs. The checkpoint lacks the file, so it is copied from the conversation.
"""

import copy
from collections.abc import Callable
from functools import cached_property
from typing import Any

from ..._attachments._placeholders import RejectedMessages
from ..._attachments._prompt_attachment_hashes import attachment_name, is_attachment
from ..._prompt_sanitizing import ATTACHMENT_PLACEHOLDER, with_placeholders
from ._user_message_content import human_message


class OriginalMessages:
    """The messages of the conversation that have files."""

    def __init__(self, rejected: RejectedMessages) -> None:
        conversation, all_files = rejected.conversation, rejected.files
        self._messages = {conversation[file.index]["id"]: conversation[file.index] for file in all_files}
        self._ever_rejected_ids = {conversation[file.index]["id"] for file in all_files if file.was_rejected}
        self.has_files = bool(self._messages)

    def restore(self, message_id: str, blocks: list[Any], is_rejected: Callable[[str, str], bool]) -> None:
        """Replaces the placeholders in a message's content, except where `is_rejected(message id, file name)`."""
        if ATTACHMENT_PLACEHOLDER not in blocks:
            return
        original_id = self._find_original(message_id, blocks)
        if original_id is None:
            return
        original = self._blocks_by_id[original_id]
        if len(original) != len(blocks):
            return  # the message was changed, so the positions of its blocks no longer match
        for at, block in enumerate(original):
            if blocks[at] == ATTACHMENT_PLACEHOLDER and not is_rejected(original_id, attachment_name(block)):
                blocks[at] = copy.deepcopy(block)

    def _find_original(self, message_id: str, blocks: list[Any]) -> str | None:
        """Finds a message by its id, or else as the only one with the same texts."""
        if message_id in self._blocks_by_id:
            return message_id
        texts = _without_attachments(blocks)
        candidates = [id for id, original in self._blocks_by_id.items() if _without_attachments(original) == texts]
        # `blocks` has a placeholder, so prefer the messages in which a file was rejected.
        if ever_rejected := [id for id in candidates if id in self._ever_rejected_ids]:
            candidates = ever_rejected
        return candidates[0] if len(candidates) == 1 else None

    @cached_property
    def _blocks_by_id(self) -> dict[str, Any]:
        """The content of each message, in LangChain's form."""
        return {id: human_message(with_placeholders(message)).content for id, message in self._messages.items()}


def _without_attachments(blocks: list[Any]) -> list[Any]:
    """Returns content with a placeholder for each attachment, so that a comparison sees only the texts."""
    return [ATTACHMENT_PLACEHOLDER if is_attachment(block) else block for block in blocks]
