"""Decides from the model calls of earlier runs which attachments get a placeholder.

A provider that cannot read an attachment rejects the whole prompt, and often does not say why. For example, run 1 sends
a new PDF, and fails with "invalid request".

1. The rejection counts against the most likely attachments, here the PDF. After one to four rejections, a placeholder
   replaces it. If the rejections go on, the next likely attachments follow.
2. Runs 2 and 3 succeed with the placeholder. The PDF was only a guess, so run 4 sends it again, as a last try. Had the
   error blamed an attachment, the placeholder would be final at once.
3. If run 2 fails with the same error, although it sends no attachment, the PDF was not the cause. It comes back.

"The model" is the one for which the next prompt is built. JavaScript has the same rules.
"""

from .._api_types import JsonObject
from ._attachment_error_classification import ModelCall
from ._attachment_rejection_state import Attachment, Rejection
from ._runs_with_rejection_evidence import EarlierRun
from ._suspected_attachments import Suspect, has_reply, most_likely, record_outcomes

_MAX_UNLIKELY_FAILURES = 3
_SUCCESSES_BEFORE_LAST_TRY = 2


class RejectedAttachmentDetector:
    """Applies the rules to the runs of a branch, in their order. A turn is the index of a user message."""

    def __init__(self, messages: list[JsonObject], attachments: list[Attachment]) -> None:
        self._messages, self._attachments = messages, attachments
        self._unrelated_reasons: set[str] = set()  # the texts of errors that also come without attachments

    def update_attachments(self, run: EarlierRun) -> None:
        """Sets or clears the `rejection` of each attachment, by the outcomes of the next run."""
        turn = self._turn_of(run)
        existing = [attachment for attachment in self._attachments if attachment.index <= run.last_index]
        sent = [attachment for attachment in existing if _was_sent(attachment, turn)]
        left_out = [attachment for attachment in existing if attachment not in sent]

        # `record_outcomes` marks the attachments that have worked, and returns the suspects: each is an attachment with
        # a rejected call that had it.
        suspects = most_likely(record_outcomes(run, sent, self._messages), self._messages)
        self._review_placeholders(run.calls, left_out, suspects)
        for suspect in suspects:
            self._count_rejection(suspect, run, turn)

    def _count_rejection(self, suspect: Suspect, run: EarlierRun, turn: int) -> None:
        """Rule 1: counts a rejected prompt against an attachment, and replaces the attachment after enough of them."""
        attachment, call = suspect
        has_led_to_reply = attachment.has_succeeded_with_model and has_reply(attachment, run, self._messages)
        is_blamed = call.blamed == "attachment" or (call.blamed == "size" and not has_led_to_reply)
        is_certain = is_blamed and call.reason not in self._unrelated_reasons
        # The weaker the evidence, the more rejections the attachment survives.
        if not is_certain and self._is_unlikely(suspect):
            allowed_failures = _MAX_UNLIKELY_FAILURES
        elif has_led_to_reply and not suspect.is_quoted():
            allowed_failures = 1  # after a reply, the result of a tool is the more likely cause
        else:
            allowed_failures = 0
        attachment.failures += 1
        if attachment.failures > allowed_failures:
            attachment.reject(call.reason, turn, is_certain=is_certain)  # certainty makes the placeholder final

    def _is_unlikely(self, suspect: Suspect) -> bool:
        """An attachment `is_accepted` if a run has succeeded with it, and had no rejection that counts against it."""
        attachment, call = suspect
        return call.reason in self._unrelated_reasons or call.blamed == "setting" or attachment.is_accepted

    def _review_placeholders(self, calls: list[ModelCall], left_out: list[Attachment], suspects: list[Suspect]) -> None:
        """Rules 2 and 3: takes placeholders back, depending on how a run has done without their attachments."""
        has_success = any(call.has_succeeded for call in calls)
        reasons = {call.reason for call in calls if call.blamed}  # of the rejected calls
        # If no attachment is a suspect, the run's errors are unrelated to attachments. A success clears those errors.
        if calls and not suspects:
            self._unrelated_reasons = set() if has_success else reasons
        for attachment in left_out:
            rejection = attachment.rejection
            assert rejection
            if rejection.reason not in reasons:
                _on_error_gone(attachment, rejection, has_success=has_success)
            elif rejection.successes == 0:
                self._on_error_repeated(attachment, rejection, suspects)

    def _on_error_repeated(self, attachment: Attachment, rejection: Rejection, suspects: list[Suspect]) -> None:
        """Rule 3: the same error came without the attachment, and no run has succeeded since the placeholder."""
        if self._unrelated_reasons and not suspects:
            attachment.clear_suspicion()
        elif all(suspect.attachment.has_succeeded_with_model and not suspect.is_quoted() for suspect in suspects):
            # All remaining suspects have worked before, and the error names none of them. So no second bad attachment
            # explains why the error is still there, and the placeholder may have been a mistake.
            rejection.is_final = False

    def _turn_of(self, run: EarlierRun) -> int:
        for index in range(run.last_index, -1, -1):
            if self._messages[index]["role"] == "user":
                return index
        return -1


def _was_sent(attachment: Attachment, turn: int) -> bool:
    """A retry gets the prompt of the failed run. So it also sends the attachments that were rejected in its turn."""
    return not attachment.rejection or attachment.rejection.turn == turn


def _on_error_gone(attachment: Attachment, rejection: Rejection, *, has_success: bool) -> None:
    """Rule 2: the error has not come without the attachment."""
    rejection.successes += has_success
    if rejection.successes == _SUCCESSES_BEFORE_LAST_TRY and not rejection.is_final:
        attachment.give_last_try()
