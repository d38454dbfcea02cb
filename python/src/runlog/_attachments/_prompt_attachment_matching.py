"""Finds out which attachments of the conversation were in the prompt of a recorded model call.

The *name* of an attachment is a digest of its content, and the record of a call has the names in its prompt. But a
library can download or convert a file, and so change its name. The record then has an *unknown* name, which no
attachment of the conversation has. Unknown names are paired, from the end, with the attachments that no call names.
If the conversation has the attachments [a, b] and a call names [a, x], then x stands for b.
"""

from ._attachment_error_classification import MAX_NAMES, ModelCall
from ._attachment_rejection_state import Attachment


class NameMatcher:
    """Matches the attachments that one run has sent with the names in its calls."""

    def __init__(self, calls: list[ModelCall], attachments: list[Attachment]) -> None:
        name_lists = [call.attachment_names or [] for call in calls]
        self._recorded_names = set[str]().union(*name_lists)
        # The unknown names come from one call only: the one with the most attachments.
        longest_name_list = max(name_lists, key=len, default=[])
        unknown_names = _unknown_names(longest_name_list, attachments)
        self._names: dict[Attachment, str] = {}
        for attachment in reversed(attachments):
            if attachment.name in self._recorded_names:
                self._names[attachment] = attachment.name
            elif unknown_names:
                self._names[attachment] = unknown_names.pop()

    def recorded_name(self, attachment: Attachment) -> str | None:
        """Returns the name that the attachment has in the calls, or None if they do not name it."""
        return self._names.get(attachment)

    def was_in(self, call: ModelCall, attachment: Attachment) -> bool:
        """Returns whether the prompt of a call had the attachment."""
        if call.attachment_names is None:
            # The prompt mark of an old record has no names. Assume that the prompt had all attachments.
            # The exception is a successful call in a run whose other calls do have names. It was made before a user
            # message in the middle of the run added the first attachment, so it had none.
            return not (call.has_succeeded and self._recorded_names)
        if name := self.recorded_name(attachment):
            return name in call.attachment_names
        return len(call.attachment_names) >= MAX_NAMES  # the record had no room for its name


def _unknown_names(names: list[str], attachments: list[Attachment]) -> list[str]:
    known = {attachment.name for attachment in attachments}
    return [name for name in names if name not in known]
