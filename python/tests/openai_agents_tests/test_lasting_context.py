"""`start_with_last_context`: a turn begins with the program's fresh context and the changes of its branch's tools."""

import asyncio
import copy
import json
import os
import random
import uuid
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Any
from unittest import mock

import pydantic
import pytest
from agents import Agent, RunContextWrapper, Runner, function_tool, handoff
from provider import Provider, Say

import runlog
from runlog.openai_agents import invoke
from seeds import seeds
from stage import Stage, resume_input, user_input

Edit = Callable[[Any], object]


class Passenger(pydantic.BaseModel):
    name: str = "Ada"
    token: str = ""


@dataclass
class Trip:
    flight: str = "old"
    key: str = ""
    rights: set[str] = field(default_factory=set)
    passenger: Passenger = field(default_factory=Passenger)
    notes: dict[str, Any] = field(default_factory=dict)
    bags: list[str] = field(default_factory=list)


def rebook(flight: str) -> Edit:
    return lambda trip: setattr(trip, "flight", flight)


def pack(bag: str) -> Edit:
    return lambda trip: trip.bags.append(bag)


class Airline:
    """A chat whose turns call one tool with any edit of the context."""

    def __init__(self, stage: Stage) -> None:
        self.stage, self.provider = stage, Provider(self._reach)
        self.fresh: Callable[[], Any] = Trip
        self.context: Any = None
        """That of the newest host."""
        self.options = {"start_with_last_context": True}
        self.run_id = ""
        self._edits: dict[str, Edit] = {}
        self.script: dict[str, Say | str] = {"": ""}
        self._trouble, self._has_edited, self._hangs = "", False, asyncio.Event()

        async def edit(wrapper: RunContextWrapper[Any], id: str) -> str:
            self._edits[id](wrapper.context)
            self._has_edited = True
            return "done"

        async def delegate(id: str) -> str:
            return str((await Runner.run(inner, f"edit {id}", context=Trip())).final_output)

        tools = [function_tool(edit), function_tool(edit, name_override="confirm", needs_approval=True)]
        self.inner = inner = Agent[Any]("inner", model=self.provider.model("inner", self.script), tools=[*tools])
        transfer = handoff(inner, "transfer", on_handoff=lambda wrapper: rebook("handed off")(wrapper.context))
        tools += [inner.as_tool("expert", "Shares the context."), function_tool(delegate)]
        self.desk = Agent[Any]("desk", model=inner.model, tools=[*tools], handoffs=[transfer])

    async def agent(self, run: runlog.Run) -> None:
        self.context = self.fresh()
        await invoke(run, self.desk, context=self.context, **self.options)

    def text(self, *edits: Edit, tool: str = "edit") -> str:
        """Returns a user message after which the model calls a tool once for each edit."""
        calls = []
        for one in edits:
            self._edits[id := uuid.uuid4().hex] = one
            self.script[f"edit {id}"] = Say("NONCE", (("edit", {"id": id}),))
            calls.append((tool, {"input": f"edit {id}"} if tool == "expert" else {"id": id}))
        self.script[text := uuid.uuid4().hex] = Say("NONCE", tuple(calls))
        return text

    async def turn(self, *edits: Edit, tool: str = "edit", trouble: str = "", **place: Any) -> Any:
        """Returns the context after a turn. The trouble comes in the first model call after an edit."""
        self.run_id = await self.stage.ask(self.text(*edits, tool=tool), **place)
        if tool == "confirm":
            await self.stage.take(self.agent, self.run_id, "waiting")
        else:
            await self.finish(trouble)
        return self.context

    async def approve(self, trouble: str = "") -> Any:
        approval = resume_input((await self.stage.interrupts())[-1], {"approved": True})
        self.run_id = await self.stage.ask(approval)
        await self.finish(trouble)
        return self.context

    async def finish(self, trouble: str = "") -> None:
        stage = self.stage
        self._trouble, self._has_edited = trouble, False
        if trouble in ("failure", "retry"):
            await stage.take(self.agent, self.run_id, "failed")
        elif trouble:
            self._hangs.clear()
            host = asyncio.create_task(stage.log.record(self.agent, run_id=self.run_id))
            await asyncio.wait_for(self._hangs.wait(), 60)
            if trouble == "stop":
                await stage.log.cancel(self.run_id)
                assert (await host).status == "cancelled"
            else:
                host.cancel()
                await asyncio.wait([host])
        self._trouble = ""
        if trouble == "retry":
            self.run_id = await stage.log.retry(self.run_id)
        if trouble in ("", "retry", "takeover"):
            await stage.take(self.agent, self.run_id)

    async def _reach(self, _: str) -> None:
        if self._has_edited and self._trouble:
            if self._trouble in ("failure", "retry"):
                raise ValueError("the provider is down")
            self._hangs.set()
            await asyncio.Event().wait()

    def stored(self) -> str:
        return json.dumps(self.stage.cluster.step_records(self.run_id))


