"""Runs an agent with LangGraph alone and with runlog, and compares what the model, the tools and the user get."""

import json
import re
import uuid
from collections import Counter
from collections.abc import AsyncIterator, Callable, Iterator, Sequence
from dataclasses import dataclass, field
from typing import Any

import pytest
from langchain_core.language_models import BaseChatModel
from langchain_core.language_models.chat_models import generate_from_stream
from langchain_core.messages import AIMessageChunk, BaseMessage, HumanMessage
from langchain_core.outputs import ChatGenerationChunk, ChatResult
from langchain_core.utils.function_calling import convert_to_openai_tool
from langgraph.checkpoint.memory import InMemorySaver
from langgraph.checkpoint.serde.jsonplus import JsonPlusSerializer
from langgraph.types import Command

import ledger
import runlog
from runlog._lease._append_sender import AppendSender
from runlog.langgraph import invoke
from runlog.langgraph._state._commit_batch import CommitBatch
from runlog.langgraph._state._state_store import StateStore
from stage import Stage


class Script(BaseChatModel):
    """Replies to a user with one round of calls after the other, and then with a text that it never says again."""

    text: str = "Done"
    rounds: list[list[tuple[str, Any]]] = []  # noqa: RUF012
    rounds_once: bool = False
    call_id: str | None = "unique"
    is_exact: bool = False
    fails: Callable[[], bool] = lambda: False

    @property
    def _llm_type(self) -> str:
        return "scripted"

    def bind_tools(self, tools: Sequence[Any], **_: Any) -> Any:
        return self.bind(tools=[convert_to_openai_tool(one)["function"]["name"] for one in tools])

    def _generate(self, messages: list[BaseMessage], *_: Any, **options: Any) -> ChatResult:
        return generate_from_stream(self._stream(messages, **options))

    async def _astream(self, messages: list[BaseMessage], *_: Any, **options: Any) -> AsyncIterator[Any]:
        for chunk in self._stream(messages, **options):
            yield chunk

    def _stream(self, messages: list[BaseMessage], *_: Any, **options: Any) -> Iterator[ChatGenerationChunk]:
        ledger.note(f"prompt {[self.text, options.get('tools'), *map(essence, messages)]!r}")
        question = max((n for n, message in enumerate(messages) if message.type == "human"), default=0)
        done = sum(message.type == "ai" for message in messages[0 if self.rounds_once else question :])
        yield ChatGenerationChunk(message=AIMessageChunk(self.text))
        if self.fails():
            raise ConnectionError("the provider is down")
        calls: Any = [
            {"name": name, "args": json.dumps(arguments), "id": self._new_id(), "index": index}
            for index, (name, arguments) in enumerate(self.rounds[done] if done < len(self.rounds) else ())
        ]
        usage: Any = {"input_tokens": 100, "output_tokens": 10, "total_tokens": 110}
        end = "" if self.is_exact else f" {uuid.uuid4()}"
        yield ChatGenerationChunk(message=AIMessageChunk(end, tool_call_chunks=calls, usage_metadata=usage))
        ledger.note("answered")

    def _new_id(self) -> str | None:
        return str(uuid.uuid4()) if self.call_id == "unique" else self.call_id


@dataclass
class Case:
    """An agent, and what its user does."""

    build: Callable[[], Any]
    """Returns the graph. Each of the three comparisons builds its own."""
    turns: Sequence[Any] = ("Hello",)
    """A text is a message. Everything else resumes all open interrupts."""
    keeps_removed: bool = True
    """Whether readers keep the messages that leave the state."""
    is_parallel: bool = False
    """Whether work goes on while a record is stored. More than one kill can then cut it off."""
    has_inner_agent: bool = False
    """Whether readers also get the texts of an agent named `Inner`, and the results of its `weather`."""
    passes_messages: bool = False
    """Whether the host gives `run.messages` to the graph."""
    edit: dict[str, Any] | None = None
    """What a reviewer makes of the only call. Readers get that, also if the graph keeps the call of the model."""
    payload: Any = None
    """What runlog gets instead of each decision in `turns`."""
    raises: tuple[type[Exception], ...] = ()
    options: dict[str, Any] = field(default_factory=dict)


@dataclass
class Seen:
    prompts: Counter[str]
    calls: Counter[str]
    results: list[str]
    transcript: list[str]
    input_tokens: int


def essence(message: BaseMessage) -> list[Any]:
    return [
        message.type,
        message.content,
        *([call["name"], call["args"]] for call in getattr(message, "tool_calls", ())),
    ]


def plain(value: Any) -> str:
    """Returns a text without the parts that differ in each run."""
    ids_and_times = r"(lc_)?[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{8,12}|session_\w{32}|\d{4}-\d\d-\d\dT[\d:.+]+"
    ids_and_times += r"|lc_run--[0-9a-f-]+"  # without a stream, the id of a reply ends with its index
    return re.sub(ids_and_times, "…", value if isinstance(value, str) else repr(value))


