"""An app with many kinds of tools, and a Gemini that follows the user's words.

After "use a b", the model calls the tools a and b at once. After "then a b", it calls one in each reply. "@name" is a
handoff. A model skips a tool that its agent lacks. Each reply has a new number, so a repeated request would show.
"""

import base64
import itertools
import json
from collections.abc import AsyncIterator, Callable
from typing import Any

import httpx
from google import genai
from google.adk import Agent
from google.adk.apps import App
from google.adk.models import Gemini
from google.adk.tools import AgentTool, FunctionTool, LongRunningFunctionTool, ToolContext
from google.genai.types import Part
from pydantic import BaseModel, Field

import ledger
import runlog
from readers import SECRET
from runlog.adk import invoke

VERBS = ("use", "then", "say", "think", "fail", "block")


class Seat(BaseModel):
    seat_name: str = Field(alias="seatName")
    note: str | None = None


class Provider:
    def __init__(self, *, reuses_ids: bool = False) -> None:
        self.prompts: list[dict[str, Any]] = []
        self.numbers_replies = True
        """Otherwise a reply has the length of its prompt, as the crash test needs it."""
        self._numbers, self._reuses_ids = itertools.count(1), reuses_ids
        http = httpx.AsyncClient(transport=httpx.MockTransport(self.respond), trust_env=False)
        options = {"base_url": "http://127.0.0.1:9", "httpx_async_client": http}
        self.model = Gemini(model="m", client=genai.Client(api_key="none", vertexai=False, http_options=options))

    def parts(self, kind: str) -> list[Any]:
        """Returns the `text`, `functionCall` or `functionResponse` of each part of the last prompt."""
        return [part[kind] for one in self.prompts[-1]["contents"] for part in one["parts"] if kind in part]

    def results(self) -> list[Any]:
        return [one["response"] for one in self.parts("functionResponse")]

    async def respond(self, request: httpx.Request) -> httpx.Response:
        self.prompts.append(body := json.loads(request.content))
        verb, tools = _next_move(body)
        if verb == "fail" and "mended" not in ledger.entries():
            return httpx.Response(400, json={"error": {"message": SECRET}})
        number = next(self._numbers) if self.numbers_replies else len(body["contents"])
        parts: list[Any] = [{"text": "Hm.", "thought": True}] * (verb == "think") + [{"text": f"Reply {number}"}]
        signature = base64.b64encode(b"\xff\xfe signed").decode()
        rest = [{"functionCall": self._call(*one), "thoughtSignature": signature} for one in enumerate(tools)]
        rest = rest or [{"text": "."}]
        if verb == "block":
            return httpx.Response(200, text=f"data: {json.dumps({'promptFeedback': {'blockReason': 'SAFETY'}})}\n\n")
        if "stream" not in request.url.path:
            return httpx.Response(200, json=_chunk(parts + rest, finishReason="STOP"))

        async def stream() -> AsyncIterator[bytes]:
            yield f"data: {json.dumps(_chunk(parts))}\n\n".encode()
            await ledger.reach("calls" if tools else "reply")
            yield f"data: {json.dumps(_chunk(rest, finishReason='STOP'))}\n\n".encode()

        return httpx.Response(200, headers={"content-type": "text/event-stream"}, content=stream())

    def _call(self, at: int, name: str) -> dict[str, Any]:
        id = {"id": f"call-{at}"} if self._reuses_ids else {}
        if name.startswith("@"):
            return id | {"name": "transfer_to_agent", "args": {"agent_name": name[1:]}}
        return id | {"name": name, "args": {"request": "use book"} if name in ("expert", "helper") else {}}


def _chunk(parts: list[Any], **fields: str) -> dict[str, Any]:
    usage = {"promptTokenCount": 10, "candidatesTokenCount": 2, "totalTokenCount": 12}
    return {"candidates": [{"content": {"role": "model", "parts": parts}, **fields}], "usageMetadata": usage}


