"""Finds the attachments in `run.messages` that a model provider has rejected in an earlier run.

Message m1 has a broken PDF, and run 1 fails. Run 2 must send a placeholder instead, or it would fail, too. But the
agent can have changed `run.messages`: it may have dropped m1, or moved the PDF into another message. So the rejections
are looked up for all messages of the log, and then limited to the attachments that `run.messages` still has.
"""

from typing import Any

from .._attachments._placeholders import RejectedMessages
from .._attachments._prompt_attachment_hashes import attachment_name, attachments_of
from .._changed_messages import messages_of
from .._rejected_attachments import read_rejected
from .._run import Run


async def rejected_in(run: Run[Any], model: str) -> RejectedMessages:
    """Returns the attachments of `run.messages`, each with its rejection by `model` if it has one."""
    kept_by_id = {message.get("id"): message for message in messages_of(run)}
    # All messages of the log, each in the agent's version if the agent has kept it.
    all_messages = [kept_by_id.get(message["id"], message) for message in run._execution.messages]
    attachments = (await read_rejected(run._execution, all_messages, model)).files

    # An attachment has the `index` of its message in `all_messages`, and a digest of its content as its `name`.
    unmoved = {attachment for attachment in attachments if all_messages[attachment.index]["id"] in kept_by_id}
    names_in_use = {attachment_name(part) for message in messages_of(run) for part in attachments_of(message)}
    moved_names = names_in_use - {attachment.name for attachment in unmoved}
    in_use = [attachment for attachment in attachments if attachment in unmoved or attachment.name in moved_names]

    # Of a dropped message, only the id stays, so that each `index` is still valid. With its content, a similar message
    # of the prompt could be mistaken for it, and get its placeholders.
    with_dropped_emptied = [kept_by_id.get(message["id"], {"id": message["id"]}) for message in all_messages]
    return RejectedMessages(with_dropped_emptied, in_use)
