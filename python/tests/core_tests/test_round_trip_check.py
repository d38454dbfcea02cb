"""A value of a step or of a TypedAgent arrives equal and with its annotated class, or not at all."""

import json
import time
from collections import Counter, OrderedDict, defaultdict, deque
from collections.abc import Sequence
from dataclasses import dataclass, make_dataclass
from datetime import date, datetime
from typing import Annotated, Any, NamedTuple
from zoneinfo import ZoneInfo

import pydantic
import pytest

import runlog
from runlog._typed import input_to_json, read_input, read_typed_result, result_to_json
from runlog._values._step_results import ResultCodec
from runlog._warnings import _warned
from stage import Stage


class Login(pydantic.BaseModel):
    token: pydantic.SecretStr


class Price(pydantic.BaseModel):
    cents: Annotated[int, pydantic.AfterValidator(lambda euros: euros * 100)]


class Payment(pydantic.BaseModel):
    euros: int = 5
    note: str = pydantic.Field("", exclude=True)


class Transfer(Payment):
    account: str = "A1"


@dataclass
class Upload:
    path: str

    def __post_init__(self) -> None:
        self.path = "inbox/" + self.path


@dataclass(eq=False)
class Tagged:
    tags: Sequence[str] = ()


@dataclass
class Tally:
    words: Counter[str]


class Span(NamedTuple):
    ends: tuple[int, int]


class Strict(pydantic.BaseModel, extra="forbid"):
    number: int


class Stock(dict[str, int]):
    pass


class Page(dict[str, int]):
    def __init__(self) -> None:
        self.key = "made-up"


class SlimPage(dict[str, int]):
    __slots__ = ("key",)

    def __init__(self) -> None:
        self.key = "made-up"


class Session(pydantic.BaseModel):
    login: Login = pydantic.Field(alias="userLogin")


class Order(pydantic.BaseModel):
    number: int

    @pydantic.model_validator(mode="before")
    @classmethod
    def only_number(cls, data: Any) -> Any:
        return {"number": data["number"]}


RESUME = [{"interruptId": "ok", "status": "resolved"}]
DAY = date(2030, 1, 2)
TWICE = datetime(2030, 10, 27, 2, 30, tzinfo=ZoneInfo("Europe/Berlin"))  # it equals no time of another zone
SUBCLASSES = [
    (Counter("aab"), Counter[str]),
    (Counter([1, 1]), Counter[int]),
    (OrderedDict(b=1, a=2), OrderedDict[str, int]),
    (defaultdict(list, a=[1]), defaultdict[str, list[int]]),
    (Stock(a=1), Stock),
    (Span((1, 2)), Span),
    ({"a": [Span((1, 2))]}, dict[str, list[Span]]),
    (Tally(Counter("aab")), Tally),
]


def agent_for(annotation: Any) -> Any:
    return runlog.TypedAgent("it", make_dataclass("Box", [("value", annotation)]), annotation)


@pytest.mark.parametrize(
    ("value", "annotation"),
    [
        (Login(token="made-up"), Login),
        ({"a": [Login(token="made-up")]}, dict[str, list[Login]]),
        (Login(token="made-up"), dict),
        ({"userLogin": Login(token="made-up")}, Session),
        (Price(cents=2), Price),
        (Payment(note="urgent"), Payment),
        (Transfer(), Payment),
        (Upload("a.pdf"), Upload),
        ("2030-01-02", date | str),
        (DAY, str | date),
        (DAY, Any),
        ({"pair": (1, 2)}, dict[str, Any]),
        ({1: "a"}, dict),
    ],
)
def test_a_value_that_would_change_is_rejected(value: Any, annotation: Any) -> None:
    agent = agent_for(annotation)
    with pytest.raises(TypeError, match=r"the field value.* of the input of it cannot travel") as refused:
        input_to_json(agent._input(value), agent)
    assert "made-up" not in str(refused.value)
    with pytest.raises(TypeError, match=r"the result of it.* cannot travel"):
        result_to_json(value, agent)


@pytest.mark.parametrize(
    ("value", "annotation", "arrived"),
    [
        *((value, annotation, value) for value, annotation in SUBCLASSES),
        (Transfer(), Payment | Transfer, Transfer()),
        (Tagged(("a",)), Tagged, Tagged(["a"])),
        ({"cents": 2}, Price, Price(cents=2)),
        ({"token": "made-up"}, Login, Login(token="made-up")),
        ("2030-01-02", date, DAY),
        (TWICE, datetime, datetime.fromisoformat(TWICE.isoformat())),
    ],
)
def test_a_value_gets_its_annotated_class(value: Any, annotation: Any, arrived: Any) -> None:
    agent = agent_for(annotation)
    as_input = read_input(input_to_json(agent._input(value), agent), agent).value
    for got in (as_input, read_typed_result(result_to_json(value, agent), agent)):
        assert (type(got), repr(got)) == (type(arrived), repr(arrived))


@pytest.mark.parametrize(("value", "annotation"), [*SUBCLASSES, (Counter("aab"), Any)])
def test_a_step_keeps_a_subclass(value: Any, annotation: Any) -> None:
    def work() -> annotation: ...

    text, shape = ResultCodec(work).write(value)
    got = ResultCodec(work).read("work", json.loads(text), json.loads(json.dumps(shape)))
    assert (type(got), repr(got)) == (type(value), repr(value))


