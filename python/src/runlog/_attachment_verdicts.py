"""Decides from the model calls of earlier runs which attachments a model has rejected.

1. Each refused prompt counts against its most likely attachments, and an answer clears the count. After one to four
   refusals, notes replace them. While the refusals go on, the next likely ones follow. So the thread gets free.
2. A note is final if the error names an attachment, and no longer comes without it. Otherwise the attachment comes
   back after two answered runs, for a last try.
3. If a prompt without any attachments fails in the same way, they come back at once.

JavaScript has the same rules.
"""

import re
from collections.abc import Callable
from dataclasses import dataclass
from typing import NamedTuple

from ._events import Json

MAX_NAMES = 32
"""A record names only the last attachments of its prompt."""

REFUSALS = (400, 413, 415, 422)

_MAX_UNLIKELY_FAILURES = 3
_ANSWERS_BEFORE_LAST_TRY = 2
# What a library says about an attachment that it cannot send. It then makes no request, so there is no status.
_UNSUPPORTED = re.compile("unsupported|not support|only .{1,80} supported", re.IGNORECASE)
_BLAMED = {  # the first match counts
    "": r"api.?key (not|exp)|credit balance|schema for|\btools[.\[]\d|tool_result\.|_tokens is",
    "unknown": "timeout while|timed out",  # OpenAI and Gemini answer 400 if a good link is slow
    "attachment": (
        r"(?<![\w/-])(invalid_|input_)?"
        r"(image|file|pdf|document|audio|video|media|mime|base64|download|vision|multimodal|provided url)"
        r"(s|ing|_?(url|data|id|type))?(?![\w-])"
    ),
    "size": "too (long|large)|context.(length|window)|token count|payload size",
    "setting": "key|billing|quota|usage|model|tool|function|schema|parameter"
    "|temperature|top_|_tokens|thinking|location",
}


class Call(NamedTuple):
    """How a model call has ended."""

    names: list[str] | None  # of its attachments. Records of earlier versions have none
    models: list[str]  # for which it counts, first the one that was asked. Without any, it counts for all
    status: int | None
    blames: str  # a key of _BLAMED
    text: str
    reason: str  # the text without numbers and ids
    is_answered: bool
    is_other: bool = False  # the failure of another step or of the agent, which may have called a model


@dataclass
class _Rejection:
    reason: str
    turn: int
    is_final: bool
    answers: int = 0  # the runs that have worked since


@dataclass(eq=False)
class File:
    """An attachment of the conversation, and what is known about it."""

    at: int  # the place of its message
    part: Json
    name: str
    sent_as: str = ""  # its name in the last prompt. A host can have converted it
    failures: int = 0
    is_readable: bool = False  # for any model
    is_answered: bool = False  # by any call of this model
    is_accepted: bool = False  # by its last call of a run
    is_last_try: bool = False
    was_rejected: bool = False
    rejection: _Rejection | None = None

    @property
    def link(self) -> str:
        """Its URL or its id at the provider. It is empty for data."""
        source = _object(self.part.get("source"))
        link = str(source.get("value") or "") if source.get("type") != "data" else ""
        return re.sub(r"^.*\bfiles/(?=\w{10})", "", link)  # Gemini quotes only the id

    def is_quoted(self, call: Call) -> bool:
        """Reports whether the error of a call has its link."""
        return bool(self.link) and any(not re.match(r"\w", rest, re.A) for rest in call.text.split(self.link)[1:])


def call_of(record: Json) -> Call:
    """Reads the record of a model step, also one from JavaScript."""
    cause = _object(record.get("cause"))
    status = cause.get("status") or _object(cause.get("members")).get("statusCode")
    text = str(cause.get("message", record.get("error")))[:2000]
    value = record.get("value") or record
    mark = _object(value[0] if isinstance(value, list) else value)  # a list has the chunks of TanStack AI
    otherwise = "size" if status == 413 else "unknown"
    blames = next((what for what, words in _BLAMED.items() if re.search(words, text, re.I | re.A)), otherwise)
    is_refusal = status in REFUSALS or (status in (403, 404) and blames == "attachment")
    if cause.get("name") == "AI_DownloadError":  # it has the mark of the call before
        is_final = status in (400, 401, 403, 404, 410) or re.search("not allowed|exceed", text)
        mark, blames = {}, "attachment" if is_final else "setting"
    elif not (is_refusal if status else _UNSUPPORTED.search(text)):
        blames = ""
    names = [] if mark.get("textOnly") else mark.get("attachments")
    reason, is_answered = re.sub(r"\b\w*\d\w*", "", text), "error" not in record and not record.get("interrupted")
    names = [*map(str, names)] if isinstance(names, list) else None
    return Call(names, mark.get("promptFor", []), status, blames, text, reason, is_answered)


def _object(value: object) -> Json:
    return value if isinstance(value, dict) else {}


