"""Handles the texts of models that their graph nodes have not saved in a message.

For example, the node `guard` asks a model whether a request is safe, and writes only `{"is_safe": true}`. Readers have
got the model's text while it streamed. Such an *unsaved reply* may be internal, but it may also be all that the graph
says. So its END event gets a mark, and what happens next decides:

- The graph produces a *real reply*, which is a text without the mark. The unsaved one is withdrawn from the transcript.
- The run fails or is cancelled. Its host, if it has one, withdraws the unsaved reply, too.
- The graph ends without a real reply. The unsaved one stays.
"""

from collections import defaultdict
from collections.abc import Collection
from itertools import takewhile

from ..._api_types import JsonObject
from ..._cluster._api_paths import run_path
from ..._cluster._run_reads import read_events_without_records
from ..._events import WITHDRAWN, withdrawal_events
from ..._lease._live_message import LiveMessage
from ..._steps._execution import Execution
from .._input._graph_input import writing_run_of
from ._message_corrections import Correction
from ._messages_to_ag_ui import VisibleMessage

_MARK = "langgraph.aside"
_WITHDRAWALS_PER_RECORD = 100  # an append has room for these beside a reply


def is_unsaved_reply(message: JsonObject) -> bool:
    """Reports whether a message of the transcript, or its END event, has the mark of an unsaved reply."""
    return _MARK in (message.get("metadata") or {})


