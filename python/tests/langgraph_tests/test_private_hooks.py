"""The model calls below a hook of middleware are private at any depth."""

from typing import Any

import pytest
from comparison import Script
from features import LIMA, weather
from graphs import runs
from langchain.agents import create_agent, middleware
from langchain_core.documents import Document
from langchain_core.retrievers import BaseRetriever
from langchain_core.tools import tool
from langgraph.checkpoint.memory import InMemorySaver

from runlog.langgraph import durable_tools
from stage import Stage

DURABLE = middleware.wrap_tool_call(durable_tools())


def guard() -> Any:
    @tool
    async def ask_expert() -> str:
        """Asks another agent."""
        expert = create_agent(Script(text="Secret", rounds=[[LIMA]]), [weather], middleware=[DURABLE])
        return (await expert.ainvoke({"messages": ["Judge"]}))["messages"][-1].text

    return create_agent(Script(text="Secret", rounds=[[("ask_expert", {})]]), [ask_expert], middleware=[DURABLE])


@pytest.mark.parametrize("has_own_thread", [False, True])
@pytest.mark.parametrize("hook", ["before_agent", "before_model", "after_model", "after_agent"])
async def test_an_agent_in_a_hook(stage: Stage, hook: str, has_own_thread: bool) -> None:
    verdicts = []

    async def check(state: Any, _: Any) -> None:
        agent = guard().copy({"checkpointer": InMemorySaver()}) if has_own_thread else guard()
        config = {"configurable": {"thread_id": "guard"}} if has_own_thread else None
        verdicts.extend((await agent.ainvoke({"messages": state["messages"][:1]}, config))["messages"][1:])

    graph = create_agent(Script(is_exact=True), [], middleware=[getattr(middleware, hook)(check)])
    events = str(await stage.events((await stage.turn(runs(graph))).run_id))
    assert [message.text[:6] for message in verdicts] == ["Secret"] * 3
    assert [word for word in ("Secret", "ask_expert", "Lima", "TOOL_CALL") if word in events] == []
    assert await stage.contents() == ["Hello", "Done"]


async def test_a_hook_can_put_the_verdict_into_the_chat(stage: Stage) -> None:
    @middleware.before_agent(can_jump_to=["end"])
    async def check(state: Any, _: Any) -> Any:
        judged = await create_agent(Script(text="Refused", is_exact=True), []).ainvoke(state)
        return {"messages": judged["messages"][-1:], "jump_to": "end"}

    await stage.turn(runs(create_agent(Script(), [], middleware=[check])))
    assert await stage.contents() == ["Hello", "Refused"]


async def test_a_retriever_in_a_hook(stage: Stage) -> None:
    class Retriever(BaseRetriever):
        def _get_relevant_documents(self, query: str, *, run_manager: Any) -> list[Document]:
            config: Any = {"callbacks": run_manager.get_child(), "configurable": {"thread_id": "search"}}
            found = create_agent(Script(text="Secret"), []).invoke({"messages": [query]}, config)
            return [Document(found["messages"][-1].text)]

    @middleware.before_agent
    async def check(*_: Any) -> None:
        assert "Secret" in str(await Retriever().ainvoke("Rules"))

    outcome = await stage.turn(runs(create_agent(Script(), [], middleware=[check])))
    assert "Secret" not in str(await stage.events(outcome.run_id))
