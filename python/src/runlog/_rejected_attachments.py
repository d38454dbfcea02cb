"""Finds the attachments that a model provider has rejected in earlier runs, and replaces them in prompts.

The conversation keeps such an attachment, and the runs after it must not fail, too. So the record of each model call
names the attachments of its prompt, by digests. This module reads these records, and `Verdicts` in
`_rejected_attachment_detection` decides. It sets `rejection` on each attachment that must be replaced.

An "export" is a prompt that a node has built from the conversation, in the format of a provider. It can spell an
attachment differently than the conversation does, and the digests must still agree.
"""

import base64
import hashlib
import re
from collections.abc import Collection, Sequence
from typing import Any

from ._api_types import JsonObject
from ._cluster._nodes import logger
from ._earlier_run_records import EarlierRecords, run_of_message
from ._events import has_summary
from ._prompt_sanitizing import ATTACHMENT_PLACEHOLDER
from ._rejected_attachment_detection import (
    MAX_NAMES,
    REJECTION_STATUSES,
    Attachment,
    ModelCall,
    Verdicts,
    model_call_of,
)
from ._steps._execution import Execution

_MODEL_STEP = re.compile("(^|/)model[#:][^/]*$")
# A node's export of a prompt turns a text file into this line, followed by its text.
_TEXT_FILE_HEAD = re.compile(r"^\[\w+ (?:text/|application/json).{0,999}\]\n(?!\[left out)", re.MULTILINE)
# The fields that lead to the data, the URL or the id of an attachment, in the forms of all libraries.
_CONTENT_FIELDS = (
    *("source", "image_url", "image", "file", "input_audio", "inlineData", "inline_data", "fileData", "file_data"),
    *("value", "data", "base64", "url", "file_url", "fileUri", "file_uri", "file_id", "reference"),
)


class RejectedMessages(set[str]):
    """The ids of the messages with attachments that a provider has rejected."""

    def __init__(self, conversation: Sequence[JsonObject] = (), files: Collection[Attachment] = ()) -> None:
        super().__init__(conversation[file.index]["id"] for file in files if file.rejection)
        self.conversation, self.files = conversation, files

    def with_placeholders(self, prompt: list[Any], placeholder: JsonObject = ATTACHMENT_PLACEHOLDER) -> list[Any]:
        """Returns a prompt with a placeholder instead of each rejected attachment."""
        if not self:
            return prompt
        unwanted = self._find(prompt)

        def replaced(part: Any) -> Any:
            if isinstance(part, list):
                return [*map(replaced, part)]
            return {**placeholder} if id(part) in unwanted else part

        return [one | {"content": replaced(one["content"])} if _parts_of(one) else one for one in prompt]

    def _find(self, prompt: list[Any]) -> set[int]:
        """Returns the `id` of each rejected part. It finds them by their content, and equal ones by their order.

        A host can have resized or uploaded a file. Then it is among the unknown parts of the same message.
        """
        unmatched = [*self.files]
        originals: dict[int, Attachment] = {}  # by the `id` of a part
        # First match the parts that are unchanged, from the newest to the oldest.
        for part in reversed([part for one in prompt for part in attachments_of(one)]):
            name = attachment_name(part)
            if file := next((one for one in reversed(unmatched) if one.name == name), None):
                originals[id(part)] = file
                unmatched.remove(file)
        # A rejected file without a match may have been converted. Look at the unmatched parts of its message.
        for rejected in (file for file in unmatched if file.rejection):
            copy = _copy_of(self.conversation[rejected.index], self.conversation, prompt)
            converted = [id(part) for part in attachments_of(copy) if id(part) not in originals]
            files = [file for file in unmatched if file.index == rejected.index]
            for index, part_id in enumerate(converted):
                # If the numbers differ, nobody knows which part is which. Then all count as rejected.
                originals[part_id] = files[index] if len(files) == len(converted) else rejected
        return {part for part, file in originals.items() if file.rejection}


def _copy_of(message: JsonObject, conversation: Sequence[JsonObject], prompt: list[Any]) -> object:
    """Finds the copy of an earlier message in a host's prompt by its text, or else by its position."""
    logged = [one for one in conversation if _parts_of(one)]
    prompted = [one for one in prompt if _parts_of(one)]
    text = _whole_text_of(message)
    logged_alike = [one for one in logged if _whole_text_of(one) == text]
    prompted_alike = [one for one in prompted if _whole_text_of(one) == text]
    # Pair messages with the same text from the end. As a fallback, pair all by position if none was added or removed.
    pairs = [*zip(reversed(logged_alike), reversed(prompted_alike), strict=False)]
    if len(logged) == len(prompted):
        pairs += zip(logged, prompted, strict=True)
    # The last user message of the prompt belongs to this run, so it cannot be the copy of an earlier message.
    return next((copy for one, copy in pairs if one is message and copy is not prompted[-1]), None)


