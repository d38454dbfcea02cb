"""Decides from the model calls of earlier runs which attachments a model has rejected.

A provider that cannot read an attachment rejects the whole prompt, and often does not say why. The attachment stays in
the conversation, so all later runs would fail, too. These rules find it:

1. Each rejected prompt counts against its most likely attachments, and a successful call clears the count. After one to
   four rejections, placeholders replace them. While the rejections go on, the next likely ones follow. So the thread
   recovers.
2. A placeholder is final if the error names an attachment, and no longer comes without it. Otherwise the attachment
   comes back after two successful runs, for a last try.
3. If a prompt without any attachments fails in the same way, they come back at once.

JavaScript has the same rules.
"""

import re
from collections.abc import Callable
from dataclasses import dataclass
from typing import NamedTuple

from ._api_types import JsonObject

MAX_NAMES = 32
"""A record names only so many attachments, the last ones of its prompt."""

REJECTION_STATUSES = (400, 413, 415, 422)

_MAX_UNLIKELY_FAILURES = 3
_SUCCESSES_BEFORE_LAST_TRY = 2
# What a library says about an attachment that it cannot send. It then makes no request, so there is no status.
_UNSUPPORTED = re.compile("unsupported|not support|only .{1,80} supported", re.IGNORECASE)
# What the text of an error blames. The first match counts, and "" means that no attachment is the cause.
_ERROR_PATTERNS = {
    "": r"api.?key (not|exp)|credit balance|schema for|\btools[.\[]\d|tool_result\.|_tokens is",
    "unknown": "timeout while|timed out",  # OpenAI and Gemini return 400 if a good link is slow
    "attachment": (
        r"(?<![\w/-])(invalid_|input_)?"
        r"(image|file|pdf|document|audio|video|media|mime|base64|download|vision|multimodal|provided url)"
        r"(s|ing|_?(url|data|id|type))?(?![\w-])"
    ),
    "size": "too (long|large)|context.(length|window)|token count|payload size",
    "setting": "key|billing|quota|usage|model|tool|function|schema|parameter"
    "|temperature|top_|_tokens|thinking|location",
}


class ModelCall(NamedTuple):
    """How a model call has ended."""

    names: list[str] | None  # of its attachments. Records of earlier versions have none
    models: list[str]  # the models for which it counts, first the one that was called. Without any, it counts for all
    status: int | None
    blamed: str  # a key of _ERROR_PATTERNS. It is empty unless the prompt was rejected
    # Of the error.
    text: str
    reason: str  # the text without numbers and ids
    has_succeeded: bool
    is_other: bool = False  # the failure of another step or of the agent, which may have called a model


@dataclass
class _Rejection:
    """Why and when an attachment was replaced by a placeholder."""

    reason: str
    turn: int
    is_final: bool
    successes: int = 0  # the runs that have succeeded since


@dataclass(eq=False)
class Attachment:
    """An attachment of the conversation, and what is known about it."""

    index: int  # of its message in the conversation
    part: JsonObject
    name: str
    sent_as: str = ""  # its name in the last prompt. A host can have converted it
    # The rejections that count against it.
    failures: int = 0
    is_readable: bool = False  # whether a call of any model has succeeded with it
    has_succeeded: bool = False  # whether any call of this model has
    is_accepted: bool = False  # whether the last call of a run has
    is_last_try: bool = False
    was_rejected: bool = False
    rejection: _Rejection | None = None

    @property
    def link(self) -> str:
        """Its URL or its id at the provider. It is empty for data."""
        source = _object(self.part.get("source"))
        link = str(source.get("value") or "") if source.get("type") != "data" else ""
        return re.sub(r"^.*\bfiles/(?=\w{10})", "", link)  # Gemini quotes only the id

    def is_quoted(self, call: ModelCall) -> bool:
        """Reports whether the error of a call has its link."""
        if not self.link:
            return False
        # If a letter or a digit follows, the error has a longer link.
        _, *texts_after_link = call.text.split(self.link)
        return any(not re.match(r"\w", rest, re.A) for rest in texts_after_link)


