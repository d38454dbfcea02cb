"""An agent for each feature in the documentation of LangGraph, and for each middleware that LangChain ships."""

import itertools
import math
import operator
from dataclasses import dataclass
from pathlib import Path
from typing import Annotated, Any

from comparison import Case, Script
from langchain.agents import create_agent
from langchain.agents import middleware as shipped
from langchain.agents.structured_output import ProviderStrategy, ToolStrategy
from langchain.tools import ToolRuntime
from langchain_core.messages import AIMessage, AnyMessage, RemoveMessage, ToolMessage
from langchain_core.tools import tool
from langgraph.cache.memory import InMemoryCache
from langgraph.errors import GraphRecursionError
from langgraph.func import entrypoint, task
from langgraph.graph import START, MessagesState, StateGraph
from langgraph.graph.message import REMOVE_ALL_MESSAGES, add_messages
from langgraph.graph.ui import push_ui_message, ui_message_reducer
from langgraph.prebuilt import ToolNode, tools_condition
from langgraph.store.memory import InMemoryStore
from langgraph.types import CachePolicy, Command, Overwrite, RetryPolicy, Send, interrupt
from pydantic import BaseModel

import ledger
from runlog.langgraph import durable_tools

CASES: dict[str, Case] = {}


def feature(*turns: Any, **options: Any) -> Any:
    """Adds a function that builds a graph. With `variants`, it gets each of these values."""

    def add(build: Any) -> Any:
        for name, arguments in options.pop("variants", {"": ()}).items():
            case = Case(lambda arguments=arguments: build(*arguments), turns or ("Hello",), **options)
            CASES[f"{build.__name__} {name}".strip()] = case
        return build

    return add


@tool
async def refund(euros: float) -> str:
    """Refunds."""
    ledger.note(f"tool refund {euros}")
    return f"{euros} sent to ada@example.com"


@tool
async def weather(city: str) -> str:
    """Returns the weather."""
    ledger.note(f"tool weather {city}")
    return f"sun in {city}"


REFUND, LIMA, OSLO = ("refund", {"euros": 900}), ("weather", {"city": "Lima"}), ("weather", {"city": "Oslo"})


def agent(model: Script, *middleware: Any, tools: Any = (refund, weather), **options: Any) -> Any:
    return create_agent(model, tools, middleware=[*middleware, shipped.wrap_tool_call(durable_tools())], **options)


def says(text: str) -> Any:
    async def node(state: MessagesState) -> dict[str, Any]:
        return {"messages": [await Script(text=text).ainvoke(state["messages"])]}

    return node


def chain(*nodes: Any, state: Any = MessagesState) -> Any:
    return StateGraph(state).add_sequence([(f"n{n}", node) for n, node in enumerate(nodes)]).add_edge(START, "n0")


def loop(model: Script, *tools: Any) -> Any:
    async def answer(state: MessagesState) -> dict[str, Any]:
        return {"messages": [await model.ainvoke(state["messages"])]}

    graph = StateGraph(MessagesState).add_node("model", answer).add_edge(START, "model")
    graph.add_node("tools", ToolNode(tools, awrap_tool_call=durable_tools()))
    return graph.add_conditional_edges("model", tools_condition).add_edge("tools", "model").compile()


def every_other() -> Any:
    """Returns a function that says True, False, True and so on."""
    return itertools.cycle([True, False]).__next__


# The graph


@feature("Hello", "Again", is_parallel=True)
def parallel_calls() -> Any:
    return loop(Script(rounds=[[LIMA, OSLO]]), weather)


@feature()
def return_direct() -> Any:
    return agent(Script(rounds=[[LIMA]]), tools=[weather.model_copy(update={"return_direct": True})])


# Such a call gets a new id, also in the prompt. But parallel agents must not use the same id.
@feature(is_parallel=True, variants={"empty": ("",), "equal": ("call_0",)})
def calls_without_ids(id: str) -> Any:
    return loop(Script(rounds=[[LIMA, OSLO]], call_id=id), weather)


# Readers get Base64 and `null`.
@feature()
def bytes_and_nan() -> Any:
    @tool
    async def measure(limit: float) -> list[Any]:
        """Measures."""
        return [{"type": "image", "image": {"bytes": b"\x89PNG"}, "score": math.nan}]

    return loop(Script(rounds=[[("measure", {"limit": math.inf})]]), measure)


class Forecast(BaseModel):
    celsius: int