class UnsavedReplies:
    """The unsaved replies of one invocation."""

    def __init__(self, execution: Execution, own_runs: Collection[str]) -> None:
        """`own_runs` has this run, and the failed runs that it retries."""
        self._execution, self._own_runs = execution, own_runs
        self._run_id = execution.held_run.run_id
        self._visible_ids: list[str] = []  # this run's unsaved replies that are not withdrawn yet
        self._has_ever_had_one = False  # in any of `own_runs`

    # While the graph runs.

    def end(self, message: LiveMessage, *, has_real_reply: bool) -> list[JsonObject]:
        """Returns the event that ends an unsaved reply, or that withdraws it if there is a real one already."""
        if has_real_reply:
            if message.started:
                self._withdraw_if_run_stops(message.id)  # it can stop before the event is stored
            return message.end(WITHDRAWN)
        if message.started:
            self._add(message.id)
        return message.end({_MARK: True})

    def _add(self, message_id: str) -> None:
        self._has_ever_had_one = True
        self._visible_ids.append(message_id)
        self._withdraw_if_run_stops(message_id)

    def _withdraw_if_run_stops(self, message_id: str) -> None:
        # The host withdraws the texts with these ids if the run fails or is cancelled.
        self._execution.provisional_texts.ids.add(message_id)

    def take_withdrawals(self) -> list[JsonObject]:
        """Returns the events that withdraw the next batch of unsaved replies. Store them with a real reply."""
        ids = self._visible_ids[:_WITHDRAWALS_PER_RECORD]
        self._visible_ids = self._visible_ids[_WITHDRAWALS_PER_RECORD:]
        return [event for id in ids for event in withdrawal_events(id)]

    def is_left_by_earlier_run(self, text: str) -> bool:
        """Reports whether a run outside `own_runs` has left this text as an unsaved reply, in the current turn."""
        turn = takewhile(lambda message: message["role"] != "user", reversed(self._execution.recent_messages))
        return any(
            is_unsaved_reply(one) and one.get("content") == text and not writing_run_of(one, self._own_runs)
            for one in turn
        )

    # When the graph has ended.

    async def finish(self) -> list[Correction]:
        """Withdraws the remaining unsaved replies if there is a real reply. Otherwise they now stay for good.

        This run cannot withdraw the replies of the runs that it retries. It returns corrections that remove those.
        """
        corrections = []
        transcript = await self._read_transcript() if self._has_ever_had_one else []
        texts = self._own_texts(transcript)
        if _has_real_reply(texts):
            for reply in filter(is_unsaved_reply, texts):
                if self._is_of_this_run(reply):
                    await self._execution.commit(withdrawal_events(reply["id"]))
                else:
                    corrections.append(_removal(reply, transcript))
        self._execution.provisional_texts.ids -= {*self._visible_ids}
        return corrections

    # After a takeover or a retry. Finished graph nodes do not run again, so their replies must come from the log.

    async def take_over(self) -> None:
        """Loads the unsaved replies of earlier hosts, so that a real reply can still withdraw them."""
        held_run = self._execution.held_run
        if held_run.lease_number == 1 and not held_run.is_retry:
            return  # this is the first host
        # These texts are about to be withdrawn, because a dead host has left them unfinished.
        cut_off = {end.get("messageId") for end in self._execution.journal.withdrawals.values()}
        texts = [text for text in self._own_texts(await self._read_transcript()) if text["id"] not in cut_off]
        for reply in filter(is_unsaved_reply, texts):
            self._has_ever_had_one = True
            if self._is_of_this_run(reply):
                self._add(reply["id"])
        if held_run.is_retry and not _has_real_reply(texts):
            await self._publish_again(visible_texts={reply["content"] for reply in texts})

    async def _publish_again(self, visible_texts: set[str]) -> None:
        """Publishes the unsaved replies that the retried runs have withdrawn when they failed."""
        execution = self._execution
        for run_id in execution.branch["runIds"]:
            if run_id not in self._own_runs or run_id == self._run_id:
                continue
            texts = [text for text in await _read_unsaved_texts(execution, run_id) if text not in visible_texts]
            visible_texts.update(texts)
            for text in texts:
                message = LiveMessage(execution.writer, execution.next_message_id(), "assistant")
                message.write_whole(text)
                await execution.commit(self.end(message, has_real_reply=False))

    async def _read_transcript(self) -> list[JsonObject]:
        """Returns the messages of this run. A retry gets its whole branch, which has the retried runs."""
        held_run = self._execution.held_run
        scope = "branch" if held_run.is_retry else None
        path = run_path(held_run.run_id, "/transcript")
        transcript = await self._execution.nodes.read(path, scope=scope, retry_timeout=held_run.retry_timeout)
        return [*transcript["messages"]]

    def _own_texts(self, transcript: list[JsonObject]) -> list[JsonObject]:
        texts = (one for one in transcript if one["role"] == "assistant" and one.get("content"))
        return [one for one in texts if writing_run_of(one, self._own_runs)]

    def _is_of_this_run(self, message: JsonObject) -> bool:
        return bool(writing_run_of(message, [self._run_id]))


def _has_real_reply(texts: list[JsonObject]) -> bool:
    return not all(map(is_unsaved_reply, texts))


async def _read_unsaved_texts(execution: Execution, run_id: str) -> list[str]:
    """Reads a run's unsaved replies from its events, which also have the withdrawn ones."""
    deltas: defaultdict[str, list[str]] = defaultdict(list)
    texts = []
    stored, _ = await read_events_without_records(execution.nodes, run_id)
    for event in (one["event"] for one in stored):
        if event["type"] == "TEXT_MESSAGE_CONTENT":
            deltas[event["messageId"]].append(event["delta"])
        elif event["type"] == "TEXT_MESSAGE_END" and is_unsaved_reply(event):
            texts.append("".join(deltas[event["messageId"]]))
    return texts


def _removal(reply: JsonObject, transcript: list[JsonObject]) -> Correction:
    """Returns the correction that removes a reply from the transcript."""
    # A correction finds its message by the text, and by the number of equal replies that follow.
    equal = [one for one in transcript[transcript.index(reply) + 1 :] if one.get("content") == reply["content"]]
    later_duplicates = sum(one["role"] == "assistant" and not one.get("toolCalls") for one in equal)
    before = VisibleMessage("assistant", reply["content"])
    # The reply has no id in the graph.
    return Correction(id="", before=before, later_duplicates=later_duplicates, after=None)