def model_call_of(record: JsonObject) -> ModelCall:
    """Reads the record of a model step, also one from JavaScript."""
    cause = _object(record.get("cause"))
    status = cause.get("status") or _object(cause.get("members")).get("statusCode")
    text = str(cause.get("message", record.get("error")))[:2000]
    # The "mark" is what the record says about the prompt. A finished step has it in its value, a failed one at the top.
    value = record.get("value") or record
    mark = _object(value[0] if isinstance(value, list) else value)  # a list has the chunks of TanStack AI

    blamed = _blamed_by(text, status)
    is_rejection = status in REJECTION_STATUSES or (status in (403, 404) and blamed == "attachment")
    if cause.get("name") == "AI_DownloadError":
        # The AI SDK could not download an attachment, and made no request. So the mark is that of the call before.
        is_final = status in (400, 401, 403, 404, 410) or re.search("not allowed|exceed", text)
        mark = {}
        blamed = "attachment" if is_final else "setting"
    elif not (is_rejection if status else _UNSUPPORTED.search(text)):
        blamed = ""  # the prompt was not rejected: the call has succeeded, or has failed for another reason

    names = [] if mark.get("textOnly") else mark.get("attachments")
    reason = re.sub(r"\b\w*\d\w*", "", text)
    has_succeeded = "error" not in record and not record.get("interrupted")
    names = [*map(str, names)] if isinstance(names, list) else None
    return ModelCall(names, mark.get("promptFor", []), status, blamed, text, reason, has_succeeded)


def _blamed_by(text: str, status: object) -> str:
    """Returns the key of `_ERROR_PATTERNS` for an error."""
    for blamed, pattern in _ERROR_PATTERNS.items():
        if re.search(pattern, text, re.I | re.A):
            return blamed
    return "size" if status == 413 else "unknown"


def _object(value: object) -> JsonObject:
    return value if isinstance(value, dict) else {}


