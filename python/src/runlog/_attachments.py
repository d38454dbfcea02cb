"""A provider can reject an attachment. The conversation keeps it, and the runs after it must not fail, too."""

import re
import weakref
from collections.abc import Awaitable, Callable, Collection, Iterable
from typing import Any, NamedTuple, TypeVar

from ._cluster._nodes import Nodes, run_path
from ._cluster._reading import members_of
from ._conversation import LEFT_OUT
from ._errors import RunlogError
from ._events import Json
from ._steps._execution import Execution

_REJECTIONS = (400, 404, 413, 415, 422)  # after another failure or a cancel, the model must still get the attachment
# What a library says about an attachment that it cannot send. It then makes no request, so there is no status.
_UNSUPPORTED = re.compile("unsupported|not support|only .{1,80} supported", re.IGNORECASE)
_MODEL_STEP = re.compile("(^|/)model[#:][^/]*$")
_MAX_IDLE_RUNS = 10  # that tell nothing about an attachment. Their agent may use no model steps at all
_MAX_MEMORIES = 10_000

_T = TypeVar("_T")
_memories = weakref.WeakKeyDictionary[Nodes, dict[object, Any]]()  # about earlier runs. Each later turn needs it again


def attachments_of(message: Json) -> list[Json]:
    """Returns those of a user's message."""
    content = message.get("content")
    return [*filter(_is_attachment, content)] if message["role"] == "user" and isinstance(content, list) else []


def mark_of(execution: Execution, contents: Iterable[object]) -> Json:
    """Returns a member for the outcome of a model step if its prompt lacks the conversation's attachments.

    `contents` has those of the user's messages in the prompt.
    """
    parts = (part for content in contents if isinstance(content, list) for part in content)
    has_one = any(_is_attachment(part) and part.get("type") != "input_text" for part in parts)
    return {"textOnly": True} if not has_one and any(map(attachments_of, execution.branch["messages"])) else {}


async def read_rejected(execution: Execution, messages: list[Json]) -> set[str]:
    """Returns the ids of earlier messages with attachments that a provider has rejected, and no model has answered."""
    newest = max((at for at, one in enumerate(messages) if one["role"] == "user"), default=0)
    if not (places := [at for at in range(newest) if attachments_of(messages[at])]):
        return set()
    nodes, own = execution.nodes, execution.hold.run_id
    branch = await _read(nodes, own, "/transcript", scope="branch", at=0, messages=0)
    runs = _EarlierRuns(nodes, [run_id for run_id in branch.get("runIds", ()) if run_id != own], messages)
    return {messages[at]["id"] for at in places if await runs.have_rejected(at, newest)}


class _Outcome(NamedTuple):
    last: str | None  # how the last model call has ended
    has_answer: bool
    has_rejection: bool


class _EarlierRuns:
    """Reads how the model calls of a branch have ended. A turn is the place of a user's message in the conversation.

    The status of a run and its messages do not tell, because an agent can catch the error and answer by itself.
    """

    def __init__(self, nodes: Nodes, run_ids: list[str], messages: list[Json]) -> None:
        self._nodes, self._run_ids, self._messages = nodes, run_ids, messages
        self._turns: dict[str, int] = {}  # of each message
        self._spoken: dict[str, int] = {}  # the last turn in which a run has said something
        turn, known = -1, {*run_ids}
        for at, message in enumerate(messages):
            self._turns[message["id"]] = turn = at if message["role"] == "user" else turn
            if message["role"] == "assistant" and (writer := _writer_of(message["id"], known)):
                self._spoken[writer] = turn

    async def have_rejected(self, at: int, newest: int) -> bool:
        """Follows the runs that had a turn in their history. The first clear outcome counts, so prompts stay equal."""
        spoken, doubts, idle = self._spoken, 0, 0
        first = max((n for n, run_id in enumerate(self._run_ids, 1) if spoken.get(run_id, at) < at), default=0)
        replied = next((self._turns[one["id"]] for one in self._messages[at:] if one["role"] == "assistant"), newest)
        for run_id in self._run_ids[first:]:
            turn = spoken[run_id] if run_id in spoken else self._turns.get(await self._once(_question_of, run_id), -1)
            if turn >= newest:
                break
            if turn < at or (run_id not in spoken and turn in spoken.values()):  # a retry has answered in its place
                continue
            last, has_answer, has_rejection = await self._once(_outcome_of, run_id)
            if has_rejection and turn < replied:
                return True
            if last == "rejected":  # after an answer, the result of a tool is the more likely reason
                if not has_answer or (doubts := doubts + 1) > 1:
                    return True
            elif (has_answer and turn >= replied) or (last != "failed" and (idle := idle + 1) >= _MAX_IDLE_RUNS):
                break
        return False

    async def _once(self, read: Callable[[Nodes, str], Awaitable[_T]], run_id: str) -> _T:
        memory = _memories.setdefault(self._nodes, {})
        value: _T = memory.get((read, run_id)) or await read(self._nodes, run_id)
        memory[read, run_id] = value
        if len(memory) > _MAX_MEMORIES:
            del memory[next(iter(memory))]
        return value


