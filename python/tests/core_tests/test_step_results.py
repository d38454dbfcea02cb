"""A step returns what its function has returned, on every host."""

from __future__ import annotations

import collections
import enum
import functools
import json
import threading
from dataclasses import dataclass, field
from datetime import UTC, date, datetime, time, timedelta
from decimal import Decimal
from pathlib import Path
from typing import Any, NamedTuple
from uuid import UUID
from zoneinfo import ZoneInfo

import pydantic
import pytest

import ledger
import runlog
from runlog._values._step_results import ResultCodec
from stage import Stage

NOW = datetime(2030, 1, 2, 3, 4, 5, 6, UTC)


class Color(enum.Enum):
    RED = (255, 0, 0)


class Size(str, enum.Enum):  # noqa: UP042 (unlike a StrEnum, its str is not its value)
    LARGE = "l"


class Point(NamedTuple):
    x: int
    y: int


@dataclass(frozen=True)
class Receipt:
    id: str
    at: datetime
    tags: list[str] = field(default_factory=list)


@dataclass
class Doubling:
    amount: int

    def __post_init__(self) -> None:
        self.amount *= 2


class Pet(pydantic.BaseModel, extra="allow"):
    full_name: str = pydantic.Field(alias="fullName")
    photo: bytes = b""


class Dog(Pet):
    born: date


class Owner(pydantic.BaseModel):
    pets: list[Pet]


class Site(pydantic.BaseModel):
    url: pydantic.HttpUrl


class Login(pydantic.BaseModel):
    password: pydantic.SecretStr


VALUES = [
    Receipt("r", NOW),
    [Receipt("a", NOW), Receipt("b", NOW, ["x"])],
    [1, b"\xff\x00", None, (NOW, NOW.date(), time(1, 2), timedelta(days=1, microseconds=1))],
    {1: Color.RED, (1, "a"): Size.LARGE, NOW.date(): Point(1, 2), "1.5": {Decimal("1.10")}, Size.LARGE: 2**70},
    {"id": UUID(int=5), "path": Path("a/b"), "local": NOW.astimezone(ZoneInfo("Europe/Berlin"))},
    Doubling(2),
    Owner(pets=[Dog(fullName="Rex", photo=b"\xff", born=NOW.date(), seen=NOW), Pet(fullName="Tom")]),
    Site(url="https://example.com/a"),
    b"\x80",
]


@pytest.mark.short
async def test_each_host_gets_the_types_of_a_result(stage: Stage) -> None:
    async def agent(run: runlog.Run) -> list[Any]:
        results = [await run.step("value", lambda _, value=value: value) for value in VALUES]
        await run.step("model", lambda step: step.tool_call("c", "send", {}))
        results.append(await run.tool("c", lambda _: VALUES[0]))
        assert repr(results) == repr([*VALUES, VALUES[0]])
        return results

    assert (await stage.twice(agent)).result == [*VALUES, VALUES[0]]
    assert json.loads((await stage.contents("tool"))[0]) == {"id": "r", "at": NOW.isoformat(), "tags": []}


def annotated(_: object, step: runlog.Step) -> tuple[dict[int, Size], Point | None]:
    return {1: Size.LARGE}, Point(1, 2)


async def test_a_step_keeps_tuples_and_keys_with_any_annotation(stage: Stage) -> None:
    def wrong(step: runlog.Step) -> Receipt:
        return annotated(0, step)

    async def agent(run: runlog.Run) -> str:
        functions = (functools.partial(annotated, 0), lambda step: annotated(0, step), wrong)
        return repr([await run.step("s", fn) for fn in functions])

    assert (await stage.twice(agent)).result == repr([annotated(0, None)] * 3)


def stored(value: Any) -> tuple[Any, str]:
    """Returns a value as a new host gets it, and all that its record has."""
    text, shape = ResultCodec(lambda _: None).write(value)
    record = json.dumps([json.loads(text), shape])
    return ResultCodec(lambda _: None).read("step#1", *json.loads(record)), record


def test_rows_whose_classes_a_driver_makes_for_each_query_need_no_class() -> None:
    def query(*columns: str) -> Any:
        return collections.namedtuple("Row", columns, rename=True)(1, (2,))

    (user, count), record = stored([query("id", "teams"), query("total", "count(*)")])
    assert (user._asdict(), count._asdict()) == ({"id": 1, "teams": (2,)}, {"total": 1, "_1": (2,)})
    assert "Row" not in record
    assert stored(user)[0].teams == (2,)


