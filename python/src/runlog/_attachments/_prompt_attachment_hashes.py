"""Finds the attachments in the messages of a prompt, and gives each a name, which is a digest of its content.

Each library has its own form for an attachment. So does an "export", which is a prompt that a node has built from the
conversation in the format of a provider. The same file must get the same name in all these forms.
"""

import base64
import hashlib
import re
from typing import Any

from .._api_types import JsonObject

# An export turns a text file into a head line, such as "[document text/csv a.csv]", followed by the file's text. If a
# model has rejected the file, the note "[left out: …]" follows instead. The pattern then does not match.
_TEXT_FILE_HEAD = re.compile(r"^\[\w+ (?:text/|application/json).{0,999}\]\n(?!\[left out)", re.MULTILINE)
# The fields that lead to the data, the URL or the id of an attachment, in the forms of all libraries.
_CONTENT_FIELDS = (
    *("source", "image_url", "image", "file", "input_audio", "inlineData", "inline_data", "fileData", "file_data"),
    *("value", "data", "base64", "url", "file_url", "fileUri", "file_uri", "file_id", "reference"),
)


def files_in(prompt: object) -> list[JsonObject]:
    """Returns the attachments of a prompt. For a text file in an export, its head line stands in as the content."""
    parts: list[JsonObject] = []
    for message in prompt if isinstance(prompt, list) else [prompt]:
        for part in parts_of(message):
            if is_attachment(part):
                parts.append(part)
            else:
                parts += [{"data": head} for head in _TEXT_FILE_HEAD.findall(_text_of(part))]
    return parts


def attachments_of(message: object) -> list[JsonObject]:
    """Returns the attachments of a user message."""
    return [*filter(is_attachment, parts_of(message))]


def is_attachment(part: object) -> bool:
    """Reports whether a part of a message is an attachment. The parts of Gemini have no type."""
    if not isinstance(part, dict):
        return False
    if not part.get("type"):
        return bool(_content_of(part))
    is_text_or_tool_part = re.search("text$|^tool_", str(part["type"]))  # such as `input_text` or `tool_result`
    return not is_text_or_tool_part


def attachment_name(part: JsonObject) -> str:
    """Returns a digest that is the same for all spellings of base64. Of a large file it takes only samples."""
    text = _content_of(part) or str(part.get("id", ""))
    # Base64 can be wrapped in lines, and can have a prefix such as `data:image/png;base64,`. Both are ignored.
    if "\n" in text or " " in text:
        text = "".join(text.split())
    start = text.find(",") + 1 if text.startswith("data:") else 0  # a slice would copy the file
    # A URL ("https:…") or a provider's file id ("file-…") is short, so it is hashed whole.
    is_link = re.match(r"\w{2,5}:|file", text[start : start + 6])
    text = text[start:] if is_link else _samples_of(text, start)
    return hashlib.sha256(text.encode(errors="replace")).hexdigest()[:8]


def whole_text_of(message: object) -> str:
    """Returns the joined texts of a user message."""
    return "".join(map(_text_of, parts_of(message)))


def parts_of(message: object) -> list[Any]:
    """Returns the content parts of a user message, in the form of any library. Other messages have none."""
    if not isinstance(message, dict) or message.get("role", "user") != "user" or message.get("type") == "reasoning":
        return []
    content = message.get("content", message.get("parts"))
    if isinstance(content, str):
        return [content]
    return content if isinstance(content, list) else []


def _text_of(part: object) -> str:
    text = part.get("text") if isinstance(part, dict) else part
    return text if isinstance(text, str) else ""


def _samples_of(text: str, start: int) -> str:
    """Returns the length of the base64 from `start` on, both its ends, and about 1,024 characters from all over it."""
    padding = text.find("=", start)
    end = padding if padding >= 0 else len(text)
    # Unless the length is a multiple of 4, the last character has unused bits. An export clears them, so skip it.
    if (end - start) % 4:
        end -= 1
    length = end - start
    head = text[start : min(start + 1024, end)]
    tail = text[max(start, end - 1024) : end]
    stride = (length >> 10) + 1  # `>> 10` divides by 1,024
    # The alphabets of base64 differ in these characters.
    return re.sub("[-_+]", "/", f"{length}{head}{tail}{text[start:end:stride]}")


def _content_of(part: object) -> str | None:
    if isinstance(part, dict):
        return next((_content_of(part[name]) for name in _CONTENT_FIELDS if part.get(name)), None)
    if isinstance(part, bytes):
        return base64.b64encode(part).decode()
    return part if isinstance(part, str) else None
