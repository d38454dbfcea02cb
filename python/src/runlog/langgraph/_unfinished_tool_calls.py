"""The tool calls that runs have begun after an answer, before they failed."""

from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any
from urllib.parse import unquote

from .._api_types import JsonObject
from .._call_ids import logged_id
from .._records._scope_history import name_of, scope_of
from .._records._unfinished_steps import EarlierStep
from ._interrupt_isolation import interrupt_id
from ._message_lookup import calls_in, member_of, messages_in
from ._private_api import ERROR
from ._record_format import Stored
from ._resume_values import Answers, are_equal, consent_in, forbids_effect
from ._state_store import Change

_OF_THE_GRAPH = ("graph", "after", "call", "usage", "firstRunId", "withheld")


@dataclass
class BegunCall:
    """What became of a call. The operation `effects` stores these members."""

    run_id: str
    name: str
    """The step with which the call first began. The key comes from it."""
    records: list[JsonObject] = field(default_factory=list)
    """Its attempts, and the records of the steps inside it."""
    answers: Answers | None = None
    """Those of the run with the last attempt, if they are known."""
    call: str | None = None
    """What the last attempt knew the call by. Older versions have not stored that."""
    result: Stored | None = None
    error: str | None = None
    has_graph: bool = False
    """Whether a graph has run inside the call."""
    context: list[Stored] = field(default_factory=list)
    """How its attempts have changed the context."""

    def as_step(self, call_id: str) -> EarlierStep:
        """Returns the step that a new attempt continues. A failure to which no code has reacted does not count."""
        last_begins = {scope_of(record["begin"]): n for n, record in enumerate(self.records) if "begin" in record}
        records = [
            {"event": record}
            for n, record in enumerate(self._for_next_attempt())
            if "error" not in record or n < last_begins.get(scope_of(name_of(record)), 0)
        ]
        return EarlierStep({"toolCallId": call_id, "runId": self.run_id, "name": self.name, "records": records})

    def may_run_again(self, call: str, questions: Sequence[str], answers: Answers, *, repeat: bool) -> bool:
        """Decides about a call that the graph makes after another answer. `questions` are those of the tool itself."""
        if self.answers is None:
            return False
        before = [self.answers[id] for id in questions if id in self.answers]
        now = [answers[id] for id in questions if id in answers]
        same = bool(questions) and are_equal(before, now)
        refused = all(forbids_effect(answer, repeat=repeat) for answer in before)
        if questions and refused and not (same and self.result):
            return True  # the tool had no permission to act
        if self.result or not repeat:
            return False
        if same or (questions and interrupt_id(call) not in questions):
            return True  # if a graph inside the tool has asked, that graph decides about its own calls
        if self.has_graph:
            return False  # its model would make new calls
        if not questions and _arguments_of(call) == _arguments_of(self.call):
            return True
        only_failed = self.error is not None and all(name_of(record) == self.name for record in self.records)
        return only_failed and len(now) == len(questions) and all(map(consent_in, now))

    def begin(self, record: JsonObject, answers: Answers) -> None:
        """Notes a new attempt."""
        self.records, self.context = self._for_next_attempt(), [] if self.result else self.context
        self.answers, self.call, self.result, self.error = answers, record.get("call"), None, None

    def _for_next_attempt(self) -> list[JsonObject]:
        """A finished tool runs again only after a refusal. Its steps for that case do not count for a permission."""
        return [record for record in self.records if not self.result or name_of(record) == self.name]


class BegunCalls:
    """Reads the changes after a question in their order. Models use the ids of calls again."""

    def __init__(self, effects: Mapping[str, JsonObject], known: Iterable[Any], load: Callable[[Stored], Any]) -> None:
        """`known` are the values of the graph at the question."""
        self.asked: dict[str, BegunCall] = {}
        """The calls that the model had made before the question, by their ids."""
        self.open: dict[str, BegunCall] = {}
        """The newest call for each id, unless the graph has got its result."""
        self._load = load
        self._known = {member_of(message, "id") for message in messages_in([*known])} - {None}
        self._made: set[str] = set()
        self._running: set[str] = set()
        self._start_with(effects)

    def read(self, change: Change, answers: Answers, *, own: bool) -> None:
        """Reads the next change. The journal has the attempts of the run's `own` changes already."""
        if (name := name_of(change.record)).startswith("tool:"):
            self._read_step(change, name, answers, own)
        for operation in change.operations:
            match operation:
                case ["effects", effects]:
                    self._start_with(effects)
                case ["checkpoint", _, namespace, *_]:
                    for call_id in self._running & self.open.keys():
                        begun = self.open[call_id]
                        node = (begun.call or "").rpartition(f" {call_id} ")[0]
                        begun.has_graph |= namespace.startswith(f"{node}|")
                case ["context", _, "", call_id, stored] if call_id in self.asked.keys() - self._made:
                    self.asked[call_id].context = [*self.asked[call_id].context, stored]
                case ["writes", *_, writes]:
                    self._read_messages([self._load(value) for _, channel, value in writes if channel != ERROR])

    def _start_with(self, effects: Mapping[str, JsonObject]) -> None:
        self.asked |= {call_id: BegunCall(**members) for call_id, members in effects.items()}
        self.open, self._made, self._running = {**self.asked}, set(), set()

    def _read_step(self, change: Change, name: str, answers: Answers, own: bool) -> None:
        record, (tool, slash, inner) = change.record, name.partition("/")
        call_id = unquote(tool.removeprefix("tool:").rpartition("#")[0])
        if not slash and "begin" in record:
            if call_id not in self.open:
                self.open[call_id] = BegunCall(record.get("firstRunId", change.run_id), tool)
                if call_id not in self._made:
                    self.asked.setdefault(call_id, self.open[call_id])
            self.open[call_id].begin(record, answers)
            self._running.add(call_id)
        if not (begun := self.open.get(call_id)):
            return
        if "begin" in record or slash:
            if not own and "result" not in record:  # the value of such a record is in another event
                kept = {member: value for member, value in record.items() if member not in _OF_THE_GRAPH}
                kept["begin" if "begin" in record else "step"] = begun.name + slash + inner
                begun.records = [*begun.records, kept]
        elif "error" in record and "graph" not in record:
            begun.error = record["error"]
        else:
            del self.open[call_id]
            if not record.get("interrupted"):
                begun.result = next((one[2] for one in change.operations if one[0] == "tool_result"), None)

    def _read_messages(self, values: list[Any]) -> None:
        for message in messages_in(values):
            if (id := member_of(message, "id")) not in self._known:
                self._known |= {id} - {None}
                for call_id in (logged_id(one) for one in calls_in(message) if one):
                    self._made.add(call_id)
                    self.open.pop(call_id, None)


def _arguments_of(call: str | None) -> str | None:
    """Returns the checksum of a call's name and arguments."""
    return call and call.split(" ")[-2]
