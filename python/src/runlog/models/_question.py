"""Each framework has its own form of messages, but all take a question as a text. The history takes its place."""

from dataclasses import dataclass, field
from typing import Any, cast

from .._errors import RunlogError
from .._events import Json
from .._run import Run
from .._warnings import warn_once
from ._history import MAX_CHARS, Format, HistoryReader
from ._prompt_forms import PROMPT_FORMS
from ._request import ModelRequest
from ._scopes import Scopes
from ._wire import objects_in, texts_of

_WITHOUT_TEXT = "[the conversation so far]"  # frameworks reject an empty question
_ADVICE = "Pass that text unchanged, as a message of its own"


@dataclass
class _Question:
    text: str
    reader: HistoryReader
    histories: dict[tuple[Format, str], Json] = field(default_factory=dict)  # by API and model

    def is_in(self, item: Json) -> bool:
        content = item.get("content") or item.get("parts")
        is_of_user = (item.get("role") or item.get("type") or "user") == "user"
        return is_of_user and texts_of(content) == [self.text] and len(objects_in(content)) <= 1


async def question_for(run: Run[Any], *, max_chars: int = MAX_CHARS, thinking: bool = True) -> str:
    """Returns the user's question as a text, for a framework with its own form of messages.

    If a later request of the run has exactly this text as a message, the transport puts the result of `history_for`
    there, for the API and the model of that request. The history has the question's attachments, too. Requests inside
    tools stay as they are, and one that is signed for AWS gets a 400. Call it outside steps.
    """
    reader = await HistoryReader.open("question_for", run, max_chars, thinking=thinking)
    if run._execution.scopes.attempt():
        raise TypeError("call question_for outside steps, because a new host skips finished ones")
    last = next((one for one in reversed(objects_in(run.messages)) if one.get("role") == "user"), {})
    text = "".join(texts_of(last.get("content"))).strip() or _WITHOUT_TEXT
    run._execution.integrations[_Question] = _Question(text, reader)
    return text


async def with_history(run: Run[Any], request: ModelRequest) -> ModelRequest:
    """Returns another request if this one has the text of `question_for` as a message."""
    question: _Question | None = run._execution.integrations.get(_Question)
    if not question or Scopes.of(run._execution).is_in_tool():
        return request
    format = cast(Format, "openai" if request.wire.name == "chat" else request.wire.name)
    key, prompt = (format, request.model), request.body.get(member := PROMPT_FORMS[format].member)
    items = [{"role": "user", "content": prompt}] if isinstance(prompt, str) else objects_in(prompt)
    if (at := next((at for at, item in enumerate(items) if question.is_in(item)), None)) is None:
        if not question.histories:
            warn_once("a request gets no history, because it lacks the text of question_for. %s", _ADVICE)
        # A conversation that Anthropic keeps has the history already. Repeated instructions must stay the same.
        continues = any(thread.get("previous_message_id") for thread in objects_in(request.body.get("thread")))
        added = continues and "system" in request.body and _instructions(request.body, question.histories.get(key, {}))
        return request.with_body(request.body | added) if added else request
    if request.is_signed:
        raise RunlogError("bad_request", "question_for cannot change a request that is signed for AWS. Use history_for")
    if key not in question.histories:
        question.histories[key] = await question.reader.read(*key)
    if not (history := question.histories[key])[member]:
        return request
    items[at : at + 1] = [*history[member][:-1], _cached(history[member][-1], items[at])]
    return request.with_body(request.body | {member: items} | _instructions(request.body, history))


def _instructions(body: Json, history: Json) -> Json:
    """Those of the conversation follow those of the request."""
    if "config" in history:
        own = objects_in((body.get("systemInstruction") or {}).get("parts"))
        return {"systemInstruction": {"parts": [*own, {"text": history["config"]["system_instruction"]}]}}
    return {"system": _blocks_of(body.get("system")) + _blocks_of(history["system"])} if "system" in history else {}


def _cached(message: Json, question: Json) -> Json:
    """Moves the mark for Claude's cache from the question to the end of the history."""
    mark = next((block.get("cache_control") for block in objects_in(question.get("content"))), None)
    blocks = _blocks_of(message.get("content"))
    return message | {"content": [*blocks[:-1], blocks[-1] | {"cache_control": mark}]} if mark and blocks else message


def _blocks_of(content: object) -> list[Json]:
    return [{"type": "text", "text": content}] if content and isinstance(content, str) else objects_in(content)
