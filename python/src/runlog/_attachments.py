"""A provider can reject an attachment. The conversation keeps it, and the runs after it must not fail, too."""

import base64
import hashlib
import re
from collections.abc import Collection, Sequence
from typing import Any

from ._conversation import LEFT_OUT
from ._earlier_records import EarlierRecords, writer_of
from ._events import Json
from ._steps._execution import Execution
from ._verdicts import MAX_NAMES, Call, File, Verdicts, call_of

_MODEL_STEP = re.compile("(^|/)model[#:][^/]*$")
# The members that lead to the data, the URL or the id of an attachment, in the forms of all libraries.
_HOLDERS = (
    *("source", "image_url", "image", "file", "input_audio", "inlineData", "inline_data", "fileData", "file_data"),
    *("value", "data", "base64", "url", "file_url", "fileUri", "file_uri", "file_id", "reference"),
)


class RejectedMessages(set[str]):
    """The ids of the messages with attachments that a provider has rejected."""

    def __init__(self, conversation: Sequence[Json] = (), files: Collection[File] = ()) -> None:
        super().__init__(conversation[file.at]["id"] for file in files if file.rejection)
        rejected = {id(file.part) for file in files if file.rejection}
        parts = ((one["id"], part) for one in conversation if rejected for part in attachments_of(one))
        self.attachments = [(message_id, name_of(part), id(part) in rejected) for message_id, part in parts]
        """For each one of the conversation: the id of its message, its name, and whether it is rejected."""
        self.suspected = [conversation[at] for at in {file.at for file in files if file.was_rejected}]
        """The messages that have had a note in some prompt. Their attachments can have come back since."""

    def with_notes(self, prompt: list[Any], note: Json = LEFT_OUT) -> list[Any]:
        """Returns a prompt with notes in their place. It finds them by their content, and equal ones by their order."""
        verdicts: dict[str, list[bool]] = {}
        for _, name, is_rejected in self.attachments:
            verdicts.setdefault(name, []).append(is_rejected)

        def noted(part: Any) -> Any:
            return {**note} if is_attachment(part) and (verdicts.get(name_of(part)) or [False]).pop() else part

        return [
            one | {"content": [*map(noted, one["content"][::-1])][::-1]} if self and attachments_of(one) else one
            for one in reversed(prompt)
        ][::-1]


def attachments_of(message: object) -> list[Json]:
    """Returns those of a user's message."""
    if not isinstance(message, dict) or message.get("role", "user") != "user":
        return []
    content = message.get("content", message.get("parts"))
    return [*filter(is_attachment, content)] if isinstance(content, list) else []


def is_attachment(part: object) -> bool:
    """Reports whether a part of a message is one. The parts of Gemini have no type."""
    if not isinstance(part, dict):
        return False
    return not re.search("text$|^tool_", str(part["type"])) if part.get("type") else bool(_content_of(part))


def name_of(part: Json) -> str:
    """Returns a digest that is the same for all spellings of base64. Of a large file it takes only samples."""
    text = _content_of(part) or str(part.get("id", ""))
    if "\n" in text or " " in text:
        text = "".join(text.split())
    start = text.find(",") + 1 if text.startswith("data:") else 0  # a slice would copy the file
    if not re.match(r"\w{2,5}:|file", text[start : start + 6]):
        end = padding if (padding := text.find("=", start)) >= 0 else len(text)
        if (end - start) % 4:
            end -= 1  # the export clears the unused bits of that character
        head, tail = text[start : min(start + 1024, end)], text[max(start, end - 1024) : end]
        text = re.sub("[-_+]", "/", f"{end - start}{head}{tail}{text[start : end : ((end - start) >> 10) + 1]}")
    else:
        text = text[start:]
    return hashlib.sha256(text.encode(errors="replace")).hexdigest()[:8]


def _content_of(part: object) -> str | None:
    if isinstance(part, dict):
        return next((_content_of(part[name]) for name in _HOLDERS if part.get(name)), None)
    if isinstance(part, bytes):
        return base64.b64encode(part).decode()
    return part if isinstance(part, str) else None


def mark_of(execution: Execution, prompt: object) -> Json:
    """Returns a member for the outcome of a model step, which names the attachments of its prompt."""
    parts = [part for one in (prompt if isinstance(prompt, list) else [prompt]) for part in attachments_of(one)]
    if parts:
        return {"attachments": [*map(name_of, parts[-MAX_NAMES:])]}
    return {"textOnly": True} if any(map(attachments_of, execution.branch["messages"])) else {}


async def read_rejected(execution: Execution, messages: list[Json]) -> RejectedMessages:
    """Returns the earlier messages with attachments that a provider has rejected."""
    newest = max((at for at, one in enumerate(messages) if one["role"] == "user"), default=0)
    if files := [File(at, part, name_of(part)) for at in range(newest) for part in attachments_of(messages[at])]:
        await _follow(execution, messages, newest, Verdicts(messages, files))
    return RejectedMessages(messages, files)


async def _follow(execution: Execution, messages: list[Json], newest: int, verdicts: Verdicts) -> None:
    """Reads an earlier run if an attachment has no verdict yet, or if the run has said nothing.

    The status of a run does not tell how its model calls have ended, because an agent can catch the error.
    """
    earlier = EarlierRecords(execution)
    run_ids = await earlier.run_ids()
    known, places, end = {*run_ids}, {one["id"]: at for at, one in enumerate(messages)}, -1
    spoken = {writer_of(one["id"], known): at for at, one in enumerate(messages) if one["role"] == "assistant"}
    first = max((n for n, run_id in enumerate(run_ids) if spoken.get(run_id, newest) < verdicts.files[0].at), default=0)
    unanswered = max(
        (at for at in range(newest) if messages[at]["role"] == messages[at + 1]["role"] == "user"), default=-1
    )
    for run_id in run_ids[first:]:
        if end > unanswered and not verdicts.is_open(newest):
            break
        if run_id in spoken and not verdicts.is_open(spoken[run_id]):
            continue
        calls, last_id = await earlier.once(_outcome_of, run_id)
        if (end := max(spoken.get(run_id, -1), places.get(last_id, -1))) >= newest:
            break  # a retry gets the prompt of the run that has failed
        if end >= 0:
            verdicts.judge([Call(*call) for call in calls], end)


async def _outcome_of(earlier: EarlierRecords, run_id: str) -> tuple[list[Call], str]:
    """Returns the model calls of a run, and the id of its last message."""
    calls, others = list[Call](), list[Call]()
    async for record in earlier.of(run_id):
        if _MODEL_STEP.search(str(record.get("step"))):
            calls.append(call_of(record))
        elif cause := record.get("failure") or record.get("cause"):
            others.append(call_of({"error": "", "cause": cause})._replace(is_other=True))
    if all(call.is_answered for call in calls):
        calls += [call for call in others if call.blames == "attachment"]
    last = (await earlier.read(run_id, "/transcript", scope="branch", messages=1)).get("messages")
    return calls, last[-1]["id"] if last else ""
