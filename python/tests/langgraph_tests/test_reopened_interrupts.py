"""An interrupt that is open again, because the run with its decision did not complete."""

import asyncio
import contextlib
from typing import Any

import payments
import pytest
from comparison import Case, compare
from graphs import chat, runs, sequence
from langchain_core.tools import tool
from langgraph.graph import MessagesState
from langgraph.prebuilt import ToolNode
from langgraph.types import interrupt
from payments import EDIT, NO, YES, Cashier, in_a_node, in_a_subgraph, in_an_inner_agent, in_the_tool, with_middleware

import ledger
import runlog
from runlog.langgraph import durable_tools, invoke
from stage import ANSWERS, INTERRUPTED, WARNING, Stage, resume_input, until, user_input

CANCELLED = '{"status":"interrupted","reason":"cancelled"}'
DOWN = "ConnectionError: down"
AFTER, BESIDE = "after", "beside"  # where a run is, seen from the failed run before it


class Chat:
    """A user who decides on the same interrupts several times."""

    def __init__(self, stage: Stage, beside: bool) -> None:
        self.stage, self.beside = stage, beside

    async def begin(self, agent: Any, text: str = "!pay") -> None:
        self.agent = agent
        self.asker = self.last = (await self.stage.turn(agent, text, "waiting")).run_id
        self.questions = {one["message"]: one["id"] for one in await self.stage.interrupts()}

    def create(self, input: dict[str, Any]) -> str:
        options = {"threadId": self.stage.thread_id, "input": input, "takeoverMs": 600_000}
        options |= {"parentRunId": self.asker} if self.beside else {}
        self.last = self.stage.cluster.post("/v1/runs", options)["runId"]
        return self.last

    def answers(self, payload: Any = None, **payloads: Any) -> dict[str, Any]:
        given = {self.questions[name]: one for name, one in payloads.items()}
        return {
            "resume": [
                {"interruptId": id, **({"status": "resolved", "payload": one} if one else {"status": "cancelled"})}
                for id, one in (given or dict.fromkeys(self.questions.values(), payload)).items()
            ]
        }

    async def send(self, input: dict[str, Any], status: str = "completed") -> Any:
        return (await self.stage.take(self.agent, self.create(input), status)).result

    async def fail(self, input: dict[str, Any], point: str, how: str = "failed") -> None:
        payments.trouble().write_text(f"{'raise' if how == 'failed' else 'hang'} at {point}")
        if how == "failed":
            await self.send(input, "failed")
        else:
            await self._stop(self.create(input), point, how)
        payments.trouble().unlink()

    async def _stop(self, run_id: str, point: str, how: str) -> None:
        before = ledger.entries().count(point)
        options = {"lease": 1} if how == "cancelled" else {}
        async with runlog.Client(self.stage.cluster.urls, takeover=600, **options) as log:
            host = asyncio.create_task(log.record(self.agent, run_id=run_id))
            await until(lambda: ledger.entries().count(point) > before or host.done())
            assert not host.done(), host.result()
            if how == "cancelled":
                await log.cancel(run_id)
            else:
                await self.stage.lose(run_id)
                host.cancel()
            with contextlib.suppress(asyncio.CancelledError):
                await host

    async def results(self) -> list[str]:
        messages = (await self.stage.log.transcript(self.last, scope="branch"))["messages"]
        return [message["content"] for message in messages if message["role"] == "tool"]

    async def assert_results(self, *results: str) -> None:
        """The model's last call and the frontend have these results."""
        assert ledger.entries("model reads")[-1] == f"model reads {' + '.join(results)}"
        if results[-1] in (INTERRUPTED, CANCELLED):  # the ledger has the sentence as a line of its own
            assert results[-1] + WARNING in "\n".join(ledger.entries()).rpartition("model reads")[2]
        assert set(await self.results()) == {"The tool failed." if result == DOWN else result for result in results}
        assert len(await self.results()) == len(results) * (2 if ledger.entries("outer") else 1)


@pytest.fixture
def user(stage: Stage, request: pytest.FixtureRequest) -> Chat:
    return Chat(stage, beside=getattr(request, "param", AFTER) == BESIDE)


def cases(*rows: tuple[Any, str]) -> Any:
    return pytest.mark.parametrize(("graph", "user"), rows, indirect=["user"])


both_branches = pytest.mark.parametrize("user", [AFTER, BESIDE], indirect=True)


