"""Handles the texts of models that their graph nodes have not saved in a message, such as the output of a guardrail.

Readers have got such an *unsaved reply* while it streamed. It may be internal, but it may also be the graph's result.
Its end event gets a mark in its metadata. A *real* reply is a text without that mark. There are three cases:

- As soon as the graph has a real reply, the unsaved one is *withdrawn*: events remove it from the transcript.
- If the run fails or is cancelled before the graph ends, its host withdraws it, too. Without a host, it stays.
- If the graph ends without a real reply, it stays.

The text of a graph node that returns nothing counts as a real reply. If the run stops in the middle of a graph node,
`_provisional_replies` decides which of its texts stays.

In this file, a *text* is an assistant message with content. `writing_run_of(message, run_ids)` is true if one of these
runs has written the message.

`execution.nodes` is the connection to the runlog nodes, which are the servers.
"""

from collections import defaultdict
from collections.abc import Collection
from itertools import takewhile

from .._api_types import JsonObject
from .._cluster._api_paths import run_path
from .._cluster._run_reads import read_events_without_records
from .._events import WITHDRAWN, withdrawal_events
from .._lease._live_message import LiveMessage
from .._steps._execution import Execution
from ._graph_input import writing_run_of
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
        """`own_runs` has the run, and the failed runs that it retries."""
        self._execution, self._own_runs = execution, own_runs
        self._published_ids: list[str] = []  # this run's unsaved replies, until `withdrawals` takes them
        # Whether one of `own_runs` has published an unsaved reply. Unlike the list, it stays set after a withdrawal.
        self._has_any = False

    async def take_over(self) -> None:
        """Loads the unsaved replies of earlier hosts. A retry republishes the ones that the failure has withdrawn.

        1. Read the texts of this run and of the runs that it retries, except those that a dead host has left
           unfinished.
        2. Track the unsaved replies of this run again, so that a real reply can still withdraw them.
        3. If this run is a retry, and none of the texts is a real reply, publish the unsaved replies that the
           transcript has lost.
        """
        held_run = self._execution.held_run
        if held_run.lease_number == 1 and not held_run.is_retry:
            return  # this is the first host
        texts = await self._read_finished_texts()
        for reply in filter(is_unsaved_reply, texts):
            self._has_any = True
            if writing_run_of(reply, [held_run.run_id]):
                self._add(reply["id"])
        has_real_reply = not all(map(is_unsaved_reply, texts))
        if held_run.is_retry and not has_real_reply:
            await self._publish_again({reply["content"] for reply in texts})

    async def _read_finished_texts(self) -> list[JsonObject]:
        """Returns this run's texts, except those that are withdrawn because a dead host has left them unfinished."""
        cut_off = {end.get("messageId") for end in self._execution.journal.withdrawals.values()}
        return [text for text in self._own_texts(await self._read_transcript()) if text["id"] not in cut_off]

    def end(self, message: LiveMessage, *, has_reply: bool) -> list[JsonObject]:
        """Returns the event that ends an unsaved reply. With `has_reply` (a real one), it withdraws the text."""
        if message.started and has_reply:
            self._execution.provisional_texts.ids.add(message.id)  # a stop before the append withdraws it, too
        elif message.started:
            self._add(message.id)
        return message.end(WITHDRAWN if has_reply else {_MARK: True})

    def has_stayed(self, text: str) -> bool:
        """Reports whether an earlier run has left this text as an unsaved reply, since the last user message.

        An example is a draft that has waited for an approval. Readers must not get it a second time.
        """
        turn = takewhile(lambda message: message["role"] != "user", reversed(self._execution.branch["messages"]))
        return any(
            is_unsaved_reply(one) and one.get("content") == text and not writing_run_of(one, self._own_runs)
            for one in turn
        )

    def withdrawals(self) -> list[JsonObject]:
        """Returns the events that withdraw the next batch of unsaved replies. Store them with a real reply."""
        ids = self._published_ids[:_WITHDRAWALS_PER_RECORD]
        self._published_ids = self._published_ids[_WITHDRAWALS_PER_RECORD:]
        return [event for id in ids for event in withdrawal_events(id)]

    async def finish(self) -> list[Correction]:
        """At the graph's end, withdraws the remaining unsaved replies if there is a real reply.

        This run cannot withdraw the replies of the failed runs that it retries. It returns corrections for those.
        """
        execution = self._execution
        corrections = []
        transcript = await self._read_transcript() if self._has_any else []
        texts = self._own_texts(transcript)
        has_real_reply = not all(map(is_unsaved_reply, texts))
        if has_real_reply:
            for reply in filter(is_unsaved_reply, texts):
                if writing_run_of(reply, [execution.held_run.run_id]):
                    await execution.commit(withdrawal_events(reply["id"]))
                else:
                    corrections.append(_removal(reply, transcript))
        # Provisional texts are withdrawn if the run stops. The graph has ended, so the remaining ones now stay.
        execution.provisional_texts.ids -= {*self._published_ids}
        return corrections

    def _add(self, message_id: str) -> None:
        """Records an unsaved reply. It is provisional, which means that it is withdrawn if the run stops."""
        self._has_any = True
        self._published_ids.append(message_id)
        self._execution.provisional_texts.ids.add(message_id)

    async def _publish_again(self, published: set[str]) -> None:
        """Republishes the unsaved replies of the retried runs, except those whose content is in `published`.

        A retry skips finished graph nodes, and would lose these replies. Each new content is added to `published`.
        """
        execution = self._execution
        for run_id in execution.branch["runIds"]:
            if run_id not in self._own_runs or run_id == execution.held_run.run_id:
                continue
            texts = [text for text in await self._read_unsaved_texts(run_id) if text not in published]
            published.update(texts)
            for text in texts:
                message = LiveMessage(execution.writer, execution.next_message_id(), "assistant")
                message.write_whole(text)
                await execution.commit(self.end(message, has_reply=False))

    async def _read_unsaved_texts(self, run_id: str) -> list[str]:
        deltas: defaultdict[str, list[str]] = defaultdict(list)
        texts = []
        stored, _ = await read_events_without_records(self._execution.nodes, run_id)
        for event in (one["event"] for one in stored):
            if event["type"] == "TEXT_MESSAGE_CONTENT":
                deltas[event["messageId"]].append(event["delta"])
            elif event["type"] == "TEXT_MESSAGE_END" and is_unsaved_reply(event):
                texts.append("".join(deltas[event["messageId"]]))
        return texts

    async def _read_transcript(self) -> list[JsonObject]:
        held_run = self._execution.held_run
        # A retry reads the whole branch, which includes the failed runs. Without a scope, it is only this run.
        scope = "branch" if held_run.is_retry else None
        path = run_path(held_run.run_id, "/transcript")
        transcript = await self._execution.nodes.read(path, scope=scope, retry_timeout=held_run.retry_timeout)
        return [*transcript["messages"]]

    def _own_texts(self, transcript: list[JsonObject]) -> list[JsonObject]:
        texts = (one for one in transcript if one["role"] == "assistant" and one.get("content"))
        return [one for one in texts if writing_run_of(one, self._own_runs)]


def _removal(reply: JsonObject, transcript: list[JsonObject]) -> Correction:
    """Returns the correction that removes a reply from the transcript."""
    # A correction finds its message by the text, and by the number of equal replies that follow.
    equal = [one for one in transcript[transcript.index(reply) + 1 :] if one.get("content") == reply["content"]]
    later = sum(one["role"] == "assistant" and not one.get("toolCalls") for one in equal)
    before = VisibleMessage("assistant", reply["content"])
    return Correction(id="", before=before, later=later, after=None)  # the reply has no id in the graph
