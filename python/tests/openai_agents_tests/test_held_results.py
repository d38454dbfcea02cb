"""Guardrails can change a tool's result, so the adapter holds it back.

Whatever ends the run, a finished tool never looks cut off, and nobody gets an output that a guardrail rejects.
RUNLOG_CHATS is the number of random chats.
"""

import asyncio
import json
import os
import random
import uuid
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any

import pytest
from agents import (
    Agent,
    FunctionTool,
    GuardrailFunctionOutput,
    OutputGuardrail,
    ToolGuardrailFunctionOutput,
    ToolOutputGuardrail,
    function_tool,
)
from assistant import assistant, requests

import runlog
from runlog.openai_agents import _durable_tools, _tool_step_value, invoke
from seeds import seeds
from stage import Stage, resume_input, until

WITHHELD = '{"status":"withheld","detail":"The tool has finished, but its result is withheld."}'
TOOLS = ("plain", "allowed", "rejected", "unchecked", "final")
"""The second guardrail of `unchecked` hangs until the trouble. The output of `final` can be that of the agent."""


@dataclass
class Turn:
    """The model calls some tools that finish, and then `report`, which hangs until the trouble."""

    tools: Sequence[str]
    trouble: str
    next: str = "message"
    """What the user does after a run that has not completed."""
    needs_approval: bool = False


@dataclass
class NoArguments:
    pass