@pytest.fixture
def airline(stage: Stage) -> Airline:
    return Airline(stage)


@pytest.mark.parametrize("tool", ["edit", "expert"])
@pytest.mark.parametrize("trouble", ["", "stop", "failure", "takeover", "retry"])
async def test_a_change_outlasts_each_ending(airline: Airline, trouble: str, tool: str) -> None:
    await airline.turn(pack("red"))
    await airline.turn(rebook("new"), tool=tool, trouble=trouble)
    for _ in range(2):
        assert await airline.turn() == Trip("new", bags=["red"])


@pytest.mark.short
async def test_the_next_tool_sees_the_change_after_a_stop(airline: Airline) -> None:
    cancelled: list[str] = []
    await airline.turn(rebook("new"), trouble="stop")
    await airline.turn(lambda trip: cancelled.append(trip.flight))
    assert cancelled == ["new"]


async def test_the_option_is_off_by_default(airline: Airline) -> None:
    airline.options = {}
    await airline.turn(rebook("new"))
    assert "lasts" not in airline.stored()
    assert await airline.turn() == Trip()
    assert "%context" not in airline.stored()


@pytest.mark.parametrize("form", [dict, Trip, Passenger])
async def test_forms_of_a_context(airline: Airline, form: type) -> None:
    def rename(context: Any) -> None:
        (context if form is dict else vars(getattr(context, "passenger", context)))["name"] = "Grace"

    airline.fresh = form
    expected = await airline.turn(rename)
    await airline.turn()
    assert await airline.turn() == expected != form()


async def test_other_fields_are_fresh_and_never_stored(airline: Airline) -> None:
    def fresh(n: int) -> Trip:
        notes = {"coupon": "unused", "session": f"SECRET{n}"}
        return Trip("old", f"SECRET{n}", {f"SECRET{n}"}, Passenger(token=f"SECRET{n}"), notes)

    def edit(trip: Trip) -> None:
        trip.passenger.name, trip.notes["owner"] = "PRIVATE", trip.passenger
        trip.rights.add("lounge")
        del trip.notes["coupon"]

    for n in range(3):
        airline.fresh = lambda n=n: fresh(n)  # type: ignore[misc]
        trip = await airline.turn(*[edit] * (n == 0))
        edit(expected := fresh(n))
        assert trip == expected
        assert trip.notes["owner"] is trip.passenger
        assert "PRIVATE" in airline.stored()
        assert "SECRET" not in airline.stored()
        log = airline.stage.log
        assert "PRIVATE" not in str([await airline.stage.events(airline.run_id), await log.run(airline.run_id)])
    assert "PRIVATE" not in str(await log.thread(airline.stage.thread_id))
    assert await log.state(airline.stage.thread_id) == {}


async def test_a_change_lasts_although_the_fresh_value_was_once_equal(airline: Airline) -> None:
    await airline.turn(rebook("new"))
    airline.fresh = lambda: Trip("new")
    await airline.turn()
    airline.fresh = Trip
    assert (await airline.turn()).flight == "new"


