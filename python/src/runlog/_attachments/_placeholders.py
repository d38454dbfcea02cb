"""Replaces the attachments in a prompt that a model's provider has rejected with placeholders.

The rejections are known for the attachments of the conversation in the log. But the user's code builds the prompt, and
can have resized or uploaded a file. So each part of the prompt must first be traced back to its original.

Here a *file* is an attachment of the conversation, and `file.index` is the position of its message there. A *part* is
an item in the content of a message of the prompt.
"""

from collections.abc import Collection, Sequence
from typing import Any

from .._api_types import JsonObject
from .._prompt_sanitizing import ATTACHMENT_PLACEHOLDER
from ._attachment_rejection_state import Attachment
from ._prompt_attachment_hashes import attachment_name, attachments_of, parts_of, whole_text_of

_Originals = dict[int, Attachment]
"""The conversation's attachment for each part of a prompt, by the `id()` of that part."""


class RejectedMessages(set[str]):
    """The ids of the messages with attachments that a provider has rejected."""

    def __init__(self, conversation: Sequence[JsonObject] = (), files: Collection[Attachment] = ()) -> None:
        """`files` are all attachments of the conversation, rejected or not."""
        super().__init__(conversation[file.index]["id"] for file in files if file.rejection)
        self.conversation, self.files = conversation, files

    def with_placeholders(self, prompt: list[Any], placeholder: JsonObject = ATTACHMENT_PLACEHOLDER) -> list[Any]:
        """Returns a prompt with a placeholder instead of each rejected attachment."""
        if not self:
            return prompt
        originals, unmatched = _match_unchanged_parts(prompt, self.files)
        for file in unmatched:
            if file.rejection:
                originals |= self._match_converted_parts(prompt, file, originals, unmatched)
        rejected_part_ids = {part_id for part_id, file in originals.items() if file.rejection}

        def replaced(part: Any) -> Any:
            if isinstance(part, list):
                return [*map(replaced, part)]
            return {**placeholder} if id(part) in rejected_part_ids else part

        def with_replaced_parts(message: Any) -> Any:
            return message | {"content": replaced(message["content"])} if parts_of(message) else message

        return [*map(with_replaced_parts, prompt)]

    def _match_converted_parts(
        self, prompt: list[Any], rejected: Attachment, matched: _Originals, unmatched: list[Attachment]
    ) -> _Originals:
        """Looks for a converted copy of a rejected file among the parts of its message that match no file yet."""
        prompt_message = _find_in_prompt(self.conversation[rejected.index], self.conversation, prompt)
        unknown_part_ids = [id(part) for part in attachments_of(prompt_message) if id(part) not in matched]
        missing_files = [file for file in unmatched if file.index == rejected.index]
        if len(missing_files) == len(unknown_part_ids):
            return dict(zip(unknown_part_ids, missing_files, strict=True))
        # Nobody knows which part is which, so all count as rejected.
        return dict.fromkeys(unknown_part_ids, rejected)


def _match_unchanged_parts(prompt: list[Any], files: Collection[Attachment]) -> tuple[_Originals, list[Attachment]]:
    """Matches parts with files by content. Returns the matches, and the files that match no part.

    If several files have the same content, the newest part gets the newest file.
    """
    originals: _Originals = {}
    unmatched = [*files]
    parts = [part for message in prompt for part in attachments_of(message)]
    for part in reversed(parts):
        name = attachment_name(part)
        original = next((file for file in reversed(unmatched) if file.name == name), None)
        if original:
            originals[id(part)] = original
            unmatched.remove(original)
    return originals, unmatched


def _find_in_prompt(message: JsonObject, conversation: Sequence[JsonObject], prompt: list[Any]) -> object:
    """Returns the prompt's copy of an earlier user message, or None. It goes by the text, or else by the position."""
    in_log = [*filter(parts_of, conversation)]
    in_prompt = [*filter(parts_of, prompt)]
    text = whole_text_of(message)
    # Several messages can have the same text. They are paired from the end.
    pairs = [*zip(reversed(_with_text(in_log, text)), reversed(_with_text(in_prompt, text)), strict=False)]
    if len(in_log) == len(in_prompt):  # no message was added or removed
        pairs += zip(in_log, in_prompt, strict=True)
    for original, copy in pairs:
        # The last user message of the prompt belongs to this run, so it cannot be the copy of an earlier message.
        if original is message and copy is not in_prompt[-1]:
            return copy
    return None


def _with_text(messages: list[Any], text: str) -> list[Any]:
    return [message for message in messages if whole_text_of(message) == text]