class Chat:
    def __init__(self, stage: Stage) -> None:
        self.stage = stage
        self.run_ids: list[str] = []
        self.finished: dict[str, tuple[str, str]] = {}
        """The name of the tool and its output, by call id."""
        self.effects: list[str] = []
        self.slow_tools = {"unchecked"}
        """The tools whose second guardrail hangs until the trouble."""
        self.hanging: set[str] = set()
        self._is_calm = False
        self._fails = asyncio.Event()

    def desk(self, turn: Turn) -> Agent[Any]:
        async def report() -> str:
            if not self._is_calm:
                self.hanging.add("report")
                await self._fails.wait()
                raise ConnectionError("the report is down")
            return "reported"

        tools = [self._tool(name, turn) for name in TOOLS]
        tools.append(function_tool(report, failure_error_function=None, needs_approval=turn.needs_approval))
        inner = assistant(tools=tools[:1]).clone(name="clerk")
        clerk = inner.as_tool(
            "clerk", "", needs_approval=True, parameters=NoArguments, input_builder=lambda _: "!plain"
        )
        return assistant(
            tools=[*tools, clerk],
            tool_use_behavior={"stop_at_tool_names": ["final"]},
            output_guardrails=[OutputGuardrail(lambda *_: GuardrailFunctionOutput(None, False))],
        )

    def _tool(self, name: str, turn: Turn) -> FunctionTool:
        async def run(context: Any, _: str) -> str:
            output = f"{'secret' if name in ('rejected', 'unchecked') else 'receipt'} {uuid.uuid4()}"
            self.effects.append(context.tool_call_id)
            self.finished[context.tool_call_id] = (name, output)
            return output

        async def judge(data: Any) -> ToolGuardrailFunctionOutput:
            if name in self.slow_tools and not self._is_calm:
                self.hanging.add(data.context.tool_call_id)
                await self._fails.wait()
                raise ConnectionError("the judge is down")
            if "secret" in data.output:
                return ToolGuardrailFunctionOutput.reject_content("blocked")
            return ToolGuardrailFunctionOutput.allow()

        allows = ToolOutputGuardrail(lambda _: ToolGuardrailFunctionOutput.allow(), name="allows")
        guardrails = None if name in ("plain", "final") else [allows, ToolOutputGuardrail(judge), allows]
        schema = {"type": "object", "properties": {}}
        return FunctionTool(
            name, name, schema, run, tool_output_guardrails=guardrails, needs_approval=turn.needs_approval
        )

    async def ask(self, input: Any, **options: Any) -> None:
        self.run_ids.append(await self.stage.ask(input, **options))

    async def decide(self, *, approved: bool, **options: Any) -> None:
        entries = [resume_input(one, {"approved": approved})["resume"][0] for one in await self.stage.interrupts()]
        await self.ask({"resume": entries}, **options)

    def host(self, turn: Turn, *, is_calm: bool) -> asyncio.Task[runlog.Outcome]:
        self._is_calm, self.hanging, self._fails = is_calm, set(), asyncio.Event()
        work = self.stage.log.record(lambda run: invoke(run, self.desk(turn)), run_id=self.run_ids[-1], wait=60)
        return asyncio.create_task(asyncio.wait_for(work, 300))

    async def settled(self, turn: Turn) -> None:
        """Waits until each tool and each guardrail has ended or hangs."""

        async def is_settled() -> bool:
            records = self.stage.cluster.step_records(self.run_ids[-1])
            ended = [one for one in records if str(one.get("step")).startswith("tool:")]
            results = await self.stage.events(self.run_ids[-1], "TOOL_CALL_RESULT")
            held = sum(name in ("unchecked", "final") for name in turn.tools)
            counts = (len(ended), len(results), len(self.hanging))
            return counts == (len(turn.tools), len(turn.tools) - held, 1 + turn.tools.count("unchecked"))

        await until(is_settled)

    async def meet_trouble(self, turn: Turn) -> str:
        """Plays a turn up to the end of the run in which its tools run, and returns the status of that run."""
        await self.ask(" ".join(f"!{name}" for name in (*turn.tools, "report")))
        if turn.needs_approval:
            assert (await self.host(turn, is_calm=True)).status == "waiting"
            await self.decide(approved=True)
        host = self.host(turn, is_calm=False)
        await self.settled(turn)
        if turn.trouble.startswith("takeover") or turn.trouble == "loss":
            host.cancel()
            await asyncio.wait([host])
            if turn.trouble == "loss":
                await self.lose()
                return "lost"
            host = self.host(turn, is_calm=turn.trouble == "takeover")
            if turn.trouble != "takeover":
                await self.settled(turn)
        await self.cause(turn.trouble)
        return (await host).status

    async def cause(self, trouble: str) -> None:
        if trouble.endswith("stop"):
            await self.stage.log.cancel(self.run_ids[-1])
        elif trouble == "failure":
            self._fails.set()

    async def lose(self) -> None:
        lease = f"/v1/runs/{self.run_ids[-1]}/lease"
        epoch = self.stage.cluster.http.post(lease, json={"holder": "test"}).json()["epoch"]
        self.stage.cluster.http.delete(f"{lease}?takeoverMs=0", headers={"Run-Epoch": str(epoch)}).raise_for_status()
        assert await self.stage.status(self.run_ids[-1]) == "lost"

    async def play(self, turn: Turn) -> None:
        self.finished.clear()
        status = await self.meet_trouble(turn)
        assert status == {"failure": "failed", "takeover": "completed"}.get(turn.trouble, "cancelled")
        assert await self.shown() == self.wanted(is_checked=status == "completed")

        decides = turn.needs_approval and status != "completed" and turn.next != "message"
        if decides:
            # After a denial, the stored exception of `report` would fail the run again.
            await self.decide(approved=turn.next == "approval" or status == "failed")
        else:
            await self.ask("Is it paid?")
        assert (await self.host(turn, is_calm=True)).status == "completed"
        await self.ask("Really?")
        assert (await self.host(turn, is_calm=True)).status == "completed"
        # After a second decision, the guardrails check the stored outputs.
        wanted = self.wanted(is_checked=decides or status == "completed")
        assert (await self.shown(), self.heard()) == (wanted, wanted)
        await self.check_effects_and_secrets()

    def wanted(self, *, is_checked: bool) -> dict[str, list[str]]:
        def result(name: str, output: str) -> str:
            if name in ("unchecked", "final") and not is_checked:
                return WITHHELD
            return "blocked" if "secret" in output else output

        return {call_id: [result(*one)] for call_id, one in self.finished.items()}

    async def shown(self) -> dict[str, list[str]]:
        messages = (await self.stage.log.history(self.stage.thread_id))["messages"]
        return {id: [one["content"] for one in messages if one.get("toolCallId") == id] for id in self.finished}

    def heard(self) -> dict[str, list[str]]:
        outputs = [item for item in requests()[-1]["input"] if item.get("type") == "function_call_output"]
        return {id: [one["output"] for one in outputs if one["call_id"] == id] for id in self.finished}

    async def check_effects_and_secrets(self) -> None:
        assert len(self.effects) == len(set(self.effects)), "a finished call has run again"
        assert "secret" not in json.dumps([requests(), *[await self.stage.events(id) for id in self.run_ids]])