@pytest.mark.parametrize("later", [[], ["x", "y", "z"]])
async def test_a_changed_list_lasts_as_a_whole(airline: Airline, later: list[str]) -> None:
    airline.fresh = lambda: Trip(bags=["cabin"])
    await airline.turn(pack("red"))
    airline.fresh = lambda: Trip(bags=[*later])
    for _ in range(2):
        assert (await airline.turn()).bags == ["cabin", "red"]


async def test_a_change_ends_with_its_object(airline: Airline, caplog: pytest.LogCaptureFixture) -> None:
    def edit(trip: Trip) -> None:
        trip.notes["order"]["paid"], trip.notes["current"], trip.flight = True, trip.notes["order"], "new"

    airline.fresh = lambda: Trip(notes={"order": {"paid": False}})
    await airline.turn(edit)
    airline.fresh = Trip
    assert await airline.turn() == Trip("new", notes={"current": None})
    assert "lacks an object" in caplog.text


async def test_an_edit_goes_back_to_the_context_of_its_turn(airline: Airline) -> None:
    await airline.turn(pack("red"))
    first = airline.run_id
    await airline.turn(pack("blue"), rebook("new"))
    second = airline.run_id
    assert await airline.turn(pack("green"), parent_run_id=first) == Trip(bags=["red", "green"])
    assert await airline.turn() == Trip(bags=["red", "green"])
    assert await airline.turn(parent_run_id=second) == Trip("new", bags=["red", "blue"])
    assert await airline.turn(new_branch=True) == Trip()


async def test_a_regenerated_reply_goes_back(airline: Airline) -> None:
    await airline.turn(pack("red"))
    message = user_input(airline.text(pack("blue")))
    for _ in range(2):
        await airline.stage.take(airline.agent, await airline.stage.ask(message, parent_run_id=airline.run_id))
        assert airline.context.bags == ["red", "blue"]


async def test_a_late_approval_keeps_the_changes_of_later_turns(airline: Airline) -> None:
    airline.script["edit"] = airline.script[airline.text(pack("red"), tool="confirm")]
    await airline.stage.turn(airline.agent, airline.text(rebook("first")), "waiting")
    del airline.script["edit"]
    await airline.turn(rebook("second"), trouble="stop")
    assert await airline.approve() == Trip("second", bags=["red"])
    assert await airline.turn() == Trip("second", bags=["red"])


async def test_a_second_approval_after_a_failure_changes_nothing_twice(airline: Airline) -> None:
    await airline.turn(pack("red"))
    await airline.turn(pack("blue"), tool="confirm")
    await airline.approve("failure")
    assert (await airline.approve()).bags == (await airline.turn()).bags == ["red", "blue"]


async def test_a_handoff_counts_but_not_another_context(airline: Airline) -> None:
    await airline.turn(pack("red"), tool="delegate")
    await airline.turn(print, tool="transfer")
    assert await airline.turn() == Trip("handed off")


async def test_turns_without_the_option_or_without_invoke(airline: Airline) -> None:
    async def greeter(_: runlog.Run) -> None: ...

    on, airline.options = airline.options, {}
    await airline.turn(rebook("new"))
    await airline.turn(pack("of another context"), tool="delegate")
    await airline.turn(lambda trip: trip.notes.update(lock=asyncio.Lock()))
    airline.options = on
    assert await airline.turn(pack("red")) == Trip("new", bags=["red"])
    await airline.stage.turn(greeter)
    airline.options = {}
    assert await airline.turn(rebook("newer")) == Trip("newer")
    airline.options = on
    assert await airline.turn() == Trip("newer", bags=["red"])


async def test_check_replays_the_step(airline: Airline) -> None:
    await airline.turn(pack("red"))
    await airline.turn(rebook("new"), trouble="release")
    found = await airline.stage.log.check(airline.agent, prefix=airline.stage.thread_id)
    assert (found.checked, found.diverged, airline.context) == (1, [], Trip("new", bags=["red"]))
    await airline.finish()