class Ticket(pydantic.BaseModel):
    seat: str
    row: int = pydantic.Field(exclude=True)
    note: str = pydantic.Field("", exclude=True)


def test_an_excluded_value_is_not_stored_and_no_default_replaces_it() -> None:
    ticket, record = stored(Ticket(seat="7A", row=4711, note="private"))
    assert ticket.model_dump_json() == '{"seat":"7A"}'
    assert ("4711" in record, "private" in record) == (False, False)
    assert (hasattr(ticket, "row"), hasattr(ticket, "note")) == (False, False)
    assert [stored(Ticket(seat="7A", row=1, **note))[0].note for note in ({}, {"note": ""})] == ["", ""]


class Invoice(pydantic.BaseModel):
    _total: int = 0
    _discount: int = 0
    _lock: Any = pydantic.PrivateAttr(default_factory=threading.Lock)


def test_no_initial_value_replaces_a_private_attribute_that_has_changed() -> None:
    original = Invoice()
    original._total = 4711
    invoice, record = stored(original)
    assert ("4711" in record, hasattr(invoice, "_total")) == (False, False)
    assert (invoice._discount, invoice._lock.locked()) == (0, False)
    assert not hasattr(stored(invoice)[0], "_total")  # an outer step can return the result of an inner one


class Prediction(pydantic.BaseModel):
    cls: str


class Crossed(pydantic.BaseModel):
    name: str = pydantic.Field(alias="title")
    title: str = pydantic.Field(alias="heading")


class Cents(pydantic.BaseModel):
    amount: int
    unit: str = pydantic.Field("", exclude=True)

    def model_post_init(self, _: Any) -> None:
        self.amount *= 100
        self.unit = "cent"


class Days(pydantic.RootModel[list[date]]):
    pass


def without(value: Any, name: str) -> Any:
    delattr(value, name)
    return value


@pytest.mark.parametrize(
    "value",
    [
        Days([NOW.date()]),
        Prediction(cls="cat"),
        Crossed(title="a", heading="b"),
        Cents(amount=2),
        Pet(fullName="Rex", cls="dog"),
        Dog.model_construct(full_name="Rex"),
        without(Doubling(2), "amount"),
    ],
    ids=lambda value: type(value).__name__,
)
def test_the_decoder_accepts_what_the_encoder_stores(value: Any) -> None:
    got, _ = stored(value)
    assert (type(got), vars(got)) == (type(value), vars(value))
    assert getattr(got, "model_extra", None) == getattr(value, "model_extra", None)


def test_a_circular_value_is_rejected() -> None:
    circle: list[Any] = []
    circle.append(circle)
    with pytest.raises(ValueError, match="Circular"):
        stored(circle)


def test_the_annotation_replaces_a_class_that_has_moved() -> None:
    def send(_: runlog.Step) -> list[Receipt]:
        return [Receipt("r", NOW)]

    text, shape = ResultCodec(send).write(send(None))
    shape["each"]["class"] = "old_module:Receipt"
    assert ResultCodec(send).read("send#1", json.loads(text), shape) == send(None)
    with pytest.raises(TypeError, match=r"send#1: .* old_module:Receipt"):
        ResultCodec(lambda _: None).read("send#1", json.loads(text), shape)


@pytest.mark.parametrize("value", [object(), Login(password="secret"), "x" * (17 << 20)], ids=type)
async def test_no_retry_repeats_a_function_whose_result_cannot_be_stored(stage: Stage, value: Any) -> None:
    def send(_: runlog.Step) -> Any:
        ledger.note("mail")
        return value

    async def agent(run: runlog.Run) -> None:
        async def outer(_: runlog.Step) -> None:
            try:
                await run.step("fails", lambda _: 1 / 0)
            except runlog.StepFailed:
                await run.step("send", send)

        await run.step("outer", outer, retry={"attempts": 2, "delay": 0})

    first = await stage.turn(agent, status="failed")
    second = await stage.take(agent, await stage.log.retry(first.run_id, force=True), "failed")
    assert (first.error.code, second.error.code) == ("result_not_stored", "result_not_stored")
    assert ledger.entries() == ["mail"]


async def test_a_retry_from_a_step_replaces_its_result(stage: Stage) -> None:
    replies = ['{"n":', '{"n":1}']

    async def agent(run: runlog.Run) -> None:
        await run.step("search", lambda _: ledger.note("search"))
        json.loads(await run.step("model", lambda _: replies.pop(0)))

    first = await stage.turn(agent, status="failed")
    await stage.take(agent, await stage.log.retry(first.run_id, from_step="model#1"), "completed")
    assert ledger.entries() == ["search"]
