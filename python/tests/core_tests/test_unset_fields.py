"""The pydantic models in the input and the result of a typed agent keep which of their fields were set."""

import asyncio
import uuid
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import dataclass
from typing import Any

import pydantic
import pytest

import runlog
from runlog._values._annotations import from_json
from runlog._values._typed_json_encoding import to_json
from runlog._values._unset_fields import describe_unset, restore_unset
from runlog.testing import crash_test
from stage import Stage, resume_input


class Address(pydantic.BaseModel, frozen=True):
    city: str | None = None
    zip_code: str | None = pydantic.Field(None, alias="zip")


class Update(pydantic.BaseModel):
    phone: str | None = None
    note: str | None = None
    addresses: list[Address] = []


class Stamped(pydantic.BaseModel):
    id: uuid.UUID = pydantic.Field(default_factory=uuid.uuid4)
    home: Address = pydantic.Field(alias="homeAddress")


@dataclass
class Batch:
    by_number: dict[int, tuple[Address, ...]]


UPDATE = Update(note=None, addresses=[Address(city="Lima"), Address(zip=None)])
GIVEN = {"note": None, "addresses": [{"city": "Lima"}, {"zip_code": None}]}
WHOLE = {"phone": None, "note": None, "addresses": [{"city": "Lima", "zip": None}, {"city": None, "zip": None}]}


def given(model: pydantic.BaseModel) -> dict[str, Any]:
    return model.model_dump(exclude_unset=True)


@pytest.fixture
def typed() -> runlog.TypedAgent[Update, Update]:
    return runlog.TypedAgent(f"edit-{uuid.uuid4()}", Update, Update)


async def echo(run: runlog.Run[Update]) -> Update:
    return run.input


@asynccontextmanager
async def serving(stage: Stage, fn: Any, agent: Any, **options: Any) -> AsyncIterator[None]:
    task = asyncio.create_task(stage.log.serve(fn, agent=agent, **options))
    try:
        yield
    finally:
        task.cancel()
        await asyncio.wait([task])


@pytest.mark.parametrize(
    ("value", "annotation"),
    [
        (UPDATE, Update),
        (Stamped(homeAddress=Address(city="Lima")), Stamped),
        (Batch({7: (Address(), Address(city=None))}), Batch),
        ({Address(city="Oslo"), Address(zip="1"), Address(city=None, zip="2")}, set[Address]),
        (pydantic.RootModel[list[Address]]([Address()]), pydantic.RootModel[list[Address]]),
        ({"a": Address(), "b": Address(city="Lima"), "c": None}, dict[str, Address | None]),
        ([None, Address(city="Lima")], list[Address | None]),
    ],
)
def test_models_at_any_depth(value: Any, annotation: Any) -> None:
    restore_unset(arrived := from_json(to_json(value), annotation, "it"), to_json(describe_unset(value)))

    def dumped(one: Any) -> Any:
        data = pydantic.TypeAdapter(annotation).dump_python(one, mode="json", exclude_unset=True)
        return sorted(data, key=str) if isinstance(one, set) else data

    assert (arrived, dumped(arrived)) == (value, dumped(value))


def test_a_model_in_a_dict_that_stands_for_another_model() -> None:
    value = {"homeAddress": Address(city="Lima")}
    restore_unset(arrived := from_json(to_json(value), Stamped, "it"), describe_unset(value))
    assert given(arrived) == {"home": {"city": "Lima"}}


@pytest.mark.parametrize(
    "entries",
    [None, {}, [1], [{"unset": "home"}], [{"unset": ["home", {}]}], [{"members": {"home": 9}, "items": 1, "each": []}]],
)
def test_a_description_that_does_not_fit_changes_nothing(entries: Any) -> None:
    whole = (value := Stamped(id=uuid.uuid4(), homeAddress=Address(city="Lima", zip="1"))).model_dump()
    restore_unset(value, entries)
    assert given(value) == whole


@pytest.mark.short
async def test_ask_and_result(stage: Stage, typed: Any) -> None:
    async def agent(run: runlog.Run[Update]) -> Update:
        assert (given(run.input), given(run.first_input), run.metadata) == (GIVEN, GIVEN, {"user": "ana"})
        return run.input

    async with serving(stage, agent, typed):
        run_id = await stage.ask(UPDATE, agent=typed, metadata={"user": "ana"})
        assert given(await stage.log.result(run_id)) == GIVEN
    started, finished = await stage.events(run_id, "RUN_")
    assert started["input"] == finished["result"] == await stage.log.result(str(run_id)) == WHOLE


async def test_fields_with_the_names_of_ag_ui(stage: Stage) -> None:
    class Chatty(Update):
        context: str | None = None
        tools: list[str] | None = None

    async def agent(run: runlog.Run[Chatty]) -> dict[str, Any]:
        return given(run.input)

    typed = runlog.TypedAgent(f"chatty-{uuid.uuid4()}", Chatty, dict[str, Any])
    async with serving(stage, agent, typed):
        assert await stage.log.result(await stage.ask(Chatty(note="new"), agent=typed)) == {"note": "new"}


