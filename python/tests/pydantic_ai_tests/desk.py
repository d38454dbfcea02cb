"""An app with many kinds of tools, and a provider of Chat Completions that follows the user's words.

After "use a b", the model calls the tools a and b at once. After "then a b", it calls one in each reply. Each reply has
a new number, so a repeated request would show.
"""

import datetime
import itertools
import json
from collections.abc import AsyncIterator, Callable, Sequence
from dataclasses import dataclass, field
from typing import Any

import httpx2
from ag_ui.core import StateDeltaEvent, StateSnapshotEvent
from fastmcp import FastMCP
from openai import AsyncOpenAI
from pydantic import BaseModel, Field
from pydantic_ai import (
    Agent,
    ApprovalRequired,
    BinaryContent,
    CallDeferred,
    CustomEvent,
    DeferredToolRequests,
    ModelRetry,
    RunContext,
    Tool,
    ToolReturn,
)
from pydantic_ai.mcp import MCPToolset
from pydantic_ai.models.openai import OpenAIChatModel
from pydantic_ai.providers.openai import OpenAIProvider

import ledger
import runlog
from readers import SECRET
from runlog.pydantic_ai import RunlogDurability, invoke

VERBS = ("use", "then", "say", "think", "fail")


class Seat(BaseModel):
    seat_name: str = Field(alias="seatName")
    day: datetime.date
    row_id: str = Field(exclude=True)


class Plan(BaseModel):
    steps: list[str] = []


WARNING = "It may have taken effect all the same: check before making it again."


@dataclass
class Deps:
    state: Plan = field(default_factory=Plan)
    cart: list[str] = field(default_factory=list)


@dataclass(kw_only=True)
class ProgressEvent(CustomEvent):
    percent: int


class Provider:
    def __init__(self, *, reuses_ids: bool = False) -> None:
        self.prompts: list[list[dict[str, Any]]] = []
        self.numbers_replies = True
        """Otherwise a reply has the length of its prompt, as the crash test needs it."""
        self._numbers, self._reuses_ids = itertools.count(1), reuses_ids
        http = httpx2.AsyncClient(transport=httpx2.MockTransport(self._respond), trust_env=False)
        client = AsyncOpenAI(api_key="none", base_url="http://127.0.0.1:9", http_client=http, max_retries=0)
        self.model = OpenAIChatModel("m", provider=OpenAIProvider(openai_client=client))

    def _respond(self, request: httpx2.Request) -> httpx2.Response:
        self.prompts.append(messages := json.loads(request.content)["messages"])
        orders = [
            at for at, one in enumerate(messages) if one["role"] == "user" and str(one["content"]).startswith(VERBS)
        ]
        verb, *names = messages[orders[-1]]["content"].split() if orders else ["say"]
        replies = sum(one["role"] == "assistant" for one in messages[orders[-1] if orders else 0 :])
        if verb == "fail" and "mended" not in ledger.entries():
            return httpx2.Response(400, json={"error": SECRET})
        names = {"use": [] if replies else names, "then": names[replies : replies + 1]}.get(verb, [])
        stream = self._stream(
            next(self._numbers) if self.numbers_replies else len(messages), names, thinks=verb == "think"
        )
        return httpx2.Response(200, headers={"content-type": "text/event-stream"}, content=stream)

    async def _stream(self, number: int, tools: list[str], *, thinks: bool) -> AsyncIterator[bytes]:
        def chunk(delta: dict[str, Any], finish_reason: str | None = None, **fields: Any) -> bytes:
            choice = {"index": 0, "delta": delta, "finish_reason": finish_reason}
            data = {"id": "r", "object": "chat.completion.chunk", "created": 1, "model": "m", "choices": [choice]}
            return f"data: {json.dumps(data | fields)}\n\n".encode()

        if thinks:
            yield chunk({"reasoning_content": "Hm."})
        yield chunk({"role": "assistant", "content": f"Reply {number}"})
        await ledger.reach("calls" if tools else "reply")
        for at, name in enumerate(tools):
            id = f"call-{at}" if self._reuses_ids else f"call-{number}-{at}"
            yield chunk({"tool_calls": [{"index": at, "id": id, "type": "function", "function": {"name": name}}]})
        for at, _ in enumerate(tools):  # the arguments of parallel calls can come late
            yield chunk({"tool_calls": [{"index": at, "function": {"arguments": "{ }"}}]})
        yield chunk({} if tools else {"content": "."})
        usage = {"prompt_tokens": 10, "completion_tokens": 2, "total_tokens": 12}
        yield chunk({}, "tool_calls" if tools else "stop", usage=usage)


