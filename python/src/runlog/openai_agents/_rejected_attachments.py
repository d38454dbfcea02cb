"""Finds the attachments in `run.messages` that a model provider has rejected in an earlier run.

They must be replaced by placeholders, or each later run of the thread would fail, too. The agent can have trimmed or
rearranged `run.messages`. So this module finds the rejections in the whole conversation of the log (the branch), and
then keeps those whose attachments are still in `run.messages`.
"""

from collections.abc import Collection
from typing import Any

from .._api_types import JsonObject
from .._attachments._attachment_rejection_state import Attachment
from .._attachments._placeholders import RejectedMessages
from .._attachments._prompt_attachment_hashes import attachment_name, attachments_of
from .._rejected_attachments import read_rejected
from .._run import Run


async def rejected_in(run: Run[Any], model: str) -> RejectedMessages:
    """Returns the attachments of `run.messages`, each with its rejection by `model` if it has one."""
    messages_by_id = {message.get("id"): message for message in run.messages}
    # The search needs the whole branch. Use the agent's version of each message, or the log's if the agent dropped it.
    branch = [messages_by_id.get(message["id"], message) for message in run._execution.branch["messages"]]
    # `files` has each `Attachment` of the branch, with the `index` of its message, and a digest as its `name`.
    files = (await read_rejected(run._execution, branch, model)).files
    in_kept_messages = {file for file in files if branch[file.index]["id"] in messages_by_id}
    # The result keeps only the ids of dropped messages, so that each `index` stays valid. With their content, a similar
    # message of the prompt could be mistaken for them, and get their placeholders.
    conversation = [messages_by_id.get(message["id"], {"id": message["id"]}) for message in branch]
    return RejectedMessages(conversation, _with_moved_files(in_kept_messages, files, run.messages))


def _with_moved_files(
    in_same_message: set[Attachment], files: Collection[Attachment], messages: list[JsonObject]
) -> list[Attachment]:
    """Returns the files that have stayed in their message, and those that the agent has put into other messages."""
    names_in_messages = {attachment_name(part) for message in messages for part in attachments_of(message)}
    moved_names = names_in_messages - {file.name for file in in_same_message}
    return [file for file in files if file in in_same_message or file.name in moved_names]
