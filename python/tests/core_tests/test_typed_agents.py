"""Agents that are declared with the types of their input and result. mistakes.py has the checks of mypy."""

import asyncio
import enum
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import date
from typing import Annotated, Any, Literal, NewType, NotRequired, TypedDict

import pydantic
import pytest

import runlog
from runlog._values._annotations import from_json
from runlog._values._typed_json_encoding import to_json
from stage import Stage, resume_input


class Depth(enum.Enum):
    DEEP = "deep"


@dataclass
class Topic:
    title: str
    depth: Depth = Depth.DEEP


@dataclass
class DatedTopic(Topic):
    day: date | None = None


@dataclass
class Page[T]:
    items: list[T]


class Query(TypedDict):
    day: date
    words: "NotRequired[str]"


class Report(pydantic.BaseModel):
    due_on: date = pydantic.Field(alias="dueOn")


DAY = date(2030, 1, 2)
research = runlog.TypedAgent("research", Topic, Report)


async def researcher(run: runlog.Run[Topic]) -> Report:
    assert (run.input, run.agent, run.metadata) == (Topic("tides"), "research", {"user": "ana"})
    return Report(dueOn=DAY)


async def test_ask_and_call_get_the_declared_result(stage: Stage) -> None:
    async def parent(run: runlog.Run) -> Any:
        assert (run.agent, run.metadata) == (None, {})
        return [await run.call("child", Topic("tides"), agent=research, metadata={"user": "ana"})]

    log = stage.log
    serving = asyncio.create_task(log.serve(researcher, agent=research, prefix=stage.thread_id))
    run_id = await stage.ask(Topic("tides"), agent=research, metadata={"user": "ana"})
    assert await log.result(run_id) == await log.result(str(run_id), agent=research) == Report(dueOn=DAY)
    assert await log.result(str(run_id)) == {"dueOn": "2030-01-02"}
    with pytest.raises(ValueError, match="belongs to the agent 'research'"):
        await log.result(run_id, agent="other")
    assert await stage.served(parent) == [Report(dueOn=DAY)]
    serving.cancel()


async def test_a_wrong_input_has_no_effect(stage: Stage) -> None:
    with pytest.raises(TypeError, match="the field title of the input of research must be str, not int"):
        await stage.ask(Topic(5), agent=research)
    outcome = await stage.log.record(pytest.fail, agent=research, run_id=await stage.ask({}, agent="research"))
    assert (outcome.status, "'title'" in str(outcome.error)) == ("failed", True)


async def test_a_resume_need_not_have_the_typed_input(stage: Stage) -> None:
    async def agent(run: runlog.Run[Topic]) -> Any:
        asked = (await run.history())["interrupts"]
        return asked[0]["response"] if asked else run.interrupt(run.input.title)

    typed = runlog.TypedAgent("asking", Topic, bool | None)
    await stage.log.record(agent, agent=typed, run_id=await stage.ask(Topic("tides"), agent=typed))
    run_id = await stage.ask(resume_input({"id": "tides"}, True), agent=typed)
    await stage.log.record(agent, agent=typed, run_id=run_id)
    assert await stage.log.result(run_id) is True


@pytest.mark.parametrize(
    ("value", "annotation"),
    [
        (DatedTopic("t", day=DAY), Topic | DatedTopic),
        (Page([Topic("t")]), Page[Topic]),
        ({"day": DAY}, Query),
        ({1: (b"\xff", {Depth.DEEP})}, Mapping[int, tuple[bytes, set[Depth]]]),
        ([DAY, None], Sequence[Annotated[date | None, "note"]]),
        (("a", 1), tuple[Literal["a", 1], ...]),
        (DAY, NewType("Day", date)),
    ],
)
def test_json_becomes_what_the_annotation_says(value: Any, annotation: Any) -> None:
    assert repr(from_json(to_json(value), annotation, "it")) == repr(value)


@pytest.mark.parametrize(
    ("data", "annotation"),
    [(True, int), (1, Literal[True]), ("ab", list[str]), ([1], str), ({}, Query), ([1], tuple[int, int]), ("?", bytes)],
)
def test_json_that_does_not_fit_is_rejected(data: Any, annotation: Any) -> None:
    with pytest.raises(TypeError, match=r"^it "):
        from_json(data, annotation, "it")