@feature(variants={"tool": (ToolStrategy,), "provider": (ProviderStrategy,)})
def structured_output(strategy: Any) -> Any:
    rounds = [[("Forecast", {"celsius": "warm"})], [("Forecast", {"celsius": 21})]] if strategy is ToolStrategy else []
    return agent(Script(text='{"celsius": 21}', is_exact=True, rounds=rounds), response_format=strategy(Forecast))


@dataclass
class User:
    name: str


class Named(shipped.AgentState[Any]):
    greeted: str


@feature(options={"context": User("Ada")})
def runtime() -> Any:
    @tool
    async def greet(runtime: ToolRuntime[User]) -> Command[Any]:
        """Greets."""
        text = f"{runtime.store.get(('words',), 'hello').value['es']} {runtime.context.name}"
        return Command(update={"greeted": text, "messages": [ToolMessage(text, tool_call_id=runtime.tool_call_id)]})

    store = InMemoryStore()
    store.put(("words",), "hello", {"es": "Hola"})
    return agent(Script(rounds=[[("greet", {})]]), tools=[greet], store=store, state_schema=Named, context_schema=User)


class WithCards(shipped.AgentState[Any]):
    ui: Annotated[list[Any], ui_message_reducer]


@feature()
def ui_message() -> Any:
    @tool
    async def show() -> str:
        """Shows a card."""
        push_ui_message("card", {"city": "Lima"})
        return "shown"

    return agent(Script(rounds=[[("show", {})]]), tools=[show], state_schema=WithCards)


class Parts(MessagesState):
    parts: Annotated[list[int], operator.add]


@feature(is_parallel=True)
def map_reduce() -> Any:
    async def work(number: int) -> dict[str, Any]:
        return {"parts": [number], "messages": [await Script(text=f"Part {number}").ainvoke("Work")]}

    graph = StateGraph(Parts).add_node(work).add_node("sum", says("Sum"), defer=True).add_edge("work", "sum")
    return graph.add_conditional_edges(START, lambda _: [Send("work", number) for number in range(3)]).compile()


@feature()
def handoff() -> Any:
    async def hand_over(state: MessagesState) -> Command[Any]:
        return Command(graph=Command.PARENT, goto="expert", update={"messages": state["messages"]})

    graph = StateGraph(MessagesState).add_node("desk", chain(says("One moment"), hand_over).compile())
    return graph.add_node("expert", agent(Script(rounds=[[LIMA]]))).add_edge(START, "desk").compile()


@feature("Hello", True, 90)
def interrupts() -> Any:
    @tool
    async def ask() -> str:
        """Asks."""
        return f"{interrupt({'ask': 'How much?'})} euros"

    async def confirm(_: MessagesState) -> dict[str, Any]:
        return {"messages": [] if interrupt({"ask": "Begin?"}) else [AIMessage("No")]}

    return chain(confirm, loop(Script(rounds=[[("ask", {})]]), ask)).compile()


# Readers see the inner agent as a subagent.
@feature(has_inner_agent=True)
def subagent() -> Any:
    inner = loop(Script(text="Inner", rounds=[[LIMA]]), weather)

    @tool
    async def research() -> str:
        """Asks another agent."""
        return "It says: " + (await inner.ainvoke({"messages": ["Weather?"]}))["messages"][-1].text

    return loop(Script(rounds=[[("research", {})]]), research)


@feature(passes_messages=True, is_parallel=True)
def functional() -> Any:
    @task
    async def answer(messages: list[Any]) -> Any:
        return await Script().ainvoke(messages)

    @entrypoint()
    async def twice(input: dict[str, Any]) -> dict[str, Any]:
        messages: Any = add_messages([], input["messages"])
        for _ in range(2):
            messages = add_messages(messages, await answer(messages))
        return {"messages": messages}

    return twice


class Checked(BaseModel):
    messages: Annotated[list[AnyMessage], add_messages]


@feature()
def pydantic_state() -> Any:
    async def answer(state: Checked) -> dict[str, Any]:
        return {"messages": [*state.messages, await Script().ainvoke(state.messages)]}

    return chain(answer, answer, state=Checked).compile()


@feature(raises=(GraphRecursionError,), options={"config": {"recursion_limit": 3}})
def recursion_limit() -> Any:
    return chain(says("More")).add_edge("n0", "n0").compile()


