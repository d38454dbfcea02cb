"""Graphs whose hosts are killed."""

from collections.abc import Iterator
from contextlib import contextmanager

import graphs
import pytest

import ledger
import runlog
from runlog.langgraph import invoke
from stage import INTERRUPTED, WARNING, Stage, resume_input


async def assert_log_is_state(stage: Stage, outcome: runlog.Outcome) -> None:
    """Parallel results are in the order of their calls in the state, and in the order of their arrival in the log."""
    state = outcome.result["messages"]
    assert await stage.contents("assistant") == [message.text for message in state if message.type == "ai"]
    assert sorted(await stage.contents()) == sorted(message.text.removesuffix(WARNING) for message in state)


@pytest.mark.parametrize(
    ("point", "shown"), [("model 1", "model 1"), ("book", "sunny"), ("model 2", "model 2"), ("after", "")]
)
async def test_only_what_was_cut_off_runs_again(stage: Stage, point: str, shown: str) -> None:
    run_id = await stage.ask("!weather !book")
    await stage.kill_at(graphs.agent, run_id, point, shown=shown)
    outcome = await stage.take(graphs.agent, run_id)
    await assert_log_is_state(stage, outcome)
    assert await stage.roles() == ["user", "assistant", "tool", "tool", "assistant"]
    for work in ("model 1", "weather", "book", "model 2"):
        assert ledger.entries().count(work) == (2 if work == point else 1)
    assert len(set(ledger.entries("key"))) == 1
    assert outcome.result["messages"][2].artifact == {"celsius": 21}


async def test_no_repeat(stage: Stage) -> None:
    run_id = await stage.ask("!pay")
    await stage.kill_at(graphs.agent, run_id, "pay")
    await assert_log_is_state(stage, await stage.take(graphs.agent, run_id))
    assert await stage.contents("tool") == [INTERRUPTED]
    assert ledger.entries("pay") == ["pay"]


async def test_subgraphs_and_synchronous_nodes(stage: Stage) -> None:
    await stage.turn(graphs.nested_agent)
    run_id, before = await stage.ask("!weather"), len(ledger.entries())
    await stage.kill_at(graphs.nested_agent, run_id, "model 2", shown="model 2")
    await stage.kill_at(graphs.nested_agent, run_id, "second 1", shown="second 1")
    await assert_log_is_state(stage, await stage.take(graphs.nested_agent, run_id))
    assert ledger.entries()[before:] == ["model 1", "weather", "model 2", "model 2", "first 1", "second 1", "second 1"]


async def test_steps_in_nodes_keep_their_own_results(stage: Stage) -> None:
    run_id = await stage.ask()
    await stage.kill_at(graphs.stepping_agent, run_id, "node 2")
    await assert_log_is_state(stage, await stage.take(graphs.stepping_agent, run_id))
    assert await stage.contents("assistant") == ["value 1", "value 2"]
    assert ledger.entries("step") == ["step 1", "step 2"]


async def test_parallel_tools_keep_their_own_subgraphs(stage: Stage) -> None:
    run_id = await stage.ask("!research !review")
    await stage.kill_at(graphs.supervisor, run_id, "review ends", shown="result of research")
    await stage.take(graphs.supervisor, run_id)
    assert await stage.contents("tool") == ["result of research", "result of review"]
    assert ledger.entries("review") == ["review begins", "review ends", "review ends"]


async def test_a_reply_counts_once_after_a_takeover(stage: Stage) -> None:
    await stage.turn(graphs.agent, "!delete", "waiting")
    run_id = await stage.ask(resume_input((await stage.interrupts())[0], "yes"))
    await stage.kill_at(graphs.agent, run_id, "after")
    await stage.take(graphs.agent, run_id, "waiting")
    [second] = await stage.interrupts()
    assert second["message"] == "Really?"
    await stage.turn(graphs.agent, await stage.as_shown(resume_input(second, "sure")))
    assert await stage.contents("tool") == ["delete: yes sure"]


async def test_after_a_lost_run_the_model_sees_a_result_for_each_call(stage: Stage) -> None:
    run_id = await stage.ask("!weather !book")
    await stage.kill_at(graphs.agent, run_id, "book", shown="sunny")
    await stage.lose(run_id)
    outcome = await stage.turn(graphs.agent, "And now?")
    await assert_log_is_state(stage, outcome)
    texts = [message.text for message in outcome.result["messages"][2:5]]
    assert texts == ["sunny", INTERRUPTED + WARNING, "And now?"]


async def test_a_second_approval_does_not_repeat_a_lost_call(stage: Stage) -> None:
    await stage.turn(graphs.agent, "!refund", "waiting")
    approval = resume_input((await stage.interrupts())[0], True)
    run_id = await stage.ask(approval)
    await stage.kill_at(graphs.agent, run_id, "refund true")
    await stage.lose(run_id)
    await stage.turn(graphs.agent, approval)
    assert ledger.entries("refund") == ["refund true"]
    assert await stage.contents("tool") == [INTERRUPTED]


async def invokes_twice(run: runlog.Run) -> list[int]:
    first = await invoke(run, graphs.chat())
    second = await invoke(run, graphs.chat(), {"messages": [("user", "!book")]})
    return [len(first["messages"]), len(second["messages"])]


async def test_two_invocations_in_one_run(stage: Stage) -> None:
    run_id = await stage.ask()
    await stage.kill_at(invokes_twice, run_id, "book")
    assert (await stage.take(invokes_twice, run_id)).result == [2, 6]
    assert ledger.entries("model") == ["model 1", "model 1", "model 2"]


async def test_a_ticket_for_one_thread(secure_stage: Stage) -> None:
    stage, grants = secure_stage, [{"may": ["write"], "thread": secure_stage.thread_id}]
    access = {"ACCESS": stage.cluster.post("/v1/tickets", {"grants": grants})["ticket"]}
    await stage.turn(graphs.agent)
    run_id = await stage.ask("!weather")
    await stage.kill_at(graphs.agent, run_id, "model 2", SSL_CERT_FILE=str(stage.cluster.ca), **access)
    await assert_log_is_state(stage, await stage.take(graphs.agent, run_id))
    assert ledger.entries("weather") == ["weather"]


async def test_the_hook_runs_around_tools_and_in_the_threads_of_synchronous_code(stage: Stage) -> None:
    @contextmanager
    def around(scope: runlog.Scope) -> Iterator[None]:
        before = len(ledger.entries())
        yield
        seen.extend((entry, scope.step is not None, scope.in_thread) for entry in ledger.entries()[before:])

    seen: list[tuple[str, bool, bool]] = []
    async with runlog.Client(stage.cluster.urls, around=around) as log:
        await log.record(graphs.nested_agent, run_id=await stage.ask("!book"))
        await log.record(graphs.agent, run_id=await stage.ask("!weather"))
    assert {("book", True, True), ("weather", True, False), ("first 1", False, True)} <= {*seen}


async def test_a_node_replays_only_up_to_its_last_stored_step(stage: Stage) -> None:
    seen = []

    async def agent(run: runlog.Run) -> None:
        async def node(_: object) -> None:
            seen.append(run.is_replaying())
            await run.step("stored", lambda _: seen.append(run.is_replaying()))
            seen.append(run.is_replaying())
            await ledger.reach("node")

        await invoke(run, graphs.sequence(node, lambda _: seen.append(run.is_replaying())))
        seen.append(run.is_replaying())

    with ledger.holding(["node"]):
        await stage.release_at(agent, run_id := await stage.ask(), "node")
    await stage.take(agent, run_id)
    assert seen == [False, False, False, True, False, False, False]
