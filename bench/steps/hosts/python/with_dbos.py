"""The steps, and the agents of the OpenAI Agents SDK and of Pydantic AI, with DBOS."""

# The environment of python/check lacks DBOS.
# mypy: disable-error-code="import-not-found, untyped-decorator"

from collections import defaultdict
from collections.abc import AsyncGenerator
from contextlib import asynccontextmanager
from typing import Any

from dbos import DBOS
from jobs import STEPS, Outcome, Turn, reply_to


def _steps() -> Turn:
    @DBOS.step()
    async def work(text: str) -> str:
        return reply_to(text)

    @DBOS.workflow()
    async def workflow(_: str, text: str) -> Outcome:
        for _step in range(STEPS):
            text = await work(text)
        return {"text": text, "messages": 0}

    turn: Turn = workflow
    return turn


def _openai_agents() -> Turn:
    from assistant import assistant, look_up, outcome_of
    from dbos_openai_agents import DBOSRunner

    with_tool = assistant(DBOS.step()(look_up))
    # DBOS keeps no conversation. So a workflow gets it as its input, and returns it with the new messages.
    conversations: dict[str, list[Any]] = defaultdict(list)

    @DBOS.workflow()
    async def workflow(messages: list[Any]) -> tuple[Outcome, list[Any]]:
        result = await DBOSRunner.run(with_tool, messages)
        return outcome_of(result), result.to_input_list()

    async def turn(thread: str, question: str) -> Outcome:
        outcome: Outcome
        outcome, conversations[thread] = await workflow([*conversations[thread], {"role": "user", "content": question}])
        return outcome

    return turn


def _pydantic_ai() -> Turn:
    from pydantic_ai.durable_exec.dbos import DBOSDurability
    from pydantic_assistant import assistant, look_up, outcome_of

    with_tool = assistant(DBOS.step()(look_up), DBOSDurability())
    conversations: dict[str, list[Any]] = defaultdict(list)  # as for OpenAI Agents

    @DBOS.workflow()
    async def workflow(messages: list[Any], question: str) -> tuple[Outcome, list[Any]]:
        result = await with_tool.run(question, message_history=messages)
        return outcome_of(result), result.all_messages()

    async def turn(thread: str, question: str) -> Outcome:
        outcome: Outcome
        outcome, conversations[thread] = await workflow(conversations[thread], question)
        return outcome

    return turn


_TURNS = {"steps": _steps, "openai_agents": _openai_agents, "pydantic_ai": _pydantic_ai}


@asynccontextmanager
async def start(job: str, urls: list[str], clients: int) -> AsyncGenerator[Turn]:
    """Launches DBOS with the database at this URL. A turn calls a workflow directly, without a queue."""
    (url,) = urls
    DBOS(config={"name": "bench", "system_database_url": url, "log_level": "ERROR"})
    turn = _TURNS[job]()
    DBOS.launch()
    try:
        yield turn
    finally:
        DBOS.destroy()