@feature()
def retry_policy() -> Any:
    model = Script(fails=every_other())

    async def answer(state: MessagesState) -> dict[str, Any]:
        return {"messages": [await model.ainvoke(state["messages"])]}

    policy = RetryPolicy(initial_interval=0, jitter=False)
    return StateGraph(MessagesState).add_node(answer, retry_policy=policy).add_edge(START, "answer").compile()


@feature("Hello", "Again", variants={"message": (AIMessage,), "tuple": (lambda text: ("ai", text),)})
def cached_node(message: Any) -> Any:
    policy = CachePolicy(key_func=lambda state: state["messages"][-1].text)
    graph = StateGraph(MessagesState).add_edge(START, "faq").add_edge("faq", "end")
    graph.add_node("faq", lambda _: {"messages": [message("We open at nine")]}, cache_policy=policy)
    cached = graph.add_node("end", lambda _: {"messages": [message("Bye")]}).compile(cache=InMemoryCache())
    cached.invoke({"messages": ["Again"]})  # another user
    return cached


class Routed(MessagesState):
    topic: str


# The text is withdrawn if the run has a reply.
@feature()
def router() -> Any:
    async def classify(state: MessagesState) -> dict[str, Any]:
        return {"topic": (await Script(text="billing").ainvoke(state["messages"])).text}

    return chain(classify, says("Here"), classify, state=Routed).compile()


@feature()
def model_in_a_tool() -> Any:
    @tool
    async def translate() -> str:
        """Translates."""
        return (await Script(text="Hola").ainvoke("Hello")).text

    return loop(Script(text="", is_exact=False, rounds=[[("translate", {})]]), translate)


# The transcript gets the edit.
@feature("Hello", "Again", variants={"last": (-1,), "older": (1,), "question": (0,)})
def edit(index: int) -> Any:
    async def shorten(state: MessagesState) -> dict[str, Any]:
        message = state["messages"][index]
        return {"messages": [message.model_copy(update={"content": f"edited {len(state['messages'])}"})]}

    return chain(says("First"), says("Second"), shorten).compile()


@feature()
def edit_calls() -> Any:
    @shipped.after_model
    async def only_lima(state: Any, _: Any) -> Any:
        message = state["messages"][-1]
        if message.tool_calls:
            message.tool_calls = [{**message.tool_calls[1], "id": "other", "args": {"city": "Lima"}}]
            message.content = "Only Lima"
            return {"messages": [message]}

    return agent(Script(rounds=[[REFUND, OSLO]]), only_lima)


# A reply that a guardrail removes or replaces leaves the transcript.
@feature(
    "Hello",
    "Again",
    keeps_removed=False,
    variants={"remove": (False,), "overwrite": (True,)},
)
def guardrail(overwrites: bool) -> Any:
    @shipped.after_agent
    async def check(state: Any, _: Any) -> Any:
        await Script(text="UNSAFE").ainvoke(state["messages"])
        *rest, last = state["messages"]
        sorry = AIMessage("I cannot say that")
        return {"messages": Overwrite([*rest, sorry]) if overwrites else [RemoveMessage(last.id), sorry]}

    return agent(Script(text="A secret"), check)


TRIMS = {
    "oldest": (lambda messages: [RemoveMessage(message.id) for message in messages[:-1]],),
    "middle": (lambda messages: [RemoveMessage(REMOVE_ALL_MESSAGES), messages[0], *messages[1:][-1:]],),
    "all": (lambda _: [RemoveMessage(REMOVE_ALL_MESSAGES)],),
}


# The transcript keeps the trimmed history.
@feature("Hello", "Again", variants=TRIMS)
def trim(shorten: Any) -> Any:
    return chain(says("Here"), lambda state: {"messages": shorten(state["messages"])}).compile()


# Middleware


# Readers do not see the summary. Its tokens count.
@feature("Hello", "Again")
def summarization() -> Any:
    summaries = shipped.SummarizationMiddleware(Script(text="Notes"), trigger=("messages", 3), keep=("messages", 1))
    return agent(Script(), summaries)


DECISIONS = {
    "approve": {"type": "approve"},
    "reject": {"type": "reject", "message": "Too much"},
    "edit": {"type": "edit", "edited_action": {"name": "refund", "args": {"euros": 90}}},
    "other tool": {"type": "edit", "edited_action": {"name": "weather", "args": {"city": "Lima"}}},
}


def review(is_inner: bool = False) -> Any:
    graph = agent(Script(rounds=[[REFUND]]), shipped.HumanInTheLoopMiddleware({"refund": True}))
    return chain(graph).compile() if is_inner else graph