def visible(message: BaseMessage, case: Case) -> list[Any]:
    """Returns what readers must get for a message. JSON has neither bytes nor NaN."""
    role, content, *calls = essence(message)
    if role == "tool" and "ConnectionError" in content:
        content = "The tool failed."
    calls = [[case.edit["name"], case.edit["args"]]] if calls and case.edit else calls
    rest = json.dumps([message.text if role == "ai" else content, *calls], default=lambda _: "iVBORw==")
    return [{"human": "user", "ai": "assistant"}.get(role, role), *json.loads(rest, parse_constant=lambda _: None)]


async def transcript(stage: Stage) -> list[list[Any]]:
    def content(text: Any) -> Any:
        return json.loads(text) if isinstance(text, str) and text.startswith('[{"type":') else text or ""

    def calls(message: Any) -> list[Any]:
        return [
            [one["function"]["name"], json.loads(one["function"]["arguments"])] for one in message.get("toolCalls", ())
        ]

    return [[one["role"], content(one.get("content")), *calls(one)] for one in await stage.messages()]


def _result(state: dict[str, Any]) -> str:
    values = {name: value for name, value in sorted(state.items()) if name not in ("messages", "__interrupt__")}
    return plain([*map(essence, state["messages"]), values])


def _billed_tokens(since: int) -> int:
    """Returns the input tokens of all replies. A provider also bills a reply that a killed host has lost."""
    return 100 * ledger.entries()[since:].count("answered")


def _seen(case: Case, since: int, results: list[str], shown: list[Any], tokens: int) -> Seen:
    entries = [plain(entry) for entry in ledger.entries()[since:]]
    prompts, calls = (Counter(one for one in entries if one.startswith(kind)) for kind in ("prompt", "tool"))
    lines = [plain(one) for one in shown if not (case.has_inner_agent and one[1].startswith(("Inner", "sun")))]
    return Seen(prompts, calls, results, sorted(lines) if case.is_parallel else lines, tokens)


class _Serializer(JsonPlusSerializer):
    """LangGraph's checkpointers fail on the calls of an agent with a shell. Nobody reads these values."""

    def dumps_typed(self, value: Any) -> tuple[str, bytes]:
        try:
            return super().dumps_typed(value)
        except TypeError:
            return super().dumps_typed([])


async def alone(case: Case) -> Seen:
    graph = case.build().copy({"checkpointer": InMemorySaver(serde=_Serializer())})
    config, since = {"configurable": {"thread_id": "1"}}, len(ledger.entries())
    results, asked, shown, questions = [], (), dict[Any, BaseMessage](), set()
    for turn in case.turns:
        questions.add(question := str(uuid.uuid4()))
        is_message = isinstance(turn, str)
        input = (
            {"messages": [HumanMessage(turn, id=question)]}
            if is_message
            else Command(resume={one.id: turn for one in asked})
        )
        try:
            state = await graph.ainvoke(
                input, config | case.options.get("config", {}), context=case.options.get("context")
            )
            asked = state.get("__interrupt__", ())
            results.append(
                plain([one.value for one in asked]) if asked else _result((await graph.aget_state(config)).values)
            )
        except case.raises as error:
            results.append(type(error).__name__)
    states = [state async for state in graph.aget_state_history(config)]
    for state in reversed(states if case.keeps_removed else states[:1]):
        shown |= {
            one.id: one
            for one in (state.values or {}).get("messages", ())
            if one.type != "human" or one.id in questions
        }
    return _seen(case, since, results, [visible(one, case) for one in shown.values()], _billed_tokens(since))


async def with_runlog(stage: Stage, case: Case, deaths: "Deaths | None" = None, *, moves: bool = False) -> Seen:
    """With `moves`, the first turn uses LangGraph alone."""
    graph = case.build().copy({"checkpointer": InMemorySaver(serde=_Serializer())}) if moves else case.build()

    async def agent(run: runlog.Run) -> Any:
        if deaths:
            deaths.run = run
        input = {"messages": run.messages} if case.passes_messages else None
        return await invoke(run, graph, input, from_checkpointer=moves, **case.options)

    stage.thread_id, since, results = f"test:{uuid.uuid4()}", len(ledger.entries()), []
    if moves:
        config = {"configurable": {"thread_id": stage.thread_id}}
        await graph.ainvoke({"messages": [HumanMessage(case.turns[0])]}, config, context=case.options.get("context"))
    for turn in case.turns[1:] if moves else case.turns:
        asked = [] if isinstance(turn, str) else await stage.interrupts()
        resume = [{"interruptId": one["id"], "status": "resolved", "payload": case.payload or turn} for one in asked]
        outcome = await to_end(stage, agent, await stage.ask({"resume": resume} if resume else turn))
        if outcome.status == "waiting":
            results.append(plain([json.loads(one["message"]) for one in await stage.interrupts()]))
        elif outcome.error and not isinstance(outcome.error, case.raises):
            raise outcome.error
        else:
            results.append(type(outcome.error).__name__ if outcome.error else _result(outcome.result))
    shown = await transcript(stage)
    if outcome.status == "completed" and not moves:  # readers have the very replies that the graph has
        assert [one for one in outcome.result["messages"] if one.type == "ai" and visible(one, case) not in shown] == []
    usage = stage.cluster.get("/v1/stats", threadId=stage.thread_id)["usage"]
    return _seen(case, since, results, shown, sum(one["inputTokens"] for one in usage))


