"""Converts and looks up the ids of tool calls. The same call can have different ids for two reasons:

- The provider's id can be too long for an event, because LiteLLM puts the thought signature of Gemini into it. The
  framework and the provider keep such an id. Events, interrupts and the names of steps have a short one.
- A model can reuse an id. A transcript makes it unique with a suffix, such as `--2` or `--r5`. Events have no suffix.
"""

import hashlib
import re

from ._api_types import JsonObject

_MAX_BYTES = 1024 - len("-result")  # the id of a result's message has this suffix
_ORIGINAL_ID_FIELD = "runlog.callId"


def logged_id(call_id: str) -> str:
    """Returns the id that a call has in the log: a hash if it is too long. An id from the log stays as it is."""
    encoded = call_id.encode(errors="surrogatepass")
    return call_id if len(encoded) <= _MAX_BYTES else f"call_{hashlib.sha256(encoded).hexdigest()[:32]}"


def id_metadata(call_id: str) -> JsonObject:
    """Returns the metadata in which a call keeps a long id."""
    return {} if logged_id(call_id) == call_id else {_ORIGINAL_ID_FIELD: call_id}


def provider_id(call: JsonObject) -> str:
    """Returns the id that a model gets for a call of a transcript. The suffix of an id that was used before stays."""
    id = str(call["id"])
    original = (call.get("metadata") or {}).get(_ORIGINAL_ID_FIELD)
    return id.replace(logged_id(original), original) if isinstance(original, str) else id


def without_suffix(call_id: str) -> str:
    """Returns an id as its event has it, without the suffix of a transcript."""
    return re.sub(r"(--r?\d+)+$", "", call_id)


def find_call(messages: list[JsonObject], call_id: str) -> JsonObject | None:
    """Returns the newest call in `messages` that has this id, or else the newest that has it with another suffix.

    `call_id` comes from the transcript of the whole thread. In that of a branch, the call can have another suffix, or
    none.
    """
    calls = [call for message in messages for call in message.get("toolCalls") or ()]
    alike = [call for call in reversed(calls) if without_suffix(call["id"]) == without_suffix(call_id)]
    exact = [call for call in alike if call["id"] == call_id]
    return next(iter(exact or alike), None)


def id_meant_by(named_id: str, call_ids: list[str], *, allows_other_suffix: bool = True) -> str | None:
    """Returns the first id of a branch's calls that equals `named_id`, with or without its suffix.

    The interrupts of a thread name their calls with the suffix of the whole thread. If another branch has used the id,
    too, the suffix differs in this branch. So an id with another suffix is the second choice.
    """
    same = [id for id in call_ids if named_id in (id, without_suffix(id))]
    alike = [id for id in call_ids if allows_other_suffix and without_suffix(id) == without_suffix(named_id)]
    # The first call of a branch with an id lacks the number of its run.
    first = [id for id in alike if id == re.sub(r"--r\d+", "", named_id)]
    return next(iter(same or first or alike), None)


def open_call_ids(messages: list[JsonObject]) -> set[str]:
    """Returns the ids of the calls without a result. A new call with such an id would replace the earlier one."""
    made = {call["id"] for message in messages for call in message.get("toolCalls") or ()}
    return made - {message.get("toolCallId") for message in messages}