class Verdicts:
    """Applies the rules to the runs of a branch, in their order. A turn is the index of a user message."""

    def __init__(self, messages: list[JsonObject], attachments: list[Attachment]) -> None:
        self._messages, self.attachments = messages, attachments
        self._unrelated_reasons: set[str] = set()  # the reasons for which prompts without attachments fail

    def judge(self, all_calls: list[ModelCall], calls: list[ModelCall], end: int) -> None:
        """Updates the attachments with the next run.

        `all_calls` are its model calls, and `calls` those that count for the model. `end` is the index of its last
        message.
        """
        turn = next((index for index in range(end, -1, -1) if self._messages[index]["role"] == "user"), -1)
        attachments = [attachment for attachment in self.attachments if attachment.index <= end]
        # The run has sent the attachments without a placeholder. A retry of a turn gets the prompt of the failed run,
        # so it has also sent those that were rejected in the same turn.
        sent = [
            attachment for attachment in attachments if not attachment.rejection or attachment.rejection.turn == turn
        ]
        failed = self._record_outcomes(sent, all_calls, calls, end)
        suspects = self._suspects(failed)
        left_out = [attachment for attachment in attachments if attachment not in sent]
        self._restore_attachments(calls, left_out, suspects)
        for attachment, call in suspects:
            has_worked = attachment.has_succeeded and self._has_reply(attachment.index, end)
            self._blame(attachment, call, turn, has_worked=has_worked)

    def _record_outcomes(
        self, sent: list[Attachment], all_calls: list[ModelCall], calls: list[ModelCall], end: int
    ) -> list[tuple[Attachment, ModelCall]]:
        """Records a run's successes on the attachments that it has sent. Returns each failed one with its call."""
        had_file = _matcher_of(all_calls, sent)
        failed: list[tuple[Attachment, ModelCall]] = []
        for attachment in sent:
            has_reply = self._has_reply(attachment.index, end)
            # Once the model has replied to the attachment, the failure of another step does not count against it.
            calls_with_file = [one for one in calls if had_file(one, attachment) and not (one.is_other and has_reply)]
            # If the run got a reply after the attachment, only its last call can count against it.
            deciding_calls = calls_with_file[-1:] if has_reply else calls_with_file
            rejected_call = next((one for one in reversed(deciding_calls) if one.blamed), None)
            has_succeeded = any(one.has_succeeded for one in calls_with_file)
            attachment.is_readable |= any(one.has_succeeded and had_file(one, attachment) for one in all_calls)
            attachment.has_succeeded |= has_succeeded
            # An accepted attachment that has just worked again is not the cause, unless the error blames an attachment.
            is_proven = has_succeeded and attachment.is_accepted
            if rejected_call and (not is_proven or rejected_call.blamed == "attachment"):
                failed.append((attachment, rejected_call))
            elif has_succeeded:
                attachment.is_accepted = True
                attachment.is_last_try = False
                attachment.rejection = None
                attachment.failures = 0
        return failed

    def _suspects(self, failed: list[tuple[Attachment, ModelCall]]) -> list[tuple[Attachment, ModelCall]]:
        """Returns the most likely causes. Each sign narrows them down, unless none of them has it."""
        signs: list[Callable[[Attachment, ModelCall], object]] = [
            Attachment.is_quoted,
            lambda attachment, call: (
                attachment.link and re.search("download|fetch|expired|not (exist|found)", call.text, re.I)
            ),
            lambda attachment, _: not attachment.is_accepted,
            lambda attachment, _: not attachment.is_readable,
            self._is_at_named_position,
        ]
        for sign in signs:
            failed = [one for one in failed if sign(*one)] or failed
        return failed

    def _is_at_named_position(self, attachment: Attachment, call: ModelCall) -> bool:
        """Reports whether an error names the index of the attachment in its message, as in `content[2]`."""
        position = re.search(r"content[.\[](\d+)", call.text)
        if position is None:
            return False
        parts_from_there = self._messages[attachment.index]["content"][int(position[1]) :]
        return bool(parts_from_there[:1] == [attachment.part])

    def _blame(self, attachment: Attachment, call: ModelCall, turn: int, *, has_worked: bool) -> None:
        """Counts a rejection against an attachment, by rule 1."""
        # A prompt without attachments has failed with the same error.
        is_unrelated = call.reason in self._unrelated_reasons
        # The error blames an attachment, or the size of a prompt with an attachment that has never led to a reply.
        is_sure = not is_unrelated and (call.blamed == "attachment" or (call.blamed == "size" and not has_worked))
        is_unlikely = not is_sure and (is_unrelated or call.blamed == "setting" or attachment.is_accepted)
        # `allowed` is how many rejections the attachment survives.
        if is_unlikely:
            allowed = _MAX_UNLIKELY_FAILURES
        elif has_worked and not attachment.is_quoted(call):
            allowed = 1  # after a reply, the result of a tool is the more likely cause
        else:
            allowed = 0
        attachment.failures += 1
        if attachment.failures > allowed:
            attachment.rejection = _Rejection(call.reason, turn, is_final=attachment.is_last_try or is_sure)
            attachment.was_rejected = True

    def _restore_attachments(
        self, calls: list[ModelCall], left_out: list[Attachment], suspects: list[tuple[Attachment, ModelCall]]
    ) -> None:
        """Takes placeholders back, by the rules 2 and 3."""
        has_success = any(one.has_succeeded for one in calls)
        reasons = {one.reason for one in calls if one.blamed}
        # If no attachment is a suspect, the run's errors are unrelated to attachments. A success clears those errors.
        if calls and not suspects:
            self._unrelated_reasons = set() if has_success else reasons
        for attachment in left_out:
            rejection = attachment.rejection
            if not rejection:
                continue
            if rejection.reason not in reasons:
                # Rule 2: the error has gone without the attachment.
                rejection.successes += has_success
                if rejection.successes == _SUCCESSES_BEFORE_LAST_TRY and not rejection.is_final:
                    attachment.rejection = None
                    attachment.is_last_try = True
            elif rejection.successes == 0:
                # Rule 3: the same error came without the attachment, and no run has succeeded since the placeholder.
                if self._unrelated_reasons and not suspects:
                    attachment.rejection = None
                    attachment.is_last_try = False
                    attachment.failures = 0
                elif all(other.has_succeeded and not other.is_quoted(call) for other, call in suspects):
                    rejection.is_final = False  # no new attachment explains the error

    def _has_reply(self, after: int, end: int) -> bool:
        """Reports whether an assistant message follows the index `after`, up to the index `end`."""
        return any(self._messages[index]["role"] == "assistant" for index in range(after + 1, end + 1))


def _matcher_of(calls: list[ModelCall], attachments: list[Attachment]) -> Callable[[ModelCall, Attachment], bool]:
    """Returns a function that tells whether a call had an attachment.

    A library can download or convert one, so unknown names stand for the last attachments that no call names.
    """
    name_lists = [call.names or [] for call in calls]
    known = {attachment.name for attachment in attachments}
    named = {name for names in name_lists for name in names}
    longest_list = max([[], *name_lists], key=len)
    unknown = (name for name in reversed(longest_list) if name not in known)
    found: dict[Attachment, str | None] = {}  # the name of each attachment in the calls
    for attachment in reversed(attachments):
        found[attachment] = attachment.name if attachment.name in named else next(unknown, None)
    for attachment, name in found.items():
        attachment.sent_as = name or attachment.sent_as

    def had_file(call: ModelCall, attachment: Attachment) -> bool:
        if call.names is None:
            # The record names no attachments. It is from an earlier version, and then counts as having had them all.
            # But if other calls of the run have names, a successful one came before a steering message added the first.
            return not (call.has_succeeded and named)
        if found[attachment]:
            return found[attachment] in call.names
        return len(call.names) >= MAX_NAMES  # the record had no room for its name

    return had_file
