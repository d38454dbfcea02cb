"""Finds the attachments that may have caused the rejected model calls of one earlier run.

For example, a rejected prompt has two images, so both are suspects. The first has worked in an earlier run. That leaves
the second as the most likely cause.

"The model" is the one for which the next prompt is built. `run.calls` has only the calls to it.

This module also records on each attachment how it has worked so far, from the weakest evidence to the strongest:

- `has_succeeded_with_any_model`: a prompt with it has succeeded.
- `has_succeeded_with_model`: that prompt went to the model.
- `is_accepted`: it was also no suspect in the run of that prompt.
"""

import re
from collections.abc import Callable
from typing import NamedTuple

from .._api_types import JsonObject
from ._attachment_error_classification import ModelCall
from ._attachment_rejection_state import Attachment
from ._prompt_attachment_matching import NameMatcher
from ._runs_with_rejection_evidence import EarlierRun


class Suspect(NamedTuple):
    """An attachment, and a rejected call whose prompt had it."""

    attachment: Attachment
    call: ModelCall

    def is_quoted(self) -> bool:
        return self.attachment.is_quoted_in(self.call.error_text)

    def may_be_dead_link(self) -> bool:
        pattern = "download|fetch|expired|not (exist|found)"
        return bool(self.attachment.link and re.search(pattern, self.call.error_text, re.I))

    def is_at_named_position(self, messages: list[JsonObject]) -> bool:
        """Returns whether the error names the index of the attachment in its message, as in `content[2]`."""
        position = re.search(r"content[.\[](\d+)", self.call.error_text)
        if position is None:
            return False
        parts_from_there = messages[self.attachment.index]["content"][int(position[1]) :]
        return bool(parts_from_there[:1] == [self.attachment.part])


def record_outcomes(run: EarlierRun, sent: list[Attachment], messages: list[JsonObject]) -> list[Suspect]:
    """Records a run's successes on the attachments that it has sent. Returns the suspects of its rejections."""
    # A step record lists the attachments of its prompt by hashes, their "names". The matcher finds them in `sent`.
    matcher = NameMatcher(run.calls_of_all_models, sent)
    suspects = []
    for attachment in sent:
        # `sent_as` is its name in the last prompt. A host can have converted the file, which changes the name.
        attachment.sent_as = matcher.recorded_name(attachment) or attachment.sent_as
        attachment.has_succeeded_with_any_model |= any(
            call.has_succeeded and matcher.was_in(call, attachment) for call in run.calls_of_all_models
        )
        calls = [call for call in run.calls if matcher.was_in(call, attachment)]
        # An error of the agent or of another step can be a rejection, too, because their code may call a model. Once
        # the model has replied to the attachment, only the last real model call can count against it.
        if has_reply(attachment, run, messages):
            calls = [call for call in calls if not call.is_outside_model_step]
            rejected_call = _last_rejected(calls[-1:])
        else:
            rejected_call = _last_rejected(calls)
        has_succeeded = any(call.has_succeeded for call in calls)
        attachment.has_succeeded_with_model |= has_succeeded

        # An accepted attachment that has just worked again is not the cause, unless the error blames an attachment.
        has_worked_again = has_succeeded and attachment.is_accepted
        if rejected_call and (not has_worked_again or rejected_call.blamed == "attachment"):
            suspects.append(Suspect(attachment, rejected_call))
        elif has_succeeded:
            attachment.is_accepted = True
            # This takes back its placeholder, if any, and forgets the rejections that have counted against it.
            attachment.clear_suspicion()
    return suspects


def most_likely(suspects: list[Suspect], messages: list[JsonObject]) -> list[Suspect]:
    """Returns the most likely causes. Each sign narrows them down, unless none of them has it."""
    signs: list[Callable[[Suspect], bool]] = [
        Suspect.is_quoted,
        Suspect.may_be_dead_link,
        lambda suspect: not suspect.attachment.is_accepted,
        lambda suspect: not suspect.attachment.has_succeeded_with_any_model,
        lambda suspect: suspect.is_at_named_position(messages),
    ]
    for has_sign in signs:
        suspects = [*filter(has_sign, suspects)] or suspects
    return suspects


def has_reply(attachment: Attachment, run: EarlierRun, messages: list[JsonObject]) -> bool:
    """Returns whether an assistant message follows the attachment's message by the end of the run."""
    later_indexes = range(attachment.index + 1, run.last_index + 1)
    return any(messages[index]["role"] == "assistant" for index in later_indexes)


def _last_rejected(calls: list[ModelCall]) -> ModelCall | None:
    """Only a rejected call has `blamed`, which is what its error points to."""
    return next((call for call in reversed(calls) if call.blamed), None)
