"""Keeps the attachments that a model's provider has rejected out of a graph.

A user message stays in the graph's state, so one bad file would fail each later turn, too. This module replaces such
files with a placeholder each time a value of the state is loaded from a checkpoint. A state update would not work,
because a reducer may only append.
If a file no longer counts as rejected, for example with another model, the placeholder becomes the file again.

`RejectedMessages` is a set of message ids: those with a rejected file. Its attributes are the `conversation`, and all
`files` in it. A file has a `rejection` while it counts as rejected, and `was_rejected` stays true after that.

The *name* of a file is a digest of its content. So a file gets another name if the user's code converts it.
"""

import copy
from collections.abc import Iterable
from functools import cached_property
from typing import Any

from .._attachments._attachment_rejection_state import Attachment
from .._attachments._placeholders import RejectedMessages
from .._attachments._prompt_attachment_hashes import attachment_name, is_attachment
from .._prompt_sanitizing import ATTACHMENT_PLACEHOLDER, with_placeholders
from ._message_lookup import field_of, messages_in
from ._user_message_content import human_message


class RejectedAttachments:
    """Replaces rejected attachments in loaded values."""

    def __init__(self, rejected: RejectedMessages | None = None) -> None:
        if rejected is None:
            rejected = RejectedMessages()
        self._rejected = _RejectedFiles(rejected)
        self._originals = _OriginalMessages(rejected)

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
            self._restore_accepted(message_id, blocks)
            if self._rejected.message_ids:
                self._replace_rejected(message_id, blocks)
        return value

    def replace_in_copy(self, messages: list[Any]) -> list[Any]:
        """Like `replace_in`, but it leaves `messages` unchanged, because they can belong to the user's code."""
        if not self._rejected.message_ids:
            return messages
        return [*self.replace_in(copy.deepcopy(messages))]

    def accept_resent_files(self, input_messages: list[Any]) -> None:
        """Stops rejecting the names of the files that the user has sent again in the last message of an input.

        Example: a resized image was rejected, and the user sends the original again. The user's code resizes it again,
        so it has the rejected name. Without this method, the new message would get a placeholder, too.
        """
        if not self._rejected.message_ids or not input_messages:
            return
        blocks = field_of(input_messages[-1], "content")
        if isinstance(blocks, list):
            names = {attachment_name(block) for block in blocks if is_attachment(block)}
            self._rejected.accept_resent(names)

    def _replace_rejected(self, message_id: str, blocks: list[Any]) -> None:
        for at, block in enumerate(blocks):
            if is_attachment(block) and self._rejected.includes(message_id, attachment_name(block)):
                blocks[at] = {**ATTACHMENT_PLACEHOLDER}

    def _restore_accepted(self, message_id: str, blocks: list[Any]) -> None:
        """Puts back the attachments that no longer count as rejected.

        A checkpoint keeps the placeholders of the run that has saved it, so the files must come from the conversation.
        """
        if ATTACHMENT_PLACEHOLDER not in blocks:
            return
        original_id = self._originals.find_id(message_id, blocks)
        if original_id is None:
            return
        original = self._originals.blocks_by_id[original_id]
        if len(original) != len(blocks):
            return  # the message was changed, so the positions of its blocks no longer match
        for at, block in enumerate(original):
            if blocks[at] == ATTACHMENT_PLACEHOLDER and not self._rejected.includes(
                original_id, attachment_name(block)
            ):
                blocks[at] = copy.deepcopy(block)


class _RejectedFiles:
    """Decides whether a file in a loaded message counts as rejected.

    A file has up to two names: `name` in the conversation, and `sent_as` in the last prompt. They differ if the user's
    code has converted the file, for example by resizing it.

    A file is looked up by its message id and its name. But the user's code or a reducer can give a message an id that
    the conversation lacks. Then the name alone decides.

    For example, the message `m1` has the rejected file `a` and the accepted file `b`. In a loaded message with the id
    `m1`, every attachment except `b` becomes a placeholder. In a message with an unknown id, only `a` does.
    """

    def __init__(self, rejected: RejectedMessages) -> None:
        self.message_ids: set[str] = rejected
        """The messages that have a rejected file now."""
        accepted = [file for file in rejected.files if not file.rejection]
        self._accepted_ids_and_names = {
            (rejected.conversation[file.index]["id"], name) for file in accepted for name in (file.name, file.sent_as)
        }
        self._names_never_accepted = _names_of(rejected.files) - _names_of(accepted)
        accepted_originals = {file.name for file in accepted}
        # The converted names of the files whose original is accepted in some message, as after the user has resent it.
        self._resendable_names = {file.sent_as for file in rejected.files if file.name in accepted_originals}

    def includes(self, message_id: str, name: str) -> bool:
        """Returns whether a file of a message counts as rejected."""
        if message_id in self.message_ids:
            # An unknown name in this message counts as rejected, too: it can be a converted form of the rejected file.
            return (message_id, name) not in self._accepted_ids_and_names
        return name in self._names_never_accepted

    def accept_resent(self, names: set[str]) -> None:
        """Stops rejecting those of `names` that are the converted form of an accepted file."""
        self._names_never_accepted -= names & self._resendable_names


class _OriginalMessages:
    """The messages of the conversation that have files. A placeholder gets its file back from them."""

    def __init__(self, rejected: RejectedMessages) -> None:
        conversation, files = rejected.conversation, rejected.files
        self._messages = {conversation[file.index]["id"]: conversation[file.index] for file in files}
        self._ever_rejected_ids = {conversation[file.index]["id"] for file in files if file.was_rejected}
        self.has_files = bool(self._messages)

    @cached_property
    def blocks_by_id(self) -> dict[str, Any]:
        """The content of each message, in LangChain's form."""
        return {id: human_message(with_placeholders(message)).content for id, message in self._messages.items()}

    def find_id(self, message_id: str, blocks: list[Any]) -> str | None:
        """Finds the original of a loaded message: by its id, or else as the only message with the same texts."""
        if message_id in self.blocks_by_id:
            return message_id
        texts = _without_attachments(blocks)
        candidates = [id for id, original in self.blocks_by_id.items() if _without_attachments(original) == texts]
        # `blocks` has a placeholder, so prefer the messages in which a file was rejected.
        if ever_rejected := [id for id in candidates if id in self._ever_rejected_ids]:
            candidates = ever_rejected
        return candidates[0] if len(candidates) == 1 else None


def _names_of(files: Iterable[Attachment]) -> set[str]:
    return {name for file in files for name in (file.name, file.sent_as)}


def _without_attachments(blocks: list[Any]) -> list[Any]:
    """Returns content with a placeholder for each attachment, so that a comparison sees only the texts."""
    return [ATTACHMENT_PLACEHOLDER if is_attachment(block) else block for block in blocks]
