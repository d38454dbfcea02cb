"""Tells the integrations which attachments a model provider has rejected in earlier runs.

The conversation keeps such an attachment, and the runs after it must not fail, too. So:

1. The record of each model call names the attachments of its prompt, by digests (`prompt_mark_of`).
2. Before a later run builds a prompt, it reads these records (`read_rejected`). The result can put placeholders into
   that prompt.

The package `_attachments` has the details.
"""

from ._api_types import JsonObject
from ._attachments._attachment_error_classification import MAX_NAMES, model_calls_of_run
from ._attachments._attachment_rejection_state import Attachment
from ._attachments._placeholders import RejectedMessages
from ._attachments._prompt_attachment_hashes import attachment_name, attachments_of, files_in
from ._attachments._rejected_attachment_detection import Verdicts
from ._attachments._runs_with_rejection_evidence import read_relevant_runs
from ._cluster._nodes import logger
from ._earlier_turn_records import EarlierRecords
from ._steps._execution import Execution


def prompt_mark_of(execution: Execution, prompt: object, model: str | None) -> JsonObject:
    """Returns the fields that name the attachments of a prompt in its record.

    A program can build its prompt for one model, and then send it to another one, such as a fallback. That prompt has
    the placeholders of the first model, so the outcome of the call counts for both. `read_rejected` collects the models
    for which prompts were built in `execution.expected_models`. `promptFor` lists the called model, and then those
    models, unless the called model is one of them.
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
    """Returns the earlier messages with attachments that `model` has rejected. If it is None, all models count."""
    if model:
        execution.expected_models.add(model)
    current_turn = _newest_user_index(messages)
    attachments = _attachments_in(messages)
    # Only an attachment from before the newest user message can have been rejected in an earlier run.
    if attachments and attachments[0].index < current_turn:
        earlier = execution.singleton(EarlierRecords)
        verdicts = Verdicts(messages, attachments)
        for run in await read_relevant_runs(earlier, messages, attachments, model, current_turn):
            verdicts.judge(run)  # sets or clears the `rejection` of each attachment
    # Warn only until a run has succeeded with the placeholder.
    if any(attachment.rejection and attachment.rejection.successes == 0 for attachment in attachments):
        run_id = execution.held_run.run_id
        logger.warning("run %s leaves out attachments, because a provider has rejected a prompt with them", run_id)
    return RejectedMessages(messages, attachments)


async def read_ahead(execution: Execution, messages: list[JsonObject]) -> None:
    """Reads the last run before this one. Usually `read_rejected` then needs no request."""
    earlier = execution.singleton(EarlierRecords)
    if not any(map(attachments_of, messages[:-1])):
        return
    if run_ids := await earlier.run_ids():
        await earlier.cached(model_calls_of_run, run_ids[-1])


def _newest_user_index(messages: list[JsonObject]) -> int:
    return max((index for index, message in enumerate(messages) if message["role"] == "user"), default=0)


def _attachments_in(messages: list[JsonObject]) -> list[Attachment]:
    attachments = []
    for index, message in enumerate(messages):
        for part in attachments_of(message):
            attachments.append(Attachment(index, part, attachment_name(part)))
    return attachments
