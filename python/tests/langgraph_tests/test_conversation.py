"""The model gets the conversation that the user sees, and the log has what the tools got."""

import asyncio
from typing import Any

import features
import graphs
import pytest
from comparison import Deaths, Script, plain, to_end, transcript
from features import LIMA, REFUND, Parts, chain, loop, says
from graphs import runs
from langchain.agents.middleware import HumanInTheLoopMiddleware, PIIMiddleware, after_agent, wrap_tool_call
from langchain_core.language_models import FakeMessagesListChatModel
from langchain_core.messages import AIMessage
from langgraph.graph import START, MessagesState, StateGraph
from langgraph.types import Send, interrupt

import ledger
import runlog
from runlog.langgraph import invoke
from stage import Stage, resume_input, until, user_input


def last_prompt() -> str:
    return plain(ledger.entries("prompt")[-1])


def texts(outcome: runlog.Outcome) -> list[str]:
    return [message.text for message in outcome.result["messages"]]


@pytest.mark.parametrize("is_lost", [False, True])
async def test_a_stopped_reply(stage: Stage, is_lost: bool) -> None:
    await stage.turn(graphs.agent, "First")
    run_id = await stage.ask("Second")
    if is_lost:
        await stage.kill_at(graphs.agent, run_id, "model 1", shown="model 1")
        await stage.lose(run_id)
    else:
        with ledger.holding(["model 1"]):
            running = asyncio.create_task(stage.take(graphs.agent, run_id, "cancelled"))
            await until(lambda: "model 1" in str(stage.cluster.get(f"/v1/runs/{run_id}/transcript")["messages"]))
            await stage.log.cancel(run_id)
            await running
    await stage.turn(graphs.agent, "Go on")
    assert texts(await stage.turn(graphs.agent, "Thanks")) == await stage.contents()
    assert await stage.roles() == ["user", "assistant"] * 4


@pytest.mark.parametrize("passes_messages", [False, True])
async def test_imported_replies_and_those_of_other_agents(stage: Stage, passes_messages: bool) -> None:
    async def agent(run: runlog.Run) -> Any:
        return await invoke(run, graphs.chat(), {"messages": run.messages} if passes_messages else None)

    call = {"id": "c1", "type": "function", "function": {"name": "weather", "arguments": '{"city":"Lima"}'}}
    imported = [
        {"id": "m1", "role": "user", "content": "Weather?"},
        {"id": "m2", "role": "assistant", "content": "I look", "toolCalls": [call]},
        {"id": "m3", "role": "tool", "toolCallId": "c1", "content": "sun"},
        {"id": "m4", "role": "assistant", "content": "It is sunny"},
    ]
    await stage.turn(agent, {"messages": imported + user_input("!weather")["messages"]})
    await stage.turn(lambda run: run.step("say", lambda step: step.text("A person here")), "Anybody?")
    outcome = await stage.turn(agent, "Thanks")
    assert texts(outcome) == await stage.contents()
    assert outcome.result["messages"][1].tool_calls[0]["args"] == {"city": "Lima"}


def confirm(state: MessagesState) -> None:
    if len(state["messages"]) <= 2:
        interrupt("Right?")


def reviewed() -> Any:
    model = Script(rounds=[[REFUND]], rounds_once=True)
    return features.agent(model, HumanInTheLoopMiddleware({"refund": True}))


@pytest.mark.parametrize(
    ("build", "resume"),
    [
        (reviewed, {"status": "cancelled"}),
        (lambda: chain(reviewed()).compile(), {"status": "resolved", "payload": {"decisions": [{"type": "approve"}]}}),
        (lambda: chain(confirm, says("Done")).compile(), {"status": "cancelled"}),
        (lambda: chain(says("Done"), confirm).compile(), {"status": "resolved", "payload": True}),
    ],
    ids=["cancelled", "approved in a subgraph", "before the model", "after the model"],
)
async def test_a_message_that_comes_with_a_decision(
    stage: Stage, build: Any, resume: dict[str, Any], monkeypatch: pytest.MonkeyPatch
) -> None:
    await stage.turn(runs(graph := build()), "Hello", "waiting")
    [asked], deaths = await stage.interrupts(), Deaths(monkeypatch)

    async def agent(run: runlog.Run) -> Any:
        deaths.run = run
        return await invoke(run, graph)

    run_id = await stage.ask({"resume": [{"interruptId": asked["id"], **resume}], **user_input("And Bergen")})
    outcome = await to_end(stage, agent, run_id)
    assert texts(outcome).count("And Bergen") == 1
    assert texts(outcome) == await stage.contents()
    assert last_prompt().endswith("['human', 'And Bergen']]")


async def test_the_log_has_the_arguments_of_the_last_decision(stage: Stage) -> None:
    """The reviewer lowers a refund, the run fails before the tool, and then the reviewer approves the whole amount."""

    @wrap_tool_call
    async def outage(request: Any, handler: Any) -> Any:
        if request.tool_call["args"] == {"euros": 90}:
            raise ConnectionError
        return await handler(request)

    agent = runs(features.agent(Script(rounds=[[REFUND]]), HumanInTheLoopMiddleware({"refund": True}), outage))
    await stage.turn(agent, status="waiting")
    for decision, status, euros in (("edit", "failed", 90), ("approve", "completed", 900)):
        await stage.turn(
            agent, resume_input((await stage.interrupts())[0], {"decisions": [features.DECISIONS[decision]]}), status
        )
        assert (await transcript(stage))[1][2:] == [["refund", {"euros": euros}]]
    assert ledger.entries("tool") == ["tool refund 900.0"]