async def test_a_tool_undoes_a_change_of_its_inner_agent_after_a_takeover(airline: Airline) -> None:
    async def tries(wrapper: RunContextWrapper[Trip], id: str) -> str:
        await Runner.run(airline.inner, f"edit {id}", context=wrapper.context)
        wrapper.context.flight = "old"
        return "undone"

    airline.desk.tools.append(function_tool(tries))
    await airline.turn(rebook("new"), tool="tries", trouble="takeover")
    assert await airline.turn() == Trip("old")


async def test_a_deploy_turns_the_option_on_during_a_run(airline: Airline) -> None:
    on, airline.options = airline.options, {}
    await airline.turn(pack("red"))
    await airline.turn(rebook("new"), trouble="release")
    airline.options = on
    await airline.finish()
    assert airline.context == Trip("new")
    assert await airline.turn() == Trip("new", bags=["red"])


@pytest.mark.parametrize("shares", [True, False])
async def test_two_invocations_in_a_run(airline: Airline, shares: bool) -> None:
    texts = [airline.text(pack(bag)) for bag in ("blue", "green")]

    async def agent(run: runlog.Run) -> list[str]:
        trip = Trip()
        for text in texts:
            trip = trip if shares else Trip()
            await invoke(run, airline.desk, input=text, context=trip, start_with_last_context=True)
        return trip.bags

    await airline.turn(pack("red"))
    assert (await airline.stage.twice(agent)).result == (await airline.turn()).bags == ["red", "blue", "green"]


async def test_a_change_that_is_not_data_fails_the_next_turn(airline: Airline) -> None:
    await airline.turn(rebook("new"))
    good = airline.run_id
    await airline.turn(lambda trip: trip.notes.update(lock=asyncio.Lock()))
    prompts = len(airline.provider.prompts)
    error: Any = (await airline.stage.turn(airline.agent, "Hello", "failed")).error
    assert (error.code, len(airline.provider.prompts)) == ("context_lost", prompts)
    assert f"tool edit of run {airline.run_id}" in error.detail
    assert await airline.turn(parent_run_id=good) == Trip("new")


async def test_later_turns_do_not_need_a_deleted_run(airline: Airline) -> None:
    await airline.turn(rebook("new"))
    first = airline.run_id
    await airline.turn()
    airline.stage.cluster.http.delete(f"/v1/runs/{first}").raise_for_status()
    assert await airline.turn() == Trip("new")


async def test_a_summary_does_not_cover_the_context(airline: Airline) -> None:
    await airline.turn(rebook("new"))
    await airline.turn(pack("red"))
    await airline.stage.served(airline.agent, summarize=runlog.Summarize(above_chars=100, write=lambda *_: "Brief."))
    assert "Brief." in str(airline.provider.prompts[-1])
    assert airline.context == Trip("new", bags=["red"])


async def test_what_a_reader_gets_instead_of_run_streamed(airline: Airline) -> None:
    await airline.turn(lambda trip: runlog.current_step().emit({"type": "STATE_SNAPSHOT", "snapshot": trip.flight}))
    await airline.turn(print, tool="transfer")
    events = {event["type"]: event async for _, event in airline.stage.log.tail(airline.run_id)}
    assert events["TEXT_MESSAGE_CONTENT"]["delta"] == (await airline.stage.contents())[-1]
    assert events["TOOL_CALL_START"]["toolCallName"] == "transfer"
    assert events["TOOL_CALL_RESULT"]["metadata"]["openai-agents"]["handoff"] == "inner"
    assert await airline.stage.log.state(airline.stage.thread_id) == "old"


async def test_wrong_uses(airline: Airline) -> None:
    async def late(run: runlog.Run) -> None:
        await invoke(run, airline.desk, context=(trip := Trip()))
        await invoke(run, airline.desk, context=trip, start_with_last_context=True)

    assert "to each invoke" in str((await airline.stage.turn(late, airline.text(pack("red")), "failed")).error)
    airline.fresh = lambda: None
    assert "needs a context" in str((await airline.stage.turn(airline.agent, "Hello", "failed")).error)


