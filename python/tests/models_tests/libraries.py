"""The SDKs of the three providers, each with the loop for tools that its users have."""

import asyncio
import json
import ssl
import uuid
from collections.abc import Callable, Sequence
from typing import Any

import anthropic.resources.beta
import httpx
import httpx2
import openai
from google import genai

import runlog
from callers_scope import CallersTransport, callers_scope
from runlog.models import bind_to_run, history_for, transport_for

KEY = "sk-test-0123456789/abcdef"
FORMATS = ("openai", "responses", "anthropic", "gemini")
REFUSALS = (openai.APIStatusError, anthropic.APIStatusError, genai.errors.APIError)
QUICK: runlog.Retry = {"attempts": 3, "delay": 0.001}
CLAUDE_HAS_THREADS = hasattr(anthropic.resources.beta.Messages, "thread")

openai_httpx = httpx2 if issubclass(openai.DefaultHttpxClient, httpx2.Client) else httpx
_NO_TRUST = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)  # loading certificates takes longer than a test
_control = httpx.Client(verify=_NO_TRUST)


class Model:
    """A script of the mock, and the SDKs that ask it. `transport` returns one for a class of clients."""

    def __init__(self, url: str, transport: Callable[[type], Any]) -> None:
        self.url, self._transport = url, transport
        self.clients: dict[type, Any] = {}

    def of(self, run: runlog.Run) -> "Model":
        """The same script, with SDKs that use `transport_for`."""
        return Model(self.url, lambda _: transport_for(run, retry=QUICK))

    def requests(self) -> list[dict[str, Any]]:
        return _control.get("/scripts/".join(self.url.rsplit("/", 1))).json()["requests"]

    def http(self, cls: type) -> Any:
        if cls not in self.clients:
            self.clients[cls] = cls(transport=self._transport(cls))
        return self.clients[cls]

    @property
    def openai(self) -> openai.AsyncOpenAI:
        return openai.AsyncOpenAI(base_url=self.url, api_key=KEY, http_client=self.http(openai_httpx.AsyncClient))

    @property
    def blocking_openai(self) -> "openai.OpenAI":
        return openai.OpenAI(base_url=self.url, api_key=KEY, http_client=self.http(openai_httpx.Client))

    @property
    def anthropic(self) -> anthropic.AsyncAnthropic:
        return anthropic.AsyncAnthropic(base_url=self.url, api_key=KEY, http_client=self.http(httpx2.AsyncClient))

    @property
    def blocking_anthropic(self) -> "anthropic.Anthropic":
        return anthropic.Anthropic(base_url=self.url, api_key=KEY, http_client=self.http(httpx2.Client))

    @property
    def gemini(self) -> genai.Client:
        if not hasattr(self, "_gemini"):
            clients = {"httpx_client": self.http(httpx.Client), "httpx_async_client": self.http(httpx.AsyncClient)}
            unused = {name: {"verify": _NO_TRUST, "ssl": _NO_TRUST} for name in ("client_args", "async_client_args")}
            self._gemini = genai.Client(api_key=KEY, http_options={"base_url": self.url, **clients, **unused})
        return self._gemini

    async def say(self, question: str = "Hello", system: str = "Be brief") -> str:
        messages = [{"role": "system", "content": system}, {"role": "user", "content": question}]
        return (await self.openai.chat.completions.create(model="m", messages=messages)).choices[0].message.content

    def agent(self, format: str, *tools: Any, stream: bool = True, system: str = "Be brief") -> Any:
        """The agent returns the last text of the model."""
        loop = {"openai": self._chat, "responses": self._responses, "anthropic": self._claude, "gemini": self._google}

        async def agent(run: runlog.Run) -> str:
            bound = [bind_to_run(tool, callers_scope()) for tool in tools]
            return await loop[format](await history_for(run, format), bound, stream, system)

        return agent

    async def _chat(self, history: dict[str, Any], tools: Sequence[Any], stream: bool, system: str) -> str:
        chat, messages = self.openai.chat.completions, [{"role": "system", "content": system}, *history["messages"]]
        while True:
            if stream:
                async with chat.stream(model="m", messages=messages, stream_options={"include_usage": True}) as chunks:
                    message = (await chunks.get_final_completion()).choices[0].message
            else:
                message = (await chat.create(model="m", messages=messages)).choices[0].message
            if not (calls := message.tool_calls):
                return message.content
            results = zip(calls, await _results(tools, [call.function for call in calls]), strict=True)
            messages += [message, *({"role": "tool", "tool_call_id": c.id, "content": text} for c, text in results)]

    async def _responses(self, history: dict[str, Any], tools: Sequence[Any], stream: bool, system: str) -> str:
        responses, request = self.openai.responses, {"model": "m", "instructions": system, **history}
        while True:
            if stream:
                async with responses.stream(**request) as events:
                    response = await events.get_final_response()
            else:
                response = await responses.create(**request)
            if not (calls := [item for item in response.output if item.type == "function_call"]):
                return response.output_text
            results = zip(calls, await _results(tools, calls), strict=True)
            outputs = [{"type": "function_call_output", "call_id": c.call_id, "output": text} for c, text in results]
            request["input"] += [*response.output, *outputs]

    async def _claude(self, history: dict[str, Any], tools: Sequence[Any], stream: bool, system: str) -> str:
        request = {"model": "m", "max_tokens": 100, "system": system, "stream": stream, **history}
        request |= {"thread": False} if CLAUDE_HAS_THREADS else {}  # the mock and most tests read whole prompts
        runner = self.anthropic.beta.messages.tool_runner(tools=[*map(anthropic.beta_async_tool, tools)], **request)
        return (await runner.until_done()).content[-1].text

    async def _google(self, history: dict[str, Any], tools: Sequence[Any], stream: bool, system: str) -> str:
        models = self.gemini.aio.models
        request = {"model": "m", "config": {"system_instruction": system, "tools": [*tools]}, **history}
        if not stream:
            return (await models.generate_content(**request)).text
        texts: dict[str, str] = {}
        async for chunk in await models.generate_content_stream(**request):
            said = "".join(part.text or "" for part in chunk.parts if not part.thought)
            texts[chunk.response_id] = texts.get(chunk.response_id, "") + said
        return [*texts.values()][-1]