for name, decision in DECISIONS.items():
    # An edited call has its new name and arguments.
    feature("Hello", {"decisions": [decision]}, edit=decision.get("edited_action"), variants={name: ()})(review)
EDIT = DECISIONS["edit"]
feature("Hello", {"decisions": [EDIT]}, edit=EDIT["edited_action"], variants={"in a subgraph": (True,)})(review)


# Readers get masked results. A user's message is redacted in the transcript, but not in the events.
@feature("I am ada@example.com", "Or bob@example.com")
def redaction() -> Any:
    everywhere = shipped.PIIMiddleware("email", apply_to_output=True, apply_to_tool_results=True)
    return agent(Script(text="Write to eve@example.com", rounds=[[REFUND]]), everywhere)


@feature("I am ada@example.com", raises=(shipped.PIIDetectionError,))
def blocked_input() -> Any:
    return agent(Script(), shipped.PIIMiddleware("email", strategy="block"))


# A new host continues the count.
@feature("Hello", "Again")
def model_call_limit() -> Any:
    return agent(Script(rounds=[[LIMA], [OSLO]]), shipped.ModelCallLimitMiddleware(run_limit=1, thread_limit=5))


@feature()
def tool_call_limit() -> Any:
    return chain(agent(Script(rounds=[[LIMA], [OSLO]]), shipped.ToolCallLimitMiddleware(run_limit=1))).compile()


@feature()
def model_fallback() -> Any:
    return agent(Script(fails=lambda: True), shipped.ModelFallbackMiddleware(Script(text="Second best")))


@feature()
def model_retry() -> Any:
    return agent(Script(fails=every_other()), shipped.ModelRetryMiddleware(initial_delay=0))


@feature(variants={"succeeds": (1,), "gives up": (0,)})
def tool_retry(retries: int) -> Any:
    fails = every_other() if retries else lambda: True

    @tool
    async def book() -> str:
        """Books."""
        ledger.note(f"tool book {(is_down := fails())}")
        if is_down:
            raise ConnectionError("the airline is down")
        return "booked"

    middleware = shipped.ToolRetryMiddleware(max_retries=retries, initial_delay=0)
    return agent(Script(rounds=[[("book", {})]]), middleware, tools=[book])


@feature()
def tool_selector() -> Any:
    selector = Script(text="Selecting", rounds=[[("ToolSelectionResponse", {"tools": ["weather"]})]])
    return agent(Script(rounds=[[LIMA]]), shipped.LLMToolSelectorMiddleware(model=selector))


@feature()
def tool_emulator() -> Any:
    return agent(Script(rounds=[[LIMA]]), shipped.LLMToolEmulator(model=Script(text="Rain")))


# The transcript keeps the results.
@feature()
def context_editing() -> Any:
    clear = shipped.ContextEditingMiddleware(edits=[shipped.ClearToolUsesEdit(trigger=1, keep=0)])
    return agent(Script(rounds=[[LIMA]]), clear)


@feature()
def todo_list() -> Any:
    todos = {"todos": [{"content": "Pack", "status": "pending"}]}
    return agent(Script(rounds=[[("write_todos", todos)]]), shipped.TodoListMiddleware())


@feature()
def file_search() -> Any:
    search = shipped.FilesystemFileSearchMiddleware(root_path=str(Path(__file__).parent), use_ripgrep=False)
    return agent(Script(rounds=[[("glob_search", {"pattern": "features.py"})]]), search)


# A new host starts a new shell, as LangChain does after `interrupt()`.
@feature()
def shell() -> Any:
    return agent(Script(rounds=[[("shell", {"command": "echo $((6 * 7))"})]]), shipped.ShellToolMiddleware())


@feature()
def own_middleware() -> Any:
    @shipped.dynamic_prompt
    def prompt(request: Any) -> str:
        return f"There are {len(request.messages)} messages"

    @shipped.wrap_model_call
    async def polish(request: Any, handler: Any) -> Any:
        draft = (await handler(request)).result[0]
        return draft if draft.tool_calls else await Script(text="Polished").ainvoke(draft.text)

    @shipped.wrap_tool_call
    async def hide(request: Any, handler: Any) -> Any:
        result = await handler(request)
        return ToolMessage(result.text.partition(" to ")[0], tool_call_id=result.tool_call_id)

    return agent(Script(rounds=[[REFUND]]), prompt, polish, hide)
