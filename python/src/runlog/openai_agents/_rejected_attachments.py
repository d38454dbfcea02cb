"""Finds the attachments in `run.messages` that a model provider has rejected in an earlier run.

They must be replaced by placeholders, or each later run of the thread would fail, too. The agent can have trimmed or
rearranged `run.messages`, so the evidence comes from the whole branch, and is then narrowed to these messages.
"""

from collections.abc import Collection
from typing import Any

from .._api_types import JsonObject
from .._attachments._evidence import Attachment
from .._attachments._placeholders import RejectedMessages
from .._attachments._prompt_parts import attachment_name, attachments_of
from .._rejected_attachments import read_rejected
from .._run import Run


async def rejected_in(run: Run[Any], model: str) -> RejectedMessages:
    """Returns the rejected attachments. A message that the agent has dropped still counts as evidence.

    The result lacks the content of dropped messages. Otherwise a similar message would get their placeholders.
    """
    messages_by_id = {message.get("id"): message for message in run.messages}
    branch = [messages_by_id.get(message["id"], message) for message in run._execution.branch["messages"]]
    # This has each attachment of the branch, with the `index` of its message, and a digest as its `name`.
    files = (await read_rejected(run._execution, branch, model)).files
    in_same_message = {file for file in files if branch[file.index]["id"] in messages_by_id}
    conversation = [messages_by_id.get(message["id"], {"id": message["id"]}) for message in branch]
    return RejectedMessages(conversation, _with_moved_files(in_same_message, files, run.messages))


def _with_moved_files(
    in_same_message: set[Attachment], files: Collection[Attachment], messages: list[JsonObject]
) -> list[Attachment]:
    """Returns the files that have stayed in their message, and those that the agent has put into other messages."""
    names_in_messages = {attachment_name(part) for message in messages for part in attachments_of(message)}
    moved_names = names_in_messages - {file.name for file in in_same_message}
    return [file for file in files if file in in_same_message or file.name in moved_names]