async def test_an_edit_finds_its_message_among_equal_ones(stage: Stage) -> None:
    def edit(state: MessagesState) -> Any:
        return {"messages": [AIMessage("Edited", id=state["messages"][2].id)]}

    await stage.turn(runs(chain(*[lambda _: {"messages": [AIMessage("OK")]}] * 3, edit).compile()))
    assert await stage.contents("assistant") == ["OK", "Edited", "OK"]


@pytest.mark.parametrize("is_subgraph", [False, True])
async def test_a_guardrail_that_edits_in_place(
    stage: Stage, is_subgraph: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    @after_agent
    async def check(state: Any, _: Any) -> None:
        state["messages"][-1].content = "I cannot say that"

    graph, deaths = features.agent(Script(text="A secret"), check), Deaths(monkeypatch)
    graph = chain(graph).compile() if is_subgraph else graph

    async def agent(run: runlog.Run) -> Any:
        deaths.run = run
        return await invoke(run, graph)

    await to_end(stage, agent, await stage.ask("Hello"))
    outcome = await stage.turn(runs(graph), "Again")
    assert texts(outcome) == await stage.contents() == ["Hello", "I cannot say that", "Again", "I cannot say that"]
    assert last_prompt().endswith("['ai', 'I cannot say that'], ['human', 'Again']]")


async def test_an_edit_does_not_disturb_a_text_that_streams(stage: Stage) -> None:
    async def redact(state: MessagesState) -> Any:
        await until(lambda: ledger.entries("model 1"))
        return {"messages": [state["messages"][0].model_copy(update={"content": "Redacted"})]}

    graph = StateGraph(MessagesState).add_node(redact).add_node("chat", graphs.chat())
    with ledger.holding(["model 1"]) as go_on:
        running = asyncio.create_task(
            stage.turn(runs(graph.add_edge(START, "chat").add_edge(START, "redact").compile()))
        )
        await until(lambda: ledger.entries("model 1"))
        await until(lambda: "Redacted" in str(stage.cluster.get(f"/v1/threads/{stage.thread_id}")["messages"]))
        go_on.set()
        outcome = await running
    assert await stage.contents() == texts(outcome)


async def test_the_copy_of_an_inner_agent_is_not_the_conversation(stage: Stage) -> None:
    async def delegate(state: MessagesState) -> Any:
        result = await features.agent(Script(), PIIMiddleware("email")).ainvoke(state)
        return {"messages": result["messages"][-1:]}

    outcome = await stage.turn(runs(chain(delegate).compile()), "I am ada@example.com")
    assert await stage.contents() == texts(outcome)


async def test_a_text_stays_in_a_run_without_another_reply(stage: Stage) -> None:
    async def write(state: features.Routed) -> Any:
        return {"topic": (await Script(text="A joke").ainvoke(state["messages"])).text}

    outcome = await stage.turn(runs(chain(write, state=features.Routed).compile()))
    assert await stage.contents("assistant") == [outcome.result["topic"]]


async def test_each_text_stays_in_a_graph_without_messages(stage: Stage) -> None:
    async def research(_: features.User) -> None:
        await features.agent(Script(text="Facts")).ainvoke({"messages": ["Search"]})

    async def write(_: features.User) -> Any:
        return {"name": (await Script(text="Report").ainvoke("Write")).text}

    await stage.turn(runs(chain(research, write, state=features.User).compile(), {"name": ""}))
    assert [*map(plain, await stage.contents("assistant"))] == ["Facts …", "Report …"]


async def test_tasks_that_finish_together_are_stored_together(stage: Stage) -> None:
    async def work(number: int) -> Any:
        return {"parts": [number], "messages": [AIMessage(str(number))]}

    graph = (
        StateGraph(Parts).add_node(work).add_conditional_edges(START, lambda _: [Send("work", n) for n in range(400)])
    )
    run_id = await stage.ask()
    assert (await stage.take(runs(graph.compile()), run_id)).result["parts"] == [*range(400)]
    assert sorted(map(int, await stage.contents("assistant"))) == [*range(400)]
    assert len(stage.cluster.step_records(run_id)) < 100


async def test_tokens_by_model(stage: Stage) -> None:
    async def hidden(_: MessagesState) -> None:
        await Script().ainvoke("Hi", {"tags": ["nostream"]})

    run_id = await stage.ask()
    await stage.take(runs(chain(hidden, loop(Script(rounds=[[LIMA]]), features.weather)).compile()), run_id)
    [finished] = await stage.events(run_id, "RUN_FINISHED")
    assert finished["usage"] == [{"provider": "script", "inputTokens": 300, "outputTokens": 30, "totalTokens": 330}]


@pytest.mark.parametrize(
    "details",
    [
        {"cache_read": 60, "cache_creation": 10},
        {"cache_read": 60, "cache_creation": 0, "ephemeral_5m_input_tokens": 7, "ephemeral_1h_input_tokens": 3},
        {"priority_cache_read": 60, "priority_cache_creation": 10, "priority": 30},
    ],
)
async def test_tokens_of_the_cache(stage: Stage, details: dict[str, int]) -> None:
    usage: Any = {"input_tokens": 100, "output_tokens": 1, "total_tokens": 101, "input_token_details": details}

    async def replies(_: MessagesState) -> None:
        await FakeMessagesListChatModel(responses=[AIMessage("Hello", usage_metadata=usage)]).ainvoke("Hi")

    run_id = await stage.ask()
    await stage.take(runs(chain(replies).compile()), run_id)
    [finished] = await stage.events(run_id, "RUN_FINISHED")
    assert [(one["cachedInputTokens"], one["cacheWriteInputTokens"]) for one in finished["usage"]] == [(60, 10)]
