"""Decides from the model calls of earlier runs which attachments a model has rejected.

A provider that cannot read an attachment rejects the whole prompt, and often does not say why. The attachment stays in
the conversation, so all later runs would fail, too. These rules find it:

1. Each rejected prompt counts against its most likely attachments, and a successful call clears the count. After one to
   four rejections, placeholders replace them. While the rejections go on, the next likely ones follow. So the thread
   recovers.
2. If the provider's error has blamed an attachment, the placeholder is final. Otherwise the attachment comes back after
   two successful runs, for a last try. A final placeholder can lose that status if the same error comes without it.
3. If a prompt without any attachments fails in the same way, they come back at once.

"The model" is the one for which the next prompt is built. The rules use these facts:

- `call.blamed` is what the error of a rejected call points to: "attachment", "size", "setting" (of the account or the
  request) or "unknown". It is empty if the prompt was not rejected.
- `call.reason` is the text of that error without numbers and ids, so that two errors can be compared.
- An attachment has three degrees of trust. `has_succeeded_with_any_model` and `has_succeeded_with_model` need one
  successful call with it. `is_accepted` needs a run in which it has succeeded, and no rejection counted against it.
- `run.calls` are the calls of a run to the model. `run.calls_of_all_models` also has those to other models.
- `attachment.index` is the index of its message in the conversation, and `run.last_index` that of a run's last message.

JavaScript has the same rules.
"""

import re
from collections.abc import Callable
from typing import NamedTuple

from .._api_types import JsonObject
from ._attachment_error_classification import ModelCall
from ._attachment_rejection_state import Attachment, Rejection
from ._prompt_attachment_matching import NameMatcher
from ._runs_with_rejection_evidence import EarlierRun

_MAX_UNLIKELY_FAILURES = 3
_SUCCESSES_BEFORE_LAST_TRY = 2


class _Suspect(NamedTuple):
    """An attachment, and a rejected call whose prompt had it."""

    attachment: Attachment
    call: ModelCall

    def is_quoted(self) -> bool:
        return self.attachment.is_quoted_in(self.call.error_text)

    def may_be_dead_link(self) -> bool:
        pattern = "download|fetch|expired|not (exist|found)"
        return bool(self.attachment.link and re.search(pattern, self.call.error_text, re.I))