class Desk:
    """`effect` gets the name of each tool that changes the world."""

    def __init__(
        self,
        capabilities: Sequence[Any] = (),
        *,
        is_durable: bool = True,
        reuses_ids: bool = False,
        effect: Callable[[str], None] = ledger.note,
    ) -> None:
        self.provider, self._effect = Provider(reuses_ids=reuses_ids), effect
        durability = [RunlogDurability()] if is_durable else []
        self._expert = Agent(self.provider.model, tools=[self.book], capabilities=durability)
        shop = FastMCP("shop")
        shop.tool(lambda: {"bags": 3}, name="stock")
        names = "quote seat picture book plan tick again progress crash slow export ask add cart refund state"
        tools = [getattr(self, name) for name in names.split()]
        self.agent = Agent(
            self.provider.model,
            deps_type=Deps,
            system_prompt="Be brief.",
            tools=[*tools, Tool(self.hidden, ui_visibility="private"), Tool(self.pay, requires_approval=True)],
            toolsets=[MCPToolset(shop, id="shop")],
            output_type=[str, DeferredToolRequests],
            capabilities=[*capabilities, *durability],
        )

    async def __call__(self, run: runlog.Run, **options: Any) -> Any:
        return await invoke(run, self.agent, deps=Deps(), **options)

    async def quote(self) -> ToolReturn:
        return ToolReturn("90 euros", content="See the list.", metadata={"floor": SECRET})

    async def seat(self) -> Seat:
        return Seat(seatName="7A", day=datetime.date(2027, 1, 2), row_id=SECRET)

    async def picture(self) -> BinaryContent:
        return BinaryContent(b"\x89PNG\xff", media_type="image/png")

    def book(self) -> tuple[str, int]:
        self._effect("book")
        return "booked", 1

    async def plan(self) -> StateSnapshotEvent:
        return StateSnapshotEvent(snapshot={"steps": ["pack"]}, timestamp=1)

    async def tick(self) -> ToolReturn:
        return ToolReturn("ok", metadata=[StateDeltaEvent(delta=[{"op": "add", "path": "/steps/-", "value": "ship"}])])

    async def state(self, ctx: RunContext[Deps]) -> list[str]:
        return ctx.deps.state.steps

    async def again(self) -> None:
        raise ModelRetry("Try another day")

    async def progress(self, ctx: RunContext[Deps]) -> str:
        await ctx.emit(ProgressEvent(percent=50))
        await ledger.reach("progress")
        return "done"

    async def hidden(self) -> str:
        self._effect("hidden")
        return SECRET

    async def crash(self) -> str:
        if "mended" not in ledger.entries():
            raise KeyError(SECRET)
        return "mended"

    async def slow(self) -> str:
        await ledger.reach("slow")
        return "slow"

    async def export(self) -> None:
        raise CallDeferred

    async def ask(self) -> str:
        async with self._expert.run_stream_events("use book") as events:
            return [event async for event in events][-1].result.output

    async def add(self, ctx: RunContext[Deps]) -> str:
        ctx.deps.cart.append("soil")
        return "added"

    async def cart(self, ctx: RunContext[Deps]) -> list[str]:
        return ctx.deps.cart

    async def refund(self, ctx: RunContext[Deps]) -> str:
        if not ctx.tool_call_approved:
            raise ApprovalRequired(metadata={"why": "large"})
        self._effect("refund")
        return "refunded"

    async def pay(self) -> str:
        self._effect("pay")
        await ledger.reach("cashier")
        return "paid"
