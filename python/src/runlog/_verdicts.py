"""Decides from the model calls of earlier runs which attachments a provider has rejected.

A refused prompt puts its most likely attachments under suspicion, and the next prompt has notes for them. If that one
fails in the same way, they come back. If it is answered, the notes stay. JavaScript has the same rules.
"""

import re
from collections.abc import Callable
from dataclasses import dataclass
from typing import NamedTuple

from ._events import Json

MAX_NAMES = 32
"""A record names only the last attachments of its prompt."""

_MAX_IDLE_RUNS = 10  # that tell nothing about an attachment. Their agent may use no model steps at all
_MAX_UNSURE_FAILURES = 3  # then one prompt goes without the attachment, so that no wording blocks a thread for ever
# What a library says about an attachment that it cannot send. It then makes no request, so there is no status.
_UNSUPPORTED = re.compile("unsupported|not support|only .{1,80} supported", re.IGNORECASE)
_BLAMED = {  # the first match counts
    "": r"api.?key (not|exp)|credit balance|schema for|\btools[.\[]\d|tool_result\.|model_not_found",
    "attachment": (
        r"(?<![\w/-])(invalid_|input_)?"
        r"(image|file|pdf|document|audio|video|media|mime|base64|download|vision|multimodal)"
        r"(s|ing|_?(url|data|id|type))?(?![\w-])"
    ),
    "prompt": "too (long|large)|context.(length|window)",
    "setting": "key|billing|quota|usage|model|tool|function|schema|parameter"
    "|temperature|top_|_tokens|thinking|location",
}


class Call(NamedTuple):
    """How a model call has ended."""

    names: list[str] | None  # of its attachments. Records of earlier versions have none
    blames: str  # a key of _BLAMED
    text: str
    reason: str  # the text without numbers and ids
    is_answered: bool
    is_other: bool = False  # the failure of another step or of the agent, which may have called a model


class _Rejection(NamedTuple):
    reason: str
    turn: int
    is_unsure: bool


@dataclass(eq=False)
class File:
    """An attachment of the conversation, and what is known about it."""

    at: int  # the place of its message
    part: Json
    name: str
    runs_left: int = _MAX_IDLE_RUNS  # 0 once it has a verdict
    failures: int = 0
    is_answered: bool = False  # by any call
    is_accepted: bool = False  # by the last call of a run
    is_last_try: bool = False
    was_rejected: bool = False
    rejection: _Rejection | None = None

    @property
    def link(self) -> str:
        """Its URL or its id at the provider. It is empty for data."""
        source = self.part.get("source")
        return str(source.get("value") or "") if isinstance(source, dict) and source.get("type") != "data" else ""

    def is_quoted(self, call: Call) -> bool:
        """Reports whether the error of a call has its link."""
        return bool(self.link) and self.link in call.text


def call_of(record: Json) -> Call:
    """Reads the record of a model step, also one from JavaScript."""
    cause = _object(record.get("cause"))
    status = cause.get("status") or _object(cause.get("members")).get("statusCode")
    text = str(cause.get("message", record.get("error")))[:2000]
    value = record.get("value") or record
    mark = _object(value[0] if isinstance(value, list) else value)  # a list has the chunks of TanStack AI
    blames = next((what for what, words in _BLAMED.items() if re.search(words, text, re.I | re.A)), "prompt")
    is_refusal = status in (400, 413, 415, 422) or (status == 404 and blames == "attachment")
    if cause.get("name") == "AI_DownloadError":  # it has the mark of the call before
        is_final = status in (400, 401, 403, 404, 410) or re.search("not allowed|exceed", text)
        mark, blames = {}, "attachment" if is_final else "setting"
    elif not (is_refusal if status else _UNSUPPORTED.search(text)):
        blames = ""
    names = [] if mark.get("textOnly") else mark.get("attachments")
    reason, is_answered = re.sub(r"\b\w*\d\w*", "", text), "error" not in record and not record.get("interrupted")
    return Call([*map(str, names)] if isinstance(names, list) else None, blames, text, reason, is_answered)


def _object(value: object) -> Json:
    return value if isinstance(value, dict) else {}


