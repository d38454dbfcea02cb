"""What the route reads of a thread before it compares a posted list with it."""

from dataclasses import dataclass
from typing import Self, cast

from .._api_types import JsonObject
from .._cluster._api_paths import run_path
from .._cluster._nodes import Nodes
from .._cluster._thread_runs import read_newest_run, read_thread_page
from .._errors import RunlogError
from .._tool_call_ids import without_suffix
from ._posted_input import PostedInput, rejection

_MAX_SEARCHED_RUNS = 100  # for another branch


@dataclass(frozen=True)
class Branch:
    """The transcript of a branch."""

    messages: list[JsonObject]
    run_ids: list[str]
    message_run_ids: list[str]
    """The run that has brought each message."""

    @classmethod
    async def read(cls, nodes: Nodes, run_id: str | None, token: str) -> Self:
        """Returns the branch that ends with a run. Without one, it is empty. `token` is that of the thread's read."""
        if run_id is None:
            return cls([], [], [])
        found = await nodes.read(run_path(run_id, "/transcript"), scope="branch", messages=1_000_000, token=token)
        return cls(found["messages"], found["runIds"], found.get("messageRunIds", []))

    def index_of(self, posted: JsonObject) -> int | None:
        """Finds a message of a frontend. A transcript adds a suffix to an id that was used before."""
        wanted = posted["role"], without_suffix(posted["id"])
        found = (at for at, one in enumerate(self.messages) if (one["role"], without_suffix(one["id"])) == wanted)
        return max(found, default=None)


@dataclass(frozen=True)
class ShownThread:
    """A thread and its newest branch."""

    nodes: Nodes
    thread_id: str
    page: JsonObject
    newest: Branch

    @classmethod
    async def read(cls, nodes: Nodes, thread_id: str) -> Self:
        """The id is that of the cluster."""
        try:
            page, run_id = await read_newest_run(nodes, thread_id)
        except RunlogError as error:
            if error.problem.get("status") == 400:  # a part of the id comes from the browser
                raise rejection(422, "invalid_input", "The id of the thread is not valid.") from error
            raise
        return cls(nodes, thread_id, cast(JsonObject, page), await Branch.read(nodes, run_id, page["token"]))

    @property
    def is_new(self) -> bool:
        """Whether the thread has never had a run, not even one that is deleted now."""
        return not self.page["runs"] and self.page["cursor"] == "c0.0"

    @property
    def open_interrupts(self) -> list[JsonObject]:
        """The interrupts of the newest branch that wait for a decision, as the thread lists them."""
        interrupts = self.page["interrupts"]
        return [one for one in interrupts if one["status"] == "pending" and one["runId"] in self.newest.run_ids]

    def run_to_follow(self, posted: PostedInput) -> str | None:
        """Returns the open run for which a frontend waits, if it sends nothing new, as after a reload."""
        active = self.page.get("activeRun")
        if posted.resume or not active:
            return None
        last = posted.messages[-1] if posted.messages else None
        for run in self.page.get("queued", ()):
            if last and any(_is_same(last, message) for message in run.get("messages", ())):
                return str(run["runId"])
        at = self.newest.index_of(last) if last else None
        is_of_active = at is not None and self.newest.message_run_ids[at] == active["runId"]
        if not last or (is_of_active and (last["role"] != "user" or _is_same(last, self.newest.messages[at or 0]))):
            return str(active["runId"])
        return None

    async def branch_with(self, posted: JsonObject) -> Branch | None:
        """Returns the newest branch that has a message of a frontend."""
        if self.newest.index_of(posted) is not None:
            return self.newest
        searched = {*self.newest.run_ids}
        page = await read_thread_page(self.nodes, self.thread_id, limit=_MAX_SEARCHED_RUNS, token=self.page["token"])
        for run in page["runs"]:
            if run["ended"] and not run.get("skipped") and run["runId"] not in searched:
                branch = await Branch.read(self.nodes, run["runId"], page["token"])
                if branch.index_of(posted) is not None:
                    return branch
                searched.update(branch.run_ids)
        return None


def _is_same(posted: JsonObject, logged: JsonObject) -> bool:
    return posted["id"] == logged["id"] and text_of(posted) == text_of(logged)


def text_of(message: JsonObject) -> object:
    """A frontend can change the form of a message's parts, so only their texts are compared."""
    content = message.get("content") or ""
    if not isinstance(content, list):
        return content
    return "".join(str(part.get("text", "")) for part in content if isinstance(part, dict))
