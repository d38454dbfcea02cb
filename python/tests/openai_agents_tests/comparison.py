"""Has a conversation with the SDK alone or with runlog, and notes what can be observed."""

import asyncio
import dataclasses
import functools
import json
import os
import sys
from collections.abc import Callable
from pathlib import Path
from typing import Any

import agents
import pytest
from agents import Agent, ItemHelpers, Runner, RunResult, ToolApprovalItem
from agents.mcp import MCPServerStdio
from provider import NONCE, Provider, Say

import ledger
import runlog
from runlog.openai_agents import invoke
from runlog.testing._crash_points import CrashPoint
from runlog.testing._crashing_host import CrashingHost
from runlog.testing._run_probe import RunProbe
from stage import Stage

SECRET = "SECRET"
"""No event of the log may contain this word."""

NEWER = pytest.mark.skipif(not hasattr(agents, "RunInputQueue"), reason="needs a newer version of the SDK")


def mcp_server(**options: Any) -> MCPServerStdio:
    script = str(Path(__file__).with_name("mcp_server.py"))
    process: Any = {"command": sys.executable, "args": [script], "env": {"LEDGER": os.environ["LEDGER"]}}
    return MCPServerStdio(process, client_session_timeout_seconds=300, require_approval={"order": "always"}, **options)


@dataclasses.dataclass
class Feature:
    build: Callable[["World"], Agent[Any]]
    texts: tuple[str, ...] = ("Go", "Thanks")
    options: Callable[["World"], dict[str, Any]] = lambda _: {}
    """Makes the options of `Runner.run`, anew for each host."""
    decide: Callable[[str], dict[str, bool]] = lambda _: {"approved": True}
    """Gets the name of a tool."""
    start_with_last_agent: bool = False
    needs_mcp: bool = False
    is_newer: bool = False
    error: str = "Tripwire"
    """A part of the name of the only exception with which a turn may end."""


@dataclasses.dataclass
class Turn:
    outcome: Any = None
    asked: list[list[str]] = dataclasses.field(default_factory=list)
    said: list[Any] = dataclasses.field(default_factory=list)
    results: dict[str, Any] = dataclasses.field(default_factory=dict)


