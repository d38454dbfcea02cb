"""A tool that was given `durable_tools` must not run without it."""

import copy
from typing import Any

import pytest
from graphs import Model, chat, runs, sequence
from langchain_core.tools import tool
from langgraph.prebuilt import ToolNode

import ledger
from runlog.langgraph import durable_tools
from stage import Stage


def mailer() -> Any:
    @tool
    def mail() -> str:
        """Sends a mail."""
        ledger.note("mail")
        return "sent"

    return mail


@tool
def look() -> str:
    """Looks."""
    return "seen"


@pytest.mark.parametrize("is_synchronous", [False, True])
async def test_a_builder_makes_a_new_node(stage: Stage, *, is_synchronous: bool) -> None:
    given = ToolNode([mailer()], awrap_tool_call=durable_tools())
    rebuilt = ToolNode([*given.tools_by_name.values(), look], handle_tool_errors=True)
    agent = runs(chat(tools=(lambda state: rebuilt.invoke(state)) if is_synchronous else rebuilt))
    await stage.turn(agent, "!look")
    outcome = await stage.turn(agent, "!mail", "failed")
    assert ("mail was given durable_tools" in str(outcome.error), ledger.entries("mail")) == (True, [])


async def test_another_graph_may_have_the_tool_without_the_wrapper(stage: Stage) -> None:
    mail = mailer()
    await stage.turn(runs(chat(tools=ToolNode([mail], awrap_tool_call=durable_tools(no_repeat=[mail])))), "!mail")
    await stage.turn(runs(chat(tools=ToolNode([mail]))), "!mail")
    assert ledger.entries("mail") == ["mail", "mail"]


async def test_a_copy_of_a_node_takes_no_tools_from_it(stage: Stage) -> None:
    mail = mailer()
    copied = copy.deepcopy(ToolNode([mail], awrap_tool_call=durable_tools()))
    await stage.turn(runs(chat(tools=ToolNode([mail]))), "!mail")
    outcome = await stage.turn(runs(chat(tools=ToolNode([*copied.tools_by_name.values()]))), "!mail", "failed")
    assert ("mail was given durable_tools" in str(outcome.error), ledger.entries("mail")) == (True, ["mail"])


async def test_no_repeat_holds_for_the_whole_graph(stage: Stage) -> None:
    mail = mailer()
    protected = chat(tools=ToolNode([mail], awrap_tool_call=durable_tools(no_repeat=["mail"])))
    outcome = await stage.turn(runs(sequence(chat(tools=ToolNode([mail])), protected)), "!mail", "failed")
    assert ("no_repeat cannot protect the tool mail" in str(outcome.error), ledger.entries("mail")) == (True, [])


@pytest.mark.filterwarnings("ignore:create_react_agent has been moved")
async def test_a_supervisor_with_only_handoffs(stage: Stage) -> None:
    create_supervisor = pytest.importorskip("langgraph_supervisor").create_supervisor
    desk = sequence(lambda _: {"messages": [("ai", "Here is the desk.")]}).copy({"name": "desk"})
    await stage.turn(runs(create_supervisor([desk], model=Model()).compile()), "!transfer_to_desk")
    assert "Here is the desk." in await stage.contents("assistant")
