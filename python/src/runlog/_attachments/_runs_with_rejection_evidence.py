"""Collects the earlier runs whose model calls can show that an attachment was rejected.

If a model rejects an attachment, such as a damaged image, each later prompt with it would fail, too. So the host reads
how the model calls of earlier runs have ended, and leaves such an attachment out. This file selects those runs.

A conversation can have thousands of runs. So the search goes back from the newest, and stops at a run whose calls have
succeeded with all attachments. The status of a run is no help here, because an agent can catch the error of a model.
"""

from typing import NamedTuple

from .._api_types import JsonObject
from .._earlier_turn_records import EarlierRecords, run_of_message
from .._events import has_summary
from ._attachment_error_classification import ModelCall, model_calls_of_run
from ._attachment_rejection_state import Attachment

_UNKNOWN_INDEX = -1  # the `last_index` of a run that has no message in the conversation


class EarlierRun(NamedTuple):
    """The model calls of an earlier run, and its position in the conversation."""

    calls_of_all_models: list[ModelCall]
    calls: list[ModelCall]
    """Those that went to the model for which the next prompt is built. If either model is unknown, a call counts."""
    last_index: int
    """The index of its last message. It can have sent only the attachments up to there."""


async def read_relevant_runs(
    earlier: EarlierRecords,
    messages: list[JsonObject],
    attachments: list[Attachment],
    model: str | None,
    current_turn: int,
) -> list[EarlierRun]:
    """Returns the runs, the oldest first. `current_turn` is the index of the newest user message."""
    run_ids = await earlier.run_ids()
    reader = _RunReader(earlier, messages, {*run_ids}, model)
    runs = []
    for run_id in reversed(run_ids):
        run = await reader.read(run_id)
        if run.last_index == _UNKNOWN_INDEX:  # the conversation has none of its messages
            if has_summary(messages):
                break  # the summary covers this run and the older ones
            continue
        if run.last_index >= current_turn:
            continue  # it is of the newest turn, so the current run is its retry, and must get the same prompt
        runs.append(run)
        if _makes_older_runs_irrelevant(run, attachments):
            break
    return runs[::-1]


class _RunReader:
    """Reads the calls of a run, and finds its last message in the conversation."""

    def __init__(
        self, earlier: EarlierRecords, messages: list[JsonObject], run_ids: set[str], model: str | None
    ) -> None:
        self._earlier, self._model = earlier, model
        self._index_by_message_id = {message["id"]: index for index, message in enumerate(messages)}
        self._last_reply_index_by_run_id = {
            run_of_message(message["id"], run_ids): index
            for index, message in enumerate(messages)
            if message["role"] == "assistant"
        }

    async def read(self, run_id: str) -> EarlierRun:
        # The cache stores JSON, in which each ModelCall has become a list.
        all_calls = [ModelCall(*fields) for fields in await self._earlier.cached(model_calls_of_run, run_id)]
        calls = [call for call in all_calls if call.counts_for(self._model)]
        last_index = self._last_reply_index_by_run_id.get(run_id, _UNKNOWN_INDEX)
        # The last reply may not be the run's last message. The run can have taken a user message from its inbox after
        # that reply, and the model can have rejected an attachment of it. So read which message is really the last.
        if last_index == _UNKNOWN_INDEX or not _have_succeeded(calls):
            last_id = await self._earlier.cached(_last_message_id, run_id)
            last_index = max(last_index, self._index_by_message_id.get(last_id, _UNKNOWN_INDEX))
        return EarlierRun(all_calls, calls, last_index)


def _makes_older_runs_irrelevant(run: EarlierRun, attachments: list[Attachment]) -> bool:
    """Returns whether a run had no attachments yet, or has succeeded with all of them."""
    names = [attachment.name for attachment in attachments if attachment.index <= run.last_index]
    if not names:
        return True
    return _have_succeeded(run.calls) and any(call.attachment_names == names for call in run.calls)


def _have_succeeded(calls: list[ModelCall]) -> bool:
    return all(call.has_succeeded for call in calls)


async def _last_message_id(earlier: EarlierRecords, run_id: str) -> str:
    """Returns the id of the last message at the end of a run, or "" if there is none."""
    last = (await earlier.read(run_id, "/transcript", scope="branch", messages=1)).get("messages")
    return str(last[-1]["id"]) if last else ""