async def to_end(stage: Stage, agent: Any, run_id: str) -> runlog.Outcome:
    """Starts one host after the other until a run has ended."""
    for _ in range(60):
        outcome = await stage.log.record(agent, run_id=run_id, wait=60)
        if getattr(outcome.error, "code", "") != "killed":
            return outcome
    raise AssertionError("the hosts make no progress")


def _calls_with_counts(events: list[bytes]) -> list[str]:
    return [
        json.loads(one)["event"]["modelCall"] for one in events if b'"modelCall"' in one and b'"inputTokens"' in one
    ]


class Deaths:
    """Kills a host while it waits for a record or the end of the run, once for each state that the log can have.

    Such a host stores nothing more, as after SIGKILL. Only its lease ends at once.

    A deferred record can be stored before the next node ends, or get lost with it. `loses_deferred` chooses the latter.
    """

    def __init__(self, monkeypatch: pytest.MonkeyPatch, *, loses_deferred: bool = False) -> None:
        self.run: runlog.Run | None = None
        self.points: set[Any] = set()
        self.uncounted_calls: set[tuple[str, str]] = set()
        """The model calls whose first counts were in an append that a kill has prevented."""
        counted_calls: set[tuple[str, str]] = set()
        steps: set[Any] = set()
        send = AppendSender._send

        async def send_or_die(sender: AppendSender, events: list[bytes], *, was_batched: bool) -> None:
            last, append = json.loads(events[-1]), sender._queue.oldest
            calls = {(sender._held_run.run_id, call) for call in _calls_with_counts(events)}
            is_point = last["type"] in ("RAW", "RUN_FINISHED") and (append.waiters or append.includes_next)
            if is_point and self.run and sender is self.run._execution.writer._sender:
                state = self.run._execution.integrations[StateStore].state
                stored = (sum(map(len, one.values())) for one in (state.checkpoints, state.writes))
                if (point := (self.run.run_id, *stored, len(state.tool_results), len(steps))) not in self.points:
                    self.points.add(point)
                    self.uncounted_calls |= calls - counted_calls
                    raise runlog.RunlogError("killed", "the test has killed the host")
                record = last.get("event", {})
                names = [(edge, record.get(edge, "%graph")) for edge in ("begin", "step")]
                steps.update((self.run.run_id, *name) for name in names if not name[1].startswith("%graph"))
            counted_calls.update(calls)
            await send(sender, events, was_batched=was_batched)

        monkeypatch.setattr(AppendSender, "_send", send_or_die)
        # The appends of a long request would bypass that method.
        monkeypatch.setattr("runlog._cluster._append_batching.AppendBatcher._usable_stream", lambda _: None)
        # There is a point between each two commits.
        monkeypatch.setattr(CommitBatch, "join", lambda *_: False)
        if not loses_deferred:
            monkeypatch.setattr(StateStore, "_can_defer", lambda *_: False)


async def compare(stage: Stage, case: Case, monkeypatch: pytest.MonkeyPatch) -> None:
    expected = await alone(case)
    assert vars(await with_runlog(stage, case)) == vars(expected)

    with monkeypatch.context() as patch:
        await _compare_killed(stage, case, expected, deaths := Deaths(patch, loses_deferred=True))
    assert deaths.points
    await _compare_killed(stage, case, expected, deaths := Deaths(monkeypatch))
    assert len(deaths.points) > 3


async def _compare_killed(stage: Stage, case: Case, expected: Seen, deaths: Deaths) -> None:
    since = len(ledger.entries())
    killed = await with_runlog(stage, case, deaths)
    assert (killed.results, killed.transcript) == (expected.results, expected.transcript)
    for work, once in ((killed.prompts, expected.prompts), (killed.calls, expected.calls)):
        assert work.keys() == once.keys()
        assert case.is_parallel or work <= once + once  # only what was cut off runs again
    assert case.is_parallel or killed.input_tokens == _billed_tokens(since) - 100 * len(deaths.uncounted_calls)
    if killed.input_tokens != _billed_tokens(since):
        assert not stage.cluster.get("/v1/stats", threadId=stage.thread_id)["tokens"]["complete"]


async def compare_move(stage: Stage, case: Case, deaths: Deaths | None = None) -> None:
    expected, moved = await alone(case), await with_runlog(stage, case, deaths, moves=True)
    assert moved.results == expected.results[1:]
    for work, once in ((moved.prompts, expected.prompts), (moved.calls, expected.calls)):
        assert work.keys() == once.keys() if deaths else work == once