async def test_the_cost_does_not_grow_with_the_chat(airline: Airline) -> None:
    def edit(trip: Trip) -> None:
        trip.flight, trip.bags[:] = uuid.uuid4().hex, [uuid.uuid4().hex]
        trip.notes.clear()
        trip.notes[uuid.uuid4().hex] = True

    ended, costs = asyncio.Queue[runlog.Outcome](), []
    async with airline.stage.serving(airline.agent, on_end=ended.put_nowait) as server:
        read, sizes = server.log._nodes.read, list[int]()

        async def measured(*arguments: Any, **query: Any) -> Any:
            sizes.append(len(json.dumps(response := await read(*arguments, **query))))
            return response

        with mock.patch.object(server.log._nodes, "read", measured):
            for _ in range(16):
                sizes.clear()
                airline.run_id = await airline.stage.ask(airline.text(edit))
                assert (await ended.get()).status == "completed"
                costs.append((len(sizes), sum(sizes), len(airline.stored())))
    assert costs[-1][0] == 1
    assert costs[-1] == pytest.approx(costs[3], rel=0.02)


@dataclass
class Model:
    """The rule, in its plainest form: the values that the tools of a branch have written."""

    fields: dict[str, Any] = field(default_factory=dict)
    notes: dict[str, str] = field(default_factory=dict)

    def context(self, fresh: Trip) -> Trip:
        trip = copy.deepcopy(fresh)
        trip.flight, trip.bags = self.fields.get("flight", trip.flight), [*self.fields.get("bags", trip.bags)]
        trip.passenger.name = self.fields.get("name", trip.passenger.name)
        trip.notes = {key: value for key, value in (trip.notes | self.notes).items() if value != "removed"}
        return trip

    def after(self, edit: Edit, fresh: Trip) -> "Model":
        edit(new := self.context(fresh))
        old = self.context(fresh)
        pairs = {"flight": (old.flight, new.flight), "bags": (old.bags, new.bags)}
        pairs["name"] = old.passenger.name, new.passenger.name
        notes = {key: new.notes.get(key, "removed") for key in "abc" if old.notes.get(key) != new.notes.get(key)}
        return Model(self.fields | {name: now for name, (was, now) in pairs.items() if was != now}, self.notes | notes)


@pytest.mark.parametrize("seed", seeds(int(os.environ.get("CONTEXT_SEEDS", "2"))))
async def test_random_chats(airline: Airline, seed: int) -> None:
    draw, models, model = random.Random(seed), dict[str, Model](), Model()
    for n in range(16):
        secret, (flight, name, note, value), key = f"SECRET{n}", draw.choices("xyz", k=4), draw.choice("abc")
        fresh = Trip(flight, secret, {secret}, Passenger(name=name, token=secret), {"a": note, "session": secret})
        airline.fresh = lambda fresh=fresh: copy.deepcopy(fresh)  # type: ignore[misc]
        edits: list[Edit] = [
            rebook(value),
            pack(value),
            lambda trip: trip.bags and trip.bags.pop(0),
            lambda trip, value=value: setattr(trip.passenger, "name", value),
            lambda trip, key=key, value=value: trip.notes.update({key: value}),
            lambda trip, key=key: trip.notes.pop(key, None),
            lambda _: None,
        ]
        edit, tool = draw.choice(edits), draw.choice(["edit", "edit", "expert", "confirm"])
        trouble, place = draw.choice(["", "", "stop", "failure", "takeover", "retry"]), {}
        if models and draw.random() < 0.2:
            place["parent_run_id"] = parent = draw.choice([*models])
            model = models[parent]
        await airline.turn(edit, tool=tool, trouble=trouble, **place)
        if tool == "confirm":
            assert airline.context == model.context(fresh)
            await airline.approve(trouble)
        model = models[airline.run_id] = model.after(edit, fresh)
        assert airline.context == model.context(fresh), (n, tool, trouble)
        assert "SECRET" not in airline.stored()