def _next_move(body: dict[str, Any]) -> tuple[str, list[str]]:
    verb, names, replies = "say", [], 0
    for content in body["contents"]:
        replies += content["role"] == "model"
        for part in content["parts"]:
            if content["role"] == "user" and part.get("text", "").startswith(VERBS):
                (verb, *names), replies = part["text"].split(), 0
    offered = {one["name"] for tool in body.get("tools", ()) for one in tool["functionDeclarations"]}
    own_name = json.dumps(body.get("systemInstruction")).partition("internal name is ")[2].split(".")[0].strip('\\"')
    names = [
        name for name in names if name in offered or name == "nothing" or (name[0] == "@" and name[1:] != own_name)
    ]
    return verb, {"use": [] if replies else names, "then": names[replies : replies + 1]}.get(verb, [])


class Desk:
    """`effect` gets the name of each tool that changes the world. `fields` go to the root agent."""

    def __init__(
        self, *, reuses_ids: bool = False, effect: Callable[[str], None] = ledger.note, plugins: Any = (), **fields: Any
    ) -> None:
        self.provider, self._effect = Provider(reuses_ids=reuses_ids), effect
        self.model = self.provider.model
        names = "quote seat picture book add cart crash slow refund hide remember recall secret"
        tools = [getattr(self, name) for name in names.split()]
        tools += [FunctionTool(self.pay, require_confirmation=True), LongRunningFunctionTool(self.export)]
        tools += [AgentTool(Agent(name="expert", model=self.model, tools=[self.book, self.add]))]
        sub_agents = [
            Agent(name="clerk", tools=[self.stamp, FunctionTool(self.sign, require_confirmation=True)]),
            Agent(name="helper", mode="single_turn", tools=[self.book]),
        ]
        fields = {"instruction": "Cart: {cart?}", "tools": tools, "sub_agents": sub_agents} | fields
        self.app = App(name="shop", root_agent=Agent(name="desk", model=self.model, **fields), plugins=[*plugins])

    async def __call__(self, run: runlog.Run, **options: Any) -> Any:
        return await invoke(run, self.app, **options)

    async def quote(self) -> dict[str, Any]:
        return {"euros": 25.98, "discount": None}

    async def seat(self) -> Seat:
        return Seat(seatName="7A")

    async def picture(self) -> dict[str, Any]:
        return {"map": Part.from_bytes(data=b"\x89PNG\xff", mime_type="image/png"), "floor": 1}

    def book(self) -> list[Any]:
        self._effect("book")
        if "overbooked" in ledger.entries():
            raise KeyError(SECRET)
        return ["booked", 1]

    def stamp(self) -> str:
        self._effect("stamp")
        return "stamped"

    async def add(self, tool_context: ToolContext) -> str:
        tool_context.state.setdefault("cart", []).append("soil")
        return "added"

    async def cart(self, tool_context: ToolContext) -> list[str]:
        return [*tool_context.state.get("cart", [])]

    async def hide(self, tool_context: ToolContext) -> None:
        tool_context.state["floor"] = SECRET

    async def remember(self, tool_context: ToolContext) -> str:
        tool_context.state["user:visits"] = tool_context.state.get("user:visits", 0) + 1
        return "noted"

    async def recall(self, tool_context: ToolContext) -> int:
        return tool_context.state.get("user:visits", 0)

    async def secret(self) -> dict[str, str]:
        return {"card": SECRET}

    async def crash(self, tool_context: ToolContext) -> str:
        tool_context.state["cart"] = ["broken pot"]
        if "mended" not in ledger.entries():
            raise KeyError(SECRET)
        return "mended"

    async def slow(self) -> str:
        await ledger.reach("slow")
        return "slow"

    async def export(self) -> None: ...

    async def refund(self, tool_context: ToolContext) -> str:
        if not (confirmation := tool_context.tool_confirmation):
            tool_context.request_confirmation(hint="How much?", payload={"euros": 0})
            tool_context.actions.skip_summarization = True
            return "asked"
        if not confirmation.confirmed:
            return "not refunded"
        self._effect("refund")
        return f"refunded {confirmation.payload}"

    async def pay(self) -> str:
        self._effect("pay")
        return "paid"

    async def sign(self) -> str:
        self._effect("sign")
        return "signed"
