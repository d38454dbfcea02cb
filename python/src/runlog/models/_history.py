"""`history_for`: the conversation of a run, in the form that a provider's SDK takes.

A node converts the conversation to the provider's format. This module requests that prompt, and removes what the
provider would reject: attachments that it has rejected before, and Anthropic's thinking with an invalid signature.
"""

import asyncio
import hashlib
from typing import Any, Literal, get_args

from .._api_types import JsonObject
from .._attachments._prompt_attachment_hashes import files_in
from .._changed_messages import check_unchanged
from .._cluster._prompt_reads import read_prompt
from .._rejected_attachments import read_ahead, read_rejected
from .._run import Run
from .._runtime._own_tasks import start_task
from .._steps._execution import Execution
from .._steps._held_results import publish_own_results
from ._providers._stale_thinking import EarlierThinking, is_as_signed, without_thinking
from ._scope_state import ScopeStates
from ._tools._denied_tool_calls import store_denials

Format = Literal["openai", "responses", "anthropic", "gemini"]

_MAX_CHARS = 10_000_000  # the most that a node gives


async def history_for(
    run: Run[Any], format: Format, *, model: str | None = None, max_chars: int = _MAX_CHARS, thinking: bool = True
) -> dict[str, Any]:
    """Returns the conversation up to the user's message, as fields of a request. Each host gets the same.

    - `openai`: the `messages` of Chat Completions.
    - `responses`: the `input` of Responses.
    - `anthropic`: `messages`, and `system` if the conversation has instructions.
    - `gemini`: `contents`, and a `config` with `system_instruction` if the conversation has instructions.

    Each call of a tool has a result. A placeholder replaces an attachment that `model` has rejected. If you pass no
    `model`, the rejections of all models count. With `max_chars`, the oldest messages are left out, but no file of the
    user's newest message. A picture that a model has generated appears as an attachment in a user message, unless the
    prompt has it as a part of that model's own reply.

    The calls of earlier runs have the results that this run has given them so far. `max_chars` does not count those.
    If the run denies (see `durable_tool`) or cancels the interrupt of a call, that call gets the result
    `{"status":"denied"}`.

    `model` is the model that you will call, as your requests name it. It gets its own replies back as it has sent them:
    with ids, signatures, reasoning, phases, compaction and the provider's own tools. Gemini and DeepSeek need that.
    `max_chars` counts what the transcript shows of these. OpenAI's reasoning is kept only if it has
    `encrypted_content`, because a reference can expire.

    The thinking of Anthropic is left out if the messages before it differ from those that were sent. runlog's durable
    HTTP transport also drops it if the system prompt or the tools have changed, except from requests that are signed
    for AWS. Set `thinking=False` if you change the history.

    A failed tool has its original error, which readers do not get. If the agent has changed or removed one of
    `run.messages`, this raises TypeError.

    Give Anthropic's `tool_runner` the option `thread=False`. Otherwise it sends only new messages, and later runs can
    lose Claude's thinking.
    """
    _check_arguments(run, format, model)
    check_unchanged(run, "history_for", "Change its result instead, or pass max_chars")
    query = {"format": format, "maxChars": max_chars, "model": model, "toolErrors": True}
    conversation = await run._in_host_loop(run._execution.read_messages())
    prompt = await run._in_host_loop(_read(run._execution, query, conversation))
    messages, system = prompt["messages"], prompt.get("system")
    if prompt["omitted"] and _has_only_instructions(messages):
        raise ValueError(f"max_chars must be large enough for the newest message, not {max_chars}")
    if format == "gemini":
        return _for_gemini(messages, system)
    if format == "anthropic":
        if thinking and is_as_signed(messages, conversation):
            # The transport later checks the thinking against the request's system prompt and tools.
            run._execution.singleton(EarlierThinking).expect(conversation)
        else:
            messages = without_thinking(messages)
    fields = {"input" if format == "responses" else "messages": messages}
    if system:
        fields["system"] = system
    return fields


def _check_arguments(run: object, format: object, model: object) -> None:
    if format not in get_args(Format):
        raise ValueError(f"the format of a history is one of {get_args(Format)}, not {format!r}")
    if not isinstance(run, Run):
        raise TypeError(f"history_for takes the argument of an agent, not {type(run).__name__}")
    if model is not None and not (isinstance(model, str) and model):
        raise TypeError(f"model must be the name of a model, not {model!r}")


def _has_only_instructions(messages: list[JsonObject]) -> bool:
    return all(message.get("role") in ("system", "developer") for message in messages)


async def _read(execution: Execution, query: JsonObject, conversation: list[JsonObject]) -> JsonObject:
    """Returns the prompt with placeholders for the attachments that the model has rejected."""
    nodes, held_run = execution.nodes, execution.held_run
    # In a replay, the held results can be of tools that come later. In a tool, they still wait for the library's hooks.
    if not execution.scopes.is_replaying() and not execution.singleton(ScopeStates).is_in_tool():
        await publish_own_results(execution)
    # This run can give results to the tool calls of earlier runs, such as denials. The prompt includes those that are
    # stored before `results_end`, a run id with an offset. It is empty if there can be no such results.
    results_end = await store_denials(execution) or {}
    results_query = {"resultsHead": results_end.get("runId"), "resultsAt": results_end.get("at")}
    query = query | execution.branch_query | results_query
    # While the prompt is read, prefetch the data that `read_rejected` needs.
    ahead = start_task(read_ahead(execution, conversation))
    try:
        prompt = await read_prompt(nodes, held_run.thread_id, query, conversation, held_run.retry_timeout)
        await ahead
    finally:
        ahead.cancel()
        await asyncio.gather(ahead, return_exceptions=True)

    # The prompt shows a model's own pictures as attachments of user messages, so a provider can reject them, too.
    as_in_prompt = []
    for message in conversation:
        as_in_prompt.append(_as_attachment(message) if message.get("id") in prompt["pictures"] else message)
    # If the prompt has no attachments, pass no messages, so that `read_rejected` has nothing to look up.
    rejected = await read_rejected(execution, as_in_prompt if files_in(prompt["messages"]) else [], query["model"])
    if references := [_reference_to(as_in_prompt[file.index], file.part) for file in rejected.files if file.rejection]:
        # Read the prompt again. The node then puts placeholders at these parts.
        left_out = {"leftOut": ",".join(references)}
        return await read_prompt(nodes, held_run.thread_id, query | left_out, conversation, held_run.retry_timeout)
    return prompt


def _as_attachment(activity: JsonObject) -> JsonObject:
    """Converts a model's picture from an AG-UI activity message, as in the transcript, to a user message."""
    source = {"type": "data", "value": activity["content"].get("url")}
    return {"id": activity["id"], "role": "user", "content": [{"type": "image", "source": source}]}


def _reference_to(message: JsonObject, part: JsonObject) -> str:
    """Names a part of a message in the query `leftOut`: a hash of the message's id, and the index of the part."""
    index = next(index for index, candidate in enumerate(message["content"]) if candidate is part)
    return f"{hashlib.sha256(message['id'].encode(errors='replace')).hexdigest()[:8]}.{index}"


def _for_gemini(contents: list[JsonObject], system: str | None) -> JsonObject:
    """Returns the request fields for Gemini, with each tool output renamed to `result`.

    Google's Python SDK uses that name, and the prompt must begin like the last one that the SDK has sent.
    """
    for part in (part for content in contents for part in content["parts"]):
        if result := part.get("functionResponse"):
            result["response"] = {"result": result["response"]["output"]}
    return {"contents": contents} | ({"config": {"system_instruction": system}} if system else {})