class Verdicts:
    """Applies the rules to the runs of a branch, in their order. A turn is the index of a user message."""

    def __init__(self, messages: list[JsonObject], attachments: list[Attachment]) -> None:
        self._messages, self._attachments = messages, attachments
        self._unrelated_reasons: set[str] = set()  # the reasons for which prompts without attachments fail

    def judge(self, run: EarlierRun) -> None:
        """Updates the attachments with the outcomes of the next run."""
        turn = self._turn_of(run)
        existing = [attachment for attachment in self._attachments if attachment.index <= run.last_index]
        sent = [attachment for attachment in existing if _was_sent(attachment, turn)]
        left_out = [attachment for attachment in existing if attachment not in sent]

        suspects = self._most_likely(self._record_outcomes(run, sent))
        self._review_placeholders(run.calls, left_out, suspects)
        for suspect in suspects:
            self._count_rejection(suspect, run, turn)

    def _record_outcomes(self, run: EarlierRun, sent: list[Attachment]) -> list[_Suspect]:
        """Records a run's successes on the attachments that it has sent. Returns the suspects of its rejections."""
        # A step record lists the attachments of its prompt by hashes, their "names". The matcher finds them in `sent`.
        matcher = NameMatcher(run.calls_of_all_models, sent)
        suspects = []
        for attachment in sent:
            # `sent_as` is the name in the last prompt. It differs from the original if a host has converted the file.
            attachment.sent_as = matcher.recorded_name(attachment) or attachment.sent_as
            attachment.has_succeeded_with_any_model |= any(
                call.has_succeeded and matcher.was_in(call, attachment) for call in run.calls_of_all_models
            )
            calls = [call for call in run.calls if matcher.was_in(call, attachment)]
            if rejected_call := _record_calls(attachment, calls, has_reply=self._has_reply(attachment, run)):
                suspects.append(_Suspect(attachment, rejected_call))
        return suspects

    def _most_likely(self, suspects: list[_Suspect]) -> list[_Suspect]:
        """Returns the most likely causes. Each sign narrows them down, unless none of them has it."""
        signs: list[Callable[[_Suspect], bool]] = [
            _Suspect.is_quoted,
            _Suspect.may_be_dead_link,
            lambda suspect: not suspect.attachment.is_accepted,
            lambda suspect: not suspect.attachment.has_succeeded_with_any_model,
            self._is_at_named_position,
        ]
        for has_sign in signs:
            suspects = [*filter(has_sign, suspects)] or suspects
        return suspects

    def _count_rejection(self, suspect: _Suspect, run: EarlierRun, turn: int) -> None:
        """Rule 1: counts a rejected prompt against an attachment, and replaces the attachment after enough of them."""
        attachment, call = suspect
        has_led_to_reply = attachment.has_succeeded_with_model and self._has_reply(attachment, run)
        is_blamed = call.blamed == "attachment" or (call.blamed == "size" and not has_led_to_reply)
        # `is_certain` makes the placeholder final. An error that also comes without attachments proves nothing.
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
            attachment.reject(call.reason, turn, is_certain=is_certain)

    def _is_unlikely(self, suspect: _Suspect) -> bool:
        attachment, call = suspect
        return call.reason in self._unrelated_reasons or call.blamed == "setting" or attachment.is_accepted

    def _review_placeholders(
        self, calls: list[ModelCall], left_out: list[Attachment], suspects: list[_Suspect]
    ) -> None:
        """Rules 2 and 3: takes placeholders back, depending on how a run has done without their attachments."""
        has_success = any(call.has_succeeded for call in calls)
        reasons = {call.reason for call in calls if call.blamed}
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

    def _on_error_repeated(self, attachment: Attachment, rejection: Rejection, suspects: list[_Suspect]) -> None:
        """Rule 3: the same error came without the attachment, and no run has succeeded since the placeholder."""
        if self._unrelated_reasons and not suspects:
            attachment.clear_suspicion()
        elif all(suspect.attachment.has_succeeded_with_model and not suspect.is_quoted() for suspect in suspects):
            # All remaining suspects have worked before, and the error names none of them. So no second bad attachment
            # explains why the error is still there, and the placeholder may have been a mistake.
            rejection.is_final = False

    def _is_at_named_position(self, suspect: _Suspect) -> bool:
        """Returns whether the error names the index of the attachment in its message, as in `content[2]`."""
        attachment, call = suspect
        position = re.search(r"content[.\[](\d+)", call.error_text)
        if position is None:
            return False
        parts_from_there = self._messages[attachment.index]["content"][int(position[1]) :]
        return bool(parts_from_there[:1] == [attachment.part])

    def _turn_of(self, run: EarlierRun) -> int:
        for index in range(run.last_index, -1, -1):
            if self._messages[index]["role"] == "user":
                return index
        return -1

    def _has_reply(self, attachment: Attachment, run: EarlierRun) -> bool:
        """Returns whether an assistant message follows the attachment by the end of the run."""
        later_indexes = range(attachment.index + 1, run.last_index + 1)
        return any(self._messages[index]["role"] == "assistant" for index in later_indexes)


def _was_sent(attachment: Attachment, turn: int) -> bool:
    """A retry gets the prompt of the failed run. So it also sends the attachments that were rejected in its turn."""
    return not attachment.rejection or attachment.rejection.turn == turn


def _record_calls(attachment: Attachment, calls: list[ModelCall], *, has_reply: bool) -> ModelCall | None:
    """Returns the call of a run that counts against an attachment, if any. Otherwise a success accepts the attachment.

    `calls` are the run's calls with that attachment. Any success among them sets `has_succeeded_with_model`.
    """
    # `calls` can include failures of other steps or of the agent, because their code may have called a model. Once the
    # model has replied to the attachment, those failures are ignored, and only the last model call can count.
    if has_reply:
        calls = [call for call in calls if not call.is_outside_model_step]
    rejected_call = _last_rejected(calls[-1:] if has_reply else calls)
    has_succeeded = any(call.has_succeeded for call in calls)
    attachment.has_succeeded_with_model |= has_succeeded
    # An accepted attachment that has just worked again is not the cause, unless the error blames an attachment.
    is_proven = has_succeeded and attachment.is_accepted
    if rejected_call and (not is_proven or rejected_call.blamed == "attachment"):
        return rejected_call
    if has_succeeded:
        attachment.is_accepted = True
        attachment.clear_suspicion()
    return None


def _last_rejected(calls: list[ModelCall]) -> ModelCall | None:
    return next((call for call in reversed(calls) if call.blamed), None)


def _on_error_gone(attachment: Attachment, rejection: Rejection, *, has_success: bool) -> None:
    """Rule 2: the error has not come without the attachment."""
    rejection.successes += has_success
    if rejection.successes == _SUCCESSES_BEFORE_LAST_TRY and not rejection.is_final:
        attachment.give_last_try()
