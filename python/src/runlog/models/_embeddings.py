"""Counts a request for embeddings in OpenAI's form that a transport sends inside a step.

It gets no step of its own, because its vectors are large, and the step around it stores what the program needs.
"""

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Any

from .._breaks import has_reached_no_model
from .._events import object_in, parse_object
from .._run import run_of_agent
from .._runtime._thread_origins import context_of_caller
from .._step import Attempt
from .._usage._counted_calls import CountedCall
from .._usage._entries import Requested, is_count


def steps_around_embeddings(request: Any) -> list[Attempt]:
    """Returns the caller's steps, the innermost first, if a request asks for embeddings."""
    if request.method != "POST" or not request.url.path.rstrip("/").endswith("/embeddings"):
        return []
    context = context_of_caller()
    run = context.get(run_of_agent)
    return context.run(list, run._execution.scopes.enclosing()) if run else []


@contextmanager
def counting_embeddings(attempts: list[Attempt], body: bytes) -> Iterator[Callable[[Any], Any]]:
    """Begins the call. The function that it yields takes the whole response, and returns it."""
    step, model = attempts[0], (parse_object(body) or {}).get("model")
    call = step.model_calls.begin(step.name, Requested("openai", model, {}))

    def count(response: Any) -> Any:
        if not response.is_success:
            call.end_as_free()
            return response
        reply = parse_object(response.content) or {}
        usage = object_in(reply, "usage")
        tokens = usage.get("prompt_tokens", usage.get("total_tokens"))
        call.end([{"model": reply.get("model"), "inputTokens": tokens, "outputTokens": 0}], is_final=True)
        if is_count(tokens):  # the program may report the same call with `step.usage`
            counted = CountedCall(step.name, model, tokens, replying_models=(str(reply.get("model")),))
            for attempt in attempts:
                attempt.counted_calls.append(counted)
        return response

    try:
        yield count
    except BaseException as error:
        if has_reached_no_model(error):
            call.end_as_free()
        else:
            call.end([], is_final=False)
        raise