def keys(name: str = "pay") -> tuple[int, int]:
    """Returns how often an effect was begun, and with how many keys."""
    found = ledger.entries(f"key of {name}")
    return len(found), len(set(found))


@cases(
    (with_middleware, BESIDE),
    (in_the_tool, AFTER),
    (in_a_node, AFTER),
    (in_a_subgraph, AFTER),
    (in_an_inner_agent, BESIDE),
)
async def test_a_no_after_the_payment_tells_of_the_payment(user: Chat, graph: Any) -> None:
    await user.begin(runs(graph()))
    await user.fail(user.answers(YES), "model 2")
    await user.fail(user.answers(YES), "model 2")
    await user.send(user.answers(NO))
    await user.assert_results("paid 900")
    assert keys() == (1, 1)


@cases((with_middleware, BESIDE), (in_the_tool, AFTER), (in_a_node, AFTER))
async def test_a_payment_with_a_long_id(user: Chat, graph: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(Cashier, "id_suffix", "x/+=" * 500)
    await test_a_no_after_the_payment_tells_of_the_payment(user, graph)


@cases((with_middleware, AFTER), (in_the_tool, BESIDE), (in_an_inner_agent, AFTER))
async def test_a_yes_after_a_no_pays(user: Chat, graph: Any) -> None:
    await user.begin(runs(graph()))
    await user.fail(user.answers(NO), "model 2")
    await user.send(user.answers(YES))
    await user.assert_results("paid 900")
    assert keys() == (1, 1)


@pytest.mark.parametrize(
    ("graph", "user", "how", "last", "result"),
    [
        (with_middleware, AFTER, "failed", NO, DOWN),
        (with_middleware, BESIDE, "lost", None, INTERRUPTED),
        (with_middleware, AFTER, "lost", EDIT, INTERRUPTED),
        (with_middleware, AFTER, "cancelled", NO, CANCELLED),
        (in_the_tool, BESIDE, "failed", None, DOWN),
        (in_the_tool, AFTER, "lost", NO, INTERRUPTED),
        (in_an_inner_agent, AFTER, "lost", NO, INTERRUPTED),
    ],
    indirect=["user"],
)
async def test_another_decision_does_not_finish_a_payment(
    user: Chat, graph: Any, how: str, last: Any, result: str
) -> None:
    await user.begin(runs(graph()))
    await user.fail(user.answers(YES), "pay", how)
    await user.send(user.answers(last))
    await user.assert_results(result)
    assert keys() == (1, 1)


async def test_a_cancelled_interrupt_rejects_all_calls(user: Chat) -> None:
    await user.begin(runs(with_middleware()), "!pay !ship")
    await user.send(user.answers(None))
    assert [result.startswith("User rejected") for result in await user.results()] == [True, True]


@cases((with_middleware, BESIDE), (in_the_tool, AFTER), (in_an_inner_agent, BESIDE))
async def test_the_same_decision_continues_with_the_same_key(user: Chat, graph: Any) -> None:
    await user.begin(runs(graph()))
    await user.fail(user.answers(YES), "pay", "lost")
    await user.fail(user.answers(YES), "pay")
    await user.send(user.answers(YES))
    await user.assert_results("paid 900")
    assert keys() == (3, 1)


@cases((with_middleware, AFTER), (in_the_tool, BESIDE))
async def test_no_repeat_holds_in_all_later_runs(user: Chat, graph: Any) -> None:
    await user.begin(runs(graph(no_repeat=["pay"])))
    await user.fail(user.answers(YES), "pay", "lost")
    await user.fail(user.answers(YES), "model 2")
    await user.fail(user.answers(NO), "model 2")
    await user.send(user.answers(YES))
    await user.assert_results(INTERRUPTED)
    assert keys() == (1, 1)


@cases((with_middleware, BESIDE), (in_the_tool, AFTER))
async def test_an_edit_after_an_exception_counts(user: Chat, graph: Any) -> None:
    await user.begin(runs(graph()))
    await user.fail(user.answers(YES), "pay")
    await user.fail(user.answers(EDIT), "model 2")
    await user.send(user.answers(YES))
    await user.assert_results("paid 90")
    assert (ledger.entries("amount"), keys()) == (["amount 900", "amount 90"], (2, 1))


@pytest.mark.parametrize(
    ("graph", "user", "point", "result"),
    [
        (with_middleware, AFTER, "pay", INTERRUPTED),
        (in_the_tool, BESIDE, "pay", INTERRUPTED),
        (in_the_tool, BESIDE, "model 2", "paid 900"),
    ],
    indirect=["user"],
)
async def test_a_message_instead_of_a_decision(user: Chat, graph: Any, point: str, result: str) -> None:
    await user.begin(runs(graph()))
    await user.fail(user.answers(NO), "model 2")
    await user.fail(user.answers(YES), point, "lost")
    state = await user.send(user_input("Forget it"))
    in_state = [message.text for message in state["messages"] if message.type == "tool"]
    assert (in_state, await user.results()) == ([result + WARNING * (result == INTERRUPTED)], [result])
    assert keys() == (1, 1)


@pytest.mark.parametrize(("user", "reuses_ids"), [(AFTER, False), (BESIDE, True)], indirect=["user"])
async def test_later_calls_of_a_failed_run_keep_their_keys(user: Chat, reuses_ids: bool) -> None:
    await user.begin(runs(with_middleware(Cashier(reuses_ids=reuses_ids))), "!pay receipt")
    await user.fail(user.answers(YES), "receipt", "lost")
    await user.fail(user.answers(YES), "model 2")
    state = await user.send(user.answers(YES))
    await user.assert_results("paid 900", "receipt sent")
    assert (keys(), keys("receipt"), state["messages"][2].artifact) == ((1, 1), (2, 1), 900)


@pytest.mark.parametrize("reuses_ids", [False, True])
async def test_the_model_learns_of_later_calls_after_a_no(user: Chat, reuses_ids: bool) -> None:
    await user.begin(runs(with_middleware(Cashier(reuses_ids=reuses_ids))), "!pay receipt")
    await user.fail(user.answers(YES), "model 2")
    await user.fail(user.answers(NO), "model 2")
    state = await user.send(user.answers(EDIT))
    assert [message.text for message in state["messages"]] == await user.stage.contents()
    assert (keys(), keys("receipt")) == ((1, 1), (1, 1))


@both_branches
async def test_one_of_two_decisions_changes(user: Chat) -> None:
    await user.begin(runs(with_middleware()), "!pay !ship")
    await user.fail(user.answers({"decisions": YES["decisions"] + NO["decisions"]}), "pay", "lost")
    await user.send(user.answers({"decisions": YES["decisions"] * 2}))
    await user.assert_results("paid 900", "shipped")
    assert (keys(), keys("ship")) == ((2, 1), (1, 1))


async def test_an_interrupt_that_the_failed_run_has_not_resumed(user: Chat) -> None:
    await user.begin(runs(in_the_tool()), "!pay !ship")
    await user.fail(user.answers(pay=YES), "pay", "lost")
    await user.send(user.answers(pay=YES, ship=YES))
    await user.assert_results("paid 900", "shipped")
    assert (keys(), keys("ship")) == ((2, 1), (1, 1))


async def test_a_repeated_decision_does_not_resume_the_next_interrupt(user: Chat) -> None:
    async def node(_: MessagesState) -> None:
        interrupt("Pay?")
        await payments.reach("between")
        ledger.note(f"second {interrupt('Really?')}")

    await user.begin(runs(sequence(node)))
    await user.fail(user.answers("yes"), "between")
    await user.send(user.answers("yes"), "waiting")
    assert ledger.entries("second") == []


@pytest.mark.parametrize("depth", [1, 2])
async def test_a_new_host_does_not_use_a_decision_for_the_next_interrupt(
    stage: Stage, depth: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def node(_: MessagesState) -> Any:
        return {"messages": [("ai", str([interrupt({"ask": number}) for number in range(3)]))]}

    case = Case(lambda: sequence(node if depth == 1 else sequence(node)), ["Hello", 10, 20, 30])
    await compare(stage, case, monkeypatch)


@pytest.mark.short
@both_branches
async def test_an_edit_after_the_payment_does_not_pay_again(user: Chat) -> None:
    await user.begin(runs(with_middleware(no_repeat=["pay"])))
    await user.fail(user.answers(YES), "model 2")
    await user.send(user.answers(EDIT))
    await user.assert_results("paid 900")
    assert ledger.entries("amount") == ["amount 900"]


@pytest.mark.parametrize(("repeat", "first", "orders"), [(False, "no", 1), (False, "reject", 2), (True, "slow", 1)])
async def test_only_a_denial_lets_a_finished_tool_run_again(user: Chat, repeat: bool, first: str, orders: int) -> None:
    @tool
    async def order() -> str:
        """Orders in any case."""
        ledger.note(f"order {interrupt('Express?')}")
        return "ordered"

    node = ToolNode([order], awrap_tool_call=durable_tools(no_repeat=[] if repeat else [order]))
    await user.begin(runs(chat(Cashier(), node)), "!order")
    await user.fail(user.answers(first), "model 2")
    await user.send(user.answers("yes"))
    assert len(ledger.entries("order")) == orders


@pytest.mark.parametrize(("user", "place"), [(BESIDE, "node"), (AFTER, "tool")], indirect=["user"])
async def test_steps_after_the_interrupt(user: Chat, place: str) -> None:
    async def agent(run: runlog.Run) -> None:
        async def work(_: Any = None) -> None:
            await run.step("pay", lambda _: payments.effect("pay"), repeat=False)
            await run.step("ship", lambda _: payments.effect("ship"))

        @tool
        async def order() -> None:
            """Asks, pays and ships."""
            interrupt("Pay?")
            await work()

        async def asks(_: MessagesState) -> None:
            if interrupt("Pay?") == NO:
                await payments.reach("model 2")

        in_nodes = sequence(asks, work)
        await invoke(
            run, in_nodes if place == "node" else chat(Cashier(), ToolNode([order], awrap_tool_call=durable_tools()))
        )

    await user.begin(agent, "!order")
    await user.fail(user.answers(YES), "ship", "lost")
    await user.fail(user.answers(YES), "ship")
    await user.fail(user.answers(NO), "model 2")
    await user.send(user.answers(YES))
    assert (keys(), keys("ship")) == ((1, 1), (3, 1))


async def test_a_node_after_the_interrupt_does_not_run_after_a_no(user: Chat) -> None:
    def asks(_: MessagesState) -> dict[str, Any]:
        return {"messages": [("assistant", interrupt("Pay?"))]}

    async def acts(state: MessagesState) -> None:
        await payments.reach("before")
        ledger.note(f"acts on {state['messages'][-1].text}")

    await user.begin(runs(sequence(asks, acts)))
    await user.fail(user.answers("yes"), "before")
    await user.send(user.answers("no"))
    assert ledger.entries("acts") == ["acts on no"]


@pytest.mark.parametrize(
    ("graph", "beside", "first", "last", "point", "expected"),
    [
        ("with_middleware", False, YES, NO, "model 2", (1, 1)),
        ("in_the_tool", True, NO, YES, "pay", (2, 1)),
    ],
)
@pytest.mark.short
async def test_the_host_of_the_later_run_is_killed(
    stage: Stage,
    monkeypatch: pytest.MonkeyPatch,
    graph: str,
    beside: bool,
    first: Any,
    last: Any,
    point: str,
    expected: Any,
) -> None:
    monkeypatch.setenv("GRAPH", graph)
    await (user := Chat(stage, beside)).begin(payments.agent)
    await user.fail(user.answers(first), "model 2")
    await stage.kill_at(payments.agent, run_id := user.create(user.answers(last)), point)
    await stage.take(payments.agent, run_id)
    await user.assert_results("paid 900")
    assert keys() == expected


@pytest.mark.parametrize(("payload", "means"), ANSWERS, ids=str)
async def test_the_middleware_and_the_table_of_decisions(stage: Stage, payload: Any, means: str) -> None:
    await stage.turn(agent := runs(with_middleware()), "!pay", "waiting")
    [asked] = await stage.interrupts()
    outcome = await stage.turn(agent, resume_input(asked, payload), "failed" if means == "unclear" else "completed")
    assert keys() == ((1, 1) if means == "yes" else (0, 0))
    if means == "unclear":
        assert (outcome.error.code, await stage.interrupts()) == ("unclear_decision", [asked])


@pytest.mark.parametrize("payload", [payload for payload, means in ANSWERS if means == "no"], ids=str)
async def test_a_tool_gets_its_denial_and_a_later_yes(user: Chat, payload: Any) -> None:
    got = []

    @tool
    async def pay() -> str:
        """Asks by itself."""
        got.append(interrupt("pay"))
        return "asked"

    await user.begin(runs(chat(Cashier(), ToolNode([pay], awrap_tool_call=durable_tools()))))
    await user.fail(resume_input({"id": user.questions["pay"]}, payload), "model 2")
    await user.send(user.answers(YES))
    assert repr(got) == repr([payload, YES])
