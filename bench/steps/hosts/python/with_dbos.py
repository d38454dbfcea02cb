"""The steps and the agent of the OpenAI Agents SDK with DBOS."""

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


@asynccontextmanager
async def start(job: str, urls: list[str], clients: int) -> AsyncGenerator[Turn]:
    """Launches DBOS with the database at this URL. A turn calls a workflow directly, without a queue."""
    (url,) = urls
    DBOS(config={"name": "bench", "system_database_url": url, "log_level": "ERROR"})
    turn = _steps() if job == "steps" else _openai_agents()
    DBOS.launch()
    try:
        yield turn
    finally:
        DBOS.destroy()