class World:
    """What the agents of a feature use. With `kills`, a host is lost at each point that no host has reached before."""

    def __init__(self, mcp: Any = None, *, kills: bool = False) -> None:
        self.mcp, self.provider, self.turns = mcp, Provider(self.reach), list[Turn]()
        self.tokens = 0
        """The tokens that the log has counted."""
        self.reached: set[str] = set()
        self._kills = kills
        self._host: CrashingHost | None = None
        self._effects: dict[object, str] = {}
        self._known_entries = len(ledger.entries("mcp"))

    def agent(self, name: str, script: dict[str, Say | str] | None = None, **members: Any) -> Agent[Any]:
        model = self.provider.model(name, script, chat=members.pop("chat", False))
        return Agent(name, **{"instructions": f"You are {name}.", "model": model, **members})

    def effect(self, what: str) -> None:
        """Like a system with idempotency keys. A kill can come between an effect and its record."""
        step = runlog.current_step()
        self._effects[(step.key, what) if step else object()] = what

    async def reach(self, point: str) -> None:
        """A point inside a model or a tool."""
        if host := self._host:
            host.reach(CrashPoint("after", point, None, ""))
            if host.is_dead:
                await asyncio.Event().wait()

    def _dies_at(self, run_id: str, point: CrashPoint) -> bool:
        is_own = not point.part.startswith("step ")
        place = point.part if is_own else f"{run_id} {point.part}"
        if dies := (is_own or point.moment == "stored") and place not in self.reached:
            self.reached.add(place)
        return dies

    def observed(self) -> dict[str, Any]:
        labelled = self.provider.labelled
        used = set(NONCE.findall(repr([self.provider.prompts, self.turns, self._effects])))
        assert len({self.provider.labels[nonce] for nonce in used}) == len(used), "two answers to one prompt were used"
        effects = [*self._effects.values(), *ledger.entries("mcp")[self._known_entries :]]
        return {
            "prompts": sorted(set(map(labelled, self.provider.prompts))),
            "effects": sorted(map(labelled, effects)),
            "turns": [labelled([turn.outcome, turn.asked, turn.said]) for turn in self.turns],
        }

    async def alone(self, feature: Feature) -> None:
        """Keeps the history as a session of the SDK does, and decides on approvals in memory."""
        agent, history = feature.build(self), []
        for text in feature.texts:
            self.turns.append(turn := Turn())
            history.append({"role": "user", "content": text})
            options = feature.options(self)
            try:
                result = await Runner.run(agent, [*history], **options)
                options.pop("context", None)
                while result.interruptions:
                    turn.asked.append(sorted(map(_described, result.interruptions)))
                    state = result.to_state()
                    for item in result.interruptions:
                        decision = feature.decide(item.name)
                        (state.approve if decision["approved"] else state.reject)(item, decision.get("always", False))
                    result = await Runner.run(agent, state, **options)
            except Exception as error:
                turn.outcome = type(error).__name__
                continue
            items = [item.to_input_item() for item in result.new_items if not isinstance(item, ToolApprovalItem)]
            history += items
            turn.outcome, turn.said = _outcome_of(result), _messages_in(result)
            turn.results = {item["call_id"]: item["output"] for item in items if "output" in item}
            agent = result.last_agent if feature.start_with_last_agent else agent

    async def with_runlog(self, feature: Feature, stage: Stage) -> None:
        assistant = feature.build(self)

        async def agent(run: runlog.Run) -> Any:
            if self._kills:
                self._host = CrashingHost(functools.partial(self._dies_at, run.run_id))
                RunProbe(self._host, run._execution, None)
                run._execution.fatal.has_short_grace = False  # the machine can be slow
            options = feature.options(self)
            result = await invoke(run, assistant, start_with_last_agent=feature.start_with_last_agent, **options)
            await run.step("afterwards", lambda _: None)
            return _outcome_of(result)

        for text in feature.texts:
            known = len(await stage.messages())
            self.turns.append(turn := await self._turn(feature, stage, agent, text))
            if not isinstance(turn.outcome, str):
                _note_messages(turn, (await stage.messages())[known:])

    async def _turn(self, feature: Feature, stage: Stage, agent: Any, input: Any) -> Turn:
        turn = Turn()
        while True:
            outcome = await self._to_end(stage, agent, await stage.ask(input))
            assert SECRET not in json.dumps(await stage.events(outcome.run_id))
            usage = (await stage.log.run(outcome.run_id)).get("usage") or ()
            self.tokens += sum(one["totalTokens"] for one in usage)
            if outcome.status != "waiting":
                turn.outcome = type(outcome.error).__name__ if outcome.error else outcome.result
                return turn
            asked = {one["id"]: one["metadata"]["openai-agents"] for one in await stage.interrupts()}
            turn.asked.append(sorted(f"{one['agent']} {one['tool']} {one['arguments']}" for one in asked.values()))
            assert len(turn.asked) < 10, "a question is asked again and again"
            answers = [{"interruptId": id, "payload": feature.decide(one["tool"])} for id, one in asked.items()]
            input = {"resume": [{**answer, "status": "resolved"} for answer in answers]}

    async def _to_end(self, stage: Stage, agent: Any, run_id: str) -> runlog.Outcome:
        while True:
            outcome = await stage.log.record(agent, run_id=run_id, wait=60)
            if outcome.status != "released":
                return outcome


def _described(item: ToolApprovalItem) -> str:
    return f"{item.agent.name} {item.name} {item.arguments}"


def _outcome_of(result: RunResult) -> Any:
    context = result.context_wrapper
    checks = [one.output for one in (*result.input_guardrail_results, *result.output_guardrail_results)]
    return [
        repr(result.final_output),
        result.last_agent.name,
        repr(context.context),
        context.usage.total_tokens,
        checks,
    ]


def _messages_in(result: RunResult) -> list[Any]:
    """Returns the texts and calls of all models, and the text that an error handler has added."""
    items = [item for response in result.raw_responses for item in response.output]
    items += [item.raw_item for item in result.new_items[-1:] if item.raw_item not in items and "message" in item.type]
    return [
        ItemHelpers.extract_last_text(item) if item.type == "message" else [item.name, item.arguments]
        for item in items
        if item.type in ("message", "function_call")
    ]


def _note_messages(turn: Turn, messages: list[Any]) -> None:
    turn.results = {message["toolCallId"]: message["content"] for message in messages if message["role"] == "tool"}
    for message in messages:
        if message["role"] == "assistant":
            calls = message.get("toolCalls", ())
            turn.said += [
                message["content"],
                *([one["function"]["name"], one["function"]["arguments"]] for one in calls),
            ]
            assert all(one["id"] in turn.results for one in calls), "a call has no result"