class Verdicts:
    """Gets the runs of a branch in their order. A turn is the place of a user's message in the conversation."""

    def __init__(self, messages: list[Json], files: list[File]) -> None:
        self._messages, self.files = messages, files
        self._unrelated: set[str] = set()  # the reasons for which prompts without new attachments fail

    def is_open(self, said: int) -> bool:
        """Reports whether an attachment before the next reply has no verdict yet. It can have come by steering."""
        return any(file.runs_left > 0 and not self._has_reply(said, file.at) for file in self.files)

    def judge(self, calls: list[Call], end: int) -> None:
        """Takes the calls of the next run. `end` is the place of its last message."""
        turn = next((at for at in range(end, -1, -1) if self._messages[at]["role"] == "user"), -1)
        files = [file for file in self.files if file.at <= end]
        sent = [file for file in files if not file.rejection or file.rejection.turn == turn]  # a retry has it again
        has, failed = _matcher_of(calls, sent), list[tuple[File, Call]]()
        for file in sent:
            has_reply = self._has_reply(file.at, end)
            own = [one for one in calls if (one.is_answered or one.blames) and has(one, file)]
            own = [one for one in own if not (one.is_other and has_reply)]
            call = next((one for one in reversed(own[-1:] if has_reply else own) if one.blames), None)
            file.is_answered |= any(one.is_answered for one in own)
            if call and (not file.is_accepted or call.blames == "attachment"):
                failed.append((file, call))
            elif own and own[-1].is_answered:
                file.is_accepted, file.rejection, file.runs_left, file.failures = True, None, 0, 0
        for file, call in self._suspects(failed):
            is_unsure = not file.is_last_try and (call.blames == "setting" or call.reason in self._unrelated)
            # After an answer, the result of a tool is the more likely reason.
            has_worked = file.is_answered and self._has_reply(file.at, end) and not file.is_quoted(call)
            file.runs_left, file.failures = _MAX_IDLE_RUNS, file.failures + 1
            if file.failures > (_MAX_UNSURE_FAILURES if is_unsure else 1 if has_worked else 0):
                file.rejection, file.was_rejected = _Rejection(call.reason, turn, is_unsure), True
        suspects = [file for file in sent if file.failures or not file.is_answered]
        self._review(calls, files, turn, lambda call: any(has(call, file) for file in suspects))

    def _suspects(self, failed: list[tuple[File, Call]]) -> list[tuple[File, Call]]:
        signs: list[Callable[[File, Call], object]] = [
            File.is_quoted,
            lambda file, _: not file.is_accepted,
            lambda file, _: not file.is_answered,
            lambda file, _: file.is_accepted and file.link,  # it can have expired
            self._is_at_named_place,
        ]
        for sign in signs:
            failed = [one for one in failed if sign(*one)] or failed
        return failed

    def _is_at_named_place(self, file: File, call: Call) -> bool:
        place = re.search(r"content[.\[](\d+)", call.text)
        return place is not None and self._messages[file.at]["content"][int(place[1]) :][:1] == [file.part]

    def _review(self, calls: list[Call], files: list[File], turn: int, has_suspect: Callable[[Call], bool]) -> None:
        """Gives an attachment back if a prompt without it fails in the same way."""
        has_answer, works = any(one.is_answered for one in calls), all(one.is_answered for one in calls)
        main = calls[:1] if has_answer and self._has_reply(turn, turn + 1) else calls  # not a title after the reply
        reasons = {call.reason for call in main if call.blames and not has_suspect(call)}
        self._unrelated = set() if works else self._unrelated | reasons
        for file in (file for file in files if file.runs_left > 0):
            if (rejection := file.rejection) and rejection.reason in reasons:
                file.rejection, file.failures, file.is_last_try = None, 0, False
            elif rejection and rejection.is_unsure and rejection.turn < turn and has_answer:
                file.rejection, file.is_last_try = None, True  # somebody may have repaired the setting just then
            elif rejection and works and has_answer:
                file.runs_left = 0
            elif works or has_answer:
                file.runs_left -= 1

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

    def has(call: Call, file: File) -> bool:
        if call.names is None:  # an earlier version, or a call before the first attachment came by steering
            return not (call.is_answered and named)
        return found[file] in call.names if found[file] else len(call.names) >= MAX_NAMES

    return has
