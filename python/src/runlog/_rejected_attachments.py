"""Keeps an attachment that a model's provider has rejected out of the prompts of later runs.

A user sends a broken PDF, and run 1 fails. The PDF stays in the conversation, so run 2 would fail, too. Therefore:

1. In run 1, the record of the model call names the PDF by a digest.
2. Run 2 reads that record before it builds its prompt, and puts a placeholder where the PDF was.
"""

from ._api_types import JsonObject
from ._attachments._attachment_error_classification import MAX_NAMES, model_calls_of_run
from ._attachments._attachment_rejection_state import Attachment
from ._attachments._placeholders import RejectedMessages
from ._attachments._prompt_attachment_hashes import attachment_name, attachments_of, files_in
from ._attachments._rejected_attachment_detection import RejectedAttachmentDetector
from ._attachments._runs_with_rejection_evidence import read_relevant_runs
from ._cluster._nodes import logger
from ._earlier_turn_records import EarlierRecords
from ._steps._execution import Execution


def prompt_mark_of(execution: Execution, prompt: object, model: str | None) -> JsonObject:
    """Returns the fields that name the attachments of a prompt in its record."""
    if parts := files_in(prompt):
        prompt_for = _models_of_prompt(execution, model)
        return {"attachments": [*map(attachment_name, parts[-MAX_NAMES:])], "promptFor": prompt_for}
    # A prompt without attachments is worth recording only if the conversation has some.
    return {"textOnly": True} if any(map(attachments_of, execution.recent_messages)) else {}


async def read_rejected(execution: Execution, messages: list[JsonObject], model: str | None) -> RejectedMessages:
    """Returns the earlier messages with attachments that `model` has rejected. If it is None, all models count."""
    if model:
        execution.expected_models.add(model)  # for `_models_of_prompt`
    current_turn = _newest_user_index(messages)
    attachments = _attachments_in(messages)
    # Only an attachment from before the newest user message can have been rejected in an earlier run.
    if attachments and attachments[0].index < current_turn:
        earlier = execution.singleton(EarlierRecords)
        detector = RejectedAttachmentDetector(messages, attachments)
        for run in await read_relevant_runs(earlier, messages, attachments, model, current_turn):
            # Sets or clears the `rejection` of each attachment, by the outcomes of that run's model calls.
            detector.update_attachments(run)
    # Warn only until a run has succeeded with the placeholder.
    if any(attachment.rejection and attachment.rejection.successes == 0 for attachment in attachments):
        run_id = execution.held_run.run_id
        logger.warning("run %s leaves out attachments, because a provider has rejected a prompt with them", run_id)
    return RejectedMessages(messages, attachments)


async def read_ahead(execution: Execution, messages: list[JsonObject]) -> None:
    """Caches the model calls of the previous run, so that `read_rejected` usually needs no request."""
    earlier = execution.singleton(EarlierRecords)
    if not any(map(attachments_of, messages[:-1])):
        return
    if run_ids := await earlier.run_ids():
        await earlier.cached(model_calls_of_run, run_ids[-1])


def _models_of_prompt(execution: Execution, called_model: str | None) -> list[str]:
    """Returns the models for which the outcome of a call counts.

    A program can build a prompt for model A, and send it to the fallback B. It has the placeholders of A, so its
    outcome counts for B and A.
    """
    if not called_model:
        return []
    if called_model in execution.expected_models:
        return [called_model]
    return [called_model, *sorted(execution.expected_models)]


def _newest_user_index(messages: list[JsonObject]) -> int:
    return max((index for index, message in enumerate(messages) if message["role"] == "user"), default=0)


def _attachments_in(messages: list[JsonObject]) -> list[Attachment]:
    attachments = []
    for index, message in enumerate(messages):
        for part in attachments_of(message):
            attachments.append(Attachment(index, part, attachment_name(part)))
    return attachments
