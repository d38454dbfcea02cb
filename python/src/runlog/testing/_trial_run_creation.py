"""Creates the runs of a trial as a user would: the first one, and those that bring decisions on interrupts."""

from collections.abc import Callable

from .._api_types import JsonObject
from .._client import Client
from .._runtime._user_functions import await_if_needed
from .._typed import name_of_agent
from ._agent_under_test import AgentUnderTest

_TAKEOVER_MS = 600_000  # a run is lost after so long without a live host


class TrialRunCreator:
    """The user of one trial."""

    def __init__(
        self, log: Client, tested: AgentUnderTest, prefix: str, main_thread_id: str, on_create: Callable[[], None]
    ) -> None:
        """`prefix` begins the id of each run. `on_create` is called before a run is created."""
        self._log, self._tested, self._on_create = log, tested, on_create
        self._prefix, self._main_thread_id = prefix, main_thread_id
        self._resumed_run_ids: set[str] = set()

    async def create_first_run(self) -> None:
        """Creates the run with the input of the test."""
        await self._create_run(self._tested.input, self._main_thread_id, name_of_agent(self._tested.agent))

    async def resume_interrupts(self, runs: list[JsonObject]) -> bool:
        """Decides on the new interrupts of some runs, if the test has a function for that. Returns whether it did."""
        decide = self._tested.decide
        interrupted = [
            run for run in runs if run.get("pendingInterrupts") and run["runId"] not in self._resumed_run_ids
        ]
        if not decide or not interrupted:
            return False
        for run in interrupted:
            self._resumed_run_ids.add(run["runId"])
            resume = []
            async for listed in self._log.interrupts(thread_id=run["threadId"]):
                if listed["runId"] == run["runId"]:
                    payload = await await_if_needed(decide(listed | listed["interrupt"]))
                    decision = {"interruptId": listed["interruptId"], "status": "resolved", "payload": payload}
                    resume.append(decision | {"metadata": {"runlog.askedBy": listed["runId"]}})
            if resume:
                await self._create_run({"resume": resume}, run["threadId"], run.get("agent"))
        return True

    async def _create_run(self, input: JsonObject, thread_id: str, agent: str | None) -> None:
        self._on_create()
        ids = {"runId": f"{self._prefix}run-{len(self._resumed_run_ids)}", "threadId": thread_id}
        input = {name: value for name, value in input.items() if name not in ids}
        metadata = self._tested.metadata if thread_id == self._main_thread_id else None
        fields = {"input": input, "agent": agent, "metadata": metadata, "takeoverMs": _TAKEOVER_MS}
        await self._log._session.run_creator.ask(ids | fields, None)
