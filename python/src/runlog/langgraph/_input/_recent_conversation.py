"""Reads only the part of a long conversation that a graph needs.

A whole state has the field `known` of a transcript whose user messages the graph has got. A later turn sends that value
to the node, and gets only the messages that are new or changed since then.

An attachment stays in the graph's state, and a model can reject it in any later turn. So a conversation with
attachments is always read as a whole.
"""

from collections.abc import Collection
from typing import Any

from ..._attachments._prompt_attachment_hashes import attachments_of
from ..._deferred_branch import DeferredBranch
from ..._steps._execution import Execution


async def read_conversation(execution: Execution, known: str | None, passed_messages: list[Any]) -> None:
    """Provides `execution.recent_messages`. `passed_messages` are those in the input from the user's code."""
    branch = execution.branch
    if known and isinstance(branch, DeferredBranch) and "messages" not in branch:
        recent = await branch.read_recent(known)
        passed_ids = {message["id"] for message in passed_messages if isinstance(message, dict) and "id" in message}
        if passed_ids <= {message["id"] for message in recent} and not any(map(attachments_of, recent)):
            return
    await execution.read_messages()


def known_for_later_turns(execution: Execution, given: Collection[str]) -> str | None:
    """Returns the field `known` of this run's conversation, if later turns need none of its messages."""
    for message in execution.recent_messages:
        if message["role"] == "user" and (message["id"] not in given or attachments_of(message)):
            return None
    return execution.branch.get("known")
