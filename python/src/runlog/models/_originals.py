"""Puts the answers of a model back into an export, as they came.

An export fits each provider, so it lacks what only one model understands: signatures, reasoning, phases, compaction
and unusual ids. Some models reject a conversation without these. The step records have them.
"""

import asyncio
import re
from collections.abc import Sized
from dataclasses import dataclass, field

from .._earlier_records import EarlierRecords
from .._events import Json
from ._prompt_forms import PromptForm
from ._wire import objects_in, text_of, texts_of

_PARALLEL_READS = 8
_MODEL_STEP = re.compile("(^|/)model:[^/]*$")
# The id of a model's message begins with `RUN-EPOCH-NUMBER`. The id of a run can end with numbers, too.
_END_OF_RUN_ID = re.compile(r"(?=-\d+-\d+)")
# The export drops blank texts, and replaces half a surrogate pair. A stored text can have a pair in two halves.
_UNSTABLE = re.compile(r"[\s\ud800-\udfff\ufffd\U00010000-\U0010ffff]")


@dataclass
class _Speech:
    """All that the assistant says until a user or a tool answers."""

    said: list[Json] = field(default_factory=list)  # its items in the export
    after: list[Json] = field(default_factory=list)  # the items up to the next speech
    messages: list[Json] = field(default_factory=list)  # the same speech in the conversation, if that is known


async def with_originals(
    exported: list[Json], form: PromptForm, model: str, conversation: list[Json], earlier: EarlierRecords
) -> list[Json]:
    """Returns the items of an export with the stored answers of one model. It changes the results of their calls."""
    speeches, names = _speeches_in(form, exported, conversation), form.names_of(model)
    stored = await _read_answers(earlier, [message for speech in speeches for message in speech.messages])
    answers = {one["messageId"]: one for one in stored if one.get("format") == form.wire and one.get("model") in names}
    items: list[Json] = []
    used_ids: set[object] = set()
    for speech in speeches:
        original, calls = _original_of(form, speech.messages, answers), form.calls_in(speech.said)
        is_whole = original and _key_of(original, form.calls_in(original)) == _key_of(speech.said, calls)
        said = original if is_whole else speech.said
        for call, exported_call, result in zip(form.calls_in(said), calls, form.results_in(speech.after), strict=True):
            if is_whole:
                form.connect(call, exported_call, result, used_ids)
            used_ids.add(call.get("call_id") or call.get("id"))
        items += said + speech.after
    return form.completed(items)


def _speeches_in(form: PromptForm, exported: list[Json], conversation: list[Json]) -> list[_Speech]:
    """An export has no ids, and can lack the oldest messages. So they are found by their content, from the end."""
    speeches = [_Speech()]
    for item in exported:
        is_said = item.get("role") in ("assistant", "model") or item.get("type") == "function_call"
        if is_said and speeches[-1].after:
            speeches.append(_Speech())
        (speeches[-1].said if is_said else speeches[-1].after).append(item)
    groups: list[list[Json]] = [[]]
    for message in (one for one in conversation if not (one.get("metadata") or {}).get("runlog.untrusted")):
        if message["role"] == "assistant":
            groups[-1].append(message)
        if message["role"] in ("user", "system", "developer") or message.get("toolCalls"):
            groups.append([])
    keys = [_key_of(group, objects_in(group[-1].get("toolCalls"))) if group else None for group in groups]
    for speech in (one for one in reversed(speeches) if one.said):
        key = _key_of(speech.said, form.calls_in(speech.said))
        if (at := next((at for at in reversed(range(len(keys))) if keys[at] == key), None)) is not None:
            speech.messages = groups[at]
            del keys[at:]
    return speeches


def _key_of(items: list[Json], calls: Sized) -> tuple[int, str]:
    """Is equal for all forms of a speech."""
    texts: list[str] = []
    for item in (one for one in items if one.get("role")):
        parts = [one for one in objects_in(item.get("content") or item.get("parts")) if not one.get("thought")]
        texts += texts_of([one.get("refusal") or one for one in parts] or item.get("content"))
    return len(calls), _UNSTABLE.sub("", "".join(texts))


def _original_of(form: PromptForm, messages: list[Json], answers: dict[str, Json]) -> list[Json]:
    """Returns no items unless a stored answer is part of a speech. An agent can say its own texts between answers."""
    pieces: list[Json] = []
    last = None
    for message in messages:
        answer = answers.get(message["id"]) or answers.get(re.sub(r"-\d+$", "", message["id"]))
        if answer and answer is not last:
            pieces += form.pieces_of(last := answer)
        elif not answer and (text := text_of(message.get("content"))).strip():
            pieces.append(form.piece_for(text))
    return form.joined(pieces) if last else []


async def _read_answers(earlier: EarlierRecords, messages: list[Json]) -> list[Json]:
    """Returns the stored answers of the runs that have written some messages."""
    writers = {one["id"][: end.start()] for one in messages for end in _END_OF_RUN_ID.finditer(one["id"])}
    run_ids = [run_id for run_id in await earlier.run_ids() if run_id in writers] if writers else []
    answers: list[Json] = []
    for at in range(0, len(run_ids), _PARALLEL_READS):
        reads = (earlier.once(_answers_of, run_id) for run_id in run_ids[at : at + _PARALLEL_READS])
        answers += [answer for found in await asyncio.gather(*reads) for answer in found]
    return answers


async def _answers_of(earlier: EarlierRecords, run_id: str) -> list[Json]:
    values = [one.get("value") async for one in earlier.of(run_id) if _MODEL_STEP.search(str(one.get("step")))]
    return [value for value in objects_in(values) if "messageId" in value]