async def _results(tools: Sequence[Any], calls: Sequence[Any]) -> list[str]:
    by_name = {tool.__name__: tool for tool in tools}
    return await asyncio.gather(*(by_name[call.name](**json.loads(call.arguments)) for call in calls))


class Providers:
    """Makes the models of one test."""

    def __init__(self, url: str) -> None:
        self._url, self._models = url, []

    def model(self, *turns: dict[str, Any], faults: Sequence[Any] = (), durable: bool = True, **options: Any) -> Model:
        """test/models/mock.js describes turns and faults. The options are those of the transport."""
        name, script = uuid.uuid4().hex, {"faults": [*faults]} | ({"turns": turns} if turns else {})
        _control.put(f"{self._url}/scripts/{name}", json=script).raise_for_status()

        def transport(cls: type) -> Any:
            package = httpx2 if cls in (httpx2.Client, httpx2.AsyncClient) else httpx
            plain = (package.HTTPTransport if cls is package.Client else package.AsyncHTTPTransport)(verify=_NO_TRUST)
            return CallersTransport(plain, **{"retry": QUICK} | options) if durable else plain

        return self.behind(transport, f"{self._url}/{name}")

    def behind(self, transport: Callable[[type], Any], url: str = "http://127.0.0.1") -> Model:
        self._models.append(Model(url, transport))
        return self._models[-1]

    async def close(self) -> None:
        for client in (client for model in self._models for client in model.clients.values()):
            await client.aclose() if hasattr(client, "aclose") else client.close()


def call(name: str, **arguments: Any) -> dict[str, Any]:
    return {"name": name, "args": arguments}
