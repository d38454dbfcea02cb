"""Reads from the step records of an ended run how its model calls have ended.

If a provider rejects an attachment, each later turn would send it again and fail, too. So a later run reads these
outcomes, and `_rejected_attachment_detection.py` decides from them which attachments get a placeholder.

Providers have no common error code for an attachment that they cannot read. So the HTTP status says whether a prompt
was rejected, and the words of the error say what it *blames*.

The *prompt mark* is the part of a model step's record that names the prompt's attachments and models.
"""

import re
from typing import NamedTuple

from .._api_types import JsonObject
from .._earlier_turn_records import EarlierRecords

MAX_NAMES = 32
"""A prompt mark names only so many attachments, the last ones of its prompt. So a full list may lack older ones."""

_MODEL_STEP = re.compile("(^|/)model[#:][^/]*$")
_REJECTION_STATUSES = (400, 413, 415, 422)
# What a library says about an attachment that it cannot send. It then makes no request, so there is no status.
_UNSUPPORTED = re.compile("unsupported|not support|only .{1,80} supported", re.IGNORECASE)
# What the text of an error blames. The first match counts.
# - "": certainly no attachment, for example an invalid API key. The call does not count as rejected.
# - "unknown": the text does not show whether an attachment is the cause.
# - "attachment", "size": an attachment, or the size of the prompt.
# - "setting": probably the account or a parameter of the request, so an attachment is an unlikely cause.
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

    attachment_names: list[str] | None
    """The attachments that the prompt mark names. It is None if an old record has no names."""
    models: list[str]
    """The model that was called, and then the other models for which its prompt was built. It can be empty.

    For example, a program builds a prompt for A, and then sends it to the fallback B. That gives [B, A].
    """
    status: int | None
    blamed: str
    """A key of `_ERROR_PATTERNS`, such as "attachment" or "size". It is empty unless the prompt was rejected."""
    error_text: str
    reason: str
    """The error's text without numbers and ids, so that the errors of two calls can be compared."""
    has_succeeded: bool
    is_outside_model_step: bool = False
    """Whether this is the failure of another step or of the agent. That code may have called a model."""

    def counts_for(self, model: str | None) -> bool:
        """Returns whether the outcome says something about a model. If either side names no model, it does."""
        return not model or not self.models or model in self.models


async def model_calls_of_run(earlier: EarlierRecords, run_id: str) -> list[ModelCall]:
    """Returns the model calls of a run that have succeeded or were rejected."""
    calls: list[ModelCall] = []
    other_failures: list[ModelCall] = []
    has_run_failed = False
    async for record in earlier.records_of(run_id):
        has_run_failed |= "failure" in record  # such a record has the exception of the agent itself
        if _MODEL_STEP.search(str(record.get("step"))):
            calls.append(_model_call_of(record))
        elif cause := record.get("failure") or record.get("cause"):
            other_failures.append(_model_call_of({"error": "", "cause": cause})._replace(is_outside_model_step=True))

    if not has_run_failed:
        _exempt_models_that_replied(calls)
    # If no model step has failed, other code may have called a model directly. Only a clear rejection counts there.
    if all(call.has_succeeded for call in calls):
        calls += filter(_clearly_rejects_attachment, other_failures)
    return [call for call in calls if call.has_succeeded or call.blamed]


def _exempt_models_that_replied(calls: list[ModelCall]) -> None:
    """Keeps the calls of other models from counting for a model that has replied in this run.

    Example: a run builds a prompt for A, gets a reply from A, and also sends the prompt to B, which rejects it. A must
    keep the attachments. So the `models` of the second call change from [B, A] to [B].
    """
    replied = {call.models[0] for call in calls if call.models and call.has_succeeded}
    for call in calls:
        call.models[1:] = [model for model in call.models[1:] if model not in replied]


def _clearly_rejects_attachment(call: ModelCall) -> bool:
    return call.status in _REJECTION_STATUSES and call.blamed == "attachment"


def _model_call_of(record: JsonObject) -> ModelCall:
    """Reads the record of a model step, also one from JavaScript."""
    cause = _object(record.get("cause"))
    status = cause.get("status") or _object(cause.get("members")).get("statusCode")
    text = str(cause.get("message", record.get("error")))[:2000]
    if cause.get("name") == "AI_DownloadError":
        # The AI SDK could not download an attachment, and made no request. So ignore the record's prompt mark, which is
        # that of an earlier prompt.
        prompt_mark: JsonObject = {}
        blamed = "attachment" if _is_lasting_download_error(text, status) else "setting"
    else:
        prompt_mark = _prompt_mark_in(record)
        blamed = _blamed_by(text, status) if _is_rejection(text, status) else ""
    return ModelCall(
        attachment_names=_attachment_names_in(prompt_mark),
        models=prompt_mark.get("promptFor", []),
        status=status,
        blamed=blamed,
        error_text=text,
        reason=re.sub(r"\b\w*\d\w*", "", text),
        has_succeeded="error" not in record and not record.get("interrupted"),
    )


def _prompt_mark_in(record: JsonObject) -> JsonObject:
    """Returns the fields that describe the prompt. A finished step has them in its value, a failed one at the top."""
    value = record.get("value") or record
    return _object(value[0] if isinstance(value, list) else value)  # a list has the chunks of TanStack AI


def _attachment_names_in(prompt_mark: JsonObject) -> list[str] | None:
    if prompt_mark.get("textOnly"):
        return []
    names = prompt_mark.get("attachments")
    return [*map(str, names)] if isinstance(names, list) else None


def _is_lasting_download_error(text: str, status: object) -> bool:
    return status in (400, 401, 403, 404, 410) or bool(re.search("not allowed|exceed", text))


def _is_rejection(text: str, status: object) -> bool:
    """Returns whether the prompt itself was rejected, unlike in an outage."""
    if not status:
        return bool(_UNSUPPORTED.search(text))
    # 403 and 404 have other causes, such as a wrong model name. They count only if the text names an attachment.
    return status in _REJECTION_STATUSES or (status in (403, 404) and _blamed_by(text, status) == "attachment")


def _blamed_by(text: str, status: object) -> str:
    """Returns the key of `_ERROR_PATTERNS` for an error."""
    for blamed, pattern in _ERROR_PATTERNS.items():
        if re.search(pattern, text, re.I | re.A):
            return blamed
    return "size" if status == 413 else "unknown"


def _object(value: object) -> JsonObject:
    return value if isinstance(value, dict) else {}
