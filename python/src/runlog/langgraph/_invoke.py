"""Runs a graph in a run."""

import json
from typing import Any

from langchain_core.runnables import RunnableConfig
from langchain_core.runnables.config import merge_configs
from langgraph.checkpoint.base import BaseCheckpointSaver
from langgraph.config import get_config
from langgraph.errors import GraphBubbleUp
from langgraph.pregel import Pregel
from langgraph.types import Command, Interrupt

from .._conversation import NOT_ANSWERED
from .._events import result_event
from .._execution import Framework, current_framework
from .._reading import find_run
from .._run import Run
from ._display import Display
from ._input import human_message, owed_results
from ._saver import Saver
from ._store import Store
from ._tools import ToolCalls, current_calls

Graph = Pregel[Any, Any, Any, Any]


async def checkpointer(run: Run) -> BaseCheckpointSaver[int]:
    """Returns a checkpointer that reads the run's branch and writes step records. It shows nothing to readers.

    It raises RunlogError if an earlier run that the state needs was deleted or purged.
    """
    return Saver(await _store_of(run))


async def invoke(
    run: Run, graph: Graph, input: Any = None, config: RunnableConfig | None = None, *, context: Any = None
) -> dict[str, Any]:
    """Runs a compiled graph, shows its messages to the readers of the run, and returns its final state.

    A new host continues at the last checkpoint. The state lasts from run to run of a branch. The default input is
    `{"messages": the user's new messages}`. `interrupt()` ends the run as `waiting`, and the `resume` of the next run
    answers it. `context` is the graph's runtime context.
    """
    if not isinstance(graph, Pregel):
        raise TypeError(f"invoke needs a compiled graph, not {type(graph).__name__}")
    graphs = [graph, *(subgraph for _, subgraph in graph.get_subgraphs(recurse=True))]
    if any(isinstance(one, Pregel) and (one.interrupt_before_nodes or one.interrupt_after_nodes) for one in graphs):
        raise ValueError("a new host would pass interrupt_before and interrupt_after. Call interrupt() in the node")
    name = run._execution.next_name("%invoke")
    store = await _store_of(run)
    if store.invoking:
        raise RuntimeError("a run can invoke only one graph at a time. Inside a node, use the subgraph's ainvoke")
    store.invoking = True
    try:
        return await _Invocation(run, store, graph, config).run(name, input, context)
    finally:
        store.invoking = False


async def _store_of(run: Run) -> Store:
    store: Store = run._execution.integrations.setdefault(Store, Store(run._execution))
    await store.load()
    return store


class _Invocation:
    def __init__(self, run: Run, store: Store, graph: Graph, config: RunnableConfig | None) -> None:
        self._run, self._store, self._state = run, store, store.state
        self._display = Display(store.execution)
        serde = graph.checkpointer.serde if isinstance(graph.checkpointer, BaseCheckpointSaver) else None
        self._saver = Saver(store, self._display, serde)
        self._graph = graph.copy({"checkpointer": self._saver})
        self._config = merge_configs(config, {"configurable": {"thread_id": run.thread_id}})

    async def run(self, name: str, input: Any, context: Any) -> dict[str, Any]:
        begun = self._state.invocations[self._run.run_id]
        names = [*begun]
        if name in names[:-1]:  # an earlier host has finished this invocation and begun the next one
            return await self._values(begun[names[names.index(name) + 1]])

        answers = await self._answers() if names in ([], [name]) else None
        given: list[str] = []
        if answers is not None:
            input = Command(resume=dict(answers)) if answers else None
        elif name in begun:
            input = None
        else:
            input, given = await self._first_input(input)
        if name not in begun:
            self._store.with_next = [["invoke", name, self._newest(), given]]
        await self._stream(input, answers or {}, context)
        return await self._values(None)

    async def _answers(self) -> dict[str, Any] | None:
        """Returns the answers that this run brings for the graph, or None if it brings none."""
        resume = [one for one in self._run.input.get("resume") or () if one["interruptId"] in self._state.asked_in]
        answers = {}
        for answer in resume:
            # The interrupts of a node have the same id. If the node has used this answer and has raised the next
            # interrupt, but no person has seen that one, the answer must not count for it.
            asker = await find_run(self._store.execution.nodes, self._state.asked_in[answer["interruptId"]])
            if asker and asker["status"] == "waiting":
                answers[answer["interruptId"]] = answer.get("payload") if answer["status"] == "resolved" else None
        return answers if resume else None

    async def _first_input(self, input: Any) -> tuple[Any, list[str]]:
        """Returns the input that starts the graph, and the ids of the user's messages in it."""
        new = [m for m in self._run.messages if m["role"] == "user" and m["id"] not in self._state.given_messages]
        if input is None:
            if "messages" not in self._graph.channels:
                raise ValueError("the graph's state has no `messages`, so invoke needs an input")
            input = {"messages": [human_message(message) for message in new]}
        if isinstance(input, dict) and isinstance(input.get("messages"), list) and (newest := self._newest()):
            owed = owed_results((await self._values(newest)).get("messages", ()), self._run.messages)
            input = {**input, "messages": [*owed, *input["messages"]]}
            unshown = [result.tool_call_id for result in owed if result.content == NOT_ANSWERED]
            if unshown := [call_id for call_id in unshown if not self._store.execution.calls.get(call_id)]:
                events = [result_event(call_id, NOT_ANSWERED, {"interrupted": True}) for call_id in unshown]
                await self._store.execution.commit(events)
        return input, [message["id"] for message in new]

    async def _stream(self, input: Any, answers: dict[str, Any], context: Any) -> None:
        calls = ToolCalls(self._saver, self._display, answers)
        config = merge_configs(self._config, {"callbacks": [self._display, calls]})
        calls_before = current_calls.set(calls)
        framework_before = current_framework.set(Framework(self._place, pauses=(GraphBubbleUp,)))
        try:
            # The mode `messages` makes models stream. With `sync`, no node begins before its checkpoint is stored.
            parts: Any = self._graph.astream(
                input, config, context=context, stream_mode=["messages", "updates"], subgraphs=True, durability="sync"
            )
            async for namespace, mode, part in parts:
                if mode == "updates" and not namespace and isinstance(part, dict):
                    for interrupt in part.get("__interrupt__", ()):
                        self._ask(interrupt, calls.asking.get(interrupt.id))
        except Exception:
            await calls.finish()
            raise
        else:
            await calls.finish()
        finally:
            current_framework.reset(framework_before)
            current_calls.reset(calls_before)
            self._display.withdraw()

    def _ask(self, interrupt: Interrupt, call_id: str | None) -> None:
        value = interrupt.value
        message = value if isinstance(value, str) else json.dumps(value, ensure_ascii=False, default=str)
        asked = {"id": interrupt.id, "reason": "input_required", "message": message}
        self._store.execution.note({"interrupt": asked | ({"toolCallId": call_id} if call_id else {})})

    def _place(self) -> str:
        """A new host skips finished nodes, so the names of steps count only inside their node."""
        try:
            return str(get_config()["configurable"]["checkpoint_ns"])
        except RuntimeError:  # in Python 3.10, LangGraph does not know in which async node it is
            return self._newest() or ""

    def _newest(self) -> str | None:
        return self._state.newest_checkpoint(self._run.thread_id)

    async def _values(self, checkpoint_id: str | None) -> dict[str, Any]:
        place = {"thread_id": self._run.thread_id} | ({"checkpoint_id": checkpoint_id} if checkpoint_id else {})
        values: dict[str, Any] = (await self._graph.aget_state({"configurable": place})).values
        return values