@pytest.mark.parametrize(
    ("value", "arrived", "warning"),
    [
        (Page(), {}, "Page"),
        (SlimPage(), {}, "SlimPage"),
        (Payment(), Payment(), ""),
        (defaultdict(lambda: 5), defaultdict(), "factory"),
        (defaultdict(int), defaultdict(int), ""),
    ],
)
def test_a_step_warns_of_what_it_leaves_out(
    value: Any, arrived: Any, warning: str, caplog: pytest.LogCaptureFixture
) -> None:
    def work() -> type(value): ...

    _warned.clear()
    text, shape = ResultCodec(work).write(value)
    got = ResultCodec(work).read("work", json.loads(text), shape)
    assert (type(got), got) == (type(arrived), arrived)
    assert warning in caplog.text if warning else not caplog.text
    assert "made-up" not in f"{text}{shape}{caplog.text}"


def test_a_step_gives_the_base_of_a_class_that_needs_its_constructor() -> None:
    def work() -> time.struct_time: ...

    text, shape = ResultCodec(work).write(time.gmtime(0))
    assert ResultCodec(work).read("work", json.loads(text), shape) == tuple(time.gmtime(0))


def test_a_step_ignores_an_alias_that_cannot_be_read() -> None:
    type Day = OnlyForTypeCheckers  # noqa: F821

    def work() -> list[Day]: ...

    text, shape = ResultCodec(work).write([DAY])
    assert ResultCodec(work).read("work", json.loads(text), shape) == [DAY]


def test_a_resume_input_need_not_pass_the_validators() -> None:
    resume = {"resume": [{"interruptId": "ok", "status": "resolved"}]}
    assert input_to_json(resume, runlog.TypedAgent("it", Order, dict)) == resume


async def test_a_result_that_would_change_fails_its_run(stage: Stage) -> None:
    async def agent(_: runlog.Run) -> Price:
        return Price(cents=2)

    typed = runlog.TypedAgent("price", dict, Price)
    outcome = await stage.log.record(agent, agent=typed, run_id=await stage.ask({}, agent=typed))
    assert (outcome.status, "the field cents of the result of price" in str(outcome.error)) == ("failed", True)


def test_a_defaultdict_must_keep_its_default() -> None:
    agent = agent_for(defaultdict[str, int])
    for factory in (int, lambda: 0):
        assert input_to_json(agent._input(defaultdict(factory, a=1)), agent) == {"value": {"a": 1}}
    with pytest.raises(TypeError, match=r"the field value .* would arrive with another default"):
        input_to_json(agent._input(defaultdict(lambda: 5)), agent)


@pytest.mark.parametrize("part", [pydantic.SecretStr("a"), pydantic.HttpUrl("http://a.test"), deque(), float("inf")])
def test_an_error_names_the_field_of_a_dataclass(part: Any) -> None:
    agent = agent_for(list[type(part)])
    for write in (input_to_json, result_to_json, lambda value, _: ResultCodec(print).write(value)):
        with pytest.raises((TypeError, ValueError), match=r"the field value\[0\] of the"):
            write(agent._input([part]), agent)


@pytest.mark.parametrize("part", [b"\xff", float("inf")])
def test_an_error_names_the_field_of_a_model(part: Any) -> None:
    model = pydantic.create_model("File", url=(pydantic.HttpUrl, ...), body=(type(part), ...))
    for write in (input_to_json, result_to_json):
        with pytest.raises(ValueError, match="the field body of the"):
            write(model(url="http://a.test", body=part), runlog.TypedAgent("it", model, model))


@pytest.mark.parametrize("token", [pydantic.SecretStr, str])
def test_an_incomplete_resume_input_must_arrive_unchanged(token: type) -> None:
    class Answer(Login):
        resume: list[Any] = RESUME

    whole = pydantic.create_model("Whole", __base__=Session, number=(int, ...), token=(token, ...))
    agent = runlog.TypedAgent("it", whole)
    for resume in (Answer(token="made-up"), {"resume": RESUME, "userLogin": Login(token="made-up")}):
        with pytest.raises(TypeError, match="token of the input of it cannot travel"):
            input_to_json(resume, agent)
    assert input_to_json({"resume": RESUME, "token": "made-up"}, agent)["token"] == "made-up"


def test_a_model_that_forbids_extras_accepts_a_resume_input() -> None:
    class Asking(Strict):
        answers: list[Any] = pydantic.Field([], alias="resume")

    resume = {"number": 7, "resume": RESUME}
    assert read_input(resume, runlog.TypedAgent("it", Strict)) == Strict(number=7)
    assert read_input(resume, runlog.TypedAgent("it", Asking)).answers == RESUME
    with pytest.raises(TypeError, match="other"):
        read_input(resume | {"other": 1}, runlog.TypedAgent("it", Strict))


async def test_an_input_that_does_not_fit_names_a_deleted_first_run(stage: Stage) -> None:
    async def agent(run: runlog.Run[Strict]) -> None:
        run.interrupt("ok", message=f"Refund order {run.input.number}?")

    async def turn(input: Any) -> runlog.Outcome:
        return await stage.log.record(agent, agent=typed, run_id=await stage.ask(input, agent=typed))

    typed = runlog.TypedAgent("refunds", Strict)
    first = await turn(Strict(number=7))
    assert (await turn({"resume": RESUME})).status == "waiting"
    await stage.log._nodes.send("DELETE", f"/v1/runs/{first.run_id}")
    assert "the run that began this work is deleted" in str((await turn({"resume": RESUME})).error)


async def test_an_input_can_declare_resume(stage: Stage) -> None:
    class Refund(Strict):
        resume: list[dict[str, Any]] | None = None

    async def agent(run: runlog.Run[Refund]) -> Any:
        return run.input.resume or run.interrupt("ok")

    typed = runlog.TypedAgent("refunds", Refund, list)
    for input in (Refund(number=7), {"resume": RESUME}):
        outcome = await stage.log.record(agent, agent=typed, run_id=await stage.ask(input, agent=typed))
    assert outcome.result == RESUME