@pytest.mark.parametrize(
    "turn",
    [
        pytest.param(Turn(TOOLS, "stop"), marks=pytest.mark.short),
        Turn(TOOLS, "failure"),
        Turn(TOOLS, "takeover"),
        Turn(TOOLS, "takeover and stop"),
        Turn(TOOLS, "stop", needs_approval=True),
        Turn(TOOLS, "stop", "approval", needs_approval=True),
        Turn(TOOLS, "stop", "denial", needs_approval=True),
        Turn(TOOLS, "failure", "approval", needs_approval=True),
    ],
    ids=lambda turn: f"{turn.trouble}, {turn.next}, {turn.needs_approval}",
)
async def test_a_finished_tool_keeps_its_result(stage: Stage, turn: Turn) -> None:
    await Chat(stage).play(turn)


@pytest.mark.parametrize("seed", seeds(int(os.environ.get("RUNLOG_CHATS", "3"))))
async def test_random_chats(stage: Stage, seed: int) -> None:
    chance, chat = random.Random(seed), Chat(stage)
    for _ in range(3):
        turn = Turn(
            chance.choices(TOOLS, k=chance.randint(1, 3)),
            chance.choice(["stop", "stop", "failure", "takeover", "takeover and stop"]),
            chance.choice(["message", "approval", "denial"]),
            needs_approval=chance.random() < 0.5,
        )
        print(turn)
        await chat.play(turn)


@pytest.mark.parametrize(("trouble", "approved"), [("loss", True), ("loss", False), ("stop", True)])
async def test_the_next_decision_publishes_no_unchecked_output(stage: Stage, trouble: str, *, approved: bool) -> None:
    chat, turn = Chat(stage), Turn(["unchecked"], trouble, needs_approval=True)
    await chat.meet_trouble(turn)
    # On another branch, the conversation lacks the result of the stopped run.
    await chat.decide(approved=approved, parent_run_id=chat.run_ids[0 if trouble == "stop" else -1])
    assert (await chat.host(turn, is_calm=True)).status == "completed"
    assert await chat.shown() == chat.wanted(is_checked=False)
    await chat.check_effects_and_secrets()


@pytest.mark.parametrize("approved", [True, False, None])
async def test_an_old_record_publishes_no_unchecked_output(
    stage: Stage, monkeypatch: pytest.MonkeyPatch, *, approved: bool | None
) -> None:
    def store_as_level_16(invocation: Any, tool: Any, call_id: str, attempt: Any, *outcome: Any) -> Any:
        _tool_step_value.store_outcome(invocation, tool, call_id, attempt, *outcome)
        return {"%held": attempt.record_fields.pop("%held")}

    chat, turn = Chat(stage), Turn(["unchecked"], "loss", needs_approval=True)
    with monkeypatch.context() as old:
        old.setattr(_durable_tools, "store_outcome", store_as_level_16)
        await chat.meet_trouble(turn)
    await (chat.ask("Is it paid?") if approved is None else chat.decide(approved=approved))
    assert (await chat.host(turn, is_calm=True)).status == "completed"
    await chat.check_effects_and_secrets()
    assert await chat.shown() == chat.wanted(is_checked=False)


async def test_the_state_of_a_paused_inner_agent_becomes_no_result(stage: Stage) -> None:
    chat, turn = Chat(stage), Turn([], "loss", needs_approval=True)
    await chat.ask("!clerk !report")
    assert (await chat.host(turn, is_calm=True)).status == "waiting"
    await chat.decide(approved=True)
    host = chat.host(turn, is_calm=False)
    await until(lambda: "%held" in json.dumps(stage.cluster.step_records(chat.run_ids[-1])))
    host.cancel()
    await asyncio.wait([host])
    await chat.lose()
    for status in ("waiting", "completed"):  # the user approves `clerk` again, and then its own call
        await chat.decide(approved=True)
        assert (await chat.host(turn, is_calm=True)).status == status
        assert "%held" not in json.dumps(await stage.events(chat.run_ids[-1]))
    assert len(chat.effects) == 1


@pytest.mark.parametrize("trouble", ["stop", "failure"])
async def test_a_second_approval_that_ends_early_keeps_the_result(stage: Stage, trouble: str) -> None:
    chat, turn = Chat(stage), Turn(["allowed", "unchecked"], "stop", needs_approval=True)
    await chat.meet_trouble(turn)
    await chat.decide(approved=True)
    chat.slow_tools.add("allowed")
    host = chat.host(turn, is_calm=False)
    await until(lambda: chat.hanging >= {*chat.finished})
    await chat.cause(trouble)
    assert (await host).status == {"stop": "cancelled", "failure": "failed"}[trouble]
    assert await chat.shown() == chat.wanted(is_checked=False)