def _whole_text_of(message: object) -> str:
    return "".join(map(_text_of, _parts_of(message)))


def _parts_of(message: object) -> list[Any]:
    """Returns the content parts of a user message, in the form of any library. Other messages have none."""
    if not isinstance(message, dict) or message.get("role", "user") != "user" or message.get("type") == "reasoning":
        return []
    content = message.get("content", message.get("parts"))
    if isinstance(content, str):
        return [content]
    return content if isinstance(content, list) else []


def _text_of(part: object) -> str:
    text = part.get("text") if isinstance(part, dict) else part
    return text if isinstance(text, str) else ""


def attachments_of(message: object) -> list[JsonObject]:
    """Returns the attachments of a user message."""
    return [*filter(is_attachment, _parts_of(message))]


def is_attachment(part: object) -> bool:
    """Reports whether a part of a message is an attachment. The parts of Gemini have no type."""
    if not isinstance(part, dict):
        return False
    if not part.get("type"):
        return bool(_content_of(part))
    return not re.search("text$|^tool_", str(part["type"]))


def attachment_name(part: JsonObject) -> str:
    """Returns a digest that is the same for all spellings of base64. Of a large file it takes only samples."""
    text = _content_of(part) or str(part.get("id", ""))
    # Base64 can be wrapped in lines, and can have a prefix such as `data:image/png;base64,`. Both are ignored.
    if "\n" in text or " " in text:
        text = "".join(text.split())
    start = text.find(",") + 1 if text.startswith("data:") else 0  # a slice would copy the file
    # A URL or a provider's file id is short, so it is hashed whole.
    is_link = re.match(r"\w{2,5}:|file", text[start : start + 6])
    text = text[start:] if is_link else _samples_of(text, start)
    return hashlib.sha256(text.encode(errors="replace")).hexdigest()[:8]


def _samples_of(text: str, start: int) -> str:
    """Returns the length of the base64 from `start` on, both its ends, and about 1,024 characters from all over it."""
    padding = text.find("=", start)
    end = padding if padding >= 0 else len(text)
    # Unless the length is a multiple of 4, the last character has unused bits. An export clears them, so skip it.
    if (end - start) % 4:
        end -= 1
    length = end - start
    head = text[start : min(start + 1024, end)]
    tail = text[max(start, end - 1024) : end]
    stride = (length >> 10) + 1
    # The alphabets of base64 differ in these characters.
    return re.sub("[-_+]", "/", f"{length}{head}{tail}{text[start:end:stride]}")


def _content_of(part: object) -> str | None:
    if isinstance(part, dict):
        return next((_content_of(part[name]) for name in _CONTENT_FIELDS if part.get(name)), None)
    if isinstance(part, bytes):
        return base64.b64encode(part).decode()
    return part if isinstance(part, str) else None


def files_in(prompt: object) -> list[JsonObject]:
    """Returns the attachments of a prompt, with the text files of an export."""
    parts: list[JsonObject] = []
    for message in prompt if isinstance(prompt, list) else [prompt]:
        for part in _parts_of(message):
            if is_attachment(part):
                parts.append(part)
            else:
                parts += [{"data": head} for head in _TEXT_FILE_HEAD.findall(_text_of(part))]
    return parts


def prompt_mark_of(execution: Execution, prompt: object, model: str | None) -> JsonObject:
    """Returns the fields that name the attachments of a prompt in its record.

    A program can build its prompt for one model, and then send it to another one, such as a fallback. That prompt has
    the placeholders of the first model (`expected_models`), so the outcome of the call counts for both. `promptFor`
    lists the called model first, and then those other models.
    """
    if parts := files_in(prompt):
        others = () if model in execution.expected_models else sorted(execution.expected_models)
        return {
            "attachments": [*map(attachment_name, parts[-MAX_NAMES:])],
            "promptFor": [model, *others] if model else [],
        }
    # A prompt without attachments is worth recording only if the conversation has some.
    return {"textOnly": True} if any(map(attachments_of, execution.branch["messages"])) else {}


async def read_rejected(execution: Execution, messages: list[JsonObject], model: str | None) -> RejectedMessages:
    """Returns the earlier messages with attachments that a model has rejected. Without a name, all models count."""
    if model:
        execution.expected_models.add(model)
    # `newest` is the index of the newest user message.
    newest = max((index for index, one in enumerate(messages) if one["role"] == "user"), default=0)
    files = [
        Attachment(index, part, attachment_name(part))
        for index, one in enumerate(messages)
        for part in attachments_of(one)
    ]
    # Only an attachment from before the newest user message can have been rejected in an earlier run.
    if files and files[0].index < newest:
        await _judge_earlier_runs(
            execution.singleton(EarlierRecords), messages, newest, Verdicts(messages, files), model
        )
    # Warn only until a run has succeeded with the placeholder. `successes` counts those runs.
    if any(file.rejection and file.rejection.successes == 0 for file in files):
        run_id = execution.held_run.run_id
        logger.warning("run %s leaves out attachments, because a provider has rejected a prompt with them", run_id)
    return RejectedMessages(messages, files)