@pytest.mark.parametrize("other", [Address(), Address(city="Lima")])
def test_the_description_has_no_key_of_a_mapping(other: Address) -> None:
    assert "example" not in str(describe_unset({"ana@example.com": Address(), "bo@example.com": other}))


@pytest.mark.parametrize("shows_result", [True, False])
async def test_a_call_on_two_hosts(stage: Stage, typed: Any, shows_result: bool) -> None:
    async def parent(run: runlog.Run) -> Any:
        return given(await run.call("edit", UPDATE, agent=typed))

    async with serving(stage, echo, typed, result=shows_result):
        assert (await stage.twice(parent)).result == GIVEN


async def test_a_takeover_and_a_retry(stage: Stage, typed: Any) -> None:
    seen: asyncio.Queue[Any] = asyncio.Queue()

    async def agent(run: runlog.Run[Update]) -> Update:
        seen.put_nowait(given(run.input))
        if not run.retry_of and not run.taken_over:
            await asyncio.Event().wait()
        assert run.retry_of
        return run.input

    run_id = await stage.ask(UPDATE, agent=typed)
    async with serving(stage, agent, typed):
        assert await seen.get() == GIVEN
    async with serving(stage, agent, typed):
        assert await stage.status(run_id) == "failed"
        assert given(await stage.log.result(await stage.log.retry(run_id))) == GIVEN
    assert [seen.get_nowait() for _ in range(seen.qsize())] == [GIVEN, GIVEN]


async def test_a_deferred_child_its_copy_and_its_retry(stage: Stage, typed: Any) -> None:
    seen: asyncio.Queue[runlog.Run[Update]] = asyncio.Queue()

    async def child(run: runlog.Run[Update]) -> None:
        seen.put_nowait(run)
        raise LookupError

    async def parent(run: runlog.Run) -> None:
        await run.defer("edit", UPDATE, agent=typed)
        assert run.retry_of

    async with serving(stage, child, typed):
        failed = await stage.turn(parent, status="failed")
        first = await seen.get()
        await stage.status(first.run_id)
        await stage.take(parent, await stage.log.retry(failed.run_id, force=True))
        copied = await seen.get()
        await stage.status(copied.run_id)
        await stage.log.retry(copied.run_id)
        assert [given(run.input) for run in (first, copied, await seen.get())] == [GIVEN] * 3


async def test_a_schedule(stage: Stage, typed: Any) -> None:
    seen: asyncio.Queue[Any] = asyncio.Queue()

    async def agent(run: runlog.Run[Update]) -> None:
        seen.put_nowait(given(run.input))

    await stage.log.schedule(stage.thread_id, UPDATE, cron="@every 1s", agent=typed)
    try:
        async with serving(stage, agent, typed):
            assert await seen.get() == GIVEN
    finally:
        await stage.log.unschedule(stage.thread_id)


async def test_a_resume_sets_only_the_fields_that_it_has(stage: Stage, typed: Any) -> None:
    async def agent(run: runlog.Run[Update]) -> Any:
        if not (await run.history())["interrupts"]:
            return run.interrupt("sure")
        assert given(run.first_input) == GIVEN
        return run.input

    class Longer(Update):
        other: str | None = None

    typed = runlog.TypedAgent(typed.name, Longer, Longer)
    async with serving(stage, agent, typed):
        await stage.status(await stage.ask(Longer(note=None, addresses=UPDATE.addresses), agent=typed))
        run_id = await stage.ask(resume_input({"id": "sure"}, True) | {"phone": None}, agent=typed)
        assert given(await stage.log.result(run_id)) == GIVEN | {"phone": None}


@pytest.mark.parametrize("is_typed", [True, False])
async def test_metadata_that_is_passed_on_does_not_count(stage: Stage, typed: Any, is_typed: bool) -> None:
    metadata = (await stage.log.run(await stage.ask(UPDATE, agent=runlog.TypedAgent("other", Update))))["metadata"]
    whole = WHOLE if is_typed else WHOLE | {"phone": "555"}
    options = {"thread_id": f"{stage.thread_id}:2", "agent": typed if is_typed else typed.name, "metadata": metadata}
    async with serving(stage, echo, typed):
        result = await stage.log.result(await stage.ask(whole, **options), agent=typed)
    assert result.model_dump(exclude_unset=True, by_alias=True) == whole


async def test_a_long_list_fits_and_full_metadata_warns(stage: Stage, typed: Any, warned: Any) -> None:
    update = Update(addresses=[UPDATE.addresses[at % 2] for at in range(5000)])
    async with serving(stage, echo, typed):
        assert given(await stage.log.result(await stage.ask(update, agent=typed))) == given(update)
        assert not warned.messages
        await stage.log.result(await stage.ask(update, agent=typed, metadata={"text": "x" * 60_000}))
    assert "arrive as set" in warned.text


async def test_a_crash_test(kit: None, typed: Any) -> None:
    async def agent(run: runlog.Run[Update]) -> Update:
        assert given(run.input) == GIVEN
        return await run.step("read", lambda _: run.input)

    await crash_test(lambda _: agent, agent=typed, input=UPDATE, status="completed")