def without_attachments(messages: list[Json], ids: Collection[str]) -> list[Json]:
    """Returns a conversation in which some messages have notes in the place of their attachments."""
    return [
        one | {"content": [LEFT_OUT if _is_attachment(part) else part for part in one["content"]]}
        if one["id"] in ids
        else one
        for one in messages
    ]


def _is_attachment(part: object) -> bool:
    return isinstance(part, dict) and part.get("type") != "text"


def _writer_of(id: str, run_ids: Collection[str]) -> str | None:
    """Returns the run whose step has said a message. The id of such a message contains `RUN-EPOCH-NUMBER`."""
    ends = [one.start() for one in re.finditer(r"(?=-\d+-\d+)", id)]
    parts = (id[start.end() : end] for start in re.finditer("^|-", id) for end in reversed(ends))
    return next((part for part in parts if part in run_ids), None)


async def _question_of(nodes: Nodes, run_id: str) -> str:
    transcript = await _read(nodes, run_id, "/transcript", scope="branch", at=1, messages=1)
    return next((one["id"] for one in transcript.get("messages", ())), "")


async def _outcome_of(nodes: Nodes, run_id: str) -> _Outcome:
    records: list[Json] = []
    page: Json = {"next": 0, "tail": 1}
    while page and page["next"] < page["tail"]:
        page = await _read(nodes, run_id, "/records", from_=page["next"])
        records += [members_of(one) | {"value": None} for one in page.get("records", ()) if not _is_text_only(one)]
    calls = [_end_of(record) for record in records if _MODEL_STEP.search(str(record.get("step")))]
    causes = (record.get("failure") or (None if calls else record.get("cause")) for record in records)
    has_rejection = "rejected" in calls or any(_status_of(cause) in _REJECTIONS for cause in causes)
    return _Outcome(calls[-1] if calls else None, "answered" in calls, has_rejection)


def _is_text_only(record: Json) -> bool:
    """The outcome of a prompt without attachments tells nothing about them. It can be an apology or a title."""
    value = members_of(record).get("value") or members_of(record)
    value = value[0] if value and isinstance(value, list) else value  # the chunks of TanStack AI
    return isinstance(value, dict) and bool(value.get("textOnly"))


def _end_of(call: Json) -> str:
    if "error" not in call:
        return "failed" if call.get("interrupted") else "answered"
    status = _status_of(call.get("cause"))
    is_rejected = status in _REJECTIONS if status else _UNSUPPORTED.search(str(call["error"]))
    return "rejected" if is_rejected else "failed"


def _status_of(cause: object) -> object:
    return cause.get("status") if isinstance(cause, dict) else None


async def _read(nodes: Nodes, run_id: str, path: str, **query: Any) -> Json:
    """Returns an empty answer if this host may not read it, or if the run is gone."""
    try:
        return await nodes.read(run_path(run_id, path), **query)
    except RunlogError as error:
        if error.code in ("forbidden", "run_not_found", "run_deleted"):
            return {}
        raise