async def read_ahead(execution: Execution, messages: list[JsonObject]) -> None:
    """Reads the last run before this one. Usually `read_rejected` then needs no request."""
    earlier = execution.singleton(EarlierRecords)
    if any(map(attachments_of, messages[:-1])) and (run_ids := await earlier.run_ids()):
        await earlier.cached(_calls_of, run_ids[-1])


async def _judge_earlier_runs(
    earlier: EarlierRecords, messages: list[JsonObject], newest: int, verdicts: Verdicts, model: str | None
) -> None:
    """Reads the earlier runs, back to one whose calls succeeded with all attachments, and applies the rules to them.

    The status of a run does not tell how its model calls have ended, because an agent can catch the error.
    """
    run_ids = await earlier.run_ids()
    known = {*run_ids}
    index_by_id = {one["id"]: index for index, one in enumerate(messages)}
    last_reply_index = {
        run_of_message(one["id"], known): index for index, one in enumerate(messages) if one["role"] == "assistant"
    }

    # Collect the runs from the newest to the oldest. The rules are then applied in the opposite order.
    runs = []
    for run_id in reversed(run_ids):
        # `cached` returns JSON, in which each ModelCall has become a list.
        all_calls = [ModelCall(*call) for call in await earlier.cached(_calls_of, run_id)]
        # `call.models` lists the models for which a call counts. An empty list stands for all models.
        calls = [call for call in all_calls if not model or not call.models or model in call.models]
        # `end` is the index in `messages` of this run's last message, or -1 if none is known. So the run can have sent
        # only the attachments up to `end`.
        end = last_reply_index.get(run_id, -1)
        has_succeeded = all(call.has_succeeded for call in calls)
        if end < 0 or not has_succeeded:  # an attachment can have come by steering, after the last reply
            end = max(end, index_by_id.get(await earlier.cached(_last_id_of, run_id), -1))
        if end < 0 and has_summary(messages):
            break  # the summary covers this run and the older ones
        # Skip a run without messages in this conversation. Also skip a run of the current user message: this run is
        # its retry, and gets the same prompt.
        if not 0 <= end < newest:
            continue
        runs.append((all_calls, calls, end))
        names = [file.name for file in verdicts.attachments if file.index <= end]
        # Older runs do not matter if this one had no attachments yet, or has succeeded with all of them.
        if not names or (has_succeeded and any(call.names == names for call in calls)):
            break
    for run in reversed(runs):
        # `judge` updates `rejection` on the attachments, from the outcomes of one run's calls.
        verdicts.judge(*run)


async def _calls_of(earlier: EarlierRecords, run_id: str) -> list[ModelCall]:
    """Returns the model calls of a run that have succeeded or were rejected."""
    calls: list[ModelCall] = []
    # The failures of other steps, and of the agent itself. That code may have called a model without a model step.
    others: list[ModelCall] = []
    has_failed = False
    async for record in earlier.records_of(run_id):
        has_failed |= "failure" in record
        if _MODEL_STEP.search(str(record.get("step"))):
            calls.append(model_call_of(record))
        elif cause := record.get("failure") or record.get("cause"):
            # `is_other` makes this weaker evidence: it does not count against an attachment to which a model has
            # replied.
            others.append(model_call_of({"error": "", "cause": cause})._replace(is_other=True))

    # `models[0]` is the model that was called, and `models[1:]` are the models for which its prompt was built (see
    # `prompt_mark_of`). Suppose that a run builds a prompt for A, gets a reply from A, and also sends the prompt to B,
    # which rejects it. A must keep the attachments. So remove each model that has replied (`served`) from all
    # `models[1:]`. A run that has failed gets no such exception.
    served = {call.models[0] for call in calls if call.models and call.has_succeeded and not has_failed}
    for call in calls:
        call.models[1:] = [model for model in call.models[1:] if model not in served]
    # If no model step has failed, other code may have called a model. Its error counts if it blames an attachment.
    if all(call.has_succeeded for call in calls):
        calls += [call for call in others if call.status in REJECTION_STATUSES and call.blamed == "attachment"]
    # `blamed` names what the error blames, such as "attachment" or "size". It is empty unless the prompt was rejected.
    return [call for call in calls if call.has_succeeded or call.blamed]


async def _last_id_of(earlier: EarlierRecords, run_id: str) -> str:
    """Returns the id of the last message at the end of a run, or "" if there is none."""
    last = (await earlier.read(run_id, "/transcript", scope="branch", messages=1)).get("messages")
    return str(last[-1]["id"]) if last else ""