class Verdicts:
    """Gets the runs of a branch in their order. A turn is the place of a user's message in the conversation."""

    def __init__(self, messages: list[Json], files: list[File]) -> None:
        self._messages, self.files = messages, files
        self._unrelated: set[str] = set()  # the reasons for which prompts without attachments fail

    def judge(self, made: list[Call], calls: list[Call], end: int) -> None:
        """Takes the calls of the next run, those that count for the model, and the place of its last message."""
        turn = next((at for at in range(end, -1, -1) if self._messages[at]["role"] == "user"), -1)
        files = [file for file in self.files if file.at <= end]
        sent = [file for file in files if not file.rejection or file.rejection.turn == turn]  # a retry has it again
        has, failed = _matcher_of(made, sent), list[tuple[File, Call]]()
        for file in sent:
            has_reply = self._has_reply(file.at, end)
            own = [one for one in calls if has(one, file) and not (one.is_other and has_reply)]
            refusal = next((one for one in reversed(own[-1:] if has_reply else own) if one.blames), None)
            is_answered = any(one.is_answered for one in own)
            file.is_readable |= any(one.is_answered and has(one, file) for one in made)
            file.is_answered |= is_answered
            if refusal and not (is_answered and file.is_accepted and refusal.blames != "attachment"):
                failed.append((file, refusal))
            elif is_answered:
                file.is_accepted, file.is_last_try, file.rejection, file.failures = True, False, None, 0
        suspects = self._suspects(failed)
        self._review(calls, [file for file in files if file not in sent], suspects)
        for file, call in suspects:
            self._blame(file, call, turn, has_worked=file.is_answered and self._has_reply(file.at, end))

    def _suspects(self, failed: list[tuple[File, Call]]) -> list[tuple[File, Call]]:
        signs: list[Callable[[File, Call], object]] = [
            File.is_quoted,
            lambda file, call: file.link and re.search("download|fetch|expired|not (exist|found)", call.text, re.I),
            lambda file, _: not file.is_accepted,
            lambda file, _: not file.is_readable,
            self._is_at_named_place,
        ]
        for sign in signs:
            failed = [one for one in failed if sign(*one)] or failed
        return failed

    def _is_at_named_place(self, file: File, call: Call) -> bool:
        place = re.search(r"content[.\[](\d+)", call.text)
        return place is not None and self._messages[file.at]["content"][int(place[1]) :][:1] == [file.part]

    def _blame(self, file: File, call: Call, turn: int, *, has_worked: bool) -> None:
        is_unrelated = call.reason in self._unrelated
        is_sure = not is_unrelated and (call.blames == "attachment" or (call.blames == "size" and not has_worked))
        is_unlikely = not is_sure and (is_unrelated or call.blames == "setting" or file.is_accepted)
        # After an answer, the result of a tool is the more likely reason.
        allowed = _MAX_UNLIKELY_FAILURES if is_unlikely else 1 if has_worked and not file.is_quoted(call) else 0
        file.failures += 1
        if file.failures > allowed:
            file.rejection, file.was_rejected = _Rejection(call.reason, turn, file.is_last_try or is_sure), True

    def _review(self, calls: list[Call], left_out: list[File], suspects: list[tuple[File, Call]]) -> None:
        """Gives attachments back, by the rules 2 and 3."""
        has_answer, reasons = any(one.is_answered for one in calls), {one.reason for one in calls if one.blames}
        if calls and not suspects:
            self._unrelated = set() if has_answer else reasons
        for file, rejection in ((file, file.rejection) for file in left_out if file.rejection):
            if rejection.reason not in reasons:
                rejection.answers += has_answer
                if rejection.answers == _ANSWERS_BEFORE_LAST_TRY and not rejection.is_final:
                    file.rejection, file.is_last_try = None, True
            elif rejection.answers == 0:
                if self._unrelated and not suspects:
                    file.rejection, file.is_last_try, file.failures = None, False, 0
                elif all(other.is_answered and not other.is_quoted(call) for other, call in suspects):
                    rejection.is_final = False  # no new attachment explains the error

    def _has_reply(self, after: int, end: int) -> bool:
        return any(self._messages[at]["role"] == "assistant" for at in range(after + 1, end + 1))


def _matcher_of(calls: list[Call], files: list[File]) -> Callable[[Call, File], bool]:
    """Returns a function that tells whether a call had an attachment.

    A library can download or convert one, so unknown names stand for the last attachments that no call names.
    """
    lists, known = [call.names or [] for call in calls], {file.name for file in files}
    named = {name for names in lists for name in names}
    unknown = (name for name in reversed(max([[], *lists], key=len)) if name not in known)
    found = {file: file.name if file.name in named else next(unknown, None) for file in reversed(files)}
    for file, name in found.items():
        file.sent_as = name or file.sent_as

    def has(call: Call, file: File) -> bool:
        if call.names is None:  # an earlier version, or a call before the first attachment came by steering
            return not (call.is_answered and named)
        return found[file] in call.names if found[file] else len(call.names) >= MAX_NAMES

    return has
